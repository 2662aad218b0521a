"""Create synthetic training clips from redistributable images, with a moving camera and moving foreground objects.

The images are either photographs (from scikit-image, matplotlib and --photos) or procedurally generated.
"""

import argparse
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import cv2
import numpy as np
from pictures import SIDE, cut_photograph, draw_far, draw_near, draw_plain, draw_shape, load_photographs
from tqdm import tqdm

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.data.preparation.build import write_clip

SIZE = (192, 256)  # height, width of a frame
SCENES = {'near': draw_near, 'far': draw_far, 'plain': draw_plain}
Camera = Callable[[np.ndarray, float], np.ndarray]  # renders the view of an image at a time given in frames


def main() -> None:
    """Parse the command line and generate the synthetic clips."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('target', type=Path, help='output folder')
    parser.add_argument(
        '--photos',
        type=Path,
        nargs='+',
        default=[],
        metavar='FILE',
        help='additional photographs to generate clips from',
    )
    parser.add_argument('--clips', type=int, default=480, help='number of clips (default: %(default)s)')
    parser.add_argument('--frames', type=int, default=14, help='frames per clip (default: %(default)s)')
    parser.add_argument('--seed', type=int, default=0, help='random seed for images and motion (default: %(default)s)')
    parser.add_argument(
        '--scenes',
        choices=SCENES,
        nargs='+',
        default=['near'],
        help='scene types to cycle through: near (close-ups of large objects), far (distant, hazy scenes) or plain '
        '(untextured shapes) (default: near)',
    )
    args = parser.parse_args()
    options = {'photos': args.photos, 'num_clips': args.clips, 'num_frames': args.frames, 'seed': args.seed}
    sys.exit(exit_code_of(lambda: make_clips(args.target, scenes=args.scenes, **options)))


def make_clips(
    target: Path, *, photos: list[Path], num_clips: int, num_frames: int, seed: int, scenes: Sequence[str] = ('near',)
) -> None:
    """Write each synthetic clip as a folder of frames.

    Every twelfth clip contains a scene cut, to simulate cuts that scene detection misses.
    """
    photographs = load_photographs(photos)
    with atomic_folder(target) as partial:
        for number in tqdm(range(num_clips), desc='Clips', unit='clip', disable=None):
            random = np.random.default_rng([seed, number])
            lengths = [num_frames] if number % 12 else [num_frames // 2, num_frames - num_frames // 2]
            scene = scenes[number % len(scenes)]
            frames = (frame for length in lengths for frame in _film(scene, photographs, random, length))
            write_clip(partial / f'{number:04d}', (cv2.cvtColor(frame, cv2.COLOR_RGB2BGR) for frame in frames))


def _film(
    scene: str, photos: Sequence[np.ndarray], random: np.random.Generator, num_frames: int
) -> Iterator[np.ndarray]:
    """Yield the frames of a scene. Some scenes have motion blur, a defocused background, or changing brightness."""
    ground = SCENES[scene](photos, random)
    if random.random() < 0.08:
        ground = cv2.GaussianBlur(ground, (0, 0), random.uniform(2, 6))
    camera = _move(random, speed=random.choice([0, 0.5, 1, 1.5, 2.5, 5]))
    things = []
    for _ in range(random.choice([0, 0, 1, 1, 2])):
        mask = draw_shape(random.choice(['ellipse', 'polygon']), SIDE // 3, random)
        alpha = np.roll(np.pad(np.asarray(mask), SIDE // 3), random.integers(-70, 70, 2), (0, 1))
        surface = (draw_plain if scene == 'plain' else cut_photograph)(photos, random)
        thing = np.dstack((surface, cv2.GaussianBlur(alpha, (0, 0), 0.6)))
        things.append((thing, _move(random, speed=random.choice([1, 3, 8]))))
    shutter = (-0.15, 0, 0.15) if random.random() < 0.15 else (0,)
    fading = random.normal(0, 0.015) * (random.random() < 0.15)

    def expose(time: float) -> np.ndarray:
        view = camera(ground, time)
        for sprite, follow in things:
            seen = follow(sprite, time)
            view += seen[..., 3:] / 255 * (seen[..., :3] - view)
        return view * (1 + fading * time)

    for time in np.arange(num_frames) - num_frames / 2:
        yield np.mean([expose(time + delay) for delay in shutter], axis=0).round().clip(0, 255).astype(np.uint8)


def _move(random: np.random.Generator, *, speed: float) -> Camera:
    """Return a random camera trajectory with panning (about ``speed`` pixels per frame), shake, roll and zoom."""
    pan, shake = random.normal(0, speed, (2, 2))
    pace, phase = random.uniform(0.3, 1.2, 2), random.uniform(0, 2 * np.pi, 2)
    tilt, turn, zoom = random.normal(0, [random.choice([2, 30]), 0.1 * speed, 0.002 * speed])

    def look(image: np.ndarray, time: float) -> np.ndarray:
        matrix = cv2.getRotationMatrix2D((SIDE / 2, SIDE / 2), tilt + turn * time, np.exp(zoom * time))
        matrix[:, 2] += (np.array(SIZE[::-1]) - SIDE) / 2 + pan * time + shake * np.sin(pace * time + phase)
        seen = cv2.warpAffine(image, matrix, SIZE[::-1], flags=cv2.INTER_LANCZOS4, borderMode=cv2.BORDER_REFLECT_101)
        return seen.astype(np.float32)

    return look


if __name__ == '__main__':
    main()
