"""Clip naming, frame processing and size estimation for prepared datasets."""

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np
from basicsr.utils import get_root_logger

from dlvr_plugin.core.choices import Codec
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_folders import list_some
from dlvr_plugin.data.clips.store_writer import EncodedFrame, encode_frame
from dlvr_plugin.data.degradations import Degradation, degrade_images
from dlvr_plugin.data.realistic.degradation import StoredCopy

VISIBLE = '+visible'  # marks a source that was read without its cropped and transparent pixels, unlike up to 0.11
SAMPLED_FRAMES = 5  # number of frames used to estimate the PNG compression ratio


def safe_name(name: str, *, in_ascii: bool = False) -> str:
    """Sanitize a clip name for use in LMDB keys and meta files, where spaces and dots act as delimiters.

    Unicode letters, digits and path separators are preserved. With ``in_ascii=True``, non-ASCII characters and path
    separators are also replaced.

    >>> safe_name('my clip.v2'), safe_name('Поездка на море'), safe_name('00001/0002')
    ('my_clip_v2', 'Поездка_на_море', '00001/0002')
    >>> safe_name('été/0002', in_ascii=True)
    '_t_0002'
    """
    unsafe = r'[^A-Za-z0-9_-]+' if in_ascii else r'[\s\0-,.:-@[-^`{-\x7f]+'
    return re.sub(unsafe, '_', name)


def unique_names(names: Sequence[str], *, in_ascii: bool = False) -> dict[str, str]:
    """Map each clip name to its sanitized name, and log the names that changed.

    Raises:
        DataError: Two names are identical after sanitizing.
    """
    result: dict[str, str] = {}
    taken: dict[str, str] = {}
    for name in names:
        safe = safe_name(name, in_ascii=in_ascii)
        if safe in taken:
            raise DataError(f'{taken[safe]} and {name} would both be named {safe} in the dataset. Rename one of them.')
        result[name], taken[safe] = safe, name
    if renamed := [f'{name} to {safe}' for name, safe in result.items() if safe != name]:
        get_root_logger().info(f'Renaming clips in the dataset: {list_some(renamed, 3)}.')
    return result


@dataclass(frozen=True, kw_only=True)
class Processing:
    """The processing applied to each frame before it is written to a dataset."""

    codec: Codec = 'raw'
    downscale: int = 1  # bicubic downsampling factor to reduce compression artifacts; 1 disables it
    degradation: Degradation | StoredCopy | None = None  # generates the low-quality frame; None disables it

    @property
    def scale(self) -> int:
        """The total downsampling factor."""
        return self.downscale * (self.degradation.scale if self.degradation else 1)

    def run_length(self, num_frames: int, size: tuple[int, int]) -> int:
        """Return the number of frames to process at a time for a clip of the given length and frame size."""
        return self.degradation.run_length(num_frames, size) if isinstance(self.degradation, StoredCopy) else 1

    def make(self, read: Callable[[int], np.ndarray], run: range, *, clip: str, num_frames: int) -> list[np.ndarray]:
        """Load and process a chunk of consecutive frames from a clip.

        ``read`` returns the uint8 BGR image (h, w, 3) for a frame index. ``run`` contains at most ``run_length``
        indices, and ``num_frames`` is the length of the whole clip.
        """
        degradation = self.degradation
        if isinstance(degradation, Degradation):
            windows = (degradation.window(index, num_frames) for index in run)
            return [degrade_images([self._shrink(read(each)) for each in window], degradation) for window in windows]
        images = [self._shrink(read(index)) for index in run]
        return images if degradation is None else degradation(images, clip=clip, first=run.start, num_frames=num_frames)

    def _shrink(self, image: np.ndarray) -> np.ndarray:
        return degrade_images([image], Degradation(scale=self.downscale)) if self.downscale > 1 else image

    def num_bytes(self, num_frames: int, size: tuple[int, int], compression: float) -> int:
        """Estimate the storage size of the processed frames in bytes.

        ``size`` is the source height and width. ``compression`` is the ratio of the PNG size to the uncompressed size.
        """
        height, width = (side // self.scale for side in size)
        frame = height * width * 3 * (compression if self.codec == 'png' else 1)
        return int(num_frames * (frame + 2**12))  # LMDB allocates whole pages


@dataclass(frozen=True)
class SourceEnd:
    """A sentinel that signals that all frames of a video have been read."""

    stamp: str  # identifies the current version of the video file
    num_short: int  # number of frames skipped because their scenes are too short
    warning: str = ''  # description of the missing part of a truncated video, or empty


Item = EncodedFrame | SourceEnd


def file_stamp(path: Path) -> str:
    """Return a fingerprint of a file's size and modification time, used to detect whether the file has changed."""
    state = path.stat()
    return f'{state.st_size}-{state.st_mtime_ns}'


def estimate_bytes(
    processing: Processing, lengths: list[tuple[int, tuple[int, int]]], sample: Iterable[np.ndarray]
) -> int:
    """Estimate the dataset size in bytes from the clip lengths and frame sizes and a few sample frames."""
    compression = _png_compression(sample) if processing.codec == 'png' else 1.0
    return sum(processing.num_bytes(number, size, compression) for number, size in lengths)


def _png_compression(images: Iterable[np.ndarray]) -> float:
    """Return the ratio of the PNG-encoded size to the uncompressed size for the given images."""
    sizes = [(len(encode_frame(image, codec='png', key='', stamp='').content), image.nbytes) for image in images]
    return sum(encoded for encoded, _ in sizes) / sum(raw for _, raw in sizes)
