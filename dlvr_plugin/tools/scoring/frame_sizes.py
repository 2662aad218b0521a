"""Checks of the frame sizes in an evaluation, and cropping to a multiple of the scale (mod crop)."""

from collections.abc import Iterable, Mapping, Sequence

import numpy as np

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.metrics.consistency import scale_between
from dlvr_plugin.tools.scoring.clip_matching import Reference

Size = tuple[int, ...]  # (h, w)

_SCALES = (1, 4, 2, 3, 8)  # tried in this order if there is no input that determines the scale


def mod_crop(image: np.ndarray, multiple: int) -> np.ndarray:
    """Crop an image (h, w, c) at the bottom and right, so that its height and width are divisible by ``multiple``."""
    height, width = _cropped(image.shape[:2], multiple)
    return image[:height, :width]


def _cropped(size: Size, multiple: int) -> Size:
    return tuple(side - side % multiple for side in size)


def size_of(clips: ClipReader, clip: str) -> Size:
    """Return the size of a clip's first frame."""
    return next(clips.read_frames(clip, 0, 1)).shape[:2]


def scale_to_truth(small: Size, truth: Size) -> int | None:
    """Return the integer scale from a low-quality size to its possibly uncropped ground truth, or None.

    >>> scale_to_truth((120, 213), (480, 854)), scale_to_truth((120, 214), (480, 854))
    (4, None)
    """
    return scale_between(small, _cropped(truth, truth[0] // small[0] or 1))


def find_mod_crop(pairs: Iterable[tuple[Size, Size]], scales: Sequence[int] = _SCALES) -> int | None:
    """Return the first scale that explains all pairs of ground-truth size and result size, or None.

    >>> find_mod_crop([((480, 854), (480, 852))]), find_mod_crop([((480, 854), (480, 850))])
    (4, None)
    """
    distinct = set(pairs)
    return next((s for s in scales if all(size in (truth, _cropped(truth, s)) for truth, size in distinct)), None)


def check_sizes(
    gt: ClipReader | None, lq: ClipReader | None, results: Mapping[str, ClipReader], clips: Sequence[str]
) -> tuple[dict[str, Size], int, int]:
    """Check the size of the first frame of each clip, which catches most mismatches before computing any metrics.

    A result has the size of its ground truth, or that size cropped to a multiple of the scale.

    Returns:
        The evaluated size of each clip, the multiple to which all frames are cropped (1 for none), and the scale from
        the input to the results (1 without an input).

    Raises:
        DataError: If the sizes do not match.
    """
    reference = Reference.choose(gt, None, results)
    full = {clip: size_of(reference.clips, clip) for clip in clips}
    small = {clip: size_of(lq, clip) for clip in clips} if lq else {}
    scales: Sequence[int] = _SCALES if gt else (1,)
    if gt and lq and (scale := scale_to_truth(small[clips[0]], full[clips[0]])):
        scales = (scale if any(size != _cropped(size, scale) for size in full.values()) else 1,)
    pairs = {(name, clip): (full[clip], size_of(each, clip)) for clip in clips for name, each in results.items()}
    multiple = find_mod_crop(pairs.values(), scales)
    if multiple is None:
        wrong = [key for key, pair in pairs.items() if find_mod_crop([pair], scales) is None]
        method, clip = (wrong or [key for key, (truth, size) in pairs.items() if truth != size])[0]
        truth, size = pairs[method, clip]
        raise DataError(
            f'{method}: frame size mismatch. {results[method].where(clip, 0)} is {size[0]}x{size[1]} (height x width), '
            f'but the {reference.noun} is {truth[0]}x{truth[1]}. Restore the frames at that size'
            + (', or at that size cropped to a multiple of one scale for all results.' if gt else '.')
        )
    sizes = {clip: _cropped(size, multiple) for clip, size in full.items()}
    return sizes, multiple, _find_scale(lq, small, sizes) if lq else 1


def _find_scale(lq: ClipReader, small: Mapping[str, Size], sizes: Mapping[str, Size]) -> int:
    """Return the scale factor from the input to the results. Raise DataError unless it is one integer for all clips."""
    scales: dict[str, int] = {}
    for clip, size in sizes.items():
        scale = scale_between(small[clip], size)
        if scale is None:
            raise DataError(
                f'Input frame {lq.where(clip, 0)} is {small[clip][0]}x{small[clip][1]} (height x width), but the '
                f'restored frames are {size[0]}x{size[1]}. Expected the same integer scale factor for height and width.'
            )
        scales[clip] = scale
    first = next(iter(scales))
    for clip, scale in scales.items():
        if scale != scales[first]:
            raise DataError(
                f'Inconsistent scale factors between the input {lq.root} and the restored frames: {scale} for clip '
                f'{clip}, {scales[first]} for clip {first}. Use --clips to select clips with the same scale factor.'
            )
    return scales[first]
