"""Grid artifacts: the energy of periodic patterns in a restored frame, relative to the ground truth.

An upsampling generator computes each output phase with different weights, and a strided loss network weights each
phase differently. Differences between phases form a pattern that repeats every few pixels. Its energy is concentrated
at multiples of one frequency, whereas natural images have a smooth spectrum.
"""

from typing import Annotated

import numpy as np

from dlvr_plugin.core.declarations import NOT_NEGATIVE
from dlvr_plugin.metrics.frames import Frame, check_images, to_grey
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, NoValueError, for_basicsr, register

_PERIOD = 16  # pixels: the total stride of T's four layers; also covers upsampling periods of 2, 4 and 8
_WINDOW = 64  # size of the analysis window in pixels (four periods)
_STRIDE = _WINDOW // 2
_APART = 2  # distance in bins at which the leakage of a spectral line under a Hann window reaches zero
_PEAK_FRACTION = 2 / 3  # fraction of a line's energy that stays in its own bin, per axis, under a Hann window
_WINDOWS_AT_ONCE = 64  # limits memory use
_ROUNDING = 1.0  # lower energies are rounding noise; one gray level at a single pixel exceeds this


def grid(img: np.ndarray, img2: np.ndarray, *, crop_border: Annotated[int, NOT_NEGATIVE] = 8) -> float:
    """Compute the strength of grid (checkerboard) artifacts in an image, relative to its ground truth.

    The energy of horizontal and vertical gray-level differences is analyzed in 64x64 windows. The grid energy is the
    energy at multiples of 1/16 cycle per pixel along both axes, in excess of the geometric mean of nearby frequencies.

    Args:
        img: Restored image (h, w, 3), BGR, uint8.
        img2: Ground-truth image of the same size.
        crop_border: Number of pixels to crop from each edge.

    Returns:
        The grid energy as a percentage of the total energy, minus the same percentage for the ground truth. The ground
        truth scores 0, and the value is negative if the ground truth has the stronger grid. Lower is better.

    Raises:
        NoValueError: If the cropped image is smaller than 64x64 pixels.
        InvalidValueError: If the images differ in size or are not uint8 arrays (h, w, 3).
    """
    check_images(img, img2)
    return _grid_percentage(img, crop_border) - _grid_percentage(img2, crop_border)


calculate_grid = for_basicsr(grid, 'calculate_grid')


def _grid_percentage(image: np.ndarray, crop_border: int) -> float:
    """Return the percentage of an image's spectral energy at the frequencies of grid (checkerboard) artifacts."""
    power = _power(image, crop_border)
    axes = [np.roll(power, step, axis) for axis in (0, 1) for step in (-_APART, _APART)]
    around = np.exp(np.mean(np.log(np.stack(axes) + np.finfo(np.float64).tiny), axis=0))
    step = _WINDOW // _PERIOD
    lines = (power - around)[::step, ::step]
    total = power.sum()
    return float(100 * lines.sum() / _PEAK_FRACTION**2 / total) if total > _ROUNDING else 0.0


def _power(image: np.ndarray, crop_border: int) -> np.ndarray:
    """Return the power spectrum (64, 64) of the differences between adjacent pixels, averaged over all windows."""
    grey = to_grey(image).astype(np.float32)
    inside = grey[crop_border : grey.shape[0] - crop_border, crop_border : grey.shape[1] - crop_border]
    height, width = (side - 2 * crop_border for side in grey.shape)
    if min(height, width) < _WINDOW:
        raise NoValueError(
            f'The grid metric requires at least {_WINDOW}x{_WINDOW} pixels, but the frame is {height}x{width} after '
            f'cropping a border of {crop_border}.'
        )
    windows = np.lib.stride_tricks.sliding_window_view(inside, (_WINDOW, _WINDOW))[::_STRIDE, ::_STRIDE]
    windows = windows.reshape(-1, _WINDOW, _WINDOW)
    cosine = np.cos(2 * np.pi * np.arange(_WINDOW) / _WINDOW)
    line = ((1 - cosine) / 2).astype(np.float32)
    hann = np.outer(line, line)  # limits spectral leakage to the adjacent frequency bins
    power = np.zeros((_WINDOW, _WINDOW))
    for start in range(0, len(windows), _WINDOWS_AT_ONCE):
        part = windows[start : start + _WINDOWS_AT_ONCE]
        part = part - (part * hann).sum((1, 2), keepdims=True) / hann.sum()  # keeps the mean out of the grid bins
        power += (np.abs(np.fft.fft2(part * hann)) ** 2).sum(0)
    gain = 2 - 2 * cosine  # power response of a difference along one axis
    return power / len(windows) * (gain[:, None] + gain)


def _measure(restored: Frame, truth: Frame, context: MetricContext) -> float:
    return _cached_percentage(restored, **context.settings) - _cached_percentage(truth, **context.settings)


def _cached_percentage(frame: Frame, *, crop_border: int = 8) -> float:
    return frame.once((_cached_percentage, crop_border), lambda: _grid_percentage(frame.image, crop_border))


register(
    MetricSpec(
        name='grid',
        label='grid',
        summary='strength of grid (checkerboard) artifacts relative to the ground truth',
        direction='lower',
        decimals=3,
        unit='%',
        aspect='distortion',
        settings={'crop_border': 'crop_border'},
        packages=('numpy', 'opencv-python'),
        measure=_measure,
        function=calculate_grid,
    )
)
