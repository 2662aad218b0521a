"""``dlvr sweep curves``: losses of the cases of a sweep, and perception against distortion of what they reach."""

import argparse
from pathlib import Path
from typing import TYPE_CHECKING, Any

from dlvr_plugin.cli.arguments import LOG, add_smooth, add_sweep, check_least, check_smooth
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.files import make_folder

if TYPE_CHECKING:
    from matplotlib.figure import Figure

    from dlvr_plugin.sweep.sweep_folder import Case, Sweep


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr sweep``."""
    parser = commands.add_parser(
        'curves',
        help='draw the losses of the cases',
        description='Draw losses over iterations: a line a case, the mean over seeds, with a band from the lowest to '
        'the highest seed. And draw perception against distortion of what they reach, and of every checkpoint that is '
        'measured.',
    )
    add_sweep(parser)
    parser.add_argument(
        '--keys', nargs='+', metavar='KEY', help='such as l_g_pix l_t_real (default: all losses and accuracies)'
    )
    parser.add_argument(
        '--totals', action='store_true', help='draw the sums of the losses of the generator and of T instead of each'
    )
    parser.add_argument('--cases', nargs='+', metavar='CASE', help='cases to draw (default: all)')
    add_smooth(parser)
    parser.add_argument('--x', metavar='METRIC', help='metric on the horizontal axis (default: psnr)')
    parser.add_argument(
        '--y', metavar='METRIC', help='metric on the vertical axis (default: one of perception or motion)'
    )
    parser.add_argument('--dpi', type=int, default=300, metavar='N', help='pixels an inch (default: 300)')
    parser.add_argument('--out', type=Path, metavar='DIR', help='folder for the figures (default: SWEEP/figures)')


def run(args: argparse.Namespace) -> None:
    """Draw and write the figures."""
    from dlvr_plugin.cli.sweep.arguments import check_case, find_sweep
    from dlvr_plugin.report.figure_style import save_figure

    check_smooth(args)
    check_least(args, 1, 'dpi')
    sweep = find_sweep(args.sweep)
    names = [check_case(sweep, name, '--cases') for name in args.cases or ()]
    cases = [case for case in sweep.cases if not names or case.name in names]
    figures = {'curves': _draw_losses(args, sweep, cases), **_draw_checkpoints(args, sweep, cases)}
    out = args.out or sweep.folder / 'figures'
    make_folder(out)
    for name, figure in figures.items():
        for path in save_figure(figure, out / name, args.dpi, keep_aside=args.out is None):
            LOG.info(f'{path} is written.')


def _draw_losses(args: argparse.Namespace, sweep: 'Sweep', cases: 'list[Case]') -> 'Figure':
    from dlvr_plugin.cli.figure_curves import choose_tags
    from dlvr_plugin.report.curve_figures import draw_curves
    from dlvr_plugin.sweep.curves import read_curves

    # What is the result of a run before has no losses of its own; it is drawn where it is asked for.
    trained = [case for case in cases if args.cases or any(run.trains for run in case.runs.values())]
    curves = read_curves(sweep, trained, totals=args.totals)
    tags = choose_tags(curves, args.keys, flag='--keys', what='Case')
    drawn = {name: series for name, series in curves.items() if any(tag in series for tag in tags)}
    return draw_curves(drawn, tags, smoothing=args.smooth)


def _draw_checkpoints(args: argparse.Namespace, sweep: 'Sweep', cases: 'list[Case]') -> 'dict[str, Figure]':
    """Return the figure of what the cases reach by its name, nothing where none is measured."""
    from dlvr_plugin.report.curve_figures import draw_tradeoff
    from dlvr_plugin.report.tradeoff import second_metrics
    from dlvr_plugin.sweep.curves import points_of, read_checkpoints

    if args.x is not None and args.x == args.y:
        raise InvalidValueError(f'--x and --y both name {args.x}. Choose two metrics.')
    try:
        checkpoints = read_checkpoints(sweep, cases)
    except DataError as error:
        if sweep.measure.all_checkpoints or args.x or args.y:
            raise
        LOG.warning(f'What the cases reach is not drawn: {error}')  # losses can be, all the same
        return {}
    if not checkpoints:
        return {}
    metrics = next(iter(checkpoints.values()))[0]['metrics']
    for argument, metric in (('--x', args.x), ('--y', args.y)):
        if metric is not None and metric not in metrics:
            raise DataError(f'{argument}: {metric} was not measured; expected one of {", ".join(metrics)}.')
    x = args.x or ('psnr' if 'psnr' in metrics else None)
    y = args.y or next((name for name in second_metrics() if name in metrics and name != x), None)
    if x is None or y is None:
        LOG.warning(
            'What the cases reach is not drawn: psnr and a metric of perception or motion were not both measured. '
            'Name two with --x and --y.'
        )
        return {}
    points = points_of(checkpoints, x, y)
    return {f'tradeoff_{x}_{y}': draw_tradeoff(points, metrics[x], metrics[y])} if points else {}
