"""Sharpness: a no-reference metric based on the gradient energy of a frame.

Noise, ringing and grid artifacts also raise the score, so only use it to rank outputs that are equally clean. An output
can score higher than the ground truth.
"""

from typing import Annotated

import cv2
import numpy as np

from dlvr_plugin.core.declarations import NOT_NEGATIVE
from dlvr_plugin.metrics.frames import Frame, check_images, to_grey
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, NoValueError, for_basicsr, register


def sharpness(img: np.ndarray, *, crop_border: Annotated[int, NOT_NEGATIVE] = 8) -> float:
    """Compute the Tenengrad sharpness of an image, the mean squared magnitude of its Sobel gradient.

    Args:
        img: Image (h, w, 3), BGR, uint8. It is converted to grayscale with OpenCV (full-range BT.601 luma).
        crop_border: Number of pixels to crop from each edge. At least 1 pixel is always cropped, because the Sobel
            filters need a neighbor on each side.

    Returns:
        The sharpness in squared gray levels. Higher is sharper. The filters have the weights (1, 2, 1) and (-1, 0, 1),
        so a linear ramp scores 64 times its squared slope.

    Raises:
        NoValueError: If the cropped image is empty.
        InvalidValueError: If the image is not a uint8 array (h, w, 3).

    Source: Krotkov, Focusing (1988). This variant, a mean without a threshold, is TENG in Pertuz et al., Analysis of
        focus measure operators for shape-from-focus (2013).
    """
    check_images(img, img)
    border = max(crop_border, 1)
    height, width = (side - 2 * border for side in img.shape[:2])
    if min(height, width) < 1:
        raise NoValueError(
            f'Cannot compute sharpness: a frame of size {img.shape[:2]} (h, w) is empty after cropping a border of '
            f'{border}.'
        )
    grey = to_grey(img)
    x, y = (cv2.Sobel(grey, cv2.CV_64F, dx, 1 - dx, ksize=3) for dx in (1, 0))
    return float((x**2 + y**2)[border : border + height, border : border + width].mean())


calculate_sharpness = for_basicsr(sharpness, 'calculate_sharpness')


def _measure(restored: Frame, truth: Frame | None, context: MetricContext) -> float:
    return sharpness(restored.image, **context.settings)


register(
    MetricSpec(
        name='sharpness',
        label='sharpness',
        summary='no-reference Sobel gradient energy (Tenengrad); noise also raises the score',
        direction='higher',
        decimals=0,
        aspect='sharpness',
        settings={'crop_border': 'crop_border'},
        packages=('numpy', 'opencv-python'),
        needs_ground_truth=False,
        measure=_measure,
        function=calculate_sharpness,
    )
)
