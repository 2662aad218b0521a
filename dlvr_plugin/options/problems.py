"""Classes and helpers for reporting validation errors in option files."""

from collections.abc import Iterator, Mapping, Sequence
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
    return ''.join(f'[{part}]' if isinstance(part, int) else f'.{part}' for part in key).removeprefix('.')


def value_at(values: Any, key: KeyPath) -> Any:
    """Return the value at a key path, or None if the key does not exist."""
    for part in key:
        if isinstance(values, list) and isinstance(part, int):
            values = dict(enumerate(values))
        values = values.get(part) if isinstance(values, dict) else None
    return values


def sections_in(value: Any, key: str = '') -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Recursively yield the dotted key and the contents of every section that has a ``type``."""
    return ((dotted(path), section) for path, section in typed_sections(value, (key,) if key else ()))


def typed_sections(value: Any, key: KeyPath = ()) -> Iterator[tuple[KeyPath, Mapping[str, Any]]]:
    """Recursively yield the key path and the contents of every section that has a ``type``, also in lists."""
    if isinstance(value, Mapping) and isinstance(value.get('type'), str):
        yield key, value
    for name, each in value.items() if isinstance(value, Mapping) else enumerate(value):
        if isinstance(each, (Mapping, list)):
            yield from typed_sections(each, (*key, name))


def advise_on_missing(key: KeyPath) -> str:
    """Return a sentence, with a leading space, on how to work without a required option, or an empty string."""
    if len(key) != 3 or key[0] != 'datasets':
        return ''
    if key[1] == 'train':
        advice = ' To generate the input from the ground truth, use type: ClipDataset with a degradation.'
        return advice if key[2] == 'dataroot_lq' else ''
    switch = 'set type: ClipTestDataset, remove io_backend and cache_data, and'
    return {
        'dataroot_gt': f' To test without ground truth, {switch} remove the metrics that require it.',
        'dataroot_lq': f' To generate the input from the ground truth, {switch} add a degradation.',
    }.get(str(key[2]), '')


def format_report(title: str, lines: Sequence[str]) -> str:
    """Format a report with one problem per line, truncated to fit on one screen."""
    number = len(lines)
    shown = [*lines[:_MOST_SHOWN], *([f'... and {number - _MOST_SHOWN} more.'] if number > _MOST_SHOWN else [])]
    return '\n'.join([f'{number} problem{"s" * (number > 1)} in {title}:', *shown])
