"""NIQE: a no-reference image quality metric, computed with BasicSR's implementation."""

import warnings
from collections.abc import Mapping
from typing import Any, Literal

import numpy as np

from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.metrics.frames import Frame, check_images, is_grey
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, NoValueError, register

calculate_niqe = from_basicsr('metrics', 'calculate_niqe')

_BLOCK = 96  # NIQE's block size in pixels


def niqe(img: np.ndarray, *, crop_border: int = 8, convert_to: Literal['y', 'gray'] = 'y') -> float:
    """Compute the Natural Image Quality Evaluator (NIQE) score, a no-reference metric.

    Args:
        img: Image (h, w, 3), BGR, uint8.
        crop_border: Number of pixels to crop from each edge.
        convert_to: Channel to evaluate: 'y' for BT.601 luma, or 'gray' for OpenCV's grayscale conversion.

    Returns:
        The NIQE score. Lower is better.

    Raises:
        NoValueError: If the cropped image contains fewer than two 96x96 blocks, or fewer than two with texture.
        InvalidValueError: If the image is not a uint8 array (h, w, 3).

    Source: Mittal et al., Making a completely blind image quality analyzer; BasicSR's ``calculate_niqe``.
    """
    check_images(img, img)
    height, width = (side - 2 * crop_border for side in img.shape[:2])
    if (height // _BLOCK) * (width // _BLOCK) < 2:
        raise NoValueError(
            f'NIQE requires at least two {_BLOCK}x{_BLOCK} blocks, but the frame is {height}x{width} after cropping a '
            f'border of {crop_border}.'
        )
    with warnings.catch_warnings():
        warnings.simplefilter('ignore', RuntimeWarning)  # flat blocks have NaN statistics, which BasicSR excludes
        try:
            return float(calculate_niqe(img, crop_border, convert_to='y' if is_grey(img) else convert_to))
        except np.linalg.LinAlgError as error:
            raise NoValueError(
                f'NIQE is undefined because the frame is flat: fewer than two {_BLOCK}x{_BLOCK} blocks have texture.'
            ) from error


def _read_options(options: Mapping[str, Any]) -> dict[str, Any]:
    return {'crop_border': options['crop_border'], 'convert_to': options['convert_to']}


def _measure(restored: Frame, truth: Frame | None, context: MetricContext) -> float:
    return niqe(restored.image, **context.settings)


register(
    MetricSpec(
        name='niqe',
        label='NIQE',
        summary="no-reference naturalness score (BasicSR's implementation)",
        direction='lower',
        decimals=4,
        aspect='perception',
        settings={'crop_border': 'crop_border'},
        packages=('numpy', 'opencv-python', 'scipy', 'basicsr'),
        needs_ground_truth=False,
        measure=_measure,
        function=calculate_niqe,
        read_options=_read_options,
    )
)
