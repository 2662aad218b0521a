"""Copy a folder of photographs into train, val and test folders, using the fixed lists in photo_split.yml."""

import argparse
import sys
from pathlib import Path

import numpy as np
import yaml

from dlvr_plugin.clips.images import decode_image, image_bytes
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.outputs import write_outputs

HELD_OUT = Path(__file__).with_name('photo_split.yml')


def split(photos: Path, target: Path) -> None:
    """Copy each JPEG file in ``photos`` to its part of ``target``.

    Raises:
        DataError: If a held-out photograph is missing, because results would then not be comparable.
    """
    parts = {name: part for part, names in yaml.safe_load(HELD_OUT.read_bytes()).items() for name in names}
    if missing := [name for name in parts if not (photos / name).is_file()]:
        raise DataError(f'{photos} is missing {len(missing)} of the files in {HELD_OUT.name}, such as {missing[0]}.')
    for photo in sorted(photos.glob('*.jpg')):
        path, content = target / 'train' / photo.name, photo.read_bytes()
        if photo.name in parts:  # sweeps evaluate clips, so each held-out photograph becomes a clip of one frame
            path = target / parts[photo.name] / photo.stem / f'{photo.stem}.png'
            content = image_bytes(path, _trimmed(decode_image(content, str(photo))))
        path.parent.mkdir(parents=True, exist_ok=True)
        write_outputs({path: content}, listed=False, sync=False)


def _trimmed(image: np.ndarray) -> np.ndarray:
    """Crop an image centrally to a multiple of 4 pixels, so that its restoration has the same size."""
    rows, columns = (slice(side % 4 // 2, side % 4 // 2 + side - side % 4) for side in image.shape[:2])
    return image[rows, columns]


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('photos', type=Path, help='folder of JPEG files')
    parser.add_argument('target', type=Path, help='folder in which to create train, val and test')
    args = parser.parse_args()
    sys.exit(exit_code_of(lambda: split(args.photos, args.target)))
