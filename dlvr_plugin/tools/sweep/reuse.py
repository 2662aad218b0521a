"""Utilities for reusing finished runs from other sweeps instead of retraining with identical options."""

import json
import shutil
from collections.abc import Iterable, Iterator
from pathlib import Path

from dlvr_plugin.core.filesystem.files import atomic_folder, free_name
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_beside
from dlvr_plugin.core.platforms import rename
from dlvr_plugin.core.typed_values import plain
from dlvr_plugin.tools.scoring.journal import digest_of
from dlvr_plugin.tools.sweep.run_state import is_trained
from dlvr_plugin.tools.sweep.sweep_folder import Run, Sweep


def find_reusable(sweep: Sweep, others: Iterable[Sweep]) -> Iterator[tuple[Run, Sweep, Run]]:
    """Find pending runs that can be skipped because another sweep has already completed an identical run.

    Two runs are identical if they have the same options, ignoring run names, and their dependencies (such as
    pretraining runs) are also identical.

    Yields:
        ``(run, other_sweep, other_run)`` tuples, where ``other_run`` is the finished run to reuse.
    """
    finished = {recipe: (other, run) for other in others for run, recipe in _recipes(other) if is_trained(other, run)}
    for run, recipe in _recipes(sweep):
        if recipe in finished and not sweep.experiment_folder(run).exists():
            yield run, *finished[recipe]


def reuse(sweep: Sweep, run: Run, other: Sweep, source: Run) -> None:
    """Copy the checkpoints and TensorBoard logs of a finished run into the folders of a run that has not started.

    Raises:
        InUseError: If another process is starting the run.
        OSError: If copying fails. The partial copy is removed on the next attempt.
    """
    target = sweep.experiment_folder(run)
    with FolderLock(lock_beside(target), target):
        losses = sweep.tb_folder(run)
        if losses.exists():  # the curves of a deleted experiment
            rename(losses, free_name(losses, '_archived'))
        if other.tb_folder(source).is_dir():
            _copy(other.tb_folder(source), losses)
        _copy(other.experiment_folder(source), target)  # copied last, because it marks the run as finished


def _copy(source: Path, target: Path) -> None:
    with atomic_folder(target) as partial:
        shutil.copytree(source, partial, dirs_exist_ok=True)


def _recipes(sweep: Sweep) -> list[tuple[Run, str]]:
    """Return a ``(run, hash)`` pair for each training run. The hash covers the run's options and dependencies."""
    digests: dict[str, str] = {}
    runs = [run for _, run in sweep.runs() if run.trains]
    for run in runs:
        text = json.dumps(plain({key: value for key, value in run.options.items() if key != 'name'}))
        for need in sorted(run.needs, key=len, reverse=True):  # one name may be a prefix of another
            text = text.replace(f'experiments/{need}', f'experiments/{digests[need]}')
        digests[run.name] = digest_of(json.loads(text))
    return [(run, digests[run.name]) for run in runs]
