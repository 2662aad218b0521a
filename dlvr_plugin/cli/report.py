"""``dlvr report``: create an HTML report from an evaluation."""

import argparse
from pathlib import Path
from typing import TYPE_CHECKING, Any, get_args

from dlvr_plugin.cli.arguments import LOG, options_of
from dlvr_plugin.core.choices import ImageFormat
from dlvr_plugin.options.arguments import input_path

if TYPE_CHECKING:
    from dlvr_plugin.tools.scoring.evaluation_file import Evaluation


def add_parser(commands: Any) -> None:
    """Register the ``dlvr report`` subcommand."""
    parser = commands.add_parser(
        'report',
        help='create an HTML report from an evaluation',
        description='Create an offline HTML report from an evaluation. The report contains the results table, a viewer '
        'for comparing the frames of all methods, and plots of the per-frame metrics.',
    )
    parser.add_argument(
        'evaluation', type=input_path, help='folder with the evaluation results, as written by dlvr evaluate --out'
    )
    parser.add_argument('--out', type=Path, metavar='DIR', help='output folder (default: EVALUATION/report)')
    add_page_arguments(parser)


def add_page_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments that configure the HTML report."""
    parser.add_argument('--embed', action='store_true', help='embed the frames in a single, self-contained HTML file')
    parser.add_argument(
        '--image-format',
        choices=get_args(ImageFormat),
        default='png',
        help='image format of the frames; png is lossless, and webp is about five times smaller (default: png)',
    )
    parser.add_argument(
        '--quality',
        type=int,
        default=95,
        metavar='N',
        help='compression quality for JPEG and WebP frames, between 1 and 100 (default: 95)',
    )
    parser.add_argument(
        '--frame-rate',
        type=float,
        default=24.0,
        metavar='F',
        help='playback frame rate for clips that do not specify one (default: 24)',
    )
    parser.add_argument('--clips', nargs='+', metavar='CLIP', help='clips to include in the report (default: all)')
    parser.add_argument('--title', help='report title (default: derived from the folder name)')
    parser.add_argument(
        '--pairs',
        nargs='+',
        default=[],
        metavar='METHOD:REFERENCE',
        help='pairs of methods whose metric differences are summarized at the top of the report; the frame viewer '
        'opens with the first pair',
    )


_LARGE = 50e6  # bytes; larger reports are slow to open and too big to email


def run(args: argparse.Namespace) -> None:
    """Write the report."""
    folder = args.evaluation if args.evaluation.is_dir() else args.evaluation.parent
    write_page(args.evaluation, args.out or folder / 'report', args)


def write_page(source: 'Path | Evaluation', out: Path, args: argparse.Namespace, *, title: str | None = None) -> None:
    """Write the HTML report for an evaluation, and log its path and size.

    The ``--title`` flag takes precedence over the ``title`` argument.
    """
    from dlvr_plugin.tools.report.report_page import ReportOptions, write_report

    options = options_of(args, ReportOptions, title=args.title or title)
    report = write_report(source, out, options)
    LOG.info(f'{report.page}: {report.num_frames} frames, {report.num_bytes / 1e6:.1f} MB.')
    if args.image_format == 'png' and report.num_bytes > _LARGE:
        LOG.info(
            'The report is large. Use --image-format webp to make it about five times smaller with almost no visible '
            'loss, or --clips to include fewer clips.'
        )
