"""``dlvr report``: a page that shows what an evaluation found."""

import argparse
from pathlib import Path
from typing import TYPE_CHECKING, Any, get_args

from dlvr_plugin.cli.arguments import LOG, options_of
from dlvr_plugin.core.choices import ImageFormat
from dlvr_plugin.options.arguments import input_path

if TYPE_CHECKING:
    from dlvr_plugin.evaluation.evaluation_file import Evaluation


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr``."""
    parser = commands.add_parser(
        'report',
        help='make a page with the table, the frames and the curves of an evaluation',
        description='Make a page to look at an evaluation in a browser, offline: its table, the frames of all methods '
        'to compare, and its metrics over time.',
    )
    parser.add_argument('evaluation', type=input_path, help='folder that dlvr evaluate --out wrote')
    parser.add_argument('--out', type=Path, metavar='DIR', help='folder to write (default: EVALUATION/report)')
    add_page_arguments(parser)


def add_page_arguments(parser: argparse.ArgumentParser) -> None:
    """Add what says how the page of an evaluation is made."""
    parser.add_argument('--embed', action='store_true', help='put the frames into the page, which is then one file')
    parser.add_argument(
        '--image-format',
        choices=get_args(ImageFormat),
        default='png',
        help='of the frames (default: png, every pixel; webp takes about a fifth)',
    )
    parser.add_argument('--quality', type=int, default=95, metavar='N', help='of jpg and webp, 1-100 (default: 95)')
    parser.add_argument(
        '--frame-rate', type=float, default=24.0, metavar='F', help='of clips that do not say theirs (default: 24)'
    )
    parser.add_argument('--clips', nargs='+', metavar='CLIP', help='clips to show (default: all)')
    parser.add_argument('--title', help='of the page (default: made of the name of the folder)')
    parser.add_argument(
        '--pairs',
        nargs='+',
        default=[],
        metavar='METHOD:REFERENCE',
        help='begin the page with what one method gains on another and gives up for it, and show the first pair first',
    )


_LARGE = 50e6  # bytes that a browser, and a mail, take badly


def run(args: argparse.Namespace) -> None:
    """Write the report."""
    folder = args.evaluation if args.evaluation.is_dir() else args.evaluation.parent
    write_page(args.evaluation, args.out or folder / 'report', args)


def write_page(source: 'Path | Evaluation', out: Path, args: argparse.Namespace, *, title: str | None = None) -> None:
    """Write the page of an evaluation as arguments say, and tell where and how large it is.

    The title is that of the page where the arguments have none.
    """
    from dlvr_plugin.report.report_page import ReportOptions, write_report

    options = options_of(args, ReportOptions, title=args.title or title)
    report = write_report(source, out, options)
    LOG.info(f'{report.page}: {report.num_frames} frames, {report.num_bytes / 1e6:.1f} MB.')
    if args.image_format == 'png' and report.num_bytes > _LARGE:
        LOG.info(
            'That is large. --image-format webp takes about a fifth of it, compressed so that it can hardly be seen; '
            '--clips shows some of the clips.'
        )
