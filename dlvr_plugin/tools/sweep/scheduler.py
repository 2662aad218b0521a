"""Executes the runs of a sweep as parallel subprocesses, in dependency order, with their own cores and GPUs."""

import os
import subprocess
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, Literal, Protocol

import torch

from dlvr_plugin.core.command import environment_for_commands
from dlvr_plugin.core.errors import InUseError, InvalidValueError, StopRequested
from dlvr_plugin.core.filesystem.folder_lock import FolderLock
from dlvr_plugin.core.platforms import format_command, request_stop, start_in_new_group, wait_for_exit
from dlvr_plugin.core.system import choose_device
from dlvr_plugin.core.workers import StopRequest
from dlvr_plugin.tools.sweep.run_state import Step, next_step
from dlvr_plugin.tools.sweep.sweep_folder import Case, Run, Sweep

Share = Callable[[int], Mapping[str, str]]  # maps a slot index to the environment variables that limit its resources
STOPPED = 143  # exit code of a stopped run, following the shell convention for SIGTERM
_LOCK_POLL_SECONDS = 2.0  # polling interval for a lock held by another process
State = Literal['waiting', 'running', 'stopping', 'finished', 'failed', 'skipped']
_POLL_SECONDS = 0.3


def find_gpus(text: str | None) -> list[str]:
    """Convert a list of PyTorch GPU indices, such as '0,1', to device IDs for CUDA_VISIBLE_DEVICES.

    Return an empty list if ``text`` is None.

    Raises:
        InvalidValueError: If an index is not an integer, is repeated, or refers to a GPU that does not exist.
    """
    numbers = [part.strip() for part in text.split(',')] if text is not None else []
    if not all(part.isdecimal() for part in numbers) or len({int(part) for part in numbers}) < len(numbers):
        raise InvalidValueError(f'--gpus must be a list of distinct GPU indices, such as 0,1, got {text!r}.')
    count = torch.cuda.device_count()
    if missing := [part for part in numbers if int(part) >= count]:
        detected = f'{count} GPU(s), numbered from 0' if count else 'no GPUs'
        raise InvalidValueError(f'--gpus {text}: GPU {missing[0]} does not exist. PyTorch detects {detected}.')
    for part in numbers:
        choose_device(f'cuda:{int(part)}', '--gpus')  # the runs would otherwise fall back to the CPU
    visible = os.environ.get('CUDA_VISIBLE_DEVICES')
    names = visible.split(',') if visible else [str(number) for number in range(count)]
    return [names[int(part)].strip() for part in numbers]


def slot_environment(slot: int, num_slots: int, gpus: Sequence[str]) -> dict[str, str]:
    """Return the environment variables that assign a GPU and a CPU thread count to a parallel worker.

    ``slot`` is the zero-based worker index. GPUs are assigned round-robin.
    """
    environment = {'CUDA_VISIBLE_DEVICES': gpus[slot % len(gpus)]} if gpus else {}
    if num_slots > 1 and 'OMP_NUM_THREADS' not in os.environ:
        # With more threads than cores, the threads spin while waiting for each other. Two runs that each use all cores
        # take several times longer than two runs that each use half.
        environment['OMP_NUM_THREADS'] = str(max((os.cpu_count() or 1) // num_slots, 1))
    return environment


class RunProcess:
    """Executes the remaining training and evaluation steps of a run.

    Subprocesses keep running if a sweep is killed, so a step may still be in progress when the sweep is restarted.
    In that case, this class waits for the step to finish instead of starting it again.

    Attributes:
        step: The step that is running or about to run. None if the run has not started or is complete.
    """

    def __init__(self, sweep: Sweep, case: Case, run: Run, environment: Mapping[str, str] | None = None) -> None:
        self.sweep, self.case, self.run = sweep, case, run
        self.step: Step | None = None
        self.waits_for_lock = False
        self._environment = {
            **os.environ,
            'TQDM_DISABLE': '1',  # keep progress bars out of the logs
            **environment_for_commands(sweep.root),
            **(environment or {}),
        }
        self._child: subprocess.Popen[bytes] | None = None
        self._lock_checked_at, self._is_stopped = 0.0, False

    def poll(self) -> int | None:
        """Check whether the current subprocess has finished and, if so, start the next step.

        Returns:
            None while work remains, 0 when the run is complete, or the exit code of the command that failed.
        """
        if self._child is not None:
            code = self._child.poll()
            if code is None:
                return None
            self._child = None
            if code != 0 and not self._is_stopped:
                return code
        if self._is_stopped:
            return STOPPED
        if self.waits_for_lock and time.monotonic() < self._lock_checked_at + _LOCK_POLL_SECONDS:
            return None
        return self._advance()

    def _advance(self) -> int | None:
        before, waited = self.step, self.waits_for_lock
        self.step, self.waits_for_lock = next_step(self.sweep, self.case, self.run), False
        if self.step is None:
            return 0
        if self.step == before and not waited:
            self._log(f'The {self.step.action} step exited successfully but did not produce the expected output.')
            return 1
        if _is_held(self.step.lock):
            self.waits_for_lock, self._lock_checked_at = True, time.monotonic()
            return None
        self._log(f'$ {format_command(*self.step.command)}')
        with self._open_log() as log:
            # In a new process group, the command does not receive Ctrl-C directly, so it gets only one stop signal.
            self._child = start_in_new_group(
                self.step.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                env=self._environment,
            )
        return None

    def activity(self) -> str:
        """Return a short description of the current step."""
        if self.step is None:
            return 'starting'
        return f'{self.step.action}{" in another process" if self.waits_for_lock else ""}'

    def stop(self) -> None:
        """Request a graceful shutdown of the current subprocess without waiting for it.

        The subprocess may need time to save its training state. Call ``poll`` to check whether it has exited.
        """
        self._is_stopped = True
        if self._child is not None:
            request_stop(self._child)

    def wait_for_end(self) -> None:
        """Block until the current command exits. This is safe to call from a signal handler."""
        if self._child is not None:
            wait_for_exit(self._child.pid)

    def _log(self, line: str) -> None:
        with self._open_log() as file:
            file.write(f'{line}\n'.encode())

    def _open_log(self) -> BinaryIO:
        path = self.sweep.log_file(self.run)
        path.parent.mkdir(parents=True, exist_ok=True)
        return path.open('ab')


def _is_held(lock: Path) -> bool:
    try:
        with FolderLock(lock, lock):
            return False
    except InUseError:
        return True


class RunHandle(Protocol):
    """A handle to a run that is executing locally or on a cluster."""

    def poll(self) -> int | None:
        """Return the exit code of the run, or None if it is still running."""

    def stop(self) -> None:
        """Request a graceful shutdown that saves the training state. Call ``poll`` to check for completion."""

    def activity(self) -> str:
        """Return a short description of the run's current activity."""


StartRun = Callable[[Case, Run, int], RunHandle]  # starts a run in the slot with the given zero-based index


@dataclass
class RunStatus:
    """The scheduling status of a run."""

    case: Case
    run: Run
    state: State = 'waiting'
    activity: str = ''  # current activity while running, or the reason why the run was skipped
    exit_code: int = 0  # nonzero only if the run failed


class Scheduler:
    """Executes runs in parallel and in dependency order, periodically reporting progress to the ``show`` callback."""

    def __init__(
        self,
        sweep: Sweep,
        runs: Iterable[tuple[Case, Run]],
        *,
        num_slots: int,
        start: StartRun,
        show: Callable[[Sequence[RunStatus]], object],
    ) -> None:
        self._sweep, self._start, self._show = sweep, start, show
        self.statuses = {run.name: RunStatus(case, run) for case, run in runs}
        self._free = list(range(num_slots))
        self._working: dict[str, tuple[int, RunHandle]] = {}

    def run(self) -> list[RunStatus]:
        """Execute all unfinished runs and return the final status of every run.

        Raises:
            StopRequested: On Ctrl-C or SIGTERM, after all commands have exited and training states have been saved.
        """
        for status in self.statuses.values():
            if next_step(self._sweep, status.case, status.run) is None:
                status.state = 'finished'
        with StopRequest() as stop_request:
            try:
                signal_number = self._work(stop_request)
            except BaseException:
                self._stop_all()
                raise
        if signal_number:
            raise StopRequested(signal_number)
        return list(self.statuses.values())

    def _work(self, stop_request: StopRequest) -> int:
        """Schedule runs until all are done or a stop signal arrives. Return the signal number, or 0 if none arrived."""
        signal_number = 0
        while True:
            if not signal_number and (signal_number := stop_request.agreed(torch.device('cpu'))):
                self._stop_all()
            self._poll()
            if not signal_number:
                self._start_ready_runs()
            self._show(list(self.statuses.values()))
            if not self._working:
                return signal_number
            time.sleep(_POLL_SECONDS)

    def _stop_all(self) -> None:
        for name, (_, handle) in self._working.items():
            self.statuses[name].state = 'stopping'
            handle.stop()

    def _poll(self) -> None:
        for name, (slot, handle) in list(self._working.items()):
            status, code = self.statuses[name], handle.poll()
            status.activity = handle.activity()
            if code is None:
                continue
            del self._working[name]
            self._free.append(slot)
            self._free.sort()
            if status.state == 'stopping' and code != 0:
                status.state = 'waiting'
            else:
                status.state, status.exit_code = ('failed', code) if code else ('finished', 0)

    def _start_ready_runs(self) -> None:
        for name, status in self.statuses.items():
            if status.state != 'waiting':
                continue
            needed = [self.statuses[need] for need in status.run.needs]
            failed = next((each for each in needed if each.state in ('failed', 'skipped')), None)
            if failed is not None:
                status.state, status.activity = 'skipped', f'{failed.run.name} failed'
            elif self._free and all(each.state == 'finished' for each in needed):
                slot = self._free.pop(0)
                self._working[name] = slot, self._start(status.case, status.run, slot)
                status.state, status.activity = 'running', 'starting'
