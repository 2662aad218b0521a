"""Create the clean image pairs that the footage models are trained on, from photographs and a 4x teacher model.

TARGET gets three folders of PNG files. A low-resolution image is stored only if it is not a downscaled copy.

- photographs: the photographs themselves, as real ground truth.
- teacher: photographs upscaled by the teacher, with their inputs in teacher_input. Unlike downscaled photographs, these
  inputs show faces and objects at the size that they have in real footage.
- drawings: generated line art, text and shapes.

Existing files are reused, so an interrupted run can be resumed.
"""

import argparse
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import cv2
import numpy as np
from pictures import draw_cartoon, draw_collage, draw_plain
from PIL import Image, ImageOps
from tqdm import tqdm

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.data.clips.clip_folders import list_frames
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine import winograd
from dlvr_plugin.tools.engine.bundled_models import find_model
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, to_image
from dlvr_plugin.tools.engine.model_files import load_generator

MIN_SIDE, MAX_SIDE = 256, 1024  # of a photograph
TEACHER_SIDE = 288  # of the teacher's input


def load_photographs(folder: Path) -> Iterator[np.ndarray]:
    """Yield the photographs that are large enough as RGB arrays. Large ones are downscaled."""
    for name in list_frames(folder):
        try:
            image = ImageOps.exif_transpose(Image.open(folder / name)).convert('RGB')
        except OSError as error:
            raise DataError(f'Cannot read {folder / name}: {error}. Remove the file.') from error
        image.thumbnail((MAX_SIDE, MAX_SIDE), Image.Resampling.LANCZOS)
        if min(image.size) >= MIN_SIDE:
            yield np.asarray(image)


def teacher_input(photograph: np.ndarray, random: np.random.Generator) -> np.ndarray:
    """Return a crop of a photograph. It is downscaled, which weakens the photograph's own noise and JPEG artifacts."""
    factor = max(random.uniform(0.45, 0.9), min(1, TEACHER_SIDE / min(photograph.shape[:2])))
    size = round(factor * photograph.shape[1]), round(factor * photograph.shape[0])
    image = np.asarray(Image.fromarray(photograph).resize(size, Image.Resampling.BICUBIC))
    top, left = (random.integers(max(side - TEACHER_SIDE, 0) + 1) for side in image.shape[:2])
    return np.array(image[top : top + TEACHER_SIDE, left : left + TEACHER_SIDE])


def teach(engine: Engine, low: np.ndarray) -> np.ndarray:
    """Upscale an image with the teacher, and undo the teacher's shifts in brightness and color."""
    (frame,) = engine.restore(engine.restorer(low.shape[:2]), [low], ScenePart(0, 1, 0, 1))
    high = to_image(frame).astype(np.float32)
    shift = cv2.GaussianBlur(low - cv2.resize(high, low.shape[1::-1], interpolation=cv2.INTER_AREA), (0, 0), 1.5)
    return (high + cv2.resize(shift, high.shape[1::-1], interpolation=cv2.INTER_CUBIC)).round().clip(0, 255)


def make_pairs(photos: Path, teacher: str, target: Path) -> None:
    """Write all missing images."""
    keep_freed_memory(any_size=True)
    generator = load_generator(find_model(teacher))
    engine = Engine(generator, EngineOptions(runtime='winograd' if winograd.is_faster(generator.net) else 'torch'))
    if engine.scale != 4:
        raise InvalidValueError(f'The teacher must be a 4x model, but {teacher} has scale {engine.scale}.')
    photographs = list(load_photographs(photos))
    if not photographs:
        raise DataError(f'{photos} contains no images of at least {MIN_SIDE}x{MIN_SIDE} pixels.')
    for number, photograph in enumerate(tqdm(photographs, unit='photograph', disable=None)):
        random = np.random.default_rng(number)
        low = teacher_input(photograph, random)
        draw = (draw_cartoon, draw_collage, draw_cartoon, draw_plain)[number % 4]
        for folder, make in {
            'photographs': photograph.copy,
            'teacher_input': low.copy,
            'teacher': partial(teach, engine, low),
            'drawings': partial(draw, photographs, random),
        }.items():
            if not (path := target / folder / f'{number:05d}.png').exists():
                make_folder(path.parent)
                write_atomic(path, cv2.imencode('.png', make().astype(np.uint8)[..., ::-1])[1].tobytes())


def main() -> None:
    """Parse the command line and write the images."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('photos', type=Path, help='folder of photographs')
    parser.add_argument('teacher', help='checkpoint or name of a 4x model')
    parser.add_argument('target', type=Path, help='output folder')
    args = parser.parse_args()
    sys.exit(exit_code_of(lambda: make_pairs(args.photos, args.teacher, args.target)))


if __name__ == '__main__':
    main()
