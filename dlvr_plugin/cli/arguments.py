"""Command-line arguments, range checks and the logger shared by several commands."""

import argparse
import inspect
import logging
from collections.abc import Callable
from typing import Any, TypeVar

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.platforms import default_num_workers

LOG = logging.getLogger('basicsr')  # the same logger as get_root_logger(), without importing BasicSR

_Options = TypeVar('_Options')


def add_jobs(parser: argparse.ArgumentParser) -> None:
    """Add the ``--jobs`` flag."""
    parser.add_argument(
        '--jobs',
        type=int,
        default=default_num_workers(),
        metavar='N',
        help='number of worker processes (default: number of CPU cores; at most 4 on Windows and macOS)',
    )


def add_smooth(parser: argparse.ArgumentParser) -> None:
    """Add the ``--smooth`` flag. Use ``check_smooth`` to validate its value."""
    parser.add_argument(
        '--smooth',
        type=float,
        default=0.9,
        metavar='S',
        help='smoothing factor for the exponential moving average of the curves, in [0, 1) (default: 0.9)',
    )


def add_sweep(parser: argparse.ArgumentParser) -> None:
    """Add the positional argument that names an existing sweep. Use ``find_sweep`` to resolve it."""
    parser.add_argument('sweep', metavar='SWEEP', help='sweep folder (sweeps/NAME), sweep file or sweep name')


def check_smooth(args: argparse.Namespace) -> None:
    """Raise InvalidValueError if ``--smooth`` is outside [0, 1)."""
    if not 0 <= args.smooth < 1:
        raise InvalidValueError(f'--smooth must be in [0, 1), got {args.smooth}.')


def check_least(args: argparse.Namespace, least: int, *names: str) -> None:
    """Raise InvalidValueError if any argument listed in ``names`` is less than the minimum value ``least``."""
    for name in names:
        value = getattr(args, name)
        if value is not None and value < least:
            raise InvalidValueError(f'--{name.replace("_", "-")} must be at least {least}, got {value}.')


def reject_unused(args: argparse.Namespace, names: str, reason: str) -> None:
    """Raise InvalidValueError if the user passed a non-default value for a flag that would be ignored.

    Args:
        args: Parsed command-line arguments.
        names: Space-separated names of the arguments to check.
        reason: Explanation of why the flags would be ignored, used in the error message.
    """
    for name in names.split():
        if getattr(args, name) != args.parser.get_default(name):
            raise InvalidValueError(f'--{name.replace("_", "-")} has no effect because {reason}. Remove the flag.')


def options_of(args: argparse.Namespace, kind: Callable[..., _Options], **others: Any) -> _Options:
    """Instantiate an options class from the parsed command-line arguments.

    Args:
        args: Parsed arguments. Each constructor parameter is read from the attribute with the same name.
        kind: Options class to instantiate.
        **others: Constructor arguments that take precedence over ``args``.
    """
    names = inspect.signature(kind).parameters.keys() - others.keys()
    return kind(**{name: getattr(args, name) for name in names}, **others)
