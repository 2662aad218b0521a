"""Functions that generate blur kernels and apply a separate kernel to each frame.

Shapes: N is the number of kernels, K the (odd) kernel size, T the number of frames, and H and W the frame size.
"""

import math
from collections.abc import Sequence
from typing import Literal

import cv2
import numpy as np
import torch
from torch import Tensor

KernelShape = Literal['gaussian', 'plateau']

_NEGLIGIBLE = 1e-5


def blur_kernels(
    shape: KernelShape,
    *,
    size: int,
    sigma_x: Sequence[float],
    sigma_y: Sequence[float],
    angle: Sequence[float],
    beta: Sequence[float],
) -> Tensor:
    """Return anisotropic, rotated blur kernels (N, K, K).

    Each kernel is a function of the squared distance d from the center, in standard deviations along the rotated axes.

    Args:
        shape: 'gaussian' for exp(-d^beta / 2), or 'plateau' for the flat-topped 1 / (1 + d^beta).
        size: Kernel size K in pixels, which must be odd.
        sigma_x: Standard deviation along the first axis in pixels (for beta = 1).
        sigma_y: Standard deviation along the second axis in pixels (for beta = 1).
        angle: Rotation of the first axis from the horizontal, in radians.
        beta: Shape parameter. 1 gives a normal distribution, smaller values give a sharp peak with long tails, and
            larger values give a flat top.

    Source: Real-ESRGAN, section 3.1, and Pascal et al. 2013 for the generalized distribution.
    """
    x = torch.arange(size, dtype=torch.float64) - size // 2
    y = x[:, None]
    cosine, sine = torch.cos(_column(angle)), torch.sin(_column(angle))
    along, across = cosine * x + sine * y, cosine * y - sine * x
    distance = ((along / _column(sigma_x)) ** 2 + (across / _column(sigma_y)) ** 2) ** _column(beta)
    return _normalized(torch.exp(-0.5 * distance) if shape == 'gaussian' else 1 / (1 + distance))


def sinc_kernels(*, size: int, cutoff: Sequence[float]) -> Tensor:
    """Return circular low-pass (sinc) kernels (N, K, K), which cause ringing and overshoot artifacts.

    Args:
        size: Kernel size K in pixels, which must be odd.
        cutoff: Cutoff frequency as a fraction of the Nyquist frequency (half a cycle per pixel).

    Source: Real-ESRGAN, section 3.3, equation 2: w / (2 pi r) J1(w r), where J1 is the Bessel function and w is the
    cutoff in radians per pixel. The center value is the limit w^2 / (4 pi).
    """
    offsets = torch.arange(size, dtype=torch.float64) - size // 2
    radius = torch.hypot(offsets[:, None], offsets)
    omega = _column(cutoff) * math.pi
    around = omega * torch.special.bessel_j1(omega * radius) / (2 * math.pi * radius.clamp(min=1))
    return _normalized(torch.where(radius == 0, omega**2 / (4 * math.pi), around))


def blur(frames: Tensor, kernels: Tensor) -> Tensor:
    """Convolve each frame with its own kernel, using reflection padding without repeating the border pixel.

    For speed, kernels are cropped to remove border elements whose total weight is below 1e-5.

    Args:
        frames: Frames (T, C, H, W), float32.
        kernels: Kernels (T, K, K), float32. They are applied without flipping, as a correlation.
    """
    frames = frames.contiguous()
    result = torch.empty_like(frames)
    for frame, kernel, blurred in zip(frames.numpy(), kernels.numpy(), result.numpy(), strict=True):
        trimmed = _trimmed(kernel)
        for plane, out in zip(frame, blurred, strict=True):
            cv2.filter2D(plane, -1, trimmed, dst=out)
    return result


def _trimmed(kernel: np.ndarray) -> np.ndarray:
    """Crop a kernel (K, K) by removing border rows and columns whose total weight is negligible."""
    offsets = np.abs(np.arange(len(kernel)) - len(kernel) // 2)
    rings = np.maximum(offsets[:, None], offsets)
    weights = np.bincount(rings.ravel(), np.abs(kernel).ravel())
    dropped = int((weights[::-1].cumsum(axis=0) < _NEGLIGIBLE).sum())  # cumulative weight from the outside in
    return np.ascontiguousarray(kernel[dropped : len(kernel) - dropped, dropped : len(kernel) - dropped])


def _column(values: Sequence[float]) -> Tensor:
    return torch.tensor(values, dtype=torch.float64).view(-1, 1, 1)


def _normalized(kernels: Tensor) -> Tensor:
    return (kernels / kernels.sum((1, 2), keepdim=True)).float()
