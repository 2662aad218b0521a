"""The option reference matches the declarations in the code."""

import re

from dlvr_plugin.cli.main import main
from dlvr_plugin.data import ClipDataset
from dlvr_plugin.tools.scaffold.schema_export import format_reference
from tests.helpers import REPOSITORY

PAGE = REPOSITORY / 'docs/options.md'


def rows_of(title):
    section = PAGE.read_text(encoding='utf-8').partition(f'## {title}\n')[2].partition('\n##')[0]
    cells = [re.split(r' ?(?<!\\)\| ?', line) for line in section.split('\n') if line.startswith('| `')]
    return {row[1].strip('`'): row[2:5] for row in cells}


def test_option_reference_page_is_up_to_date(capsys):
    assert main(['options', 'table']) == 0
    assert capsys.readouterr().out == format_reference()
    assert PAGE.read_text(encoding='utf-8') == format_reference(), 'Run python scripts/generate_docs.py.'


def test_every_option_has_a_description():
    rows = [line.split(' | ') for line in PAGE.read_text(encoding='utf-8').split('\n') if line.startswith('| `')]
    assert len(rows) > 55
    assert all(len(row) == 4 and len(row[3]) > 8 for row in rows)


def test_option_reference_tables_are_ordered_nonempty_and_unique():
    sections = PAGE.read_text(encoding='utf-8').split('\n## ')[1:]
    assert sections[0].startswith('`train.discriminative_opt`')
    assert all('| `' in section or 'same' in section.lower() for section in sections)
    tables = re.findall(r'(?:^\| `.*\n)+', PAGE.read_text(encoding='utf-8'), re.MULTILINE)
    assert len(tables) == len(set(tables))


def test_documented_defaults_and_ranges_match_the_code():
    assert rows_of('`train.discriminative_opt`')['delta'][:2] == ['`0.01`', 'number > 0']
    rows = rows_of('`datasets.*`, `type: ClipDataset`')
    assert list(rows) == [name for name in ClipDataset.Options.__annotations__ if name != 'scale']
    assert rows['gt_size'][0] == 'required'
    assert rows['interval_list'][0] == '`[1]`'


def test_identical_sections_are_named_only_at_their_outermost_level():
    page = PAGE.read_text(encoding='utf-8')
    assert 'also apply to `degradation.second`.' in page
    assert 'also apply to `degradation.last.jpeg`.' in page
    assert '`degradation.second.' not in page
