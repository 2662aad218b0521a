"""The baseline of every comparison: low-quality clips, enlarged by bicubic interpolation."""

from collections.abc import Sequence
from pathlib import Path

import numpy as np

from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.clips.images import image_bytes
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.files import make_folder
from dlvr_plugin.core.outputs import check_not_input, write_outputs
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.metrics.consistency import scale_between

imresize = from_basicsr('utils.matlab_functions', 'imresize')


def enlarge_clips(source: ClipReader, target: Path, *, scale: int = 4, clips: Sequence[str] | None = None) -> None:
    """Write a PNG for each frame, in a folder for each clip, enlarged as MATLAB does it; an older one is replaced.

    Raises:
        DataError: A frame cannot be read. OSError: One cannot be written, or its path is taken by a foreign file.
        InvalidValueError: The target contains the source.
    """
    check_not_input(target, [source.root])
    for clip in clips or source.names:
        folder = target / clip
        make_folder(folder)
        names = source.frame_names(clip) or [f'{index:08d}' for index in range(source.num_frames(clip))]
        frames = progress_bar(source.read_frames(clip), desc=f'Bicubic {clip}', total=len(names), unit='frame')
        for name, frame in zip(names, frames, strict=True):
            larger = (imresize(frame / 255.0, scale).clip(0, 1) * 255).round().astype(np.uint8)
            path = folder / f'{name}.png'
            write_outputs({path: image_bytes(path, larger)}, sync=False)


def find_scale(source: ClipReader, larger: ClipReader) -> int:
    """Return how many times larger the frames of the first clip that both have are.

    Raises:
        DataError: They have no clip in common, or no whole factor lies between them.
    """
    clip = next((name for name in source.names if name in larger.names), None)
    if clip is None:
        raise DataError(f'{source.root} and {larger.root} have no clip of one name. Give them the same names.')
    low, high = (next(each.read_frames(clip, 0, 1)).shape[:2] for each in (source, larger))
    scale = scale_between(low, high)
    if scale is None:
        raise DataError(
            f'clip {clip}: frames of {larger.root} have {high[1]}x{high[0]} pixels, no whole multiple of the '
            f'{low[1]}x{low[0]} of {source.root}.'
        )
    return scale
