"""Support for submitting sweep runs as SLURM or local jobs with submitit."""

import importlib
import os
import signal
import time
from collections.abc import Mapping, Sequence
from types import ModuleType
from typing import TYPE_CHECKING, Any, Literal
from unittest.mock import patch

from dlvr_plugin.core.command import environment_for_commands
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.options.yaml_reader import read_text
from dlvr_plugin.tools.sweep.scheduler import STOPPED, RunHandle, RunProcess, Share, StartRun
from dlvr_plugin.tools.sweep.sweep_folder import Case, Run, Sweep, read_sweep

if TYPE_CHECKING:
    from submitit.helpers import DelayedSubmission

Cluster = Literal['local', 'slurm']

_GENERAL = ('gpus_per_node', 'cpus_per_task', 'mem_gb', 'timeout_min', 'stderr_to_stdout')
_RESERVED = ('nodes', 'tasks_per_node', 'name', 'job_name')  # each run is a single process and has its own name
_MAX_TIMEOUTS = 1000  # number of times a job is requeued after reaching the cluster's time limit
_LOCAL_TIMEOUT_MINUTES = 60 * 24 * 365
_SECONDS_TO_SAVE = 300  # advance warning of the time limit, so that the current step or validation clip can finish
_POLL_SECONDS = 0.2
_SECONDS_BETWEEN_CHECKS = 5.0  # polling interval for a canceled job
_MAX_GRACE_SECONDS = 3600  # longest time to wait for the cluster to kill the job after SIGTERM


def _import_submitit() -> ModuleType:
    """Import submitit without running its logging setup, which would close all existing log handlers."""
    with patch.dict(os.environ, {'SUBMITIT_LOG_LEVEL': 'NOCONFIG'}):
        return importlib.import_module('submitit')


class ClusterRun:
    """A cluster job that trains and evaluates a single sweep run, and resumes after being requeued.

    ``folder`` is the sweep folder. ``environment`` has extra variables for the training and evaluation subprocesses.
    """

    def __init__(self, folder: str, name: str, environment: Mapping[str, str] | None = None) -> None:
        self.folder, self.name, self.environment = folder, name, environment
        self._process: RunProcess | None = None

    def __call__(self) -> int:
        """Execute the remaining steps of the run and return the exit code of the last command."""
        sweep = read_sweep(self.folder)
        case, run = next(found for found in sweep.runs() if found[1].name == self.name)
        self._process = process = RunProcess(sweep, case, run, self.environment)
        # SLURM sends SIGTERM when a job is canceled, and at the start of the grace period when it is preempted.
        signal.signal(signal.SIGTERM, lambda number, frame: process.stop())
        try:
            while (code := process.poll()) is None:
                time.sleep(_POLL_SECONDS)
            if code == STOPPED:
                # The state is saved. If a preempted job returned now, it would count as finished although SLURM
                # requeues it.
                time.sleep(_MAX_GRACE_SECONDS)
        finally:
            process.stop()  # in case the job was interrupted
        return code

    def checkpoint(self) -> 'DelayedSubmission':
        """Stop training, wait for its state to be saved, and return the job to requeue. Called by submitit."""
        from submitit.helpers import DelayedSubmission

        if self._process is not None:
            self._process.stop()
            self._process.wait_for_end()
        return DelayedSubmission(ClusterRun(self.folder, self.name, self.environment))


class ClusterJobs:
    """Submits runs to a cluster, using job parameters given as ``KEY=VALUE`` strings.

    Raises:
        DataError: If submitit is not installed.
        InvalidValueError: If a parameter is invalid.
    """

    def __init__(self, cluster: Cluster, parameters: Sequence[str]) -> None:
        try:
            self._submitit = _import_submitit()
        except ImportError as error:
            raise DataError(
                "--cluster requires the submitit package. Install it with: pip install 'dlvr_plugin[cluster]'."
            ) from error
        self._cluster = cluster
        self._parameters = {'timeout_min': _LOCAL_TIMEOUT_MINUTES} if cluster == 'local' else {}
        self._parameters.update(_parse(parameters))
        if type(minutes := self._parameters.get('timeout_min')) is int and cluster == 'slurm':
            self._parameters.setdefault('slurm_signal_delay_s', min(_SECONDS_TO_SAVE, 30 * minutes))

    def starter(self, sweep: Sweep, share: Share) -> StartRun:
        """Return a function that submits a sweep run as a cluster job.

        For local jobs, ``share`` maps a worker index to the environment variables that limit its CPU threads and GPUs.

        Raises:
            InvalidValueError: If the cluster is not available or does not support a parameter.
        """
        try:
            executor = self._submitit.AutoExecutor(
                folder=sweep.folder / 'jobs',
                cluster=self._cluster,
                **{f'{self._cluster}_max_num_timeout': _MAX_TIMEOUTS},
            )
            executor.update_parameters(**self._parameters)
        except (NameError, RuntimeError, ValueError, TypeError, AssertionError) as error:
            raise InvalidValueError(f'--cluster {self._cluster}: {error}') from error

        errors = self._submitit.core.utils

        def start(case: Case, run: Run, slot: int) -> RunHandle:
            executor.update_parameters(name=run.name)
            environment = share(slot) if self._cluster == 'local' else None
            try:
                with patch.dict(os.environ, environment_for_commands(sweep.root)):
                    job = executor.submit(ClusterRun(str(sweep.folder), run.name, environment))
            except (errors.FailedSubmissionError, errors.FailedJobError) as error:  # sbatch errors raise the latter
                raise InvalidValueError(f'--cluster {self._cluster}: failed to submit the job: {error}') from error
            return _Job(job)

        return start


class _Job:
    """A handle to a submitted job."""

    def __init__(self, job: Any) -> None:
        self._job = job
        self._next_check: float | None = None  # submitit polls SLURM only every ten minutes unless a check is forced

    def poll(self) -> int | None:
        is_due = self._next_check is not None and time.monotonic() > self._next_check
        if is_due:
            self._next_check = time.monotonic() + _SECONDS_BETWEEN_CHECKS
        if not self._job.done(force_check=is_due):
            return None
        return 1 if self._job.exception() is not None else int(self._job.result())

    def stop(self) -> None:
        self._job.cancel(check=False)
        self._next_check = 0.0

    def activity(self) -> str:
        return f'job {self._job.job_id} {self._job.state.lower()}'


def _parse(parameters: Sequence[str]) -> dict[str, Any]:
    """Parse ``KEY=VALUE`` strings into submitit parameters, adding the ``slurm_`` prefix to SLURM-specific keys."""
    found: dict[str, Any] = {}
    for each in parameters:
        key, equals, text = each.partition('=')
        key = key.strip().removeprefix('slurm_')
        if not equals or not key.isidentifier():
            raise InvalidValueError(f'--slurm: expected KEY=VALUE, such as partition=gpu, got {each!r}.')
        if key in _RESERVED:
            raise InvalidValueError(f'--slurm: {key} is managed by the sweep and cannot be overridden.')
        found[key if key in _GENERAL else f'slurm_{key}'] = read_text(text, f'--slurm {each}', with_lines=False).value
    return found
