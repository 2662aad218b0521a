"""Parallel scheduling of sweep runs in dependency order. A failed run does not stop unrelated runs."""

import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Literal, Protocol

import torch

from dlvr_plugin.core.errors import StopRequested
from dlvr_plugin.core.stop_request import StopRequest
from dlvr_plugin.tools.sweep.run_state import next_step
from dlvr_plugin.tools.sweep.sweep_folder import Case, Run, Sweep

State = Literal['waiting', 'running', 'stopping', 'finished', 'failed', 'skipped']

_POLL_SECONDS = 0.3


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
