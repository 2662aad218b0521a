"""``dlvr sweep report``: create an HTML report that compares the configurations of a sweep."""

import argparse
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import add_sweep
from dlvr_plugin.cli.report import add_page_arguments, write_page


def add_parser(commands: Any) -> None:
    """Register the ``dlvr sweep report`` subcommand."""
    parser = commands.add_parser(
        'report',
        help='create an HTML report that compares the configurations of a sweep',
        description='Create an HTML report that compares the configurations of a sweep, in the same format as dlvr '
        'report. Only the runs of a single seed are included.',
    )
    add_sweep(parser)
    parser.add_argument('--seed', type=int, metavar='K', help='seed of the runs to show (default: the first seed)')
    parser.add_argument('--out', type=Path, metavar='DIR', help='output folder (default: SWEEP/report)')
    add_page_arguments(parser)


def run(args: argparse.Namespace) -> None:
    """Write the report."""
    from dlvr_plugin.tools.sweep.results import combine, read_results
    from dlvr_plugin.tools.sweep.sweep_folder import find_sweep

    sweep = find_sweep(args.sweep)
    seed = sweep.seeds[0] if args.seed is None else args.seed
    evaluation = combine(read_results(sweep), seed)
    cases = sweep.named_cases
    pairs = {f'{one}:{other}': f'{cases[one].title}:{cases[other].title}' for one in cases for other in cases}
    args.pairs = [pairs.get(each, each) for each in args.pairs or ()]
    out = args.out or sweep.folder / 'report'
    write_page(evaluation, out, args, title=f'Sweep {sweep.name}, seed {seed}')
