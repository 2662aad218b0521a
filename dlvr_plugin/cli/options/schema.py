"""``dlvr options schema``: the description of all options, for editors."""

import argparse
import sys
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.core.user_modules import add_import_flag

DEFAULT_FILE = 'schema.json'


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr options``."""
    parser = commands.add_parser(
        'schema',
        help='write the JSON Schema of option files',
        description='Write the JSON Schema of option files, by which editors complete and check them.',
    )
    parser.add_argument(
        '--out',
        default=DEFAULT_FILE,
        metavar='FILE',
        help='file to write; - prints it (default: %(default)s, and a pipe or a file behind > gets it, too)',
    )
    add_import_flag(parser)


_STANDARD_OUTPUT = '-'


def run(args: argparse.Namespace) -> None:
    """Write or print the schema."""
    from dlvr_plugin.core.user_modules import load_user_classes
    from dlvr_plugin.options.write import format_json_schema, write_json_schema

    load_user_classes(args.imports)
    if args.out == _STANDARD_OUTPUT or (args.out == DEFAULT_FILE and not sys.stdout.isatty()):
        sys.stdout.write(format_json_schema())  # in the latter case for > FILE and | PROGRAM, beside the file
    if args.out == _STANDARD_OUTPUT:
        return
    write_json_schema(Path(args.out))
    LOG.info(f'{args.out} is written. The first line of an option file names it to editors:')
    LOG.info(f'# yaml-language-server: $schema={args.out}')
