"""Entry point of the ``dlvr`` command. Arguments are parsed before slow imports such as PyTorch."""

import argparse
import importlib
import logging
import sys
from collections.abc import Sequence
from typing import Any, NoReturn

from dlvr_plugin.core.errors import UserError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.core.platforms import set_up_console
from dlvr_plugin.core.requirements import explain_missing_package, explain_other_versions
from dlvr_plugin.core.version import __version__
from dlvr_plugin.options.arguments import add_run_arguments, missing_input

_INTERRUPTED = 130  # the conventional shell exit code for Ctrl-C
_EPILOG = """
getting started:
  bash scripts/demo.sh                   run a short demo on built-in clips (requires a checkout)
  dlvr options check FILE.yml            validate an option file before a run
  python -m basicsr.train -opt FILE.yml  after dlvr register; or: dlvr train -opt FILE.yml
  python -m basicsr.test -opt FILE.yml   the folder options has ready-to-run files
  dlvr restore VIDEO --model CHECKPOINT  or a name that dlvr models lists
  dlvr evaluate --gt DIR --results ours=DIR --out DIR    then: dlvr report DIR

dlvr writes its outputs to experiments/ and results/ under $DLVR_ROOT. If it is not set,
the checkout is used, or the current folder if there is no checkout.
"""
_GROUPS = {  # the help text and subcommands of each command group
    'survey': ('run a blind user study and analyze the preferences', 'make serve collect table'),
    'data': ('prepare, check and preview training data', 'prepare check show'),
    'options': ('create, validate and document option files', 'new check table schema'),
    'sweep': ('train and compare variants of an option file', 'run measure table curves report'),
}


class RecordValues(argparse.Action):
    """Like the argparse ``store`` action, but also records every occurrence of the flag in ``args.given[dest]``."""

    def __call__(self, parser: Any, namespace: argparse.Namespace, values: Any, option_string: Any = None) -> None:
        """Store the flag's value and append it to the list of values passed for this flag."""
        setattr(namespace, self.dest, values)
        namespace.given = {**namespace.given, self.dest: [*namespace.given.get(self.dest, ()), values]}


class CommandParser(argparse.ArgumentParser):
    """Argument parser for ``dlvr`` and its subcommands, with "Did you mean" hints in error messages."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._words: list[str] = []
        self.set_defaults(parser=self)  # after parsing, ``args.parser`` is the parser of the innermost subcommand

    def parse_command(self, words: Sequence[str]) -> argparse.Namespace:
        """Parse the command line. If no runnable subcommand is specified, print the help and exit with code 2."""
        args, unknown = self.parse_known_args(words)
        command: CommandParser = args.parser
        if unknown:
            command.error(f'unrecognized arguments: {" ".join(unknown)}')
        if not hasattr(args, 'module'):
            command.print_help(sys.stderr)
            sys.exit(2)
        return args

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:
        """Save the raw arguments so that ``error`` can suggest corrections, then parse them."""
        self._words = list(args)
        return super().parse_known_args(args, namespace)

    def error(self, message: str) -> NoReturn:
        """Print an error message and exit, suggesting the closest valid flag for each unknown flag."""
        flags = [word.split('=')[0] for word in self._words if word.startswith('--') and len(word) > 2]
        known = self._option_string_actions
        misspelt = [flag for flag in flags if not any(each.startswith(flag) for each in known)]
        hints = [f' {flag}:{hint}' for flag in misspelt if (hint := nearest(flag, known))]
        super().error(f'{message}.{"".join(hints)}' if hints else message)

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        try:
            super()._check_value(action, value)
        except argparse.ArgumentError as error:
            hint = nearest(value, action.choices or ())
            raise argparse.ArgumentError(action, f'{error.message}.{hint}' if hint else error.message) from None


def main(argv: Sequence[str] | None = None) -> int:
    """Run a ``dlvr`` subcommand. ``argv`` defaults to ``sys.argv[1:]``.

    Returns:
        The exit code: 0 on success, 1 after an error, 2 for invalid arguments, 130 if interrupted, or the code that the
        subcommand returns.
    """
    try:
        set_up_console()
        args = parse(argv)
        # This early check only avoids importing PyTorch. If it is already loaded, the command logs the error itself.
        if 'torch' in sys.modules or (problem := _find_problem(args)) is None:
            return _run(args)
    except (ImportError, AttributeError) as error:  # during imports; exit_code_of handles later errors
        if not (problem := explain_missing_package(error) or explain_other_versions()):
            raise
    except KeyboardInterrupt:  # during imports; exit_code_of handles later interrupts
        sys.stderr.write('Interrupted.\n')
        return _INTERRUPTED
    sys.stderr.write(f'ERROR: {problem}\n')
    return 1


def _find_problem(args: argparse.Namespace) -> str | None:
    """Describe a missing input, or what the subcommand's optional function ``check_early`` rejects."""
    try:
        if hasattr(args, 'check_early'):
            args.check_early(args)
    except UserError as error:
        return str(error)
    return missing_input(args.parser, args)


def parse(argv: Sequence[str] | None = None) -> argparse.Namespace:
    """Parse the ``dlvr`` command line. ``argv`` defaults to ``sys.argv[1:]``.

    Returns:
        The parsed arguments, with two extra attributes. ``module`` is the name of the module that implements the
        subcommand, and ``words`` is the list of raw arguments that follow the subcommand name.
    """
    words = sys.argv[1:] if argv is None else list(argv)
    args = build_parser(*words[:1]).parse_command(words)
    args.words = words[1:]
    return args


def build_parser(only: str = '') -> CommandParser:
    """Return the argument parser for ``dlvr``. If ``only`` is a subcommand, the others may be omitted to save time."""
    parser = CommandParser(
        prog='dlvr',
        description='Train video restoration models with a learned perceptual loss, restore videos, and compare '
        'results.',
        epilog=_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument('--version', action='version', version=f'dlvr_plugin {__version__}')
    commands = parser.add_subparsers(metavar='COMMAND')
    for name, summary in (
        ('train', 'train a model from an option file'),
        ('test', 'evaluate a model on the test sets in an option file'),
    ):
        command = commands.add_parser(name, help=summary, description=f'{summary[0].upper()}{summary[1:]}.')
        command.set_defaults(module=f'dlvr_plugin.{name}')
        add_run_arguments(command, is_train=name == 'train')
    names = ['restore', 'models', 'evaluate', 'report', 'figure', *_GROUPS, 'convert', 'blend', 'export', 'register']
    if only in (*names, 'train', 'test'):
        names = [name for name in names if name == only]
    for name in names:
        if name in _GROUPS:
            summary, members = _GROUPS[name]
            _add_commands(
                commands.add_parser(name, help=summary).add_subparsers(metavar='COMMAND'), members, f'{name}.'
            )
        else:
            _add_commands(commands, name)
    return parser


def _add_commands(commands: Any, names: str, group: str = '') -> None:
    """Add subcommands from their modules. For example, ``dlvr data check`` is defined in ``cli.data.check``."""
    for name in names.split():
        module = f'dlvr_plugin.cli.{group}{name}'
        importlib.import_module(module).add_parser(commands)
        commands.choices[name].set_defaults(module=module)


def _run(args: argparse.Namespace) -> int:
    if hasattr(args, 'needs_basicsr') and not args.needs_basicsr(args):
        return int(importlib.import_module(args.module).run(args))
    from dlvr_plugin.basicsr_integration.registration import register

    register()
    from dlvr_plugin.core.registries import HAS_REGISTRIES

    if not HAS_REGISTRIES:
        sys.stderr.write(
            'ERROR: Failed to import basicsr.utils.registry, which dlvr requires. Install basicsr==1.4.2. If your '
            'BasicSR fork has no registries, import the losses directly from dlvr_plugin.losses.\n'
        )
        return 1
    from basicsr.utils import get_root_logger

    from dlvr_plugin.cli.output_names import check_output_names
    from dlvr_plugin.core.command import exit_code_of

    work = importlib.import_module(args.module)
    if args.module.startswith('dlvr_plugin.cli.'):  # train and test configure logging themselves, per process
        get_root_logger().setLevel(logging.INFO)
        check_output_names(args)
    return exit_code_of(lambda: work.run(args))
