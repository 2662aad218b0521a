"""``dlvr options table``: print the reference for the plugin's options as Markdown tables."""

import argparse
import sys
from pathlib import Path
from typing import Any


def add_parser(commands: Any) -> None:
    """Add the ``table`` subcommand to ``dlvr options``."""
    parser = commands.add_parser(
        'table',
        help="print a reference of the plugin's options",
        description="Print the plugin's options as Markdown tables with their defaults, valid values and descriptions.",
    )
    parser.add_argument('--out', type=Path, metavar='FILE', help='write the tables to this file instead of stdout')


def run(args: argparse.Namespace) -> None:
    """Print or write the tables."""
    from dlvr_plugin.tools.scaffold.schema_export import format_reference, write_reference

    if args.out is None:
        sys.stdout.write(format_reference())
    else:
        write_reference(args.out)
