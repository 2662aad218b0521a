"""``dlvr sweep report``: the page of an evaluation with the cases of a sweep as its methods."""

import argparse
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import add_sweep
from dlvr_plugin.cli.report import add_page_arguments, write_page


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr sweep``."""
    parser = commands.add_parser(
        'report',
        help='make a page with the cases as methods',
        description='Make the page of an evaluation (dlvr report) with the cases of a sweep as its methods, all of '
        'one seed.',
    )
    add_sweep(parser)
    parser.add_argument('--seed', type=int, metavar='K', help='whose runs are shown (default: the first)')
    parser.add_argument('--out', type=Path, metavar='DIR', help='folder to write (default: SWEEP/report)')
    add_page_arguments(parser)


def run(args: argparse.Namespace) -> None:
    """Write the report."""
    from dlvr_plugin.cli.sweep.arguments import find_sweep
    from dlvr_plugin.sweep.combined import combine
    from dlvr_plugin.sweep.results import read_results

    sweep = find_sweep(args.sweep)
    seed = sweep.seeds[0] if args.seed is None else args.seed
    evaluation = combine(read_results(sweep), seed)
    out = args.out or sweep.folder / 'report'
    write_page(evaluation, out, args, title=f'Sweep {sweep.name}, seed {seed}')
