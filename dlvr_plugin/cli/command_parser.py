"""An argument parser that suggests corrections for misspelled commands and flags."""

import argparse
import sys
from collections.abc import Sequence
from typing import Any, NoReturn

from dlvr_plugin.core.names import nearest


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
