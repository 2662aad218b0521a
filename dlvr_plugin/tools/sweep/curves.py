"""Utilities for loading the data shown in a sweep's loss curves and perception-distortion plot."""

import functools
import math
from collections.abc import Collection, Mapping, Sequence

import numpy as np
from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.report.curve_figures import Series, read_scalars, short_name
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation
from dlvr_plugin.tools.sweep.results import check_alike, read_measured, result_of
from dlvr_plugin.tools.sweep.run_state import Fingerprints, has_current_scores
from dlvr_plugin.tools.sweep.sweep_folder import Case, Sweep

_TOTALS = ('l_g', 'l_d', 'l_t')  # loss prefixes of the generator, the host model's discriminator, and T


def read_curves(sweep: Sweep, cases: Sequence[Case], *, totals: bool = False) -> dict[str, dict[str, Series]]:
    """Load the loss curves of a sweep from its TensorBoard logs.

    Configurations without logs are skipped with a warning. With ``totals``, the total loss of each network (``l_g``,
    ``l_d`` and ``l_t``) replaces its terms. The terms are already weighted, so each total is the training objective.

    Returns:
        A nested dict ``{case: {tag: series}}``. Each series has one row per run and only includes the iterations that
        all runs have logged.

    Raises:
        DataError: If no run has logged any scalars.
    """
    curves = {}
    for case in cases:
        runs: dict[str, dict[str, Series]] = {}
        for run in case.distinct_runs:
            folder = sweep.tb_folder(run)
            if any(folder.glob('*.tfevents.*')):
                runs[run.name] = add_up(read_scalars(folder)) if totals else read_scalars(folder)
            else:
                get_root_logger().warning(f'Skipping {run.name} because it has not logged any losses yet.')
        if runs:
            curves[case.title] = stack(runs)
    if not curves:
        raise DataError(
            f'No loss logs for sweep {sweep.name} were found in {sweep.root / "tb_logger"}. Either training has not '
            'started, or the option files set use_tb_logger: false.'
        )
    return curves


def stack(runs: Mapping[str, Mapping[str, Series]]) -> dict[str, Series]:
    """Stack the logged scalars of runs with different seeds into one array per tag, with one row per run.

    If the runs have different lengths, all curves are truncated to the shortest run and a warning is logged. This
    ensures that every point on a curve is averaged over the same runs.
    """
    stacked, is_short = {}, set()
    for tag in sorted({tag for series in runs.values() for tag in series}):
        series = {run: each[tag] for run, each in runs.items() if tag in each}
        steps = functools.reduce(np.intersect1d, [each.steps for each in series.values()])
        farthest = max(each.steps[-1] for each in series.values())
        is_short |= {run for run, each in series.items() if each.steps[-1] < farthest}
        if len(steps):
            rows = [each.values[np.isin(each.steps, steps)] for each in series.values()]
            stacked[tag] = Series(steps, np.stack(rows))
    for run in sorted(is_short):
        get_root_logger().warning(
            f'{run} has logged fewer iterations than the other seeds. All curves are truncated to this length.'
        )
    return stacked


def add_up(series: Mapping[str, Series]) -> dict[str, Series]:
    """Sum the logged loss terms of each network, keeping only the iterations at which all terms were logged."""
    sums = {}
    for total in _TOTALS:
        terms = [each for tag, each in series.items() if short_name(tag).startswith(f'{total}_')]
        if terms:
            steps = functools.reduce(np.intersect1d, [term.steps for term in terms])
            values = np.sum([term.values[np.isin(term.steps, steps)] for term in terms], axis=0)
            sums[f'losses/{total}'] = Series(steps, values)
    return {tag: total for tag, total in sums.items() if len(total.steps)}


def read_checkpoints(sweep: Sweep, cases: Sequence[Case]) -> dict[str, list[Evaluation]]:
    """Load the evaluation results for each checkpoint of the given sweep configurations (cases).

    Returns:
        A dict that maps ``CASE@ITERATION`` to a list with one result per run. An iteration is only included if it is
        available for every evaluated run of the case. If a case has no such iterations, its final results are stored
        under the case name instead. The dict is empty if nothing has been evaluated.

    Raises:
        DataError: If an evaluation is invalid, or if two evaluations used different settings.
    """
    found: dict[str, list[Evaluation]] = {}
    names: dict[str, Evaluation] = {}
    seen = Fingerprints()
    for case in cases:
        runs = case.distinct_runs
        is_current = functools.partial(has_current_scores, sweep, case, seen=seen)
        iterations = [{each for each in sweep.measured_iterations(run) if is_current(run, each)} for run in runs]
        shared: Collection[int] = set.intersection(*(each for each in iterations if each)) if any(iterations) else ()
        for iteration in sorted(shared):
            of_runs = {
                f'{run.name}/{iteration}': read_measured(sweep.metrics_file(run, iteration))
                for run, each in zip(runs, iterations, strict=True)
                if each
            }
            found[f'{case.title}@{iteration}'] = list(of_runs.values())
            names |= of_runs
        last = [run for run in runs if not shared and is_current(run, None)]
        if of_runs := {run.name: read_measured(sweep.metrics_file(run)) for run in last}:
            found[case.title] = list(of_runs.values())
            names |= of_runs
    if names:
        check_alike(sweep, names)
    return found


def points_of(checkpoints: Mapping[str, Sequence[Evaluation]], x: str, y: str) -> dict[str, tuple[float, float]]:
    """Return the (x, y) metric values of each checkpoint, averaged over runs.

    Checkpoints with a non-finite value are skipped with a warning.
    """
    points = {}
    for name, evaluations in checkpoints.items():
        means = [np.mean([result_of(each)['mean'][metric] for each in evaluations]) for metric in (x, y)]
        if all(map(math.isfinite, means)):
            points[name] = (float(means[0]), float(means[1]))
        else:
            get_root_logger().warning(f'Skipping {name} because a metric is not finite: {x}={means[0]}, {y}={means[1]}')
    return points
