"""``dlvr sweep curves``: plot the loss curves and the perception-distortion tradeoff of a sweep."""

import argparse
from pathlib import Path
from typing import TYPE_CHECKING, Any

from dlvr_plugin.cli.arguments import LOG, add_smooth, add_sweep, check_least, check_smooth
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import make_folder

if TYPE_CHECKING:
    from matplotlib.figure import Figure

    from dlvr_plugin.tools.sweep.sweep_folder import Case, Sweep


def add_parser(commands: Any) -> None:
    """Register the ``dlvr sweep curves`` subcommand."""
    parser = commands.add_parser(
        'curves',
        help='plot loss curves and the perception-distortion tradeoff',
        description='Plot the training losses of a sweep. Each curve is the mean over the seeds of one configuration, '
        'with a shaded band from the minimum to the maximum. A second figure shows the perception-distortion '
        'tradeoff of all evaluated checkpoints.',
    )
    add_sweep(parser)
    parser.add_argument(
        '--keys',
        nargs='+',
        metavar='KEY',
        help='logged values to plot, such as l_g_pix l_t_real (default: all validation metrics, losses and accuracies)',
    )
    parser.add_argument(
        '--totals',
        action='store_true',
        help='plot the total losses of the generator and the loss network instead of the individual loss terms',
    )
    parser.add_argument(
        '--cases', nargs='+', metavar='CASE', help='sweep configurations (cases) to plot (default: all)'
    )
    add_smooth(parser)
    parser.add_argument('--x', metavar='METRIC', help='metric on the x-axis of the tradeoff plot (default: psnr)')
    parser.add_argument(
        '--y',
        metavar='METRIC',
        help='metric on the y-axis of the tradeoff plot (default: the first available perceptual or temporal metric)',
    )
    parser.add_argument('--dpi', type=int, default=300, metavar='N', help='resolution in dots per inch (default: 300)')
    parser.add_argument('--out', type=Path, metavar='DIR', help='output folder (default: SWEEP/figures)')


def run(args: argparse.Namespace) -> None:
    """Plot the figures and save them."""
    from dlvr_plugin.tools.report.figure_style import save_figure
    from dlvr_plugin.tools.sweep.sweep_folder import check_case, find_sweep

    check_smooth(args)
    check_least(args, 1, 'dpi')
    sweep = find_sweep(args.sweep)
    names = [check_case(sweep, name, '--cases') for name in args.cases or ()]
    cases = [case for case in sweep.cases if not names or case.title in names]
    figures = {'curves': _draw_losses(args, sweep, cases), **_draw_checkpoints(args, sweep, cases)}
    out = args.out or sweep.folder / 'figures'
    make_folder(out)
    for name, figure in figures.items():
        for path in save_figure(figure, out / name, args.dpi, keep_aside=args.out is None):
            LOG.info(f'Saved {path}.')


def _draw_losses(args: argparse.Namespace, sweep: 'Sweep', cases: 'list[Case]') -> 'Figure':
    from dlvr_plugin.cli.figure_curves import choose_tags
    from dlvr_plugin.tools.report.curve_figures import draw_curves
    from dlvr_plugin.tools.sweep.curves import read_curves

    # A result_of case has no training of its own, so it is plotted only if it is selected with --cases.
    trained = [case for case in cases if args.cases or any(run.trains for run in case.runs.values())]
    curves = read_curves(sweep, trained, totals=args.totals)
    tags = choose_tags(curves, args.keys, flag='--keys', what='Case')
    drawn = {name: series for name, series in curves.items() if any(tag in series for tag in tags)}
    return draw_curves(drawn, tags, smoothing=args.smooth)


def _draw_checkpoints(args: argparse.Namespace, sweep: 'Sweep', cases: 'list[Case]') -> 'dict[str, Figure]':
    """Plot the perception-distortion tradeoff for the evaluated checkpoints of a sweep.

    Returns:
        A ``{file name: figure}`` dict, which is empty if the required metrics are unavailable.
    """
    from dlvr_plugin.tools.report.curve_figures import draw_tradeoff
    from dlvr_plugin.tools.report.tradeoff import second_metrics
    from dlvr_plugin.tools.sweep.curves import points_of, read_checkpoints

    if args.x is not None and args.x == args.y:
        raise InvalidValueError(f'--x and --y must be different metrics, got {args.x} for both.')
    try:
        checkpoints = read_checkpoints(sweep, cases)
    except DataError as error:
        if sweep.measure.all_checkpoints or args.x or args.y:
            raise
        LOG.warning(f'Skipping the tradeoff plot: {error}')  # the loss curves can still be plotted
        return {}
    if not checkpoints:
        return {}
    metrics = next(iter(checkpoints.values()))[0]['metrics']
    for argument, metric in (('--x', args.x), ('--y', args.y)):
        if metric is not None and metric not in metrics:
            raise DataError(f'{argument}: {metric} was not computed. Available metrics: {", ".join(metrics)}.')
    x = args.x or ('psnr' if 'psnr' in metrics else None)
    y = args.y or next((name for name in second_metrics() if name in metrics and name != x), None)
    if x is None or y is None:
        LOG.warning(
            'Skipping the tradeoff plot because it requires both psnr and a perceptual or temporal metric. '
            'Select two of the computed metrics with --x and --y.'
        )
        return {}
    points = points_of(checkpoints, x, y)
    return {f'tradeoff_{x}_{y}': draw_tradeoff(points, metrics[x], metrics[y])} if points else {}
