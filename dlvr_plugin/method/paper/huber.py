"""The Huber distance, used by the pixel, content and relation losses."""

from typing import Annotated, Literal

import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.core.declarations import NOT_NEGATIVE, Range
from dlvr_plugin.core.errors import InvalidValueError

Reduction = Literal['none', 'mean', 'sum']
Weight = Annotated[float, NOT_NEGATIVE]
Delta = Annotated[float, Range(above=0)]


def huber(pred: Tensor, target: Tensor, delta: float = 0.01) -> Tensor:
    """Return the elementwise Huber distance.

    With ``d = pred - target``, the distance is ``0.5 * d**2`` if ``abs(d) <= delta``, and
    ``delta * abs(d) - 0.5 * delta**2`` otherwise.

    Args:
        pred: Predicted tensor of any shape.
        target: Target tensor of the same shape.
        delta: Positive threshold at which the distance changes from quadratic to linear.

    Returns:
        Non-negative distances with the same shape as ``pred``.

    Source: Equation 3 of the paper.
    """
    return F.huber_loss(pred, target, reduction='none', delta=delta)


def huber_loss(
    pred: Tensor, target: Tensor, weight: Tensor | None = None, *, delta: float = 0.01, reduction: Reduction = 'mean'
) -> Tensor:
    """Return the Huber loss, with optional elementwise weights.

    Args:
        pred: Predicted tensor of any shape.
        target: Target tensor of the same shape.
        weight: Optional elementwise weights that broadcast to that shape. Weights that differ between the samples must
            have all dimensions.
        delta: Positive threshold at which the loss changes from quadratic to linear.
        reduction: 'none' keeps the input shape, and 'mean' and 'sum' return a scalar. With ``weight``, 'mean' returns
            the weighted mean, or 0 if all weights are 0.

    Returns:
        The non-negative loss.

    Raises:
        InvalidValueError: If the shape of ``weight`` is incompatible with ``pred``.

    Source: Equation 5 of the paper.
    """
    if weight is None:
        return F.huber_loss(pred, target, reduction=reduction, delta=delta)
    loss = huber(pred, target, delta)
    # Broadcasting would take the samples of a mask (B, H, W) for channels.
    is_ambiguous = 2 < weight.dim() < loss.dim() and len(weight) == len(loss) > 1
    sides = zip(weight.shape[::-1], loss.shape[::-1], strict=False)
    if is_ambiguous or weight.dim() > loss.dim() or any(a not in (1, b) for a, b in sides):
        raise InvalidValueError(
            f'weight must have the shape of pred, in which any dimension may have size 1. Got weight of shape '
            f'{tuple(weight.shape)} and pred of shape {tuple(pred.shape)}.'
        )
    loss = loss * weight
    if reduction != 'mean':
        return loss.sum() if reduction == 'sum' else loss
    dtype = torch.promote_types(loss.dtype, torch.float32)  # the sums would overflow in float16
    total = weight.sum(dtype=dtype) * (loss.numel() // max(weight.numel(), 1))
    return (loss.sum(dtype=dtype) / total.masked_fill(total == 0, 1)).to(loss.dtype)
