"""The Huber distance, which every term of the method uses."""

from typing import Annotated, Literal

import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.core.declarations import NOT_NEGATIVE, Range
from dlvr_plugin.core.errors import InvalidValueError

Reduction = Literal['none', 'mean', 'sum']
Weight = Annotated[float, NOT_NEGATIVE]
Delta = Annotated[float, Range(above=0)]


def huber(pred: Tensor, target: Tensor, delta: float = 0.01) -> Tensor:
    """Return the Huber distance, elementwise.

    0.5 d^2 where |d| <= delta, else delta |d| - 0.5 delta^2, with d = pred - target.

    Args:
        pred: Any shape.
        target: The same shape.
        delta: Where the square turns into a line, above 0.

    Returns:
        Distances of the shape of ``pred``, at least 0.

    Source: Equation 3 of the paper.
    """
    return F.huber_loss(pred, target, reduction='none', delta=delta)


def huber_loss(
    pred: Tensor, target: Tensor, weight: Tensor | None = None, *, delta: float = 0.01, reduction: Reduction = 'mean'
) -> Tensor:
    """Return the reduced Huber distance.

    Args:
        pred: Any shape.
        target: The same shape.
        weight: Elementwise weights of the same rank, with 1 or all channels; None for 1 everywhere.
        delta: Where the square turns into a line, above 0.
        reduction: 'none' keeps the shape; 'mean' and 'sum' give a scalar. With weights, 'mean' is over them.

    Returns:
        The loss, at least 0.

    Source: Equation 5 of the paper.
    """
    if weight is None:
        return F.huber_loss(pred, target, reduction=reduction, delta=delta)
    if weight.dim() != pred.dim() or weight.shape[1] not in (1, pred.shape[1]):
        raise InvalidValueError(
            f'weight must have the rank of pred {tuple(pred.shape)} and 1 or all channels, got {tuple(weight.shape)}.'
        )
    loss = huber(pred, target, delta) * weight
    if reduction == 'none':
        return loss
    return loss.sum() if reduction == 'sum' else loss.sum() / (weight.sum() * (pred.shape[1] // weight.shape[1]))
