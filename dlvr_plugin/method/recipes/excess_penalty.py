"""A penalty on fine detail that the ground truth does not contain. It is not part of the paper."""

import math

import torch
from torch import Tensor

from dlvr_plugin.method._tensors.masks import fill_planes
from dlvr_plugin.method._tensors.weighted_mean import normalized, weighted_mean

_NUM_BANDS = 16  # per axis, over the positive and negative frequencies
_LOWEST = 0.25  # cycles per pixel; coarser detail is left to the other terms
_SMALLEST_AMPLITUDE = 1e-3  # a quarter of an 8-bit step; keeps the gradient of the square root finite


def excess_penalty(output: Tensor, target: Tensor, weight: Tensor | None = None) -> Tensor:
    """Return the amplitude by which the output exceeds the target in high frequency bands, with one value per sample.

    A generator can satisfy T's few high-frequency filters with a fine checkerboard. The grid penalty misses it if its
    sign changes across the frame, but it is a peak in the spectrum. Missing detail is not penalized, and neither is
    detail in the wrong place.

    Args:
        output: Restored clips (B, T, C, H, W) in [0, 1], with at least 16x16 pixels.
        target: Ground truth of the same shape.
        weight: Non-negative pixel weights of the same shape.
    """
    vertical, horizontal = (_taper(side, output) for side in output.shape[-2:])
    window = vertical[:, None] * horizontal
    if weight is not None:
        output, target, weight = fill_planes(output, target, weight)  # holes would spread the image over all bands
        window = window * normalized(weight).sqrt()
    window = normalized(window.square().flatten(-2), -1).sqrt().view_as(window)
    rows, columns = (_bands(side, output) for side in output.shape[-2:])
    restored, real = (_amplitudes(each, window, rows, columns) for each in (output, target))
    frequency = _from_zero(torch.arange(_NUM_BANDS, device=output.device) / _NUM_BANDS)
    excess = ((restored - real).relu() * (torch.maximum(frequency[:, None], frequency) >= _LOWEST)).mean((-2, -1))
    return excess.flatten(1).mean(1) if weight is None else weighted_mean(excess, weight.mean((-2, -1)))


def _amplitudes(frames: Tensor, window: Tensor, rows: Tensor, columns: Tensor) -> Tensor:
    """Return the RMS amplitudes (..., 16, 16) of frames (..., H, W). White noise gives its standard deviation."""
    mean = (frames * window.square()).mean((-2, -1), keepdim=True)
    spectrum = torch.view_as_real(torch.fft.fft2((frames - mean) * window, norm='ortho'))
    return (rows.T @ spectrum.square().sum(-1) @ columns + _SMALLEST_AMPLITUDE**2).sqrt()


def _taper(size: int, like: Tensor) -> Tensor:
    """Return a Hann window, without which the borders of a frame would hide weak bands."""
    return (math.pi * (torch.arange(size, device=like.device, dtype=like.dtype) + 0.5) / size).sin().square()


def _bands(size: int, like: Tensor) -> Tensor:
    """Return the triangular weights (size, bands) that average the frequencies of one axis into bands."""
    frequencies, centers = (torch.arange(n, device=like.device, dtype=like.dtype) / n for n in (size, _NUM_BANDS))
    weights = (1 - _NUM_BANDS * _from_zero(frequencies[:, None] - centers)).relu()
    return weights / weights.sum(0)


def _from_zero(frequency: Tensor) -> Tensor:
    """Return the distance from 0 in cycles per pixel. The spectrum repeats with a period of 1."""
    return (frequency - frequency.round()).abs()
