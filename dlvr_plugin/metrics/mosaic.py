"""Mosaic artifacts: detail that follows the pixel grid of an upscaled input instead of the scene."""

from collections.abc import Iterable
from typing import Annotated

import cv2
import numpy as np

from dlvr_plugin.core.choices import Crop
from dlvr_plugin.core.declarations import NOT_NEGATIVE
from dlvr_plugin.metrics.frames import check_images, check_size, crop_slices, in_color
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, for_basicsr, register

_PERIOD = 4  # pixels. At a scale of 2, the two positions mirror each other, and always have the same energy
_ROUNDING = 1e-6  # lower energies are the rounding errors of a flat image


def mosaic(
    img: Iterable[np.ndarray], *, crop: Crop | None = None, crop_border: Annotated[int, NOT_NEGATIVE] | None = None
) -> list[float]:
    """Compute how visible the input's pixel grid is in a clip that was upscaled by 4. Lower is better.

    The energy of second differences is averaged over the clip for each of four sub-pixel positions, along rows and
    along columns. The score is its standard deviation over these positions, as a percentage of its mean. It is near 0
    for a photograph, and 100 after nearest-neighbor upscaling by 4. Small or few frames raise it.

    Args:
        img: Frames (h, w, 3), BGR, uint8.
        crop: Region to evaluate: the whole frame ('none'), the frame without its border ('border'), or TecoGAN's
            center crop ('tecogan'); None is 'border' if crop_border is given, and otherwise 'none'.
        crop_border: Number of pixels to crop from each edge; None is 8 if crop is 'border'.

    Returns:
        The score of the whole clip, once per frame, because a single frame gives a noisy estimate.

    Raises:
        NoValueError: If a frame is smaller than 6x6 pixels.
        InvalidValueError: If a frame is not a uint8 array (h, w, 3).
    """
    if not (energies := [_energies(frame[crop_slices(frame.shape, crop, crop_border)]) for frame in img]):
        return []
    energy = np.mean(energies, axis=0)
    mean = energy.mean(1)
    variation = np.divide(energy.std(1), mean, out=np.zeros(2), where=mean > _ROUNDING)
    return [float(100 * variation.mean())] * len(energies)


def _energies(frame: np.ndarray) -> list[list[float]]:
    check_images(frame, frame)
    check_size(frame, _PERIOD + 2, 'The mosaic metric')
    gray = cv2.cvtColor(in_color(frame).astype(np.float32), cv2.COLOR_BGR2GRAY)  # rounding would add its own energy
    squares = (np.diff(each, 2) ** 2 for each in (gray, gray.T))
    return [[float(each[:, phase::_PERIOD].mean()) for phase in range(_PERIOD)] for each in squares]


calculate_mosaic = for_basicsr(mosaic, 'calculate_mosaic')
calculate_mosaic.takes_clip = True  # type: ignore[attr-defined]


def _measure(restored: Iterable[np.ndarray], truth: object, context: MetricContext) -> list[float]:
    return mosaic(restored, **context.settings)


register(
    MetricSpec(
        name='mosaic',
        label='mosaic',
        summary="no-reference visibility of the input's pixel grid in a clip that was upscaled by 4",
        direction='lower',
        decimals=1,
        unit='%',
        aspect='distortion',
        looks_at='clip',
        settings={'crop': 'other_crop', 'crop_border': 'crop_border'},
        packages=('numpy', 'opencv-python'),
        needs_ground_truth=False,
        measure=_measure,
        function=calculate_mosaic,
    )
)
