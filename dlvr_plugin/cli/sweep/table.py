"""``dlvr sweep table``: the cases of a sweep compared, with intervals over seeds and clips."""

import argparse
import sys
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import LOG, add_sweep
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.files import make_folder


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr sweep``."""
    parser = commands.add_parser(
        'table',
        help='compare the cases in a table',
        description='Compare the cases of a sweep in the form of a paper: means over seeds and clips, 95 % intervals '
        'by bootstrap over both, and differences from a reference over the same seeds and clips. It shows what is '
        'measured so far.',
    )
    add_sweep(parser)
    parser.add_argument(
        '--format',
        choices=('text', 'markdown', 'latex', 'csv', 'all'),
        default='text',
        help='what is printed and, with --out, written (default: text); all writes each of them',
    )
    parser.add_argument('--metrics', nargs='+', metavar='METRIC', help='columns (default: all that were measured)')
    parser.add_argument('--reference', metavar='CASE', help="case to compare with (default: the sweep file's)")
    parser.add_argument(
        '--at-equal',
        metavar='METRIC',
        help='compare series of cases, named NAME@NUMBER, with the reference where this metric has its value',
    )
    parser.add_argument('--per-clip', action='store_true', help='show the means of each clip, too')
    parser.add_argument('--out', type=Path, metavar='DIR', help='folder for table.txt, .md, .tex or .csv')


def run(args: argparse.Namespace) -> None:
    """Print the table in a format, or write it to files."""
    from dlvr_plugin.cli.sweep.arguments import check_case, find_sweep
    from dlvr_plugin.core.outputs import write_outputs
    from dlvr_plugin.sweep.results import different_versions, read_results
    from dlvr_plugin.sweep.tables import FORMATS, collect_table, format_terminal

    if args.format == 'all' and not args.out:
        raise InvalidValueError('--format all writes a file of each format: give their folder with --out DIR.')
    sweep = find_sweep(args.sweep)
    reference = check_case(sweep, args.reference or sweep.reference, '--reference')
    results = read_results(sweep)
    evaluations = (each for case in results.cases.values() for each in case.evaluations.values())
    if differing := different_versions(evaluations):
        LOG.warning(f'Not all runs were measured with the same versions: {", ".join(differing)}.')
    content = collect_table(
        results, metrics=args.metrics, reference=reference, per_clip=args.per_clip, at_equal=args.at_equal
    )
    is_for_people = args.format in ('text', 'all')
    sys.stdout.write(
        format_terminal(content, styled=sys.stdout.isatty()) if is_for_people else FORMATS[args.format][1](content)
    )
    if args.out:
        make_folder(args.out)
        names = list(FORMATS) if args.format == 'all' else [args.format]
        contents = {args.out / file: form(content).encode() for file, form in (FORMATS[name] for name in names)}
        write_outputs(contents)
        for path in contents:
            LOG.info(f'{path} is written.')
