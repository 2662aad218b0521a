import json

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.survey.pages import collect_files
from tests.tools.survey.answer_files import write_file
from tests.tools.survey.helpers import body_of


def test_importing_answer_files_is_idempotent(store, tmp_path):
    files = [write_file(store, tmp_path / f'{index}.json', index) for index in range(2)]
    num_turns = len(store.study.participants[0].turns)
    assert [each[1:] for each in collect_files(store, files)] == [(num_turns, 0, '')] * 2
    assert [each[1:] for each in collect_files(store, files)] == [(0, num_turns, '')] * 2
    assert len(store.read()) == 2 * num_turns
    assert store.progress(store.study.participants[0].token) == (True, num_turns)


def test_conflicting_answers_from_same_participant_are_rejected(store, tmp_path):
    collect_files(store, [write_file(store, tmp_path / 'one.json')])
    [found] = collect_files(store, [write_file(store, tmp_path / 'two.json', choice='b')])
    assert 'conflict' in found.refused
    assert {each.choice for each in store.read()} == {'a'}


def test_reimporting_answer_file_adds_new_answers(store, tmp_path):
    token = store.study.participants[0].token
    first = [body_of(store.study, token, 0)]
    collect_files(store, [write_file(store, tmp_path / 'half.json', answers=first)])
    [found] = collect_files(store, [write_file(store, tmp_path / 'whole.json')])
    assert found[1:] == (len(store.study.participants[0].turns) - 1, 1, '')


def test_tampered_or_malformed_answer_files_are_rejected(store, tmp_path):
    study = store.study
    tokens = [each.token for each in study.participants]
    good = json.loads(write_file(store, tmp_path / 'good.json').read_text())
    swapped = [body_of(study, tokens[0], index) for index in (1, 0)]
    forged = {
        'changed.json': json.dumps({**good, 'payload': good['payload'].replace('"choice": "a"', '"choice": "b"', 1)}),
        'unsigned.json': json.dumps({'payload': good['payload']}),
        'short.json': json.dumps({**good, 'signature': good['signature'][:10]}),
        'surrogate.json': json.dumps({**good, 'payload': good['payload'].replace('"en"', '"\\\\ud800"')}),
        'half.json': json.dumps({**good, 'payload': good['payload'].replace('"en"', '"\ud800"')}),
        'who.json': json.dumps({**good, 'payload': good['payload'].replace(tokens[0], '\ud800')}),
        'signs.json': json.dumps({**good, 'signature': 'ä' * 64}),
        'list.json': '[]',
        'empty.json': '',
        'deep.json': '[' * 100000,
        'inner.json': json.dumps({**good, 'payload': '{'}),
    }
    files = []
    for name, content in forged.items():
        files.append(tmp_path / name)
        files[-1].write_text(content)
    other_key = study.signing_key(tokens[1])
    files += [
        write_file(store, tmp_path / 'key.json', key=other_key),
        write_file(store, tmp_path / 'token.json', participant=0, key=other_key),
        write_file(store, tmp_path / 'study.json', study='f' * 16),
        write_file(store, tmp_path / 'order.json', answers=swapped),
        write_file(store, tmp_path / 'double.json', answers=[body_of(study, tokens[0], 0)] * 2),
        write_file(store, tmp_path / 'theirs.json', answers=[body_of(study, tokens[1], 0)]),
        write_file(store, tmp_path / 'none.json', answers=None),
        write_file(store, tmp_path / 'language.json', language=None),
        write_file(store, tmp_path / 'unknown.json', language='xx'),
        tmp_path / 'missing.json',
        tmp_path,
    ]
    found = collect_files(store, files)
    assert [each.file.name for each in found if not each.refused] == []
    assert store.read() == []
    reasons = {each.file.name: each.refused for each in found}
    assert 'signature' in reasons['changed.json']
    assert 'signature' in reasons['key.json']
    assert 'another study' in reasons['study.json']
    assert 'duplicate' in reasons['double.json']


def test_index_page_does_not_list_participant_pages(store):
    index = (store.path.parent / 'site/index.html').read_text()
    assert not any(each.token in index for each in store.study.participants)


def test_participant_page_does_not_leak_other_tokens_or_keys(store):
    keys = {each.token: store.study.signing_key(each.token) for each in store.study.participants}
    for token in keys:
        page = (store.path.parent / f'site/{token}.html').read_text()
        assert [other for other, key in keys.items() if key in page] == [token]
        assert [other for other in keys if other in page] == [token]
        assert store.study.key not in page


def test_collect_reads_or_names_every_file_in_a_folder(store, tmp_path, host_log):
    (sent := tmp_path / 'sent/first').mkdir(parents=True)
    command = ['survey', 'collect', str(store.path.parent), str(sent.parent)]
    assert main(command) == 0
    for name in ('a.json', '../b.JSON', '../c.json.txt'):
        write_file(store, sent / name)
    for name in ('mail.zip', 'notes.txt'):
        (sent / name).touch()
    assert main(command) == 0
    assert all(part in ' '.join(host_log) for part in ('3 files merged', 'mail.zip', 'notes.txt'))
