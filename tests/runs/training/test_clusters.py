"""Tests of multi-GPU and multi-node runs, simulating NCCL's documented behavior where necessary."""

import os
import signal
import subprocess
import sys
from contextlib import suppress
from unittest.mock import patch

import pytest
import torch.distributed as dist

from dlvr_plugin.core.errors import DataError, StopRequested
from dlvr_plugin.runs.pipelines.parse import process_group
from dlvr_plugin.runs.training import torchrun
from tests.helpers import REPOSITORY, tiny_options, write_options
from tests.runs.training.runs import TIMEOUT, finish, start_together, wait_for_text


@pytest.mark.parametrize(
    ('backend', 'error', 'is_destroyed'),
    [
        ('nccl', DataError('in this process only'), False),  # destroying would wait for the others
        ('nccl', StopRequested(signal.SIGTERM), True),
        ('nccl', None, True),
        ('gloo', DataError('in this process only'), True),
    ],
)
def test_nccl_group_is_destroyed_only_when_all_ranks_exit(monkeypatch, backend, error, is_destroyed):
    calls = []
    monkeypatch.setattr(dist, 'is_initialized', lambda: True)
    monkeypatch.setattr(dist, 'get_backend', lambda: backend)
    monkeypatch.setattr(dist, 'destroy_process_group', lambda: calls.append('destroy'))
    with suppress(DataError, StopRequested), process_group():
        if error is not None:
            raise error
    assert bool(calls) is is_destroyed


@pytest.mark.slow
@pytest.mark.parametrize('entry', ['script', 'dlvr'])
def test_multi_node_resume_fails_without_shared_file_system(clip_root, tmp_path, entry):
    variables = {'DLVR_ROOT': str(tmp_path / 'machine{rank}'), 'ENTRY_POINT': entry}
    for total_iter, codes in ((2, [0, 0]), (4, [1, 1])):
        opt = tiny_options(clip_root, total_iter=total_iter)
        opt['logger']['save_checkpoint_freq'] = 2
        assert list(map(finish, start_together(opt, tmp_path, '--auto_resume', number=2, **variables))) == codes
    assert 'rank 0 from iteration 2, rank 1 from iteration 0' in (tmp_path / '0.log').read_text()


@pytest.mark.slow
@pytest.mark.parametrize('entry', ['script', 'dlvr'])
def test_warm_up_requires_find_unused_parameters(clip_root, tmp_path, entry):
    opt = tiny_options(clip_root, total_iter=4) | {'find_unused_parameters': False}
    opt['train']['tsa_iter'] = 3
    assert list(map(finish, start_together(opt, tmp_path, number=2, ENTRY_POINT=entry))) == [1, 1]
    assert 'Set find_unused_parameters: true' in (log := (tmp_path / '0.log').read_text())
    assert 'l_t_real' not in log


@pytest.mark.slow
def test_checkpoint_is_saved_when_launcher_receives_sigusr1(clip_root, tmp_path):
    path = write_options(tiny_options(clip_root, total_iter=500), tmp_path / 'tiny.yml')
    environment = {**os.environ, 'PYTHON': sys.executable, 'DLVR_ROOT': str(tmp_path)}
    with (tmp_path / 'run.log').open('w') as log:
        command = ['bash', 'scripts/dist_train.sh', '2', str(path)]
        launcher = subprocess.Popen(command, cwd=REPOSITORY, env=environment, stdout=log, stderr=log)
    wait_for_text(tmp_path, r'iter: +2,')
    launcher.send_signal(signal.SIGUSR1)
    assert launcher.wait(TIMEOUT) == 128 + signal.SIGUSR1
    assert 'Traceback' not in (tmp_path / 'run.log').read_text()
    (state,) = (tmp_path / 'experiments/tiny/training_states').glob('*.state')
    assert 2 <= int(state.stem) < 500


@pytest.mark.skipif(not hasattr(torchrun.run.LaunchConfig, 'shutdown_timeout'), reason='the limit is fixed')
@pytest.mark.parametrize(('variables', 'seconds'), [({}, 600), ({'TORCH_ELASTIC_SHUTDOWN_TIMEOUT': '5'}, 5)])
def test_launcher_gives_its_workers_time_to_save(monkeypatch, tmp_path, variables, seconds):
    monkeypatch.setattr(sys, 'argv', ['torchrun', '--log-dir', str(tmp_path), 'train.py'])
    with patch.dict(os.environ, variables, clear=True), patch.object(torchrun.run, 'elastic_launch') as launch:
        assert torchrun.main() == 0
    assert launch.call_args.kwargs['config'].shutdown_timeout == seconds
