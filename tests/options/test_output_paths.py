"""Paths to the outputs of earlier stages are resolved when the output root is not the current folder."""

import pytest

from dlvr_plugin.cli.main import main as dlvr
from dlvr_plugin.options.locations import resolve_output_paths
from tests.helpers import as_host_model, tiny_options, write_options

NAME = 'experiments/one/models/net_g_latest.pth'


def touch(path):
    path.parent.mkdir(parents=True)
    path.touch()


def options():
    return {
        'name': 'experiments',
        'path': {'pretrain_network_g': NAME, 'param_key_g': 'params'},
        'datasets': {'val': {'dataroot_gt': 'datasets/x', 'dataroot_lq': 'results/one/visualization'}},
        'more': [
            'tb_logger/one',
            'my_experiments/x',
            '/experiments/x',
            'experiments',
            f'results/{"x" * 5000}\0',
            3,
            '',
        ],
    }


def test_relative_paths_are_resolved_against_output_root(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    root = tmp_path / 'elsewhere'
    opt = options()
    notes = resolve_output_paths(opt, root)
    assert opt['path'] == {'pretrain_network_g': str(root / NAME), 'param_key_g': 'params'}
    assert opt['datasets']['val'] == {
        'dataroot_gt': 'datasets/x',
        'dataroot_lq': str(root / 'results/one/visualization'),
    }
    assert opt['more'][0] == str(root / 'tb_logger/one')
    assert opt['more'][1:4] == ['my_experiments/x', '/experiments/x', 'experiments']
    assert opt['name'] == 'experiments'
    assert any(note.startswith('path.pretrain_network_g: ') and str(root / NAME) in note for note in notes)


def test_relative_path_falls_back_to_working_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    touch(tmp_path / NAME)
    opt = options()
    resolve_output_paths(opt, tmp_path / 'elsewhere')
    assert opt['path']['pretrain_network_g'] == NAME
    touch(tmp_path / 'elsewhere' / NAME)
    resolve_output_paths(opt, tmp_path / 'elsewhere')
    assert opt['path']['pretrain_network_g'] == str(tmp_path / 'elsewhere' / NAME)


def test_paths_stay_relative_when_output_root_is_cwd(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    opt = options()
    assert resolve_output_paths(opt, tmp_path) == []
    assert opt == options()


@pytest.mark.parametrize('folder', ['work', 'root'])
def test_stage2_loads_stage1_weights_from_output_root(clip_root, tmp_path, monkeypatch, host_log, folder):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))
    (tmp_path / folder).mkdir()
    monkeypatch.chdir(tmp_path / folder)
    first = as_host_model(tiny_options(clip_root, name='one', total_iter=1))
    first['datasets']['train']['gt_frames'] = 'middle'
    assert dlvr(['train', '-opt', str(write_options(first, tmp_path / 'one.yml'))]) == 0
    second = tiny_options(clip_root, name='two')
    second['path']['pretrain_network_g'] = NAME
    path = write_options(second, tmp_path / 'two.yml')
    assert dlvr(['options', 'check', str(path)]) == 0
    assert dlvr(['train', '-opt', str(path)]) == 0
    is_logged = any(f'{NAME} resolves to {tmp_path / "root" / NAME}' in message for message in host_log)
    assert is_logged == (folder != 'root')
    assert (tmp_path / 'root/experiments/two/models/net_t_latest.pth').is_file()
