"""The ``dlvr`` command: it reads its arguments first, and loads what does the work when there is work."""

import argparse
import importlib
import logging
import sys
from collections.abc import Sequence
from typing import Any

from dlvr_plugin.cli.command_parser import CommandParser
from dlvr_plugin.core.version import __version__
from dlvr_plugin.options.arguments import add_run_arguments, missing_input

_INTERRUPTED = 130  # as shells have it for Ctrl-C
_EPILOG = """
start here:
  bash scripts/demo.sh                   in a checkout: the whole job on built-in clips, in minutes
  dlvr options check FILE.yml            what is wrong with an option file, before a run
  dlvr train -opt FILE.yml               options/demo and options/train have files that run as they stand
  dlvr test -opt FILE.yml
  dlvr restore VIDEO --model CHECKPOINT
  dlvr evaluate --gt DIR --results ours=DIR --out DIR    then: dlvr report DIR

Results go to experiments/ and results/ in the checkout, else in the current folder, or below $DLVR_ROOT.
"""
_GROUPS = {  # what they are for, and their commands
    'survey': ('let people compare methods blindly, and count what they prefer', 'make serve collect table'),
    'data': ('prepare, check and look at training data', 'prepare check show'),
    'options': ('start, check and describe option files', 'new check table schema'),
    'sweep': ('train and compare many cases of one file', 'run measure table curves report'),
}


def main(argv: Sequence[str] | None = None) -> int:
    """Run a subcommand with arguments; None are those of the command line.

    Returns:
        Exit code: 0, 1 after an error that was printed, or what the subcommand says; 2 for wrong arguments, 130 when
        it was interrupted.
    """
    args = parse(argv)
    # Where PyTorch is loaded already, nothing is gained, and the command's own check writes to the log.
    if 'torch' not in sys.modules and (problem := missing_input(args.parser, args)) is not None:
        sys.stderr.write(f'ERROR: {problem}\n')
        return 1
    try:
        return _run(args)
    except KeyboardInterrupt:  # while modules load; later, exit_code_of takes it
        sys.stderr.write('Interrupted.\n')
        return _INTERRUPTED


def parse(argv: Sequence[str] | None = None) -> argparse.Namespace:
    """Parse arguments; None are those of the command line.

    In the result, ``module`` names the module whose function ``run`` takes them, and ``words`` are those after the name
    of the command.
    """
    parser = CommandParser(
        prog='dlvr',
        description='Train video restoration networks in a discriminative space, restore, and compare the results.',
        epilog=_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument('--version', action='version', version=f'dlvr_plugin {__version__}')
    commands = parser.add_subparsers(metavar='COMMAND')
    for name, what in (
        ('train', 'train as an option file says'),
        ('test', 'restore the test sets of an option file, and measure them'),
    ):
        command = commands.add_parser(name, help=what, description=f'{what[0].upper()}{what[1:]}.')
        command.set_defaults(module=f'dlvr_plugin.{name}')
        add_run_arguments(command)
    _add_commands(commands, 'restore evaluate report figure')
    for group, (what, names) in _GROUPS.items():
        in_group = commands.add_parser(group, help=what).add_subparsers(metavar='COMMAND')
        _add_commands(in_group, names, f'{group}.')
    _add_commands(commands, 'convert blend export register')
    words = sys.argv[1:] if argv is None else list(argv)
    args = parser.parse_command(words)
    args.words = words[1:]
    return args


def _add_commands(commands: Any, names: str, group: str = '') -> None:
    """Add commands, each of which is a module: ``dlvr data check`` is ``data.check``."""
    for name in names.split():
        module = f'dlvr_plugin.cli.{group}{name}'
        importlib.import_module(module).add_parser(commands)
        commands.choices[name].set_defaults(module=module)


def _run(args: argparse.Namespace) -> int:
    if not getattr(args, 'needs_basicsr', True):
        return int(importlib.import_module(args.module).run(args))
    from dlvr_plugin.registration import register

    register()
    from dlvr_plugin.core.registries import HAS_REGISTRIES

    if not HAS_REGISTRIES:
        sys.stderr.write(
            'ERROR: dlvr requires a BasicSR with registries, but basicsr.utils.registry cannot be imported. Install '
            'basicsr==1.4.2. Forks without registries can import the losses from dlvr_plugin.losses.\n'
        )
        return 1
    from basicsr.utils import get_root_logger

    from dlvr_plugin.core.command import exit_code_of

    work = importlib.import_module(args.module)
    if args.module.startswith('dlvr_plugin.cli.'):  # runs of several processes set up their logs themselves
        get_root_logger().setLevel(logging.INFO)
    return exit_code_of(lambda: work.run(args))
