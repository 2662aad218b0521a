"""``dlvr options table``: the plugin's own options as tables for people."""

import argparse
import sys
from pathlib import Path
from typing import Any


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr options``."""
    parser = commands.add_parser(
        'table',
        help="print tables of the plugin's own options",
        description="Print the plugin's own options in Markdown: key, default, what is expected, meaning.",
    )
    parser.add_argument('--out', type=Path, metavar='FILE', help='write them to a file instead')


def run(args: argparse.Namespace) -> None:
    """Print or write the tables."""
    from dlvr_plugin.options.write import format_reference, write_reference

    if args.out is None:
        sys.stdout.write(format_reference())
    else:
        write_reference(args.out)
