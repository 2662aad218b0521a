"""Classes and helpers for reporting validation errors in option files."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from dlvr_plugin.core.errors import UserError

KeyPath = tuple[str | int, ...]

_MOST_SHOWN = 20


class OptionsError(UserError, ValueError):
    """Raised when an option file is invalid. The message lists one validation error per line.

    The ``problems`` attribute contains the individual errors and their keys. It is empty if parsing the file failed.
    """

    def __init__(self, message: str, problems: Sequence['Problem'] = ()) -> None:
        super().__init__(message)
        self.problems = tuple(problems)


@dataclass(frozen=True)
class Problem:
    """A single validation problem."""

    key: KeyPath  # the offending or missing key
    message: str  # the expected value, the actual value and the fix
    is_missing: bool = False
    is_harmless: bool = False  # True if the problem is only a warning


def dotted(key: KeyPath) -> str:
    """Format a key path in dotted notation, such as ``datasets.train.gt_size`` or ``betas[1]``."""
    text = ''
    for part in key:
        text += f'[{part}]' if isinstance(part, int) else f'.{part}'
    return text.removeprefix('.')


def value_at(values: Any, key: KeyPath) -> Any:
    """Return the value at a key path, or None if the key does not exist."""
    for part in key:
        values = values.get(part) if isinstance(values, dict) else None
    return values


def format_report(title: str, lines: Sequence[str]) -> str:
    """Format a report with one problem per line, truncated to fit on one screen."""
    number = len(lines)
    shown = [*lines[:_MOST_SHOWN], *([f'... and {number - _MOST_SHOWN} more.'] if number > _MOST_SHOWN else [])]
    return '\n'.join([f'{number} problem{"s" * (number > 1)} in {title}:', *shown])
