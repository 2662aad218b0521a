"""Film each photograph in a folder with a virtual camera, and write one short clip per photograph."""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

import numpy as np
from make_pairs import load_photographs
from tqdm import tqdm

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.data.preparation.demo_clips import Motion, render_clip


def make_clips(
    photos: Path, target: Path, lengths: Sequence[int], size: tuple[int, int], speeds: Sequence[float]
) -> None:
    """Write clips that pan, roll and zoom, with the lengths and speeds in turn. A third have a moving foreground."""
    with atomic_folder(target) as partial:
        for number, photograph in enumerate(tqdm(load_photographs(photos), unit='clip', disable=None)):
            random, speed = np.random.default_rng(number), speeds[number % len(speeds)]
            motion = Motion(
                pan=tuple(speed * random.normal(0, 1.2, 2)),
                zoom=np.exp(speed * random.normal(0, 0.002)),
                rotation=speed * random.normal(0, 0.15),
                foreground=None if number % 3 else tuple(random.normal(0, 1.2, 2)),
            )
            blue_first, num_frames = np.ascontiguousarray(photograph[..., ::-1]), lengths[number % len(lengths)]
            write_clip(partial / f'{number:05d}', render_clip(blue_first, motion, num_frames=num_frames, size=size))


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('photos', type=Path, help='folder of photographs')
    parser.add_argument('target', type=Path, help='output folder')
    parser.add_argument('--frames', type=int, default=5, help='length of each clip')
    parser.add_argument('--size', type=int, nargs=2, default=(256, 320), metavar=('HEIGHT', 'WIDTH'))
    parser.add_argument(
        '--speeds', type=float, nargs='+', default=[1], help='relative camera speeds, which the clips use in turn'
    )
    args = parser.parse_args()
    if min(args.frames, *args.size) < 1:
        parser.error(f'--frames and --size must be positive, got {args.frames} and {args.size}.')
    sys.exit(exit_code_of(lambda: make_clips(args.photos, args.target, [args.frames], tuple(args.size), args.speeds)))
