"""A penalty on the grid artifacts that upsampling layers produce when they are trained to synthesize texture."""

import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.method._tensors.weighted_mean import normalized, weighted_mean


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
