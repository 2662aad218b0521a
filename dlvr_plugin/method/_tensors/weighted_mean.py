"""The weighted mean of a loss map, split into the contribution of each sample."""

import torch
from torch import Tensor


def weighted_mean(values: Tensor, weight: Tensor) -> Tensor:
    """Return one value per sample, whose mean is the weighted mean of all values, or 0 if all weights are 0.

    Args:
        values: Tensor (B, ...).
        weight: Non-negative weights (B, ...), to whose shape ``values`` is broadcast.

    >>> weighted_mean(torch.tensor([[1.0, 3.0], [5.0, 7.0]]), torch.tensor([[1.0, 1.0], [2.0, 0.0]]))
    tensor([2., 5.])
    """
    weighted = values * normalized(weight)
    return weighted.mean(tuple(range(1, weighted.dim())))


def normalized(weight: Tensor, dim: int | None = None) -> Tensor:
    """Scale non-negative weights to a mean of 1, overall or along a dimension. Weights that are all 0 stay 0."""
    mean = weight.mean() if dim is None else weight.mean(dim, keepdim=True)
    return weight / mean.clamp_min(torch.finfo(mean.dtype).tiny)


def ratio(total: Tensor, count: Tensor) -> Tensor:
    """Divide sums by their non-negative counts. Where the count is 0, the sum must be 0, and so is the result."""
    return total / count.masked_fill(count == 0, 1)
