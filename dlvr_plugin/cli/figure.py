"""``dlvr figure``: figures for publications."""

import argparse
import re
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import LOG, add_smooth, check_least
from dlvr_plugin.options.arguments import input_path, input_text


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr``."""
    parser = commands.add_parser(
        'figure',
        help='draw figures for publications',
        description='Draw figures as wide as the page of a paper, as PNG and PDF.',
    )
    kinds = parser.add_subparsers(dest='kind', metavar='KIND', required=True)
    _add_frames(kinds)
    _add_numbers(kinds)
    for kind in kinds.choices.values():
        kind.add_argument(
            '--out', type=Path, help='.png or .pdf; both without extension (default: both, in the current folder)'
        )
        kind.add_argument('--dpi', type=int, default=300, metavar='N', help='pixels an inch (default: 300)')


def _add_frames(kinds: Any) -> None:
    crops = _add_kind(kinds, 'crops', 'compare crops of one frame')
    crops.add_argument('--frame', type=int, required=True, metavar='N', help='number of the frame, from 0')
    crops.add_argument(
        '--box',
        type=int,
        nargs=4,
        action='append',
        required=True,
        metavar=('TOP', 'LEFT', 'HEIGHT', 'WIDTH'),
        help='what is enlarged, in pixels; may be repeated',
    )
    crops.add_argument('--profile-row', type=int, metavar='Y', help='add temporal profiles of row Y of the boxes')
    crops.add_argument('--zoom', choices=('nearest', 'bicubic'), default='nearest', help='(default: nearest)')

    profile = _add_kind(kinds, 'profile', 'compare temporal profiles')
    place = profile.add_mutually_exclusive_group(required=True)
    place.add_argument('--row', type=int, metavar='Y', help='show x against t in this row')
    place.add_argument('--column', type=int, metavar='X', help='show y against t in this column')
    profile.add_argument(
        '--range', type=int, nargs=2, metavar=('A', 'B'), help='pixels A to B - 1 of the row or column (default: all)'
    )

    flow = _add_kind(kinds, 'flow', 'compare optical flow')
    flow.add_argument('--frame', type=int, required=True, metavar='N', help='flow from frame N - 1 to N')
    flow.add_argument('--max-length', type=float, metavar='L', help='pixels that get full colours (default: by the GT)')


def _add_kind(kinds: Any, name: str, what: str) -> argparse.ArgumentParser:
    parser = kinds.add_parser(name, help=what, description=f'{what[0].upper()}{what[1:]}.')
    parser.add_argument(
        '--gt', type=input_path, metavar='DIR', help='ground truth: folder of clips, LMDB, or of videos'
    )
    parser.add_argument(
        '--results', type=input_text, nargs='+', action='extend', metavar='NAME=DIR', help='methods and their clips'
    )
    parser.add_argument(
        '--evaluation',
        type=input_path,
        metavar='DIR',
        help='output of dlvr evaluate: gives --gt and --results where missing',
    )
    parser.add_argument('--clip', required=True, metavar='C')
    return parser


def _add_numbers(kinds: Any) -> None:
    curves = kinds.add_parser('curves', help='draw training curves', description='Draw training curves.')
    curves.add_argument('runs', type=input_path, nargs='+', metavar='RUN', help='TensorBoard folder: tb_logger/NAME')
    curves.add_argument('--tags', nargs='+', metavar='TAG', help='such as l_g_pix (default: all losses and accuracies)')
    add_smooth(curves)
    curves.add_argument('--labels', nargs='+', metavar='NAME', help='names of the runs (default: their folders)')

    tradeoff = kinds.add_parser(
        'tradeoff',
        help='plot perception against distortion',
        description='Plot methods by two metrics. Those of names NAME@ITER are joined as checkpoints of one run.',
    )
    tradeoff.add_argument(
        'evaluations', type=input_path, nargs='*', metavar='EVALUATION', help='output of dlvr evaluate'
    )
    tradeoff.add_argument(
        '--evaluation',
        type=input_path,
        nargs='+',
        action='extend',
        default=[],
        metavar='DIR',
        help='the same, as the figures of frames take it',
    )
    tradeoff.add_argument('--x', default='psnr', metavar='METRIC', help='horizontal axis (default: psnr)')
    tradeoff.add_argument(
        '--y',
        metavar='METRIC',
        help='vertical axis (default: a metric of perception or motion that all evaluations have)',
    )


def run(args: argparse.Namespace) -> None:
    """Draw and write the figure of a kind."""
    from dlvr_plugin.cli import figure_curves, figure_frames
    from dlvr_plugin.report.figure_style import check_suffix, save_figure

    check_least(args, 1, 'dpi')
    if args.out:
        check_suffix(args.out)  # before the work
    default_name, figure = {**figure_frames.KINDS, **figure_curves.KINDS}[args.kind](args)
    out = args.out or Path(re.sub(r'[^\w-]+', '_', default_name))  # names of clips may hold dots and slashes
    for path in save_figure(figure, out, args.dpi):
        LOG.info(f'{path} is written.')
