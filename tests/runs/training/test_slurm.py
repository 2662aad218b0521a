"""The Slurm launcher and the errors of a cluster, without Slurm. All connections use the loopback interface."""

import errno
import os
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from unittest.mock import Mock, patch

import pytest
import torch
import torch.distributed as dist
from basicsr.utils import dist_util

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.runs.training import processes
from tests.forkserver import run_two_ranks
from tests.helpers import REPOSITORY

HERE = '127.0.0.1'
BATCH = {'SLURM_PROCID': '0', 'SLURM_LOCALID': '0', 'SLURM_NTASKS': '2', 'SLURM_NODELIST': HERE, 'SLURM_JOB_ID': '7'}
TASK = BATCH | {'SLURM_PROCID': '3', 'SLURM_NTASKS': '5', 'SLURM_NODELIST': f'{HERE},b', 'SLURM_STEP_ID': '0'}


@pytest.fixture
def port():
    with socket.socket() as free:
        free.bind((HERE, 0))
        return free.getsockname()[1]


@pytest.fixture
def launch(monkeypatch):
    monkeypatch.setattr(dist, 'init_process_group', Mock())
    monkeypatch.setattr(dist, 'is_nccl_available', lambda: True)
    monkeypatch.setattr(torch.cuda, 'set_device', Mock())
    monkeypatch.setattr(processes, '_WRONG_SECONDS', 0.3)
    monkeypatch.setattr(processes, '_LATE_SECONDS', 10)

    def launch(variables, gpus=0, **options):
        with (
            patch.dict(os.environ, variables, clear=True),
            patch('dlvr_plugin.core.system.count_usable_gpus', lambda: gpus),
        ):
            dist_util._init_dist_slurm('nccl', **options)
            return dict(os.environ)

    return launch


@pytest.fixture
def unconnected(monkeypatch):
    monkeypatch.setattr(processes, 'join_step', lambda *_: 'store')


@pytest.mark.parametrize(('gpus', 'backend'), [(0, 'gloo'), (2, 'nccl')])
def test_launcher_works_with_and_without_gpus(launch, unconnected, gpus, backend):
    found = launch(TASK, gpus)
    assert [found[name] for name in ('RANK', 'LOCAL_RANK', 'WORLD_SIZE', 'MASTER_ADDR')] == ['3', '0', '5', HERE]
    dist.init_process_group.assert_called_once_with(backend=backend, store='store', rank=3, world_size=5)


def test_each_job_gets_its_own_port_unless_one_is_set(launch, unconnected):
    assert (
        len({launch(TASK | each)['MASTER_PORT'] for each in ({}, {'SLURM_JOB_ID': '8'}, {'SLURM_STEP_ID': '1'})}) == 3
    )
    assert [launch(TASK | {'MASTER_PORT': '1'}, port=port)['MASTER_PORT'] for port in (None, 2)] == ['1', '2']
    assert not [file for file in REPOSITORY.glob('options/**/*.yml') if ' port:' in file.read_text('utf-8')]


@pytest.mark.parametrize(
    ('variables', 'advice'),
    [
        ({}, 'requires srun'),
        (BATCH, 'requires srun'),
        (BATCH | {'SLURM_STEP_ID': '4294967290'}, 'requires srun'),  # the shell of salloc
        (TASK | {'TORCHELASTIC_RUN_ID': 'a', 'LOCAL_WORLD_SIZE': '2'}, '--launcher pytorch'),
    ],
)
def test_wrong_launch_names_the_fix(launch, port, variables, advice):
    with pytest.raises(InvalidValueError, match=advice):
        launch(variables, port=port)


def test_single_task_needs_no_srun(launch, port):
    assert launch(BATCH | {'SLURM_NTASKS': '1'}, port=port)['WORLD_SIZE'] == '1'


def _sum_ranks(rank, port, step):
    os.environ.update(BATCH | step, SLURM_PROCID=str(rank))
    dist_util._init_dist_slurm('gloo', port)
    assert processes.gather(rank) == [0, 1]
    dist.destroy_process_group()


@pytest.mark.slow
@pytest.mark.parametrize('step', [{'SLURM_STEP_ID': '0'}, {}], ids=['srun', 'started by the job script'])
def test_tasks_of_one_job_connect(port, step):
    run_two_ranks(_sum_ranks, port, step)


@pytest.mark.parametrize('late', [0, 1])
def test_late_task_is_awaited(launch, monkeypatch, port, late):
    monkeypatch.setenv('SLURM_STEP_ID', '0')
    with ThreadPoolExecutor() as pool:
        early = pool.submit(processes.join_step, HERE, port, 1 - late, 2)
        with pytest.raises(Exception, match='^$'):  # the timeout, whose class depends on the version of Python
            early.result(timeout=2 * processes._WRONG_SECONDS)
        store = processes.join_step(HERE, port, late, 2)
        store.set('key', 'value')
        assert early.result().get('key') == b'value'


def test_late_first_task_is_awaited_if_its_node_also_has_an_unusable_address(launch, monkeypatch, port):
    resolve, no_such_family = socket.getaddrinfo, 255  # like IPv6 on a node without it

    def two_addresses(*args, **kwargs):
        found = resolve(*args, **kwargs)
        return [*found, (no_such_family, *found[0][1:])]

    monkeypatch.setattr(socket, 'getaddrinfo', two_addresses)
    monkeypatch.setattr(processes, '_LATE_SECONDS', 5 * processes._WRONG_SECONDS)
    with pytest.raises(InvalidValueError, match='Task 0 has not opened'):
        launch(TASK, port=port)


@pytest.mark.parametrize('ignores_busy_port', [False, True], ids=['PyTorch 2.6', 'installed PyTorch'])
def test_first_task_uses_the_store_of_its_torchrun_but_not_of_another_job(launch, monkeypatch, port, ignores_busy_port):
    agent, build = dist.TCPStore(HERE, port, is_master=True, wait_for_workers=False), dist.TCPStore

    def strict_store(*args, is_master=False, **kwargs):
        if is_master:
            raise RuntimeError('The server socket has failed to listen: address already in use')
        return build(*args, **kwargs)

    if not ignores_busy_port:
        monkeypatch.setattr(dist, 'TCPStore', strict_store)
    task = BATCH | {'SLURM_NTASKS': '1', 'MASTER_PORT': str(port), 'TORCHELASTIC_USE_AGENT_STORE': 'True'}
    for _ in range(2):  # an elastic restart
        launch(task)
    step = agent.get(processes._STEP_KEY)
    with pytest.raises(InvalidValueError, match='another job'):
        launch(task | {'SLURM_JOB_ID': '8'})
    assert agent.get(processes._STEP_KEY) == step


@pytest.mark.parametrize('name', ['SLURM_JOB_ID', 'SLURM_STEP_ID', 'SLURM_RESTART_COUNT', 'SLURM_CLUSTER_NAME'])
def test_task_never_joins_another_job(launch, port, name):
    launch(TASK | {'SLURM_PROCID': '0', 'SLURM_NTASKS': '1'}, port=port)
    store = dist.init_process_group.call_args.kwargs['store']
    with pytest.raises(InvalidValueError, match=f'{port}.*another job.*dist_params.port'):
        launch(TASK | {name: '9'}, port=port)
    assert not store.check(['task 3'])
    launch(TASK, port=port)
    assert store.check(['task 3'])


def test_task_leaves_the_store_of_another_program_unchanged(launch, port):
    store = dist.TCPStore(HERE, port, 5, is_master=True, timeout=timedelta(seconds=10), wait_for_workers=False)
    before = store.num_keys()
    with pytest.raises(InvalidValueError, match=f'{port}.*dist_params.port'):
        launch(TASK, port=port)
    assert store.num_keys() == before


@pytest.mark.posix('exclusive ports')
def test_first_task_reports_a_port_in_use(launch):
    has_ipv6 = socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if has_ipv6 else socket.AF_INET
    with socket.create_server(
        (f'::ffff:{HERE}' if has_ipv6 else HERE, 0), family=family, dualstack_ipv6=has_ipv6
    ) as other:
        port = other.getsockname()[1]
        with pytest.raises(InvalidValueError, match=f'{port}.*dist_params.port'):
            launch(TASK | {'SLURM_PROCID': '0'}, port=port)


@pytest.mark.parametrize('error', [TimeoutError('timed out'), OSError(errno.EHOSTUNREACH, 'No route to host')])
def test_unreachable_node_is_reported(launch, monkeypatch, error):
    monkeypatch.setattr(socket.socket, 'connect', Mock(side_effect=error))
    with pytest.raises(InvalidValueError, match=f'Cannot reach port 123 on {HERE}'):
        launch(TASK, port=123)


@pytest.mark.parametrize(
    ('nodes', 'details', 'address'),
    [
        ('host1,b', 'NodeAddr=host2', 'host1'),
        ('alias[1-2]', 'NodeName=alias1\n   NodeAddr=host1 NodeHostName=host2 Version=1', 'host1'),
        ('alias1,b[1-2]', 'NodeAddr=alias1 NodeHostName=host2', 'host2'),
        ('alias1', 'NodeAddr=alias1 NodeHostName=alias1', None),
        ('alias[1-2]', FileNotFoundError('scontrol'), None),
    ],
)
def test_node_name_that_is_no_host_name_is_looked_up(launch, unconnected, monkeypatch, nodes, details, address):
    def resolve(name, _):
        if not name.startswith('host'):
            raise socket.gaierror
        return [name]

    def scontrol(command, text):
        if isinstance(details, Exception):
            raise details
        return {('hostname', 'alias[1-2]'): 'alias1\nalias2\n', ('node', 'alias1'): details}[tuple(command[2:])]

    monkeypatch.setattr(socket, 'getaddrinfo', resolve)
    monkeypatch.setattr(subprocess, 'check_output', scontrol)
    if address:
        assert launch(TASK | {'SLURM_NODELIST': nodes})['MASTER_ADDR'] == address
    else:
        with pytest.raises(InvalidValueError, match='alias.*NodeAddr'):
            launch(TASK | {'SLURM_NODELIST': nodes})


@pytest.mark.parametrize(
    ('other', 'outcome'),
    [
        (('a', '7'), None),
        (('a', '8'), 'warning'),
        (('b', '7'), 'warning'),
        (('b', None), 'warning'),
        (('b', '8'), 'error'),
    ],
)
def test_torchrun_processes_of_another_job_are_detected(monkeypatch, host_log, other, outcome):
    monkeypatch.setenv('SLURM_JOB_ID', '7')
    monkeypatch.setattr(processes, 'gather', lambda own: [own, other if isinstance(own, tuple) else own])
    monkeypatch.setattr(dist, 'get_rank', lambda: 0)
    if outcome == 'error':
        with pytest.raises(InvalidValueError, match='a in job 7.*b in job 8.*MASTER_PORT'):
            processes.check_same_start(0, 'experiments/a')
    else:
        for _ in range(2):  # as under BasicSR's script
            processes.check_same_start(0, 'experiments/a')
        assert sum('MASTER_PORT' in line for line in host_log) == (outcome == 'warning')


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
