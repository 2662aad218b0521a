"""What the arguments of ``dlvr restore`` mean, and where its results go."""

import argparse
import errno
import math
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from fractions import Fraction
from functools import partial

import torch

from dlvr_plugin.cli.arguments import check_least
from dlvr_plugin.core.choices import KINDS, Kind
from dlvr_plugin.core.errors import DataError, InvalidValueError, NonFiniteOutputError
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.inference.engine import EngineOptions
from dlvr_plugin.report.preview_page import write_preview_page
from dlvr_plugin.restoration.journal import RestoreJournal
from dlvr_plugin.restoration.output import VideoOptions, choose_container
from dlvr_plugin.restoration.output_paths import OutputPaths
from dlvr_plugin.restoration.pipeline import RestoreOptions, VideoRestoration
from dlvr_plugin.restoration.preview import PAGE, write_preview
from dlvr_plugin.restoration.scan import Position, parse_position
from dlvr_plugin.restoration.sources import FrameSource
from dlvr_plugin.restoration.workers import Model
from dlvr_plugin.video.encoder import Quality
from dlvr_plugin.video.reader import VIDEO_SUFFIXES


def make_jobs(
    args: argparse.Namespace, sources: Sequence[FrameSource], options: RestoreOptions, model: Model, *, is_one: bool
) -> list[VideoRestoration]:
    """Return what is to be done, with the places of results.

    ``is_one`` tells that the command names a single video, and no folder or pattern, which may come to hold more.
    """
    spec = model.generator.spec
    factor = options.outscale or (spec.scale if spec is not None else None) or 1
    ending = '_restored' if factor == 1 else f'_x{factor:g}'
    without = _kinds(args.without)
    name_video = partial(choose_container, options=options.video, without=without)
    if args.out is not None and args.out.name not in ('', '..') and len(sources) == 1:
        is_one = is_one or args.out.suffix.lower() in VIDEO_SUFFIXES or RestoreJournal(args.out).exists()
    paths = OutputPaths(
        out=args.out, write=args.write, force=args.force, ending=ending, is_one=is_one, name_video=name_video
    )
    with suggesting_another_folder():  # containers are tried in the output folder
        return [
            VideoRestoration(
                source=source, targets=paths.targets(source), options=options, replaces=args.force, without=without
            )
            for source in sources
        ]


@contextmanager
def explaining_failures(job: VideoRestoration, args: argparse.Namespace) -> Iterator[None]:
    """Add the flags that help to errors from the network, the memory and the output folder."""
    try:
        with suggesting_another_folder():
            yield
    except NonFiniteOutputError as error:
        start, (number,) = job.options.start or Position(frame=0), error.args
        frame = f'frame {start.frame + number}' if start.frame is not None else f'frame {number} after --start'
        advice = 'Run again without --bf16 and with --force' if args.bf16 else 'Try another model, with --force'
        raise DataError(
            f'{job.source.path}: the model {args.model} returned NaN or infinity for '
            + ('a preview frame. ' if args.preview else f'{frame}. The finished segments are saved. ')
            + f'{advice} to start again.'
        ) from error
    except Exception as error:
        if not is_out_of_memory(error):
            raise
        raise InvalidValueError(
            f'{job.source.path}: out of memory. Close other programs and run the same command to resume. Or use a '
            'smaller --tile or, for whole-clip models, a smaller --chunk, together with --force to start again.'
        ) from error


@contextmanager
def suggesting_another_folder() -> Iterator[None]:
    """Add the advice to use ``-o`` to the error of a folder that is not writable."""
    try:
        yield
    except OSError as error:
        if isinstance(error, PermissionError) or error.errno == errno.EROFS:
            raise PermissionError(f'{str(error).rstrip(".")}. Choose a writable output folder with -o.') from error
        raise


def preview(job: VideoRestoration, model: Model, *, device: str, count: int) -> None:
    """Restore some frames, and say where they can be compared."""
    strength = '' if job.options.engine.strength == 1 else f', strength {job.options.engine.strength:g}'
    title = f'{job.source.path.name} before and after ({model.file.stem}{strength})'
    write_page = partial(write_preview_page, title=title)
    frames = write_preview(job.source, job.targets, job.options, model, device=device, count=count, on_frame=write_page)
    page, pictures = frames[0].before.with_name(PAGE), ', '.join(frame.both.name for frame in frames)
    sys.stdout.write(f'{page}: before and after. Pictures: {pictures}.\n')


def read_options(args: argparse.Namespace) -> RestoreOptions:
    """Return how inputs are restored."""
    if args.outscale is not None and not (math.isfinite(args.outscale) and 0 < args.outscale <= 16):
        raise InvalidValueError(f'--outscale must be above 0 and at most 16, got {args.outscale}.')
    if not (math.isfinite(args.scene_threshold) and args.scene_threshold >= 0):
        raise InvalidValueError(f'--scene-threshold must be at least 0, got {args.scene_threshold}.')
    check_least(args, 1, 'segment', 'preview', 'chunk')
    check_least(args, 0, 'chunk_overlap', 'tile_overlap')
    if args.tile != 'auto' and not (args.tile.isascii() and args.tile.isdigit()):
        raise InvalidValueError(f'--tile must be auto, 0, or a number of pixels, got {args.tile!r}.')
    engine = EngineOptions(
        bf16=args.bf16,
        compiled=args.compile,
        padding=args.padding,
        chunk_frames=args.chunk,
        chunk_overlap=args.chunk_overlap,
        strength=args.strength,
        runtime=args.engine,
    )
    return RestoreOptions(
        engine=engine,
        tile=None if args.tile == 'auto' else int(args.tile),
        tile_overlap=args.tile_overlap,
        start=parse_position(args.start) if args.start is not None else None,
        end=parse_position(args.end) if args.end is not None else None,
        scene_threshold=args.scene_threshold,
        outscale=args.outscale,
        frame_bits=args.bits,
        segment_frames=args.segment,
        video=VideoOptions(codec=args.codec, quality=_quality(args.quality), pixel_format=args.pixel_format),
    )


def _quality(text: str | None) -> Quality | None:
    if text is None or text == 'lossless':
        return text  # type: ignore[return-value]  # mypy takes it for any text
    try:
        return float(text)
    except ValueError as error:
        raise InvalidValueError(f'--quality takes a number or lossless, got {text!r}.') from error


def read_devices(text: str | None) -> list[str]:
    """Return the devices of ``--devices``, which are all there."""
    if text is None:
        return ['cuda' if torch.cuda.is_available() else 'cpu']
    names = text.split(',')
    for name in names:
        kind, _, number = name.partition(':')
        if kind not in ('cpu', 'cuda') or (
            ':' in name and not (kind == 'cuda' and number.isascii() and number.isdigit())
        ):
            raise InvalidValueError(f'--devices takes cpu, cuda or cuda:N, with commas between several, got {name!r}.')
        if kind == 'cuda' and int(number or 0) >= torch.cuda.device_count():
            raise InvalidValueError(f'--devices {name}: there are {torch.cuda.device_count()} GPUs here.')
    return names


def read_share(text: str | None) -> tuple[int, int]:
    """Return the number of a part from 0, and the number of parts."""
    if text is None:
        return 0, 1
    number, _, count = text.partition('/')
    if not (number.isascii() and number.isdigit() and count.isascii() and count.isdigit()):
        raise InvalidValueError(f'--share takes I/N, such as 1/2 and 2/2, got {text!r}.')
    if not 1 <= int(number) <= int(count):
        raise InvalidValueError(f'--share {text}: the first number must be 1 to {count}.')
    return int(number) - 1, int(count)


def _kinds(text: str | None) -> tuple[Kind, ...]:
    names = text.split(',') if text else []
    for name in names:
        if name not in KINDS:
            raise InvalidValueError(f'--without takes {", ".join(KINDS)}, with commas between several, got {name!r}.')
    return tuple(kind for kind in KINDS if kind in names)


def read_frame_rate(text: str) -> Fraction:
    """Return the frames a second of ``--fps``."""
    try:
        rate = Fraction(text)
    except (ValueError, ZeroDivisionError) as error:
        raise InvalidValueError(f'--fps takes a number such as 24, 29.97 or 30000/1001, got {text!r}.') from error
    if not 0 < rate <= 1000:
        raise InvalidValueError(f'--fps must be above 0 and at most 1000, got {text}.')
    return rate
