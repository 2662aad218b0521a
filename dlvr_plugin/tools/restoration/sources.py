"""Seekable frame sources for restoration: frame folders, single images and LMDB clips, in addition to videos."""

import hashlib
from collections.abc import Iterator
from fractions import Fraction
from pathlib import Path

import cv2
import numpy as np
from PIL import Image

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import MOST_BYTES_OF_IMAGE, check_name, hash_file, read_regular
from dlvr_plugin.data.clips.clip_folders import list_frames
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.images import decode_frame
from dlvr_plugin.data.clips.png_metadata import read_profile
from dlvr_plugin.data.video.source import FrameSource, TimedImage


class ImageSource(FrameSource):
    """A frame folder, an LMDB clip or a single image. The timestamp of a frame is its index."""

    def __init__(self, path: Path, *, frame_rate: Fraction, clip: str | None = None) -> None:
        self.path, self.time_base, self._clip = path, 1 / frame_rate, clip or ''
        self._reader: ClipReader | None = None
        self._files: list[Path] = []
        self._is_lossy = False
        if clip is not None:
            self.name = clip.replace('/', '_')
            self._reader = ClipReader(path)
            self._names = self._reader.frame_names(clip) or []
        else:
            self.is_picture = path.is_file()
            self.name = path.stem if self.is_picture else path.name
            self._files = [path] if self.is_picture else [path / name for name in list_frames(path)]
            self._names = [each.stem for each in self._files]
            for each in self._files:
                check_name(each)
            if self.is_picture:
                _check_still(path)
        self.announced = len(self._names)
        self._folded_names = {name.casefold() for name in self._names}

    def read(self, start: int | None = None, *, nearby: bool = False) -> Iterator[TimedImage]:
        """Yield frames, starting at the index ``start``."""
        size: tuple[int, ...] | None = None
        for index in range(start or 0, self.announced):
            image = self._read(index)
            size = size or image.shape
            if image.shape != size:
                where = self._reader.where(self._clip, index) if self._reader is not None else self._files[index]
                raise DataError(
                    f'{where} is {image.shape[1]}x{image.shape[0]} pixels, but the previous frames are '
                    f'{size[1]}x{size[0]}. All frames of a video must have the same size. To restore unrelated images '
                    f'individually, pass a glob pattern: "{self.path}/*".'
                )
            yield TimedImage(image, index, 1)

    def _read(self, index: int) -> np.ndarray:
        if self._reader is not None:
            image = next(self._reader.read_frames(self._clip, index, index + 1))
        else:
            content = read_regular(self._files[index], most_bytes=MOST_BYTES_OF_IMAGE)
            image = decode_frame(content, str(self._files[index]), num_bits=16, on_loss=self._warn)
        return cv2.cvtColor(image, cv2.COLOR_BGR2RGB)

    def _warn(self, loss: str) -> None:
        """Warn once per source that the alpha channel is discarded. Color values of up to 16 bits are preserved."""
        if not self._is_lossy:
            get_logger().warning(f'A frame of {self.path} {loss}. The result is opaque.')
        self._is_lossy = True

    def frame_name(self, index: int, pts: int) -> str:
        """Return the name of the corresponding input frame."""
        return self._names[pts]

    def has_frame_name(self, stem: str) -> bool:
        """Return True if an input frame is named ``stem``, ignoring case."""
        return stem.casefold() in self._folded_names

    @property
    def files(self) -> list[Path]:
        """The paths of the image files or the LMDB dataset that this source reads from."""
        return self._files or [self.path]

    def color_profile(self, pts: int) -> bytes | None:
        """Return the ICC profile of the frame's file."""
        return read_profile(self._files[pts]) if self._files else None

    def fingerprint(self) -> str:
        """Return a SHA-256 of the names and contents of all frames."""
        if self._reader is not None:
            hashes = self._reader.hash_files(self._clip)
        else:
            hashes = {path.name: hash_file(path) for path in self._files}
        lines = (f'{name}\0{digest}\n' for name, digest in hashes.items())
        return hashlib.sha256(''.join(lines).encode()).hexdigest()


def _check_still(path: Path) -> None:
    """Raise DataError for an animated WebP image, because only its first frame would be read."""
    try:
        with Image.open(path) as image:
            count = getattr(image, 'n_frames', 1) if image.format == 'WEBP' else 1  # other formats count pages
    except (OSError, ValueError):  # reported later, when the frame is read
        return
    if count > 1:
        raise DataError(f'{path} is an animation with {count} frames. Convert it to GIF to restore it as a video.')
