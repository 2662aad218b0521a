"""Detection of sweep file edits that change the options of runs that have already started."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.typed_values import plain
from dlvr_plugin.options.given_options import Difference, find_differences
from dlvr_plugin.options.problems import format_report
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
    if (sweep.folder / FILE_NAME).exists():
        old = read_sweep(sweep.folder)
        sweep = replace(sweep, measure=replace(sweep.measure, averaged=old.measure.averaged))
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
