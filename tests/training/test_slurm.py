"""The Slurm launcher, the job script and the errors of a cluster, without Slurm."""

import errno
import os
import signal
import subprocess
from unittest.mock import Mock, patch

import pytest
import torch
from basicsr.utils import dist_util

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import InvalidValueError
from tests.helpers import REPOSITORY

TASK = {'SLURM_PROCID': '3', 'SLURM_LOCALID': '0', 'SLURM_NTASKS': '5', 'SLURM_NODELIST': 'a,b', 'SLURM_JOB_ID': '7'}


@pytest.fixture
def launch(monkeypatch):
    monkeypatch.setattr(torch.distributed, 'init_process_group', Mock())
    monkeypatch.setattr(torch.distributed, 'is_nccl_available', lambda: True)
    monkeypatch.setattr(torch.cuda, 'set_device', Mock())

    def launch(variables, gpus=0, **options):
        with (
            patch.dict(os.environ, variables, clear=True),
            patch('dlvr_plugin.core.run_devices.count_usable_gpus', lambda: gpus),
        ):
            dist_util._init_dist_slurm('nccl', **options)
            return dict(os.environ)

    return launch


@pytest.mark.parametrize(('gpus', 'backend'), [(0, 'gloo'), (2, 'nccl')])
def test_launcher_works_with_and_without_gpus(launch, gpus, backend):
    found = launch(TASK, gpus)
    assert [found[name] for name in ('RANK', 'LOCAL_RANK', 'WORLD_SIZE', 'MASTER_ADDR')] == ['3', '0', '5', 'a']
    torch.distributed.init_process_group.assert_called_once_with(backend=backend)


def test_each_job_gets_its_own_port_unless_one_is_set(launch):
    assert (
        len({launch(TASK | each)['MASTER_PORT'] for each in ({}, {'SLURM_JOB_ID': '8'}, {'SLURM_STEP_ID': '1'})}) == 3
    )
    assert [launch(TASK | {'MASTER_PORT': '1'}, port=port)['MASTER_PORT'] for port in (None, 2)] == ['1', '2']
    assert not [file for file in REPOSITORY.glob('options/**/*.yml') if ' port:' in file.read_text('utf-8')]


def test_launcher_errors_name_the_fix(launch):
    with pytest.raises(InvalidValueError, match='srun'):
        launch({})
    torch.distributed.init_process_group.side_effect = RuntimeError('name: EADDRINUSE, message: address already in use')
    with pytest.raises(InvalidValueError, match='29500.*dist_params.port'):
        launch(TASK, port=29500)


@pytest.mark.posix('signals')
@pytest.mark.parametrize('end', [0, 1, 'SIGTERM', 'SIGUSR1'])
@pytest.mark.parametrize('log', ['', 'Saving models and training states.'])
def test_job_script_requeues_only_after_saving_before_the_time_limit(end, log):
    code = 128 + signal.Signals[end] if isinstance(end, str) else end
    stubs = f'srun() {{ echo {log} >&2; return {code}; }}; exec() {{ echo "$@"; exit; }}; '
    stubs += 'source scripts/slurm_train.sh a.yml'
    variables = {**os.environ, **TASK, 'SLURM_CPUS_PER_TASK': '1'}
    done = subprocess.run(['bash', '-c', stubs], cwd=REPOSITORY, env=variables, capture_output=True, text=True)
    assert (done.returncode, done.stdout) == ((0, 'scontrol requeue 7\n') if end == 'SIGUSR1' and log else (code, ''))


@pytest.mark.parametrize(
    ('error', 'advice'),
    [
        (RuntimeError('[gloo/transport/tcp/pair.cc:547] Connection closed by peer'), 'Another process'),
        (RuntimeError('unable to write to file </torch_1_2_3>: No space left on device (28)'), '/dev/shm'),
        (OSError(errno.EROFS, 'Read-only file system', 'project/tb_logger'), 'DLVR_ROOT'),
        (MemoryError(), 'val.chunk_frames'),
    ],
)
def test_error_of_the_machine_gets_advice(host_log, error, advice):
    assert exit_code_of(Mock(side_effect=error)) == 1
    assert advice in host_log[-1]
