"""The terms that the recipes add to the feature loss. ``frames.antialiasing`` has the others."""

import math

import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.method.frames.antialiasing import COARSE_SCALE
from dlvr_plugin.method.frames.local_filters import fine_detail, local_mean
from dlvr_plugin.method.frames.masks import fill_planes, normalized, ratio, weighted_mean

_NUM_BANDS = 16  # per axis, over the positive and negative frequencies
_LOWEST = 0.25  # cycles per pixel; coarser detail is left to the other terms
_SMALLEST_AMPLITUDE = 1e-3  # a quarter of an 8-bit step; keeps the gradient of the square root finite
_TYPICAL_DETAIL = 0.05  # of photographs in [0, 1]
_SMALLEST_ERROR = 1e-3  # a quarter of an 8-bit step; keeps the gradient of the square root finite
_STRIDE = 4  # pixels; the error is pooled over 8x8 pixels


def grid_penalty(output: Tensor, target: Tensor, period: int = 4, weight: Tensor | None = None) -> Tensor:
    """Measure grid artifacts as the amplitude of the error component that repeats every ``period`` pixels.

    The error is averaged over the frame separately for each pixel position within a ``period`` x ``period`` cell.
    Texture errors cancel out, while grid artifacts do not. A uniform brightness or color shift is not penalized.

    Args:
        output: Restored frames (..., H, W).
        target: Ground-truth frames of the same shape.
        period: Period of the grid in pixels. Grids whose period divides it are also penalized.
        weight: Non-negative pixel weights of the same shape. With them, the result has one value per sample.

    >>> import torch
    >>> stripes = torch.tensor([0.1, -0.1]).repeat(1, 8, 4)
    >>> grid_penalty(stripes, torch.zeros(1, 8, 8)), grid_penalty(torch.ones(1, 8, 8), torch.zeros(1, 8, 8))
    (tensor(0.1000), tensor(0.))
    """
    error = _by_position(output - target, period)
    if weight is None:
        means = error.mean(2)
        return (means - means.mean(1, keepdim=True)).abs().mean()
    weight = _by_position(weight, period)
    means, coverage = (error * normalized(weight, 2)).mean(2), weight.mean(2)
    amplitude = (means - (means * normalized(coverage, 1)).mean(1, keepdim=True)).abs()
    return weighted_mean(amplitude.view(len(output), -1), coverage.view(len(output), -1))


def _by_position(frames: Tensor, period: int) -> Tensor:
    """Group the pixels of frames (..., H, W) by their position in a cell, giving (frames, positions, cells)."""
    height, width = (side - side % period for side in frames.shape[-2:])
    return F.pixel_unshuffle(frames[..., :height, :width].reshape(-1, 1, height, width), period).flatten(2)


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


def detail_contrast(target: Tensor, weight: Tensor | None = None) -> Tensor:
    """Return the RMS of the fine detail in clips (B, T, C, H, W), relative to a typical photograph.

    T normalizes each batch, so the gradient of a feature distance grows as the contrast falls. Multiplying the distance
    by this scalar cancels that effect, and a batch of sky or skin does not outweigh the others.
    """
    energy = fine_detail(target, None if weight is None else weight.sign()).square()
    return (energy if weight is None else energy * normalized(weight)).mean().sqrt() / _TYPICAL_DETAIL


def fidelity_loss(output: Tensor, target: Tensor, weight: Tensor | None = None) -> Tensor:
    """Return the RMS error within 8x8 windows, averaged over the windows and channels of each sample.

    An L1 loss favors a few large errors over many small ones, so a generator that must add texture draws cracks. A
    squared error prevents that in textured regions, but hardly affects smooth regions such as skin. The local RMS is a
    squared error that is equally strong in both.

    Args:
        output: Restored clips (B, T, C, H, W) in [0, 1].
        target: Ground truth of the same shape.
        weight: Non-negative pixel weights of the same shape.
    """
    squares = (output - target).square()
    if weight is None:
        return _root(local_mean(squares, _STRIDE)).flatten(1).mean(1)
    weight = normalized(weight)
    coverage = local_mean(weight, _STRIDE)
    means = ratio(local_mean(squares * weight, _STRIDE), coverage)
    return weighted_mean(_root(means), coverage)


def fidelity_scale(steps: Tensor) -> Tensor:
    """Return the weight of the fidelity loss: 5 for T's first 1,000 steps, then falling to 1.5 at step 2,000.

    A generator learns to draw cracks before it learns finer texture, so it needs the strong weight only at first.
    Later, that weight would smooth the texture away.
    """
    return 5.0 - 3.5 * (steps / 1000 - 1).clamp(0, 1)


def final_fidelity_scale(steps: Tensor) -> float:
    """Return the last weight of ``fidelity_scale`` from the first step on, for a T that does not cause cracks."""
    return 1.5


def coarse_scale(steps: Tensor) -> float:
    """Return the constant weight of ``coarse_error``, which ``fidelity_weight`` multiplies."""
    return COARSE_SCALE


def _root(squares: Tensor) -> Tensor:
    return (squares + _SMALLEST_ERROR**2).sqrt() - _SMALLEST_ERROR
