"""``dlvr options schema``: export a JSON Schema for option files (for editor support)."""

import argparse
import sys
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.core.user_modules import add_import_flag

DEFAULT_FILE = 'schema.json'


def add_parser(commands: Any) -> None:
    """Add the ``schema`` subcommand to ``dlvr options``."""
    parser = commands.add_parser(
        'schema',
        help='write the JSON Schema for option files',
        description='Write the JSON Schema for option files, which enables autocompletion and validation in editors.',
    )
    parser.add_argument(
        '--out',
        default=DEFAULT_FILE,
        metavar='FILE',
        help='output file, or - for stdout (default: %(default)s; the schema is also printed if stdout is redirected)',
    )
    add_import_flag(parser)


_STANDARD_OUTPUT = '-'


def run(args: argparse.Namespace) -> None:
    """Write or print the schema."""
    from dlvr_plugin.core.user_modules import load_user_classes
    from dlvr_plugin.tools.scaffold.schema_export import format_json_schema, write_json_schema

    load_user_classes(args.imports)
    if args.out == _STANDARD_OUTPUT or (args.out == DEFAULT_FILE and not sys.stdout.isatty()):
        sys.stdout.write(format_json_schema())  # supports > FILE and | PROGRAM; the default file is still written
    if args.out == _STANDARD_OUTPUT:
        return
    write_json_schema(Path(args.out))
    LOG.info(f'Wrote {args.out}. To use it in your editor, start each option file with this line:')
    LOG.info(f'# yaml-language-server: $schema={args.out}')
