"""``dlvr sweep table``: compare the configurations of a sweep, with confidence intervals over seeds and clips."""

import argparse
import sys
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import LOG, add_sweep
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import make_folder

_FILES: dict[Any, str] = {'text': 'table.txt', 'markdown': 'table.md', 'latex': 'table.tex', 'csv': 'table.csv'}


def add_parser(commands: Any) -> None:
    """Register the ``dlvr sweep table`` subcommand."""
    parser = commands.add_parser(
        'table',
        help='print a results table that compares the configurations of a sweep',
        description='Print a paper-style results table for a sweep. For each configuration, the table shows the mean '
        'over seeds and clips, 95% confidence intervals, and paired differences from a baseline '
        'configuration. If the sweep is unfinished, only the runs evaluated so far are included.',
    )
    add_sweep(parser)
    parser.add_argument(
        '--format',
        choices=(*_FILES, 'all'),
        default='text',
        help="output format; 'all' writes one file per format and requires --out (default: text)",
    )
    parser.add_argument(
        '--metrics', nargs='+', metavar='METRIC', help='metrics to show (default: all computed metrics)'
    )
    parser.add_argument(
        '--reference',
        metavar='CASE',
        help='sweep configuration (case) to use as the baseline (default: the reference set in the sweep file)',
    )
    parser.add_argument(
        '--at-equal',
        metavar='METRIC',
        help='compare methods at the same value of METRIC; configurations named NAME@NUMBER (such as Ours@1 and '
        "Ours@3) form a curve, which is interpolated at the baseline's METRIC value",
    )
    parser.add_argument('--per-clip', action='store_true', help='also show a table for each clip')
    parser.add_argument('--out', type=Path, metavar='DIR', help='output folder for table.txt, .md, .tex or .csv')


def run(args: argparse.Namespace) -> None:
    """Print the table in the requested format, and save it if ``--out`` is given."""
    from dlvr_plugin.core.filesystem.outputs import write_outputs
    from dlvr_plugin.tools.sweep.results import different_versions, read_results
    from dlvr_plugin.tools.sweep.sweep_folder import check_case, find_sweep
    from dlvr_plugin.tools.sweep.tables import collect_table, format_sweep

    if args.format == 'all' and not args.out:
        raise InvalidValueError('--format all writes one file per format. Specify an output folder with --out DIR.')
    sweep = find_sweep(args.sweep)
    reference = check_case(sweep, args.reference or sweep.reference, '--reference')
    results = read_results(sweep)
    evaluations = (each for case in results.cases.values() for each in case.evaluations.values())
    if differing := different_versions(evaluations):
        LOG.warning(f'The runs were evaluated with different package versions: {", ".join(differing)}.')
    content = collect_table(
        results, metrics=args.metrics, reference=reference, per_clip=args.per_clip, at_equal=args.at_equal
    )
    styles = list(_FILES) if args.format == 'all' else [args.format]
    sys.stdout.write(format_sweep(content, 'terminal' if styles[0] == 'text' and sys.stdout.isatty() else styles[0]))
    if args.out:
        make_folder(args.out)
        contents = {args.out / _FILES[style]: format_sweep(content, style).encode() for style in styles}
        write_outputs(contents)
        for path in contents:
            LOG.info(f'Saved {path}.')
