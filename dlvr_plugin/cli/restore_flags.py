"""Rejects flags of ``dlvr restore`` that would have no effect, so that none is ignored silently."""

import argparse
from collections.abc import Iterator, Sequence
from fractions import Fraction

from dlvr_plugin.archs import NetworkSpec
from dlvr_plugin.cli.arguments import reject_unused
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.restoration.pipeline import VideoRestoration


def check_arguments(args: argparse.Namespace) -> None:
    """Raise InvalidValueError for flags that contradict each other or depend on a missing flag."""
    for name in ('model', 'blend', 'opt'):
        if len(values := dict.fromkeys(args.given.get(name, ()))) > 1:
            raise InvalidValueError(
                f'--{name} was passed more than once ({", ".join(map(str, values))}), but only one is used. To chain '
                'models, run dlvr restore again on the result.'
            )
    if args.field_order is not None and not args.deinterlace:
        raise InvalidValueError('--field-order has no effect without --deinterlace. Add --deinterlace.')
    if args.blend is not None and 'strength' not in args.given:
        raise InvalidValueError('--blend has no effect at full strength. Add --strength, for example --strength 0.7.')
    if args.tile_overlap and args.tile == '0':
        raise InvalidValueError('--tile-overlap has no effect with --tile 0. Remove one of them.')


def check_effects(
    args: argparse.Namespace, jobs: Sequence[VideoRestoration], spec: NetworkSpec | None, frame_rate: Fraction
) -> None:
    """Raise InvalidValueError for a flag that affects none of the jobs. Flags at their default value are accepted."""
    if not jobs:
        return
    if 'fps' in args.given and not any(_takes_frame_rate(job, frame_rate, args) for job in jobs):
        raise InvalidValueError(
            f'--fps {args.fps} has no effect: it sets the frame rate of a video that is made from a folder of frames. '
            'A video input keeps its timestamps. Remove --fps, or write a folder of frames to a video with -o NAME.mp4.'
        )
    for names, reason in _unused(jobs, spec):
        reject_unused(args, names, reason)


def _takes_frame_rate(job: VideoRestoration, frame_rate: Fraction, args: argparse.Namespace) -> bool:
    """Return True if a job uses the frame rate, or if its video has that rate anyway."""
    if job.source.info is not None:
        return abs((job.source.info.frame_rate or 0) - frame_rate) < Fraction(1, 100)
    has_times = any(each is not None and each.seconds is not None for each in (job.options.start, job.options.end))
    return job.targets.video is not None or has_times or args.preview is not None


def _unused(jobs: Sequence[VideoRestoration], spec: NetworkSpec | None) -> Iterator[tuple[str, str]]:
    """Yield the names of arguments that no job reads, with the reason."""
    if all(job.source.info is None for job in jobs):
        yield 'deinterlace tonemap allow_cut_videos', 'no input is a video file'
    if all(job.targets.video is None for job in jobs):
        yield 'codec quality pixel_format without', 'no video is written (see --write)'
    if all(job.targets.frames is None for job in jobs):
        yield 'bits', 'no PNG frames are written (--pixel-format sets the depth of a video)'
    if spec is not None and spec.takes != 'window':
        yield 'padding', f'{spec.arch} is not a sliding-window network'
    if spec is not None and (spec.takes != 'clip' or spec.step is not None):
        yield 'chunk chunk_overlap', f'{spec.arch} does not restore clips in chunks'
