"""Estimates the shift between two images, and checks that a low-quality frame is aligned with its ground truth."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import cv2
import numpy as np
from numpy.lib.stride_tricks import sliding_window_view

from dlvr_plugin.data.degradations import centered_gaussian_kernel, gaussian_kernel
from dlvr_plugin.ops.resize import bicubic_kernel

_PATCH = 48  # size of the low-quality patches that are compared
_REACH = 2  # largest shift to search for, in low-quality pixels
_SAME_CONTENT = 0.5  # two patches with a lower correlation are considered to show different content
_OTHER_COLOR, _LEAST_CONTRAST = 32, 4  # in code values: a difference of mean colors, and a standard deviation
_LEAST_VALUES = 16  # the correlation of fewer values is mostly chance
_BETTER = 0.5  # a shift is reported only if it reduces the squared error to less than this fraction
_TIE = 0.01  # squared gray levels that a shift must gain in addition, because exact copies have no error
_DIFFERENT = 'LQ and GT show different content: check the clip, frame, crop and scale'


def shift_errors(samples: np.ndarray, image: np.ndarray, corner: Sequence[int], stride: int, reach: int) -> np.ndarray:
    """Return the mean squared error of gray samples against a gray image, for each shift of up to ``reach`` pixels.

    Without a shift, the samples (h, w) are compared with every ``stride``-th pixel from ``corner`` (top, left).
    Brightness and contrast are matched first, because fades and blur change them. Element ``[y, x]`` of the result
    belongs to the corner that is ``y - reach`` pixels lower and ``x - reach`` pixels further right.
    """
    span = [(side - 1) * stride + 1 for side in samples.shape]
    region = image[tuple(slice(first - reach, first + side + reach) for first, side in zip(corner, span, strict=True))]
    centered, rows = (samples - samples.mean(dtype=np.float64)).ravel(), []
    for views in sliding_window_view(region, span)[..., ::stride, ::stride]:  # one row of shifts fits in the cache
        pixels = views.astype(np.float64, order='C').reshape(len(views), -1)
        energy = np.einsum('xn,xn->x', pixels, pixels) - pixels.sum(1) ** 2 / centered.size
        rows.append((pixels @ centered).clip(0) ** 2 / energy.clip(1e-3))
    return (centered @ centered - np.array(rows)) / centered.size


class PatchAlignment(NamedTuple):
    """The estimated offset between a low-quality patch and its ground truth."""

    offset: tuple[int, int]  # shift (down, right) in ground-truth pixels, or (0, 0) if no shift is clearly better
    shows_the_same: bool


def align_frames(gt: np.ndarray, lq: np.ndarray, scale: int) -> Iterator[PatchAlignment]:
    """Yield the alignment of the most textured patch in each quadrant. Flat or very small quadrants are skipped.

    The ground truth (H, W, 3) is downscaled with each standard kernel at every small shift, and compared with the
    low-quality frame (h, w, 3). Both images are uint8, with h = H // scale and w = W // scale.
    """
    gt_gray, lq_gray = (cv2.cvtColor(image, cv2.COLOR_BGR2GRAY).astype(np.float32) for image in (gt, lq))
    kernels = [bicubic_kernel(scale), gaussian_kernel(1.5), centered_gaussian_kernel(scale)][: 1 if scale == 1 else 3]
    # Filter at full resolution, so that the downscaled image for every shift is just a strided slice.
    filtered = [cv2.sepFilter2D(gt_gray, -1, k.numpy(), k.numpy(), anchor=(-first, -first)) for k, first in kernels]
    side, reach = min(_PATCH, *(length // 2 - 2 * _REACH for length in lq_gray.shape)), _REACH * scale
    for top, left in _textured_corners(lq_gray, side):
        patch = lq_gray[top : top + side, left : left + side]
        if patch.std() < 2:  # a flat patch matches any shift
            continue
        errors = np.min([shift_errors(patch, each, (scale * top, scale * left), scale, reach) for each in filtered], 0)
        row, column = divmod(int(errors.argmin()), len(errors))
        if errors[row, column] + _TIE > _BETTER * errors[reach, reach]:
            row = column = reach
        shows_the_same = errors[row, column] <= (1 - _SAME_CONTENT**2) * patch.var()
        yield PatchAlignment((row - reach, column - reach), bool(shows_the_same))


def _textured_corners(lq: np.ndarray, side: int) -> list[tuple[int, int]]:
    """Return the top-left corner of the most textured patch in each quadrant."""
    if side < 8:
        return []
    gradients = cv2.Sobel(lq, -1, 1, 0) ** 2 + cv2.Sobel(lq, -1, 0, 1) ** 2
    sums = cv2.boxFilter(gradients, -1, (side, side), normalize=False, anchor=(0, 0))
    corners = []
    for top in (_REACH, lq.shape[0] // 2):
        for left in (_REACH, lq.shape[1] // 2):
            quarter = sums[top : top + lq.shape[0] // 2 - side - _REACH, left : left + lq.shape[1] // 2 - side - _REACH]
            row, column = np.unravel_index(np.argmax(quarter), quarter.shape)
            corners.append((top + int(row), left + int(column)))
    return corners


def describe_misalignment(gt: np.ndarray, lq: np.ndarray, scale: int, *, is_pair: bool = False) -> str | None:
    """Describe how a low-quality frame is misaligned with its ground truth, or return None if it is aligned.

    Frames that are too small or too flat for ``align_frames`` are compared as a whole, unless ``is_pair`` is set.
    """
    if not (patches := list(align_frames(gt, lq, scale))):
        return None if is_pair or _may_be_pair(gt, lq, scale) else _DIFFERENT
    offsets = sorted({patch.offset for patch in patches})
    if not any(patch.shows_the_same for patch in patches):
        return _DIFFERENT
    if len(offsets) == 1 and offsets[0] != (0, 0):
        return f'LQ is shifted relative to GT by {offsets[0]} ground-truth pixels (down, right)'
    if np.ptp(np.array(offsets), axis=0).max() > 1:
        return f'the LQ shift varies across the frame, {" ".join(map(str, offsets))}: wrong scale or wrong frame'
    return None


def _may_be_pair(gt: np.ndarray, lq: np.ndarray, scale: int) -> bool:
    height, width = lq.shape[:2]
    cropped, found = gt[: height * scale, : width * scale].astype(np.float32), lq.astype(np.float32)
    expected = cv2.resize(cropped, (width, height), interpolation=cv2.INTER_AREA)
    if np.abs((expected - found).mean((0, 1))).max() > _OTHER_COLOR:
        return False
    grays = (cv2.cvtColor(image, cv2.COLOR_BGR2GRAY) for image in (expected, found))  # codecs subsample the chroma
    expected, found = (gray - gray.mean() for gray in grays)
    if expected.size < _LEAST_VALUES or expected.std() < _LEAST_CONTRAST:
        return True
    # Blur lowers the contrast and noise lowers the correlation, so both must indicate different content.
    return bool((expected * found).mean() > _SAME_CONTENT * expected.std() * min(found.std(), expected.std() / 2))
