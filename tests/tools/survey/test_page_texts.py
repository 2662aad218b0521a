import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.survey.pages import read_texts, shipped_languages


def test_bundled_languages_define_all_keys():
    texts = read_texts(shipped_languages())
    assert set(texts) == {'de', 'en'}
    assert texts['de'].keys() == texts['en'].keys()
    assert all(texts['de'][name] != text for name, text in texts['en'].items() if name != 'progress' and len(text) > 12)


def test_missing_translation_keys_fall_back_to_defaults(tmp_path):
    path = tmp_path / 'mine.yml'
    path.write_text('language: en\nquestion: Which one is sharper?\n')
    texts = read_texts(['en', str(path)])['en']
    assert texts['question'] == 'Which one is sharper?'
    assert texts['agree'] == read_texts(['en'])['en']['agree']


def test_translation_for_new_language_must_define_all_keys(tmp_path):
    path = tmp_path / 'fr.yml'
    path.write_text('language: fr\nquestion: Laquelle ?\n')
    with pytest.raises(DataError, match='missing .*language_name, title'):
        read_texts([str(path)])
    whole = {**read_texts(['en'])['en'], 'language': 'fr', 'question': 'Laquelle ?'}
    path.write_text(
        ''.join(f'{name}: "{text}"\n'.replace('\n\n', '\\n\\n') for name, text in whole.items()), encoding='utf-8'
    )
    assert read_texts([str(path)])['fr']['question'] == 'Laquelle ?'


@pytest.mark.parametrize(
    ('content', 'message'),
    [
        ('question: Which?\n', 'language.*got None'),
        ('language: en\nqestion: Which?\n', 'qestion.*Did you mean question'),
        ('language: en\nprogress: now\n', r'progress .*\{count\}, \{index\}'),
        ('language: en\nquestion: " "\n', 'question .*4000'),
        ('language: en\nquestion: yes\n', 'key to a string'),
        ('- en\n', 'key to a string'),
        ('language: [\n', 'YAML'),
        ('!!python/object/apply:os.system ["true"]\n', 'YAML'),
        ('language: ../en\n', r'language.*\.\./en'),
        ('x' * 70000, '70000 bytes'),
    ],
)
def test_invalid_translation_files_are_rejected(tmp_path, content, message):
    path = tmp_path / 'mine.yml'
    path.write_text(content)
    with pytest.raises(DataError, match=message):
        read_texts([str(path)])


def test_unknown_language_is_rejected():
    with pytest.raises(DataError, match='fr .*de, en'):
        read_texts(['fr'])
