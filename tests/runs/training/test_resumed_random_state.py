"""Tests that a training state with a missing or invalid seed is rejected instead of resumed with a different seed."""

from pathlib import Path

import pytest
import torch

from dlvr_plugin import train as train_command
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.runs.training.resume import check_random_state
from dlvr_plugin.weights.checkpoint import read_checkpoint
from tests.helpers import as_host_model, tiny_options, write_options

FILE = Path('/runs/experiments/tiny/training_states/7.state')
DIVISION = {'world_size': 2, 'accum_iter': 1, 'batch_size': 2}
COMPLETE = {'iter': 7, 'options': {}, 'seed': 3, 'rollbacks': 0, 'division': DIVISION}
BASICSR_STATE = {'iter': 7}

BROKEN = {
    'seed is missing': {'seed': ...},
    'seed .*at least 0, got a Tensor': {'seed': torch.tensor([3, 4])},
    'seed .*NoneType': {'seed': None},
    'seed .*True': {'seed': True},
    'rollbacks .*list': {'rollbacks': [0]},
    'division .*world_size, accum_iter, batch_size': {'division': {'world_size': 2}},
    'division.batch_size .*at least 1, got 0': {'division': {**DIVISION, 'batch_size': 0}},
}


@pytest.mark.parametrize('problem', BROKEN)
def test_invalid_random_state_entries_are_rejected(problem):
    state = {name: value for name, value in {**COMPLETE, **BROKEN[problem]}.items() if value is not ...}
    with pytest.raises(CheckpointError, match=problem) as error:
        check_random_state(state, FILE, manual_seed=5)
    assert str(FILE) in str(error.value)
    network = Path('/runs/experiments/tiny/models/net_g_7.pth').resolve()
    assert f'path.pretrain_network_g: {network}' in str(error.value)


def test_valid_training_states_are_accepted():
    check_random_state(COMPLETE, FILE, manual_seed=None)
    check_random_state({name: COMPLETE[name] for name in ('iter', 'seed', 'rollbacks')}, FILE, manual_seed=None)


def test_resuming_from_basicsr_training_state_requires_manual_seed():
    check_random_state(BASICSR_STATE, FILE, manual_seed=0)
    with pytest.raises(CheckpointError, match='seed is missing.*manual_seed'):
        check_random_state(BASICSR_STATE, FILE, manual_seed=None)


@pytest.mark.parametrize('flags', [['--auto_resume'], []])
def test_state_without_seed_is_rejected_without_modifying_files(clip_root, tmp_path, monkeypatch, host_log, flags):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))
    opt = as_host_model(tiny_options(clip_root, total_iter=1))
    opt['datasets']['train']['gt_frames'] = 'middle'
    path = tmp_path / 'tiny.yml'
    assert train_command.main(['-opt', str(write_options(opt, path))]) == 0
    folder = tmp_path / 'root/experiments/tiny'
    file = folder / 'training_states/1.state'
    state = read_checkpoint(file)
    del state['seed']
    torch.save(state, file)
    before = {each: each.read_bytes() for each in folder.rglob('*') if each.is_file() and each.suffix != '.log'}
    opt['train']['total_iter'] = 2
    if not flags:
        opt['path']['resume_state'] = str(file)
    host_log.clear()
    assert train_command.main(['-opt', str(write_options(opt, path)), *flags]) == 1
    assert str(file) in host_log[-1]
    assert 'seed is missing' in host_log[-1]
    assert 'manual_seed' not in host_log[-1]  # that advice applies only to states that BasicSR saved
    assert 'Traceback' not in host_log[-1]
    after = {each: each.read_bytes() for each in folder.rglob('*') if each.is_file() and each.suffix != '.log'}
    assert before == after
