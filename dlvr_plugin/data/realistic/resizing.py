"""Area, bilinear and bicubic resizing for realistic degradations. Only the 'area' mode is antialiased."""

import cv2
from torch import Tensor

from dlvr_plugin.core.choices import ResizeMode

SMALLEST_SIDE = 16
"""Minimum height and width to which intermediate frames are downscaled, equal to one codec macroblock."""

_INTERPOLATION = {'area': cv2.INTER_AREA, 'bilinear': cv2.INTER_LINEAR, 'bicubic': cv2.INTER_CUBIC}


def resize(frames: Tensor, size: tuple[int, int], mode: ResizeMode) -> Tensor:
    """Resize float32 frames (T, C, H, W) to ``size`` (height, width).

    'bilinear' and 'bicubic' (a = -0.75) use 2 and 4 pixels per axis at any scale factor. 'area' averages the input
    pixels that each output pixel covers, and is similar to 'bilinear' when upscaling.

    Source: Real-ESRGAN, section 3.1. RealBasicVSR also uses OpenCV's functions.
    """
    if tuple(frames.shape[-2:]) == size:
        return frames
    frames = frames.contiguous()
    result = frames.new_empty(*frames.shape[:2], *size)
    for frame, resized in zip(frames.numpy(), result.numpy(), strict=True):
        for plane, out in zip(frame, resized, strict=True):
            cv2.resize(plane, size[::-1], dst=out, interpolation=_INTERPOLATION[mode])
    return result


def scaled_size(size: tuple[int, int], factor: float, of: tuple[int, int]) -> tuple[int, int]:
    """Compute the output size for a resize, rounding down and keeping the shorter side at least 16 pixels.

    Frames whose shorter side is already below 16 pixels are not downscaled further. ``size`` is the current size, and
    ``factor`` multiplies the reference size ``of``. Both are (height, width).

    >>> scaled_size((64, 96), 0.5, of=(64, 96)), scaled_size((64, 96), 0.1, of=(64, 96))
    ((32, 48), (16, 24))
    >>> scaled_size((8, 8), 0.1, of=(8, 8))
    (8, 8)
    """
    smallest = min(SMALLEST_SIDE, *size)
    factor = max(factor, smallest / min(of))
    return max(int(of[0] * factor), smallest), max(int(of[1] * factor), smallest)
