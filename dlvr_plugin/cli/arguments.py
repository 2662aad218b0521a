"""The arguments, range checks and logger that several commands share."""

import argparse
import inspect
import logging
import os
from collections.abc import Callable
from typing import Any, TypeVar

from dlvr_plugin.core.errors import InvalidValueError

LOG = logging.getLogger('basicsr')  # what get_root_logger() returns, without loading the framework

_Options = TypeVar('_Options')


def add_jobs(parser: argparse.ArgumentParser) -> None:
    """Add the number of processes."""
    parser.add_argument('--jobs', type=int, default=os.cpu_count() or 1, metavar='N', help='processes (default: cores)')


def add_smooth(parser: argparse.ArgumentParser) -> None:
    """Add the smoothing of curves, for ``check_smooth``."""
    parser.add_argument(
        '--smooth',
        type=float,
        default=0.9,
        metavar='S',
        help='weight of the past in averages, in [0, 1) (default: 0.9)',
    )


def add_sweep(parser: argparse.ArgumentParser) -> None:
    """Add a sweep that is there, for ``find_sweep``."""
    parser.add_argument('sweep', metavar='SWEEP', help='sweeps/NAME, the file of the sweep, or its name')


def check_smooth(args: argparse.Namespace) -> None:
    """Raise InvalidValueError where curves cannot be smoothed so."""
    if not 0 <= args.smooth < 1:
        raise InvalidValueError(f'--smooth must be in [0, 1), got {args.smooth}.')


def check_least(args: argparse.Namespace, least: int, *names: str) -> None:
    """Raise InvalidValueError where an argument of these names is given, and below a number."""
    for name in names:
        value = getattr(args, name)
        if value is not None and value < least:
            raise InvalidValueError(f'--{name.replace("_", "-")} must be at least {least}, got {value}.')


def reject_unused(args: argparse.Namespace, names: str, reason: str) -> None:
    """Raise InvalidValueError if one of the space-separated arguments differs from its default but has no effect."""
    for name in names.split():
        if getattr(args, name) != args.parser.get_default(name):
            raise InvalidValueError(f'--{name.replace("_", "-")} has no effect, because {reason}. Remove the flag.')


def options_of(args: argparse.Namespace, kind: Callable[..., _Options], **others: Any) -> _Options:
    """Make options of the arguments that have the names of their fields, and of ``others``."""
    names = inspect.signature(kind).parameters.keys() - others.keys()
    return kind(**{name: getattr(args, name) for name in names}, **others)
