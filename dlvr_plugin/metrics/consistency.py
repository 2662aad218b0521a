"""Consistency (LR-PSNR): the PSNR between the downscaled output and the low-quality input.

This metric needs no ground truth and does not measure the quality of added detail. A low value means that the output
deviates from the content of the input.
"""

import math

import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.core.choices import Crop
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.metrics.frames import Frame, check_images, check_size, crop_slices, in_color
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, register
from dlvr_plugin.ops.resize import bicubic_downsample, round_to_eight_bits


def consistency(img: np.ndarray, lq: np.ndarray, *, crop: Crop | None = None, crop_border: int | None = None) -> float:
    """Compute the PSNR between a bicubically downscaled restored image and its low-quality input.

    The image is downscaled with MATLAB-style bicubic interpolation and rounded to 8 bits, exactly as in the BI
    degradation. For BI inputs, the ground truth has infinite PSNR. All RGB channels are included.

    Args:
        img: Restored image (H, W, 3), BGR, uint8.
        lq: Low-quality image (h, w, 3), BGR, uint8. H = s * h and W = s * w must hold for an integer scale s, which is
            1 if the image was not upscaled.
        crop: Region to evaluate: the whole frame ('none'), the frame without its border ('border'), or TecoGAN's
            center crop ('tecogan'); None is 'border' if crop_border is given, and otherwise 'none'.
        crop_border: Number of pixels to crop from each edge; None is 8 if crop is 'border'.
            It counts pixels of ``img``. Pixels of ``lq`` that the crop touches are excluded.

    Returns:
        The PSNR in dB. Higher is better.

    Raises:
        InvalidValueError: If the sizes are not related by an integer scale, or an image is not a uint8 array
            (h, w, 3) or is smaller than 3x3 pixels.

    Source: the LR-PSNR of Lugmayr et al., NTIRE 2021 learning the super-resolution space challenge.
    """
    check_images(img, img)
    check_images(lq, lq)
    scale = scale_between(lq.shape[:2], img.shape[:2])
    if scale is None:
        raise InvalidValueError(
            f'The restored image size {img.shape[:2]} is not an integer multiple of the low-quality image size '
            f'{lq.shape[:2]} (h, w).'
        )
    check_size(img, 3, 'Consistency')
    small = round_to_eight_bits(bicubic_downsample(_to_frame(img) / 255, scale)) * 255
    rows, columns = (
        slice(math.ceil((each.start or 0) / scale), each.stop and each.stop // scale)
        for each in crop_slices(img.shape, crop, crop_border)
    )
    error = float((small.round() - _to_frame(lq))[:, rows, columns].double().square().mean())
    return 10 * math.log10(255**2 / error) if error else math.inf


def scale_between(small: tuple[int, ...], large: tuple[int, ...]) -> int | None:
    """Return the integer scale factor between two sizes (h, w), or None if the ratio is not a single integer.

    >>> scale_between((12, 16), (48, 64)), scale_between((12, 16), (48, 65)), scale_between((12, 16), (24, 64))
    (4, None, None)
    """
    scale = large[0] // small[0]
    return scale if scale and tuple(scale * side for side in small) == tuple(large) else None


def _to_frame(image: np.ndarray) -> Tensor:
    return torch.from_numpy(in_color(image)).permute(2, 0, 1).float()  # (h, w, 3) -> (3, h, w)


def _measure(restored: Frame, lq: Frame, context: MetricContext) -> float:
    return consistency(restored.image, lq.image, **context.settings)


register(
    MetricSpec(
        name='consistency',
        label='consistency',
        summary='PSNR between the downscaled output and the input; needs --input but no ground truth',
        direction='higher',
        decimals=2,
        unit='dB',
        aspect='consistency',
        settings={'crop': 'other_crop', 'crop_border': 'crop_border'},
        packages=('numpy', 'torch'),
        needs_ground_truth=False,
        needs_input=True,
        measure=_measure,
    )
)
