"""``dlvr options check`` and ``dlvr options schema``."""

import json
import sys

import pytest

from dlvr_plugin.cli.main import main
from tests.helpers import OPTION_FILES, tiny_options, write_options

FILES = [str(path) for path in OPTION_FILES]


@pytest.mark.slow
def test_bundled_option_files_pass_validation(capsys):
    assert main(['options', 'check', '--no-files', *FILES]) == 0
    assert capsys.readouterr().out == ''.join(f'{path}: no problems\n' for path in FILES)


def test_check_reports_problems_per_file(clip_root, tmp_path, capsys):
    good = write_options(tiny_options(clip_root), tmp_path / 'good.yml')
    bad = tmp_path / 'bad.yml'
    bad.write_text(good.read_text().replace('total_iter', 'total_itre').replace('X4', 'X5'))
    assert main(['options', 'check', str(good), str(bad)]) == 1
    lines = capsys.readouterr().out.split('\n')
    assert lines[0] == f'{good}: no problems'
    assert lines[1] == f'2 problems in {bad}:'
    assert any('train.total_itre: unknown option. Did you mean total_iter?' in line for line in lines)
    bad.write_text(good.read_text().replace('X4', 'X5'))
    assert main(['options', 'check', str(bad)]) == 1
    assert 'X5 does not exist' in capsys.readouterr().out
    assert main(['options', 'check', str(bad), '--no-files']) == 0


def test_check_validates_force_yml_values(clip_root, tmp_path, capsys):
    path = write_options(tiny_options(clip_root), tmp_path / 'x.yml')
    assert main(['options', 'check', str(path), '--force_yml', 'train:total_iter=!!float 3e5']) == 0
    assert main(['options', 'check', str(path), '--force_yml', 'train:total_iter=3e5']) == 1
    assert '--force_yml train:total_iter=3e5: train.total_iter: expected an integer' in capsys.readouterr().out


def test_check_continues_after_an_unreadable_file(tmp_path, capsys):
    path = tmp_path / 'x.yml'
    path.write_text('a: 1\na: 2\n')
    assert main(['options', 'check', str(path), FILES[0], '--no-files']) == 1
    out = capsys.readouterr().out
    assert f'{path}:2: duplicate key a' in out
    assert f'{FILES[0]}: no problems' in out
    assert main(['options', 'check', str(tmp_path / 'nowhere.yml'), FILES[0], '--no-files']) == 1
    out = capsys.readouterr().out
    assert f'{tmp_path / "nowhere.yml"} does not exist.' in out
    assert f'{FILES[0]}: no problems' in out


def test_schema_is_written_to_a_file_or_redirected_stdout(tmp_path, monkeypatch, capsys):
    path = tmp_path / 'given.json'
    assert main(['options', 'schema', '--out', str(path)]) == 0
    monkeypatch.chdir(tmp_path)
    for is_screen in (True, False):
        monkeypatch.setattr(sys.stdout, 'isatty', lambda is_screen=is_screen: is_screen)
        assert main(['options', 'schema']) == 0
        # The 200 kB schema is not printed to a terminal.
        assert capsys.readouterr().out == ('' if is_screen else path.read_text())
        assert (tmp_path / 'schema.json').read_text() == path.read_text()
        (tmp_path / 'schema.json').unlink()
    assert main(['options', 'schema', '--out', '-']) == 0
    assert capsys.readouterr().out == path.read_text()
    assert json.loads(path.read_text())['$schema'].startswith('https://json-schema.org/')


def test_data_commands_reject_unsafe_yaml_tags(tmp_path, host_log):
    marker, path = tmp_path / 'marker', tmp_path / 'x.yml'
    path.write_text(f'datasets: !!python/object/apply:os.system ["touch {marker.as_posix()}"]\n', encoding='utf-8')
    for command in ('check', 'show'):
        assert main(['data', command, str(path)]) == 1
        assert 'the tag !!python/object/apply:os.system is not allowed' in host_log[-1]
    assert not marker.exists()
