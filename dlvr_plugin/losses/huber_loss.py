"""The Huber loss as a registered pixel loss."""

from typing import Any

from torch import Tensor, nn

from dlvr_plugin.core.declarations import check_arguments
from dlvr_plugin.core.registries import LOSS_REGISTRY, register_in
from dlvr_plugin.method.huber import Delta, Reduction, Weight, huber_loss


@register_in(LOSS_REGISTRY)
class HuberLoss(nn.Module):
    """Huber loss for ``pixel_opt`` of any model.

    Args:
        loss_weight: Factor of the loss.
        delta: Where the square turns into a line.
        reduction: 'none', 'mean' or 'sum'.

    Raises:
        InvalidValueError: A value out of range. InvalidTypeError: not a number.

    Source: Equations 3 and 5 of the paper.
    """

    def __init__(self, *, loss_weight: Weight = 1.0, delta: Delta = 0.01, reduction: Reduction = 'mean') -> None:
        super().__init__()
        check_arguments(HuberLoss, {'loss_weight': loss_weight, 'delta': delta, 'reduction': reduction})
        self.loss_weight, self.delta, self.reduction = loss_weight, delta, reduction

    def forward(self, pred: Tensor, target: Tensor, weight: Tensor | None = None, **kwargs: Any) -> Tensor:
        """Return the weighted loss of frames (B, C, H, W) or clips (B, T, C, H, W)."""
        return self.loss_weight * huber_loss(pred, target, weight, delta=self.delta, reduction=self.reduction)
