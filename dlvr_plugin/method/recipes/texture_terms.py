"""The terms that balance the matching of local texture. They are not part of the paper."""

from torch import Tensor

from dlvr_plugin.method._tensors.weighted_mean import normalized, ratio, weighted_mean
from dlvr_plugin.method.recipes.local_filters import fine_detail, local_mean

_TYPICAL_DETAIL = 0.05  # of photographs in [0, 1]
_SMALLEST_ERROR = 1e-3  # a quarter of an 8-bit step; keeps the gradient of the square root finite
_STRIDE = 4  # pixels; the error is pooled over 8x8 pixels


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


def _root(squares: Tensor) -> Tensor:
    return (squares + _SMALLEST_ERROR**2).sqrt() - _SMALLEST_ERROR
