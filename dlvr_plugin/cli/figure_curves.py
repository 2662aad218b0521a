"""``dlvr figure curves`` and ``dlvr figure tradeoff``: plots of training curves and metrics."""

import argparse
import math
from collections.abc import Mapping
from pathlib import Path

from matplotlib.figure import Figure

from dlvr_plugin.cli.arguments import LOG, check_smooth
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.tools.report.curve_figures import Series, draw_curves, draw_tradeoff, find_tags, read_scalars
from dlvr_plugin.tools.report.tradeoff import second_metrics
from dlvr_plugin.tools.scoring.compared_clips import check_remaining
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation, read_evaluation


def _draw_curves(args: argparse.Namespace) -> tuple[str, Figure]:
    check_smooth(args)
    labels = args.labels or [folder.resolve().name for folder in args.runs]
    if len(labels) != len(args.runs):
        raise InvalidValueError(
            f'--labels must have one name per run, got {len(labels)} names for {len(args.runs)} runs.'
        )
    if len(set(labels)) < len(labels):
        raise InvalidValueError(f'Run names must be unique, got {", ".join(labels)}. Rename the runs with --labels.')
    runs = {label: read_scalars(folder) for label, folder in zip(labels, args.runs, strict=True)}
    tags = choose_tags(runs, args.tags, flag='--tags', what='Run')
    drawn = {name: run for name, run in runs.items() if run.keys() & set(tags)}
    return 'curves', draw_curves(drawn, tags, smoothing=args.smooth)


def choose_tags(
    runs: Mapping[str, Mapping[str, Series]], wanted: list[str] | None, *, flag: str, what: str
) -> list[str]:
    """Return the TensorBoard tags to plot, and log a warning for each run that logged none of these tags."""
    try:
        tags = find_tags(sorted({tag for run in runs.values() for tag in run}), wanted)
    except InvalidValueError as error:
        raise InvalidValueError(f'{flag}: {error}') from error
    for name, run in runs.items():
        if not any(tag in run for tag in tags):
            LOG.warning(f'{what} {name} is not plotted because it has none of these tags: {", ".join(tags)}.')
    return tags


def _draw_tradeoff(args: argparse.Namespace) -> tuple[str, Figure]:
    folders = [*args.evaluations, *args.evaluation]
    if not folders:
        raise InvalidValueError('No evaluation was specified. Pass at least one output folder of dlvr evaluate.')
    evaluations = {folder: read_evaluation(folder) for folder in folders}
    shared = set.intersection(*(set(evaluation['metrics']) for evaluation in evaluations.values()))
    y_name = args.y or next((name for name in second_metrics() if name in shared and name != args.x), None)
    if y_name is None:
        raise DataError(
            f'The evaluations have no perceptual or motion metric in common ({", ".join(second_metrics())}). '
            'Choose another metric with --y.'
        )
    for argument, metric in (('--x', args.x), ('--y', y_name)):
        for folder, evaluation in evaluations.items():
            if metric not in evaluation['metrics']:
                raise DataError(
                    f'{argument}: {folder} does not contain the metric {metric}. '
                    f'Available metrics: {", ".join(evaluation["metrics"])}.'
                )
    for folder, evaluation in evaluations.items():
        try:
            check_remaining(evaluation, evaluation['clips'])
        except DataError as error:  # not fatal, because successive checkpoints are often tested into the same folder
            LOG.warning(f'The scores in {folder} belong to earlier frames. {error}')
    _warn_of_differences(evaluations)
    points = _collect_points(evaluations, args.x, y_name)
    metrics = next(iter(evaluations.values()))['metrics']
    return f'tradeoff_{args.x}_{y_name}', draw_tradeoff(points, metrics[args.x], metrics[y_name])


def _warn_of_differences(evaluations: Mapping[Path, Evaluation]) -> None:
    (first_folder, first), *others = evaluations.items()
    for folder, evaluation in others:
        for what in ('protocol', 'clips'):
            if evaluation[what] != first[what]:  # type: ignore[literal-required]
                LOG.warning(
                    f'The evaluations in {folder} and {first_folder} have different "{what}" settings, so their '
                    'results may not be comparable.'
                )


def _collect_points(evaluations: Mapping[Path, Evaluation], x: str, y: str) -> dict[str, tuple[float, float]]:
    """Return a mapping from method name to the mean values of the metrics ``x`` and ``y``.

    A method that appears in several evaluations must have the same values in all of them.
    """
    points: dict[str, tuple[float, float]] = {}
    for folder, evaluation in evaluations.items():
        for name, method in evaluation['methods'].items():
            point = (method['mean'][x], method['mean'][y])
            if points.setdefault(name, point) != point:
                raise DataError(
                    f'Method {name} appears in multiple evaluations, but its metric values differ in {folder}. '
                    'Rename the method in one of the evaluations.'
                )
    finite = {name: point for name, point in points.items() if all(math.isfinite(value) for value in point)}
    for name in points.keys() - finite.keys():
        LOG.warning(f'Skipping method {name} because its values are not finite: ({x}, {y}) = {points[name]}.')
    if not finite:
        raise DataError('No method has finite values for both metrics.')
    return finite


PLOT_KINDS = {'curves': _draw_curves, 'tradeoff': _draw_tradeoff}
