"""The bicubic baseline: low-quality clips upscaled with bicubic interpolation."""

from collections.abc import Sequence
from pathlib import Path

import numpy as np

from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import check_not_input, write_outputs
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.images import image_bytes
from dlvr_plugin.tools.scoring.clip_matching import scale_to_truth, size_of

imresize = from_basicsr('utils.matlab_functions', 'imresize')


def enlarge_clips(
    source: ClipReader,
    target: Path,
    *,
    scale: int = 4,
    clips: Sequence[str] | None = None,
    named_like: ClipReader | None = None,
) -> None:
    """Upscale clips with MATLAB-style bicubic interpolation and save them as PNG frames, one folder per clip.

    Frames written by an earlier run are overwritten. The frames of a video are numbered, unless ``named_like`` has
    frame names for the same clip.

    Raises:
        DataError: If a frame cannot be read.
        OSError: If a frame cannot be written, or would overwrite a file that this tool did not create.
        InvalidValueError: If the target folder contains the source.
    """
    check_not_input(target, [source.root])
    for clip in clips or source.names:
        folder = target / clip
        make_folder(folder)
        names = source.frame_names(clip) or (named_like and named_like.frame_names(clip))
        names = names or [f'{index:08d}' for index in range(source.num_frames(clip))]
        frames = progress_bar(source.read_frames(clip), desc=f'Bicubic {clip}', total=len(names), unit='frame')
        for name, frame in zip(names, frames, strict=True):
            larger = (imresize(frame / 255.0, scale).clip(0, 1) * 255).round().astype(np.uint8)
            path = folder / f'{name}.png'
            write_outputs({path: image_bytes(path, larger)}, sync=False)


def find_scale(source: ClipReader, larger: ClipReader) -> int:
    """Return the scale factor between two sets of clips, based on the first clip that they have in common.

    Raises:
        DataError: If there is no common clip, or the scale factor is not an integer.
    """
    clip = next((name for name in source.names if name in larger.names), None)
    if clip is None:
        raise DataError(f'{source.root} and {larger.root} have no clips in common. The clip names must match.')
    low, high = size_of(source, clip), size_of(larger, clip)
    scale = scale_to_truth(low, high)
    if scale is None:
        raise DataError(
            f'Clip {clip}: expected the frame size in {larger.root} to be an integer multiple of the frame size in '
            f'{source.root}, got {high[1]}x{high[0]} and {low[1]}x{low[0]}.'
        )
    return scale
