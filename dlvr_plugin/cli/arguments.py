"""Command-line arguments, range checks and the logger shared by several commands."""

import argparse
import inspect
import logging
from collections.abc import Callable
from typing import Any, TypeVar

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.platforms import default_num_workers
from dlvr_plugin.data.video.reading import VideoReading

LOG = logging.getLogger('basicsr')  # the same logger as get_root_logger(), without importing BasicSR

VIDEO_FLAGS = 'deinterlace double_rate inverse_telecine field_order tonemap'  # in the format of ``reject_unused``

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


def add_video_flags(group: argparse._ActionsContainer) -> None:
    """Add the flags for interlaced, HDR and truncated videos. Use ``read_video_flags`` to validate them."""
    group.add_argument(
        '--deinterlace', action='store_true', help='deinterlace the video, even if it is not flagged as interlaced'
    )
    group.add_argument(
        '--double-rate',
        action='store_true',
        help='deinterlace to one frame per field, such as 50i to 50p, for tapes and TV recordings',
    )
    group.add_argument(
        '--inverse-telecine',
        action='store_true',
        help='recover the original film frames from telecined video (29.97 to 23.976 fps), as on NTSC DVDs',
    )
    group.add_argument(
        '--field-order',
        choices=('tff', 'bff', 'progressive'),
        help='field order of interlaced or telecined video: top or bottom field first, or progressive to ignore '
        'interlace flags (default: auto-detect)',
    )
    group.add_argument('--tonemap', action='store_true', help='tone-map HDR video (HLG, PQ) to SDR (BT.709)')
    group.add_argument(
        '--allow-cut-videos',
        action='store_true',
        help='accept truncated or corrupt videos and use the frames that can be decoded',
    )


def read_video_flags(args: argparse.Namespace) -> VideoReading:
    """Convert the interlacing and HDR flags to a ``VideoReading``. Raise InvalidValueError if they conflict."""
    flag = '--double-rate' if args.double_rate else '--deinterlace' if args.deinterlace else None
    if args.field_order == 'progressive' and flag:
        raise InvalidValueError(f'--field-order progressive cannot be combined with {flag}. Remove one of the two.')
    if args.field_order in ('tff', 'bff') and not (flag or args.inverse_telecine):
        raise InvalidValueError(
            f'--field-order {args.field_order} requires --deinterlace, --double-rate or --inverse-telecine.'
        )
    if args.inverse_telecine and flag:
        raise InvalidValueError(
            f'--inverse-telecine cannot be combined with {flag}. '
            'Use --inverse-telecine for material that was shot on film, and the other flag for video cameras.'
        )
    return VideoReading(
        deinterlace=args.deinterlace,
        tonemap=args.tonemap,
        field_order=args.field_order,
        field_mode='double' if args.double_rate else 'telecine' if args.inverse_telecine else None,
    )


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

    ``names`` are space-separated. ``reason`` explains in the error message why the flags would be ignored.
    """
    for name in names.split():
        if getattr(args, name) != args.parser.get_default(name):
            raise _unused_error(name, reason)


def reject_given(args: argparse.Namespace, names: str, reason: str) -> None:
    """Like ``reject_unused``, but also reject the default value if the user passed it to a ``RecordValues`` flag."""
    for name in names.split():
        if name in args.given:
            raise _unused_error(name, reason)
    reject_unused(args, names, reason)


def _unused_error(name: str, reason: str) -> InvalidValueError:
    return InvalidValueError(f'--{name.replace("_", "-")} has no effect because {reason}. Remove the flag.')


def options_of(args: argparse.Namespace, kind: Callable[..., _Options], **others: Any) -> _Options:
    """Instantiate an options class from the parsed command-line arguments.

    Each constructor parameter is read from the attribute with the same name, unless it is in ``others``.
    """
    names = inspect.signature(kind).parameters.keys() - others.keys()
    return kind(**{name: getattr(args, name) for name in names}, **others)
