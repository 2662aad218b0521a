"""Gaussian and Poisson (shot) noise, sampled independently for each frame."""

import random

import torch
from torch import Tensor

PEAK = 256
"""Photon count of a white pixel when the Poisson noise scale is 1."""

_FEW = 16  # mean photon count below which the exact Poisson distribution is sampled
_LUMA = (0.299, 0.587, 0.114)  # BT.601 weights for red, green and blue


def generator_of(seed: int, index: int) -> torch.Generator:
    """Return the random number generator for a frame's noise, seeded from ``seed`` and the frame index."""
    return torch.Generator().manual_seed(random.Random(f'{seed}/{index}').getrandbits(63))


def add_gaussian_noise(frame: Tensor, *, sigma: float, is_grey: bool, generator: torch.Generator) -> Tensor:
    """Add white Gaussian noise to a frame (3, H, W) without clamping. ``sigma`` is on the 0 to 255 scale.

    Source: Real-ESRGAN, section 3.1.
    """
    noise = frame.new_empty(1 if is_grey else 3, *frame.shape[1:]).normal_(generator=generator)
    return torch.add(frame, noise, alpha=sigma / 255)


def add_poisson_noise(frame: Tensor, *, scale: float, is_grey: bool, generator: torch.Generator) -> Tensor:
    """Add signal-dependent Poisson (shot) noise to a frame (3, H, W) without clamping.

    The noise variance at intensity x is scale^2 * x / 256. Gray noise is computed from the luma.

    Source: Real-ESRGAN, section 3.1. Its code sets the peak photon count to the number of distinct values in the frame,
    rounded up to a power of two, which is usually 256. Here it is always 256, so that it does not vary with content.
    """
    signal = frame.clamp(0, 1)
    if is_grey:
        signal = (signal * frame.new_tensor(_LUMA).view(3, 1, 1)).sum(0, keepdim=True)
    mean = signal * PEAK
    noise = draw_poisson(mean, generator).sub_(mean)
    return torch.add(frame, noise, alpha=scale / PEAK)


def draw_poisson(mean: Tensor, generator: torch.Generator) -> Tensor:
    """Sample from Poisson distributions, about seven times faster than ``torch.poisson`` for large means.

    For a mean m of 16 or more, a standard normal variable z is mapped to round(m + sqrt(m - 5/36) z + (z^2 - 1) / 6).
    This matches the mean, variance and third moment of the Poisson distribution. The 5/36 compensates for the variance
    added by rounding (1/12) and by the last term (1/18). Source: the Cornish-Fisher expansion.
    """
    z = torch.empty_like(mean).normal_(generator=generator)
    counts = (mean - 5 / 36).clamp_(min=0).sqrt_().mul_(z).add_(mean).add_((z * z).sub_(1), alpha=1 / 6).round_()
    few = mean < _FEW
    counts[few] = torch.poisson(mean[few], generator=generator)
    return counts
