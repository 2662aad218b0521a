"""Compares planned runs with existing ones, to reject changed options and to reuse finished runs."""

import json
import shutil
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import atomic_folder, free_name
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_beside
from dlvr_plugin.core.platforms import rename
from dlvr_plugin.core.typed_values import plain
from dlvr_plugin.options.given_options import Difference, find_differences
from dlvr_plugin.options.yaml_reader import format_report
from dlvr_plugin.runs.evaluation.protocol import with_regions
from dlvr_plugin.tools.scoring.parts import digest_of
from dlvr_plugin.tools.sweep.run_state import Fingerprints, find_changed_start, is_trained
from dlvr_plugin.tools.sweep.sweep_folder import FILE_NAME, Run, Sweep, read_sweep
from dlvr_plugin.weights.training_state import states_in


def join_recorded(sweep: Sweep) -> Sweep:
    """Merge the runs defined in a sweep file with the runs previously saved in ``sweep.json``.

    Cases and seeds can be added or removed. Once a run has a checkpoint, its options must not change, except for
    options that do not affect the result, such as the logging frequency.

    Raises:
        InvalidValueError: If the options of a started run have changed, or if an unrelated experiment has the same
            name as a run.
        DataError: If ``sweep.json`` is corrupt.
    """
    recorded: dict[str, Run] = {}
    given = sweep.measure.protocol
    sweep = replace(sweep, measure=replace(sweep.measure, protocol=with_regions(given)))
    if (sweep.folder / FILE_NAME).exists():
        old = read_sweep(sweep.folder)
        # A sweep that has recorded a border without regions has evaluated whole frames, and must stay comparable.
        protocol = given if old.measure.protocol == given else sweep.measure.protocol
        sweep = replace(sweep, measure=replace(sweep.measure, averaged=old.measure.averaged, protocol=protocol))
        recorded = {run.name: run for run in (*(run for _, run in old.runs()), *old.retired)}
    lines: list[str] = []
    for case, run in sweep.runs():
        if not run.trains or not states_in(sweep.experiment_folder(run) / 'training_states'):
            continue
        if run.name not in recorded:
            raise InvalidValueError(
                f'{sweep.experiment_folder(run)} already exists and was not created by this sweep (case '
                f'{case.name!r}). Move or rename the folder, or use a different sweep name.'
            )
        changes = changes_of(recorded[run.name].options, run.options)
        lines += [f'case {case.name!r}, {run.seed_label}: {each}' for each in changes]
    if lines:
        report = format_report(f'{sweep.folder / FILE_NAME}: options have changed since these runs started', lines)
        raise InvalidValueError(f'{report}\nRevert the changes to resume, or rename the sweep or the affected cases.')
    named = {run.name for _, run in sweep.runs()}
    return replace(sweep, retired=tuple(run for name, run in recorded.items() if name not in named))


def changes_of(before: Mapping[str, Any], after: Mapping[str, Any]) -> list[Difference]:
    """Return the differences between two sets of training options that affect the training result."""
    differences = find_differences(plain(before), plain(after))
    return [each for each in differences if each.on_resume.rule != 'free' or _sets_initial_weights(each)]


def _sets_initial_weights(change: Difference) -> bool:
    """Return True for an option that a resumed run ignores, but that would make new runs incomparable with it."""
    return change.key[0] == 'path' or change.key == ('network_t', 'color_init_scale')


def find_reusable(sweep: Sweep, others: Iterable[Sweep]) -> Iterator[tuple[Run, Sweep, Run]]:
    """Find pending runs that can be skipped because another sweep has already completed an identical run.

    Two runs are identical if they have the same options, ignoring run names, and their dependencies (such as
    pretraining runs) are also identical.

    Yields:
        ``(run, other_sweep, other_run)`` tuples, where ``other_run`` is the finished run to reuse.
    """
    seen = Fingerprints()
    finished = {
        recipe: (other, run)
        for other in others
        for run, recipe in _recipes(other)
        if is_trained(other, run) and not find_changed_start(other, run, seen)
    }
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
