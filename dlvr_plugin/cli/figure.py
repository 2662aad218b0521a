"""``dlvr figure``: create publication-ready figures."""

import argparse
import re
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import LOG, add_smooth, check_least
from dlvr_plugin.options.arguments import input_path, input_text
from dlvr_plugin.tools.report.figure_files import check_suffix


def add_parser(commands: Any) -> None:
    """Register the ``dlvr figure`` subcommand."""
    parser = commands.add_parser(
        'figure',
        help='create publication-ready figures',
        description='Create PNG and PDF figures that are sized for the page width of a paper.',
    )
    parser.set_defaults(check_early=_check_output)
    kinds = parser.add_subparsers(dest='kind', metavar='KIND', required=True)
    _add_frames(kinds)
    _add_plots(kinds)
    for kind in kinds.choices.values():
        kind.add_argument(
            '--out',
            type=Path,
            help='output file (.png or .pdf); omit the extension to write both formats (default: write both to the '
            'working directory)',
        )
        kind.add_argument(
            '--dpi', type=int, default=300, metavar='N', help='resolution in dots per inch (default: 300)'
        )


def _add_frames(kinds: Any) -> None:
    crops = _add_kind(kinds, 'crops', 'compare zoomed-in crops of one frame across methods')
    crops.add_argument('--frame', type=int, required=True, metavar='N', help='frame index, starting at 0')
    crops.add_argument(
        '--box',
        type=int,
        nargs=4,
        action='append',
        required=True,
        metavar=('TOP', 'LEFT', 'HEIGHT', 'WIDTH'),
        help='region to zoom in on, in pixels; can be repeated',
    )
    crops.add_argument(
        '--profile-row',
        type=int,
        metavar='Y',
        help='show a temporal profile (x-t slice) of pixel row Y below each crop that contains this row',
    )
    crops.add_argument(
        '--zoom',
        choices=('nearest', 'bicubic'),
        default='nearest',
        help='interpolation used to upscale the crops (default: nearest)',
    )

    profile = _add_kind(kinds, 'profile', 'compare temporal profiles (one row or column over time) across methods')
    place = profile.add_mutually_exclusive_group(required=True)
    place.add_argument('--row', type=int, metavar='Y', help='show the temporal profile of this row (x-t slice)')
    place.add_argument('--column', type=int, metavar='X', help='show the temporal profile of this column (y-t slice)')
    profile.add_argument(
        '--range',
        type=int,
        nargs=2,
        metavar=('A', 'B'),
        help='crop the temporal profile to the pixel range [A, B) along the row or column (default: the entire row '
        'or column)',
    )

    flow = _add_kind(kinds, 'flow', "compare each method's optical flow with the ground-truth flow")
    flow.add_argument(
        '--frame', type=int, required=True, metavar='N', help='visualize the optical flow from frame N - 1 to frame N'
    )
    flow.add_argument(
        '--max-length',
        type=float,
        metavar='L',
        help='flow magnitude in pixels that maps to full color saturation (default: estimated from the ground truth)',
    )


def _add_kind(kinds: Any, name: str, what: str) -> argparse.ArgumentParser:
    parser = kinds.add_parser(name, help=what, description=f'{what[0].upper()}{what[1:]}.')
    parser.add_argument(
        '--gt', type=input_path, metavar='DIR', help='ground truth: a folder of clips or videos, or an LMDB dataset'
    )
    parser.add_argument(
        '--results',
        type=input_text,
        nargs='+',
        action='extend',
        metavar='NAME=DIR',
        help='methods to compare, each given as a name and the path to its restored clips',
    )
    parser.add_argument(
        '--evaluation',
        type=input_path,
        metavar='DIR',
        help='output folder of dlvr evaluate; provides the defaults for --gt and --results',
    )
    parser.add_argument('--clip', required=True, metavar='C', help='name of the clip to show')
    return parser


def _add_plots(kinds: Any) -> None:
    curves = kinds.add_parser(
        'curves', help='plot training curves', description='Plot training curves. Validation metrics are not smoothed.'
    )
    curves.add_argument(
        'runs', type=input_path, nargs='+', metavar='RUN', help='TensorBoard folder of a run (tb_logger/NAME)'
    )
    curves.add_argument(
        '--tags',
        nargs='+',
        metavar='TAG',
        help='TensorBoard tags to plot, such as l_g_pix (default: all validation metrics, losses and accuracies)',
    )
    add_smooth(curves)
    curves.add_argument('--labels', nargs='+', metavar='NAME', help='legend label for each run (default: folder names)')

    tradeoff = kinds.add_parser(
        'tradeoff',
        help='plot the perception-distortion tradeoff',
        description='Plot one metric against another for each method. Methods named NAME@ITER are treated as '
        'checkpoints of the same run and are connected by a line.',
    )
    tradeoff.add_argument(
        'evaluations', type=input_path, nargs='*', metavar='EVALUATION', help='output folder of dlvr evaluate'
    )
    tradeoff.add_argument(
        '--evaluation',
        type=input_path,
        nargs='+',
        action='extend',
        default=[],
        metavar='DIR',
        help='output folders of dlvr evaluate; an alternative to the positional EVALUATION arguments',
    )
    tradeoff.add_argument('--x', default='psnr', metavar='METRIC', help='metric on the x-axis (default: psnr)')
    tradeoff.add_argument(
        '--y',
        metavar='METRIC',
        help='metric on the y-axis (default: a perceptual or motion metric that is present in all evaluations)',
    )


def _check_output(args: argparse.Namespace) -> None:
    check_least(args, 1, 'dpi')
    if args.out:
        check_suffix(args.out)


def run(args: argparse.Namespace) -> None:
    """Create the requested figure and save it."""
    from dlvr_plugin.cli.figure_curves import PLOT_KINDS
    from dlvr_plugin.cli.figure_frames import FRAME_KINDS
    from dlvr_plugin.tools.report.figure_style import save_figure

    _check_output(args)
    default_name, figure = {**FRAME_KINDS, **PLOT_KINDS}[args.kind](args)
    out = args.out or Path(re.sub(r'[^\w-]+', '_', default_name))  # clip names may contain dots and slashes
    for path in save_figure(figure, out, args.dpi):
        LOG.info(f'Wrote {path}.')
