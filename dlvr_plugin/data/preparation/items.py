"""The items of a prepared dataset: their clip names, their processing and their estimated size."""

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np
from basicsr.utils import get_root_logger

from dlvr_plugin.clips.store_writer import EncodedFrame, encode_frame
from dlvr_plugin.core.choices import Codec
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.degradations import Degradation, degrade_images
from dlvr_plugin.data.realistic.stored_copies import StoredCopy

_SHOWN = 3  # names in a message

SAMPLED_FRAMES = 5  # that tell how much PNG compresses


def safe_name(name: str, *, in_ascii: bool = False) -> str:
    """Return a name that keys and meta files can hold; these are split at blanks and dots.

    Letters and digits of all scripts stay, and slashes of clips further down. Older versions kept those of ASCII alone.

    >>> safe_name('my clip.v2'), safe_name('Поездка на море'), safe_name('00001/0002')
    ('my_clip_v2', 'Поездка_на_море', '00001/0002')
    >>> safe_name('été/0002', in_ascii=True)
    '_t_0002'
    """
    in_the_way = r'[^A-Za-z0-9_-]+' if in_ascii else r'[\s\0-,.:-@[-^`{-\x7f]+'
    return re.sub(in_the_way, '_', name)


def unique_names(names: Sequence[str], *, in_ascii: bool = False) -> dict[str, str]:
    """Return names that keys and meta files can hold, all of them different, and say which ones are new.

    Raises:
        DataError: Two names become one.
    """
    result: dict[str, str] = {}
    taken: dict[str, str] = {}
    for name in names:
        safe = safe_name(name, in_ascii=in_ascii)
        if safe in taken:
            raise DataError(f'{taken[safe]} and {name} would both be named {safe} in a store. Rename one of them.')
        result[name], taken[safe] = safe, name
    renamed = [f'{name} is named {safe}' for name, safe in result.items() if safe != name]
    if renamed:
        more = f', and {len(renamed) - _SHOWN} more are renamed' if len(renamed) > _SHOWN else ''
        get_root_logger().info(f'In the store, {", ".join(renamed[:_SHOWN])}{more}.')
    return result


@dataclass(frozen=True, kw_only=True)
class Processing:
    """What happens to a frame on its way into a store."""

    codec: Codec = 'raw'
    downscale: int = 1  # factor of a bicubic downsampling that removes the noise of compression; 1 for none
    degradation: Degradation | StoredCopy | None = None  # what makes it a low-quality frame, None for nothing

    @property
    def scale(self) -> int:
        """Factor between the sizes before and after."""
        return self.downscale * (self.degradation.scale if self.degradation else 1)

    def run_length(self, num_frames: int, size: tuple[int, int]) -> int:
        """Return how many frames of a clip, of a height and width, are made at once."""
        return self.degradation.run_length(num_frames, size) if isinstance(self.degradation, StoredCopy) else 1

    def make(self, read: Callable[[int], np.ndarray], run: range, *, clip: str, num_frames: int) -> list[np.ndarray]:
        """Make the frames of a run, one or as many as ``run_length`` says, of a clip of the store.

        ``read`` returns a frame of the clip, an image (h, w, 3), BGR, uint8; ``num_frames`` are those of the whole
        clip.
        """
        degradation = self.degradation
        if isinstance(degradation, StoredCopy):
            images = [self._shrink(read(index)) for index in run]
            return degradation(images, clip=clip, first=run.start, num_frames=num_frames)
        if degradation is None:
            return [self._shrink(read(index)) for index in run]
        windows = (degradation.window(index, num_frames) for index in run)
        return [degrade_images([self._shrink(read(each)) for each in window], degradation) for window in windows]

    def _shrink(self, image: np.ndarray) -> np.ndarray:
        return degrade_images([image], Degradation(scale=self.downscale)) if self.downscale > 1 else image

    def num_bytes(self, num_frames: int, size: tuple[int, int], compression: float) -> int:
        """Return about how much frames of this size before processing take; ``compression`` is that of PNG."""
        height, width = (side // self.scale for side in size)
        frame = height * width * 3 * (compression if self.codec == 'png' else 1)
        return int(num_frames * (frame + 2**12))  # an LMDB works in pages


@dataclass(frozen=True)
class SourceEnd:
    """Says that a video was read to its end."""

    stamp: str  # identifies the video in its present state
    num_short: int  # frames of it that are left out, because their scenes are short
    warning: str = ''  # what is missing of it, in words; empty for nothing


Item = EncodedFrame | SourceEnd


def file_stamp(path: Path) -> str:
    """Return what changes with a file."""
    state = path.stat()
    return f'{state.st_size}-{state.st_mtime_ns}'


def estimate_bytes(
    processing: Processing, lengths: list[tuple[int, tuple[int, int]]], sample: Iterable[np.ndarray]
) -> int:
    """Return about how many bytes clips take in a store, given their lengths and sizes, and some of their frames."""
    compression = _png_compression(sample) if processing.codec == 'png' else 1.0
    return sum(processing.num_bytes(number, size, compression) for number, size in lengths)


def _png_compression(images: Iterable[np.ndarray]) -> float:
    """Return the size of images as PNG, as a part of their raw size."""
    sizes = [(len(encode_frame(image, codec='png', key='', stamp='').content), image.nbytes) for image in images]
    return sum(encoded for encoded, _ in sizes) / sum(raw for _, raw in sizes)
