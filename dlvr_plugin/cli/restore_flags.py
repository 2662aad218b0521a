"""Validation of the ``dlvr restore`` flags and their conversion to a ``RestoreRequest``."""

import argparse
import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from fractions import Fraction
from functools import partial

from dlvr_plugin.archs import NetworkSpec
from dlvr_plugin.cli.arguments import VIDEO_FLAGS, check_least, read_video_flags, reject_unused
from dlvr_plugin.cli.restore_onnx import read_onnx_flags
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import DEFAULT_STEADY_STRENGTH, KINDS, Kind
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.system import choose_device
from dlvr_plugin.tools.engine.bundled_models import DEFAULT_MODEL, is_steady_by_default
from dlvr_plugin.tools.engine.engine import EngineOptions
from dlvr_plugin.tools.engine.strategies import FADED_FRAMES, WINDOW_FRAMES
from dlvr_plugin.tools.report.preview_page import write_preview_page
from dlvr_plugin.tools.restoration.batch import RestoreRequest
from dlvr_plugin.tools.restoration.job import RestoreOptions, TargetSize, VideoRestoration
from dlvr_plugin.tools.restoration.output import VideoOptions
from dlvr_plugin.tools.restoration.scan import parse_position
from dlvr_plugin.tools.video_writing.encoder_settings import Quality
from dlvr_plugin.weights.model_zoo import is_onnx

_MIN_SIDE, _MAX_SIDE = 16, 16384


def read_request(args: argparse.Namespace) -> RestoreRequest:
    """Build a ``RestoreRequest`` from the parsed command-line arguments.

    Raises:
        InvalidValueError: If a value is out of range or conflicting flags are passed.
    """
    if 'model' not in args.given and (args.blend or args.opt):
        flag = '--blend' if args.blend else '--opt'
        raise InvalidValueError(f'{flag} refers to a model, but none is given. Pass its checkpoint with --model.')
    options, onnx_devices, share = read_options(args), read_onnx_flags(args), read_share(args.share)
    # ONNX Runtime exchanges frames through main memory, so PyTorch stays on the CPU.
    devices = ['cpu'] * max(len(onnx_devices), 1) if is_onnx(args.model) else read_devices(args.devices)
    frame_rate = read_frame_rate(args.fps)
    check_arguments(args)
    return RestoreRequest(
        inputs=args.inputs,
        reading={'frame_rate': frame_rate, 'allow_cut': args.allow_cut_videos, **asdict(read_video_flags(args))},
        model=args.model,
        has_default_model='model' not in args.given and args.model == DEFAULT_MODEL,
        option_file=args.opt,
        imports=args.imports,
        blend=args.blend,
        options=options,
        has_default_bits=args.bits is None,
        out=args.out,
        write=args.write,
        force=args.force,
        without=_kinds(args.without),
        devices=devices,
        onnx_devices=onnx_devices,
        share=share,
        preview=args.preview,
        check_jobs=partial(check_effects, args, frame_rate=frame_rate),
        write_page=write_preview_page,
    )


def read_options(args: argparse.Namespace) -> RestoreOptions:
    """Validate the arguments and convert them to ``RestoreOptions``."""
    if args.outscale is not None and not (math.isfinite(args.outscale) and 0 < args.outscale <= 16):
        raise InvalidValueError(f'--outscale must be greater than 0 and at most 16, got {args.outscale}.')
    if not (math.isfinite(args.scene_threshold) and args.scene_threshold >= 0):
        raise InvalidValueError(f'--scene-threshold must be at least 0, got {args.scene_threshold}.')
    check_least(args, 1, 'segment', 'preview', 'chunk')
    check_least(args, 0, 'chunk_overlap', 'tile_overlap')
    if args.tile != 'auto' and not (args.tile.isascii() and args.tile.isdigit()):
        raise InvalidValueError(f'--tile must be auto, 0, or a number of pixels, got {args.tile!r}.')
    has_chunks = bool({'chunk', 'chunk_overlap'} & args.given.keys()) or (args.chunk, args.chunk_overlap) != (30, 10)
    engine = EngineOptions(
        bf16=args.bf16,
        fp16=args.fp16,
        steady=_steady_strength(args),
        compiled=args.compile,
        padding=args.padding,
        chunk_frames=args.chunk,
        chunk_overlap=args.chunk_overlap,
        window=0 if has_chunks else WINDOW_FRAMES,
        fade=0 if has_chunks else FADED_FRAMES,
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
        target_size=_target_size(args),
        frame_bits=args.bits or 8,
        segment_frames=args.segment,
        video=VideoOptions(codec=args.codec, quality=_quality(args.quality), pixel_format=args.pixel_format),
    )


def _steady_strength(args: argparse.Namespace) -> float:
    """Return the strength of flicker removal that the flags and the model imply, or 0 if it is off."""
    if args.steady_strength is None:
        is_on = is_steady_by_default(args.model) if args.steady is None else args.steady
        return DEFAULT_STEADY_STRENGTH if is_on else 0.0
    if args.steady is False:
        raise InvalidValueError('--steady-strength has no effect with --no-steady. Remove one of the two flags.')
    if not 0 < args.steady_strength <= 1:
        raise InvalidValueError(
            f'--steady-strength must be greater than 0 and at most 1, got {args.steady_strength}. To disable flicker '
            'removal, use --no-steady.'
        )
    return float(args.steady_strength)


def _target_size(args: argparse.Namespace) -> TargetSize | None:
    """Parse ``--height`` or ``--size``."""
    given = [f'--{name}' for name in ('height', 'size', 'outscale') if getattr(args, name) is not None]
    if len(given) > 1:
        raise InvalidValueError(f'{" and ".join(given)} each set the output size. Pass only one of them.')
    if args.size is not None:
        match = re.fullmatch('([0-9]{1,9}) ?[xX*:\u00d7] ?([0-9]{1,9})', args.size.strip())
        if match is None:
            raise InvalidValueError(f'--size must have the form WIDTHxHEIGHT, such as 1920x1080, got {args.size!r}.')
        size = TargetSize(height=int(match[2]), width=int(match[1]))
    elif args.height is not None:
        size = TargetSize(height=args.height)
    else:
        return None
    if not all(_MIN_SIDE <= side <= _MAX_SIDE for side in size if side is not None):
        raise InvalidValueError(
            f'{given[0]} must be between {_MIN_SIDE} and {_MAX_SIDE} pixels, got {args.size or args.height}.'
        )
    return size


def _quality(text: str | None) -> Quality | None:
    if text is None or text == 'lossless':
        return text  # type: ignore[return-value]  # mypy does not narrow str to the literal
    try:
        return float(text)
    except ValueError as error:
        raise InvalidValueError(f'--quality must be a number or "lossless", got {text!r}.') from error


def read_devices(text: str | None) -> list[str]:
    """Parse ``--devices`` and check that every device is available."""
    return [choose_device(name, '--devices') for name in ([None] if text is None else text.split(','))]


def read_share(text: str | None) -> tuple[int, int]:
    """Parse ``--share I/N``, which splits a job across N machines, and return ``(I - 1, N)``."""
    if text is None:
        return 0, 1
    number, _, count = text.partition('/')
    if not (number.isascii() and number.isdigit() and count.isascii() and count.isdigit()):
        raise InvalidValueError(f'--share must have the form I/N, such as 1/2 or 2/2, got {text!r}.')
    if not 1 <= int(number) <= int(count):
        raise InvalidValueError(f'--share I/N requires I to be between 1 and {count}, got {text}.')
    return int(number) - 1, int(count)


def _kinds(text: str | None) -> tuple[Kind, ...]:
    names = text.split(',') if text else []
    for name in names:
        if name not in KINDS:
            raise InvalidValueError(f'--without must be a comma-separated list of {", ".join(KINDS)}, got {name!r}.')
    return tuple(kind for kind in KINDS if kind in names)


def read_frame_rate(text: str) -> Fraction:
    """Parse ``--fps`` into frames per second."""
    try:
        rate = Fraction(text)
    except (ValueError, ZeroDivisionError) as error:
        raise InvalidValueError(f'--fps must be a number such as 24, 29.97 or 30000/1001, got {text!r}.') from error
    if not 0 < rate <= 1000:
        raise InvalidValueError(f'--fps must be greater than 0 and at most 1000, got {text}.')
    return rate


def check_arguments(args: argparse.Namespace) -> None:
    """Raise InvalidValueError if flags conflict, or if a flag is used without another flag that it requires."""
    for name in ('model', 'blend', 'opt'):
        if len(values := dict.fromkeys(args.given.get(name, ()))) > 1:
            raise InvalidValueError(
                f'--{name} accepts a single value, but was passed more than once ({", ".join(map(str, values))}). To '
                'apply several models in sequence, run dlvr restore again on the output.'
            )
    if args.blend is not None and 'strength' not in args.given:
        raise InvalidValueError('--blend requires --strength to set the interpolation weight, such as --strength 0.7.')
    if args.tile_overlap and args.tile == '0':
        raise InvalidValueError('--tile-overlap has no effect with --tile 0. Remove one of the two flags.')


def check_effects(
    args: argparse.Namespace, jobs: Sequence[VideoRestoration], spec: NetworkSpec | None, frame_rate: Fraction
) -> None:
    """Raise InvalidValueError if a flag has a non-default value but does not apply to any of the inputs."""
    if not jobs:
        return
    if 'fps' in args.given and not any(_takes_frame_rate(job, frame_rate, args) for job in jobs):
        raise InvalidValueError(
            f'--fps {args.fps} has no effect, because it only applies when a folder of frames is encoded as a video. '
            'Video inputs keep their timestamps. Remove --fps, or use -o NAME.mp4 to encode a folder of frames.'
        )
    for names, reason in _unused(jobs, spec, args.bits):
        reject_unused(args, names, reason)
    if args.steady is None and spec is not None and spec.takes == 'frame' and any(map(_may_flicker, jobs)):
        get_logger().info('This model restores each frame separately, which can flicker. --steady reduces that.')


def _may_flicker(job: VideoRestoration) -> bool:
    return not (job.options.engine.steady or job.source.is_picture)


def _takes_frame_rate(job: VideoRestoration, frame_rate: Fraction, args: argparse.Namespace) -> bool:
    """Return True if ``--fps`` is valid for a job, i.e. it has an effect or equals the input video's frame rate."""
    if job.source.info is not None:
        return abs((job.source.info.frame_rate or 0) - frame_rate) < Fraction(1, 100)
    has_times = any(each is not None and each.seconds is not None for each in (job.options.start, job.options.end))
    return job.targets.video is not None or has_times or args.preview is not None


def _unused(jobs: Sequence[VideoRestoration], spec: NetworkSpec | None, bits: int | None) -> Iterator[tuple[str, str]]:
    """Yield the flags that all restoration jobs would ignore, as ``(space-separated names, reason)`` tuples."""
    if all(job.source.info is None for job in jobs):
        yield f'{VIDEO_FLAGS} allow_cut_videos', 'no input is a video file'
    if all(job.targets.video is None for job in jobs):
        yield 'codec quality pixel_format without', 'no video is written (see --write)'
    is_met = bits == 8 and all(job.source.bit_depth <= 8 for job in jobs)
    if all(job.targets.frames is None for job in jobs) and not is_met:
        yield 'bits', 'no PNG frames are written (use --pixel-format to set the bit depth of a video)'
    if all(job.source.is_picture for job in jobs):
        yield 'steady_strength', 'all inputs are single images'
    if spec is not None and spec.takes != 'window':
        yield 'padding', f'{spec.arch} is not a sliding-window network'
    if spec is not None and (spec.takes != 'clip' or spec.step is not None):
        yield 'chunk chunk_overlap', f'{spec.arch} does not restore clips in chunks'
