"""Helpers that run training in subprocesses, inject faults, and compare the results."""

import multiprocessing
import os
import pkgutil
import re
import signal
import socket
import sys
import time
from collections.abc import Mapping
from multiprocessing.process import BaseProcess
from multiprocessing.synchronize import Barrier
from pathlib import Path
from typing import Any

import torch

from dlvr_plugin.runs.evaluation import measuring
from tests.forkserver import CONTEXT
from tests.helpers import write_options

TIMEOUT = 120  # seconds; a test run only takes longer if it hangs


def start(
    opt: dict[str, Any],
    root: Path,
    *flags: str,
    label: str = 'run',
    begin: Barrier | None = None,
    environment: Mapping[str, str] | None = None,
    **faults: int,
) -> BaseProcess:
    """Start a training run in a subprocess that logs to ``LABEL.log`` in the experiment root.

    Args:
        opt: The options.
        root: The experiment root.
        *flags: Flags for the train command.
        label: Distinguishes runs that share a root.
        begin: A barrier for starting several runs at the same time, see ``barrier``.
        environment: Environment variables for the subprocess. ``ENTRY_POINT=script`` selects BasicSR's script, and
            ``BEFORE_RUN=module:function`` calls a function first.
        **faults: Faults to inject. ``kill_at_sync=n`` sends SIGKILL while the n-th file is being written, counted from
            1. ``kill_at_frame=n`` sends it while the n-th validation frame is being evaluated.
    """
    root.mkdir(exist_ok=True)
    path = write_options(opt, root / f'{label}.yml')
    environment = {'DLVR_ROOT': str(root), **(environment or {})}
    process = CONTEXT.Process(
        target=_run, args=(environment, root / f'{label}.log', ['-opt', str(path), *flags], faults, begin)
    )
    process.start()
    return process


def start_together(opt: dict[str, Any], root: Path, *flags: str, number: int, **environment: str) -> list[BaseProcess]:
    """Start a distributed run in the same way as torchrun. Each process logs to ``RANK.log``.

    Args:
        opt: The options.
        root: The experiment root.
        *flags: Flags for the train command.
        number: Number of processes.
        **environment: Environment variables for the processes, in which ``{rank}`` is replaced by each rank.
    """
    with socket.socket() as free:
        free.bind(('127.0.0.1', 0))
        port = free.getsockname()[1]
    common = {
        **environment,
        'WORLD_SIZE': str(number),
        'MASTER_ADDR': '127.0.0.1',
        'MASTER_PORT': str(port),
        'RANK': '{rank}',
        'LOCAL_RANK': '{rank}',
    }
    return [
        start(
            opt, root, *flags, '--launcher', 'pytorch', label=str(rank),
            environment={name: value.format(rank=rank) for name, value in common.items()},
        )
        for rank in range(number)
    ]  # fmt: skip


def barrier(number: int) -> Barrier:
    """Return a barrier that makes ``number`` runs start at the same time."""
    return CONTEXT.Barrier(number)


def finish(process: BaseProcess) -> int:
    """Wait for a run, and return its exit code."""
    process.join(TIMEOUT)
    assert not process.is_alive(), 'the run timed out'
    assert process.exitcode is not None
    return process.exitcode


def _run(
    environment: dict[str, str], log_file: Path, argv: list[str], faults: dict[str, int], begin: Barrier | None
) -> None:
    from dlvr_plugin import train

    # Behave like a process started without the fork server: workers are children of the run and exit with it.
    multiprocessing.set_start_method('fork', force=True)
    os.environ.update(environment)
    torch.set_num_threads(1)
    log = os.open(log_file, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    for stream in (1, 2):
        os.dup2(log, stream)
    for fault, (owner, name) in _KILLED_AT.items():
        if fault in faults:
            _kill_at_call(owner, name, faults[fault])
    if function := environment.get('BEFORE_RUN'):
        pkgutil.resolve_name(function)()
    if begin is not None:
        begin.wait(TIMEOUT)
    if environment.get('ENTRY_POINT') != 'script':
        sys.exit(train.main(argv))
    sys.argv[1:] = argv
    try:
        sys.modules['basicsr.train'].train_pipeline(environment['DLVR_ROOT'])
    except Exception:
        sys.excepthook(*sys.exc_info())  # as the interpreter does, but multiprocessing does not
        sys.exit(1)


_KILLED_AT = {'kill_at_sync': (os, 'fsync'), 'kill_at_frame': (measuring, 'measure_frame')}


def _kill_at_call(owner: Any, name: str, number: int) -> None:
    """Kill this process at the n-th call of a function. At ``fsync``, the file has not been renamed into place yet."""
    original, left = getattr(owner, name), [number]

    def call_or_die(*args: Any, **kwargs: Any) -> Any:
        left[0] -= 1
        if left[0] == 0:
            os.kill(os.getpid(), signal.SIGKILL)
        return original(*args, **kwargs)

    setattr(owner, name, call_or_die)


def wait_for(path: Path) -> None:
    """Wait until a file exists."""
    deadline = time.monotonic() + TIMEOUT
    while not path.exists():
        assert time.monotonic() < deadline, f'{path} was not created in time'
        time.sleep(0.01)


def wait_for_text(root: Path, pattern: str) -> None:
    """Wait until the run's log matches a pattern."""
    wait_for(root / 'run.log')
    deadline = time.monotonic() + TIMEOUT
    while not re.search(pattern, (root / 'run.log').read_text()):
        assert time.monotonic() < deadline, (root / 'run.log').read_text()[-2000:]
        time.sleep(0.01)


def everything(root: Path, name: str, iteration: int) -> dict[str, Any]:
    """Return all networks and the training state of an iteration, excluding entries that differ between runs."""
    folder = root / 'experiments' / name
    files = [*folder.glob(f'models/net_*_{iteration}.pth'), folder / f'training_states/{iteration}.state']
    content = {path.name: torch.load(path, weights_only=True) for path in sorted(files)}
    state = content[f'{iteration}.state']
    del state['networks'], state['options']  # file hashes, run name and checkpoint frequency
    for each in content.values():
        each.pop('description', None)  # contains the run name
    return content


def logged(root: Path, name: str) -> dict[int, str]:
    """Return the logged epoch, learning rates and losses for each iteration, without timings."""
    text = ''.join(path.read_text() for path in sorted((root / 'experiments' / name).glob('*.log')))
    return {int(iteration): line for line, iteration in re.findall(r'(epoch: \d+, iter: *(\d+), .* \| .*) \| ', text)}


def go_back_to(root: Path, name: str, iteration: int) -> None:
    """Remove the checkpoints after an iteration, as if the run had been stopped there."""
    folder = root / 'experiments' / name
    for path in [*folder.glob('models/net_*_*.pth'), *folder.glob('training_states/*.state')]:
        number = path.stem.rpartition('_')[-1]
        if number.isdigit() and int(number) > iteration:
            path.unlink()


def assert_equal(one: Any, other: Any, where: str = '') -> None:
    """Assert that two nested containers are bit-exact."""
    if torch.is_tensor(one):
        assert torch.equal(one, other), where
    elif isinstance(one, dict):
        assert list(one) == list(other), where
        for key in one:
            assert_equal(one[key], other[key], f'{where}.{key}')
    elif isinstance(one, (list, tuple)):
        assert len(one) == len(other), where
        for index, (a, b) in enumerate(zip(one, other, strict=True)):
            assert_equal(a, b, f'{where}[{index}]')
    else:
        assert one == other, where
