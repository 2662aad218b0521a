"""Runs the training and evaluation commands of a sweep run as sequential subprocesses with a shared log file."""

import os
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from typing import BinaryIO

from dlvr_plugin.core.command import environment_for_commands
from dlvr_plugin.core.errors import InUseError
from dlvr_plugin.core.filesystem.folder_lock import FolderLock
from dlvr_plugin.core.platforms import format_command, request_stop, start_in_new_group, wait_for_exit
from dlvr_plugin.tools.sweep.run_state import Step, next_step
from dlvr_plugin.tools.sweep.sweep_folder import Case, Run, Sweep

STOPPED = 143  # exit code of a stopped run, following the shell convention for SIGTERM
_LOCK_POLL_SECONDS = 2.0  # polling interval for a lock held by another process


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
