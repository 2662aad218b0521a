"""Connects the processes of a distributed run, also under Slurm, and runs their collective operations."""

import errno
import functools
import logging
import os
import re
import socket
import subprocess
import time
from contextlib import suppress
from datetime import timedelta
from pathlib import Path
from typing import Any

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.core.workers import gather
from dlvr_plugin.runs.training.protocols import WARM_UPS

_PORTS = range(15000, 29000)  # below PyTorch's default and the ports that Linux assigns by itself
_FIRST_SPECIAL_STEP = 0xFFFFFFF0  # from here on, step numbers stand for a shell, such as the one that salloc starts
_LATE_SECONDS = 1800.0  # PyTorch's limit; a task can be minutes late on a node with a cold file cache
_WRONG_SECONDS = 10.0  # the wait while there is a sign that the launch is wrong
_POLL_SECONDS = 0.2
_STEP_KEY = 'dlvr_step'
_USE_SRUN = 'Start the command with srun, as scripts/slurm_train.sh does, or remove --launcher.'


# Connects the tasks of one Slurm job step.
# PyTorch's own rendezvous accepts any process that knows the address and the port, even one from another job.


def check_launch() -> None:
    """Raise InvalidValueError if this process is certainly not a task of srun."""
    if missing := [name for name in ('SLURM_PROCID', 'SLURM_NTASKS', 'SLURM_NODELIST') if name not in os.environ]:
        raise InvalidValueError(
            f'--launcher slurm requires srun, but these environment variables are not set: {", ".join(missing)}. '
            f'{_USE_SRUN}'
        )
    if 'TORCHELASTIC_RUN_ID' in os.environ and (count := os.environ.get('LOCAL_WORLD_SIZE', '1')) != '1':
        raise InvalidValueError(
            f'--launcher slurm requires one srun task per process, but torchrun has started {count} processes in this '
            'task. Use --launcher pytorch.'
        )


def port_of_step() -> int:
    """Return a port that differs between jobs, and between the steps of one job."""
    number = int(os.environ.get('SLURM_JOB_ID', 0)) + 1009 * int(os.environ.get('SLURM_STEP_ID', 0))
    return _PORTS[number % len(_PORTS)]


def first_address() -> str:
    """Return the host name or the address of the first task's node. Slurm's name for a node need not be a host name.

    Raises:
        InvalidValueError: None of the node's names can be resolved.
    """
    nodes = os.environ.get('SLURM_STEP_NODELIST') or os.environ['SLURM_NODELIST']
    node = nodes.partition(',')[0]
    if '[' in node:
        node = next(iter(_show('hostname', nodes).split()), node)
    if _resolves(node):
        return node
    others: list[str] = re.findall(r'\bNode(?:Addr|HostName)=(\S+)', _show('node', node))
    if address := next(filter(_resolves, others), None):
        return address
    raise InvalidValueError(
        f'Cannot resolve the address of {node}, the first node of this job. "scontrol show node {node}" must print a '
        f'NodeAddr or NodeHostName that this node can resolve, but it printed {", ".join(others) or "neither"}. Ask '
        'the administrator of the cluster to correct it, or use other nodes.'
    )


def join_step(address: str, port: int, rank: int, world_size: int) -> dist.Store:
    """Return a store for ``init_process_group`` that only the tasks of this job step share. Rank 0 serves it.

    Raises:
        InvalidValueError: The port is in use, the first node is unreachable, or a task does not start.
    """
    names = ('SLURM_CLUSTER_NAME', 'SLURM_JOB_ID', 'SLURM_STEP_ID', 'SLURM_RESTART_COUNT')
    step = '/'.join(os.environ.get(name, '') for name in names)
    connection = _connect(address, port, step) if rank else _serve(address, port, step)
    connection.set_timeout(timedelta(seconds=_LATE_SECONDS))
    # The prefix also keeps out the processes of other programs, which do not check whose store they have reached.
    store = dist.PrefixStore(step, connection)
    store.set(f'task {rank}', '')
    if rank == 0:
        _wait_for_tasks(store, world_size)
    return store


def _serve(address: str, port: int, step: str) -> dist.Store:
    use_libuv = os.environ.get('USE_LIBUV', '1') == '1'
    try:
        store = dist.TCPStore(
            address, port, is_master=True, wait_for_workers=False, multi_tenant=True, use_libuv=use_libuv
        )
    except RuntimeError as error:
        if 'address already in use' not in str(error).lower():
            raise
        if os.environ.get('TORCHELASTIC_USE_AGENT_STORE') != 'True':
            raise _port_in_use(address, port) from error
        # torchrun serves this port. Recent versions of PyTorch connect to its store without an error.
        store = dist.TCPStore(address, port, timeout=timedelta(seconds=_WRONG_SECONDS), wait_for_workers=False)
    if store.compare_set(_STEP_KEY, '', step) != step.encode():  # sets the key only if it is missing
        raise _port_in_use(address, port)
    return store


def _connect(address: str, port: int, step: str) -> dist.Store:
    _wait_for_port(address, port)
    try:
        # With wait_for_workers, the store of another job would count this process as one of its own.
        store = dist.TCPStore(address, port, timeout=timedelta(seconds=_WRONG_SECONDS), wait_for_workers=False)
        found = store.get(_STEP_KEY)
    except RuntimeError as error:
        raise _port_in_use(address, port) from error
    if found != step.encode():
        raise _port_in_use(address, port)
    return store


def _wait_for_port(address: str, port: int) -> None:
    """Wait long while the node refuses the connection, because its task may be late, but not while it is silent.

    The timeout of ``TCPStore`` cannot tell these cases apart, so a firewall would block the job for the whole limit.
    """
    start = answered = time.monotonic()
    while errors := _connection_errors(address, port):
        if any(error.errno == errno.ECONNREFUSED for error in errors):
            answered = time.monotonic()
        elif time.monotonic() - answered > 2 * _WRONG_SECONDS:  # one lost connection proves nothing
            raise InvalidValueError(
                f'Cannot reach port {port} on {address}, the first node of this job ({errors[0]}). Set '
                'dist_params.port to a port that is open between the nodes.'
            ) from errors[0]
        if time.monotonic() - start > _LATE_SECONDS:
            raise InvalidValueError(f'Task 0 has not opened port {port} on {address}. Check its output for an error.')
        time.sleep(_POLL_SECONDS)


def _connection_errors(address: str, port: int) -> list[OSError]:
    """Return the error of each of a node's addresses, or nothing if one of them accepts the connection.

    ``socket.create_connection`` raises only the last error, which is often that of an unusable IPv6 address.
    """
    try:
        targets = socket.getaddrinfo(address, port, type=socket.SOCK_STREAM)
    except OSError as error:
        return [error]
    errors = []
    for family, kind, protocol, _, target in targets:
        try:
            with socket.socket(family, kind, protocol) as probe:
                probe.settimeout(_WRONG_SECONDS)
                probe.connect(target)
            return []
        except OSError as error:
            errors.append(error)
    return errors


def _wait_for_tasks(store: dist.Store, world_size: int) -> None:
    # sbatch sets the same variables as srun, except for the step. Only the wait shows that a job script has not
    # started the other processes in its own way.
    is_step = int(os.environ.get('SLURM_STEP_ID', _FIRST_SPECIAL_STEP)) < _FIRST_SPECIAL_STEP
    seconds = _LATE_SECONDS if is_step else _WRONG_SECONDS
    keys = [f'task {rank}' for rank in range(world_size)]
    try:
        if is_step and not store.check(keys):
            get_logger().info(f'Waiting up to {seconds:.0f} seconds for the other tasks of this job step.')
        store.wait(keys, timedelta(seconds=seconds))
    except RuntimeError as error:
        problem = f'some of the {world_size} tasks have not started after {seconds:.0f} seconds'
        raise InvalidValueError(
            f'In this job step, {problem}. Check their output for an error.'
            if is_step
            else f'--launcher slurm requires srun, but this process is not in a job step, and {problem}. {_USE_SRUN}'
        ) from error


def _port_in_use(address: str, port: int) -> InvalidValueError:
    return InvalidValueError(
        f'Port {port} is in use on {address} by another job or program. Set dist_params.port to a free port, or remove '
        'that option and the variable MASTER_PORT, so that each job gets its own port.'
    )


def _resolves(name: str) -> bool:
    with suppress(OSError, UnicodeError):
        return bool(socket.getaddrinfo(name, None))
    return False


def _show(*what: str) -> str:
    """Return the output of ``scontrol show``, or '' if it fails. Containers often lack the command."""
    with suppress(OSError, subprocess.SubprocessError):
        return subprocess.check_output(['scontrol', 'show', *what], text=True)
    return ''


def any_process(condition: bool, device: torch.device) -> bool:
    """Return True if a condition holds in at least one process."""
    if not dist.is_initialized():
        return condition
    flag = torch.tensor(int(condition), device=device)
    dist.all_reduce(flag, dist.ReduceOp.MAX)
    return bool(flag)


def check_same_start(start_iter: int, folder: str) -> None:
    """Raise CheckpointError if the processes would resume from different iterations.

    DDP broadcasts the weights from rank 0, but not the iteration counter or the optimizer state, so the replicas would
    go out of sync.

    Raises:
        InvalidValueError: The processes belong to different jobs.
    """
    _check_same_run(Path(folder).name)
    starts = gather(start_iter)
    if len(set(starts)) > 1:
        found = ', '.join(f'rank {starts.index(start)} from iteration {start}' for start in dict.fromkeys(starts))
        raise CheckpointError(
            f'All processes must resume from the same iteration, but their checkpoints differ: {found}. Put {folder} '
            'on a shared file system, or copy it from the rank 0 node to the other nodes.'
        )


def _check_same_run(name: str) -> None:
    """Detect processes of another job, which torchrun accepts if both jobs use the same address and port.

    One run may span several Slurm jobs, or have a different name on each node, so either alone is only a warning.
    """
    runs = gather((name, os.environ.get('SLURM_JOB_ID')))
    if len(set(runs)) == 1:
        return
    found = ', '.join(
        f'rank {runs.index((name, job))} trains {name}' + (f' in job {job}' if job else '')
        for name, job in dict.fromkeys(runs)
    )
    advice = 'Give each job its own MASTER_PORT.'
    if len({name for name, _ in runs}) > 1 and len({job for _, job in runs if job}) > 1:
        raise InvalidValueError(f'Processes of different jobs have connected to each other: {found}. {advice}')
    if dist.get_rank() == 0:
        _warn_once(f'The processes may belong to different jobs: {found}. {advice}')


@functools.cache
def _warn_once(message: str) -> None:
    logging.getLogger('basicsr').warning(message)  # the first call of get_root_logger must be left to the script


def check_unused_parameters(model: Any, start_iter: int, total_iter: int) -> None:
    """Raise InvalidValueError if a warm-up will freeze parameters whose gradients DDP then waits for."""
    net, train = getattr(model, 'net_g', None), model.opt['train']
    if not isinstance(net, DistributedDataParallel) or net.find_unused_parameters or net.static_graph:
        return
    only_t = train.get('init_t_iters') or 0
    first = max(start_iter - only_t, 0) + 1
    trained = [name for name, each in net.named_parameters() if each.requires_grad]
    for key, (attribute, is_frozen) in WARM_UPS.items():
        if first < min(getattr(model, attribute, None) or 0, total_iter - only_t) and any(map(is_frozen, trained)):
            raise InvalidValueError(
                f'train.{key} is {train.get(key)}, which freezes layers during distributed training. Set '
                'find_unused_parameters: true.'
            )
