"""Download the images of the super-resolution benchmark, verify them, and prepare them as PNG files.

clean_photos.yml lists each image with its hash, license and credit. TARGET/train has clean photographs, TARGET/val has
held-out photographs for choosing settings, and TARGET/Set14 and TARGET/Urban100 are the test sets. An interrupted run
resumes, because verified downloads (395 files, 398 MB) stay in TARGET/downloads.
"""

import argparse
import hashlib
import sys
from collections.abc import Iterator, Mapping
from http.client import HTTPException
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote
from urllib.request import urlopen

import cv2
import numpy as np
import torch
import yaml

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.clips.images import decode_image, image_bytes
from dlvr_plugin.ops.resize import bicubic_downsample

MANIFEST = Path(__file__).with_suffix('.yml')
HOST = 'https://raw.githubusercontent.com'
_MIRROR = 'run scripts/benchmarks/quality/clean_photos.py with --mirror URL first'
_SCALE = 4  # of the benchmark


class Photo(NamedTuple):
    """One image: its path on the host, its SHA-256 hash, its output path, and how to prepare it."""

    remote: str
    sha256: str
    output: str
    downscale: int
    blur: float


def photos_of(manifest: Mapping[str, Any]) -> Iterator[Photo]:
    """Yield the images of a manifest."""
    for name, source in manifest.items():
        for part, files in source['files'].items():
            for file, sha256 in files.items():
                output = f'{part}/{name}_{Path(file).stem}.png'
                yield Photo(
                    f'{source["folder"]}/{file}', sha256, output, source.get('downscale', 1), source.get('blur', 0)
                )


def _read(url: str) -> bytes:
    with urlopen(url, timeout=30) as response:
        return response.read()


def download(photo: Photo, host: str, folder: Path) -> bytes:
    """Return the verified content of an image, from ``folder`` if it has been downloaded before.

    Raises:
        DataError: If the download fails, or the content does not have the expected hash.
    """
    cached, url = folder / f'{photo.sha256}{Path(photo.remote).suffix}', f'{host.rstrip("/")}/{quote(photo.remote)}'
    if cached.exists():
        content, origin, remedy = cached.read_bytes(), str(cached), 'Move or delete this file, and try again.'
    else:
        try:
            content, origin, remedy = _read(url), url, f'Try again, or {_MIRROR}.'
        except (OSError, HTTPException, ValueError) as error:
            raise DataError(
                f'Failed to download {url} ({error}). Run the command again to resume, or {_MIRROR}.'
            ) from error
    if (found := hashlib.sha256(content).hexdigest()) != photo.sha256:
        raise DataError(f'{origin} has the SHA-256 hash {found}, but {photo.sha256} was expected. {remedy}')
    if not cached.exists():
        make_folder(folder)
        write_atomic(cached, content)
    return content


def prepare(image: np.ndarray, downscale: int, blur: float) -> np.ndarray:
    """Downscale and blur a uint8 image (h, w, 3), and crop the result to a multiple of the benchmark's scale.

    Downscaling removes sensor noise and JPEG artifacts. ``blur`` is the standard deviation of a Gaussian in pixels.
    """
    height, width = (side - side % (downscale * _SCALE) for side in image.shape[:2])
    # Downscaling integers by 2 or 4 is exact in float64, so ties are rounded the same way on every CPU.
    planes = bicubic_downsample(torch.from_numpy(image[:height, :width]).permute(2, 0, 1).double(), downscale)
    pixels = planes.permute(1, 2, 0).contiguous().numpy()
    if blur:
        pixels = cv2.GaussianBlur(pixels, (5, 5), blur)
    return pixels.clip(0, 255).round().astype(np.uint8)


def build(manifest: Mapping[str, Any], target: Path, host: str = HOST) -> str:
    """Write all images of a manifest to ``target``, and return a hash of their names and pixels.

    Raises:
        DataError: If an image cannot be downloaded, or an output folder contains other files.
        FileExistsError: If an output file has been edited.
    """
    photos, digest = list(photos_of(manifest)), hashlib.sha256()
    outputs = {target / photo.output for photo in photos}
    for folder in {path.parent for path in outputs}:
        if other := sorted(set(folder.glob('[!.]*')) - outputs):
            raise DataError(f'{other[0]} is not part of the benchmark, and would change its results. Move the file.')
    for photo in progress_bar(photos, desc='Preparing', unit='image'):
        content = download(photo, host, target / 'downloads')
        image = prepare(decode_image(content, photo.remote), photo.downscale, photo.blur)
        path = target / photo.output
        make_folder(path.parent)
        write_outputs({path: image_bytes(path, image)}, listed=False, sync=False)
        digest.update(photo.output.encode() + image.tobytes())
    return digest.hexdigest()[:16]


def main() -> int:
    """Prepare the benchmark in the folder that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('target', type=Path, help='output folder, such as datasets/clean_photos')
    parser.add_argument('--mirror', default=HOST, metavar='URL', help=f'host with the same paths (default: {HOST})')
    args = parser.parse_args()

    def run() -> None:
        manifest = yaml.safe_load(MANIFEST.read_bytes())
        found = build(manifest['sources'], args.target, args.mirror)
        if found == manifest['pixels']:
            print(f'{args.target} is complete, and its pixels have the expected hash.')
        else:
            print(
                f'{args.target} is complete. Its pixels have the hash {found} instead of {manifest["pixels"]}, '
                'probably because this OpenCV build decodes JPEG files differently. Results may differ slightly.'
            )

    return exit_code_of(run)


if __name__ == '__main__':
    sys.exit(main())
