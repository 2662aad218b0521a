"""The Huber loss as a BasicSR pixel loss."""

from typing import Any

from torch import Tensor, nn

from dlvr_plugin.core.declarations import check_arguments
from dlvr_plugin.losses.target_windows import around_center, is_window_of
from dlvr_plugin.method.paper.huber import Delta, Reduction, Weight, huber_loss


class HuberLoss(nn.Module):
    """Huber loss, for use as ``pixel_opt`` in any BasicSR model.

    Args:
        loss_weight: Weight of the loss.
        delta: Threshold at which the loss changes from quadratic to linear.
        reduction: Reduction to apply to the output: 'none', 'mean' or 'sum'.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If ``loss_weight`` or ``delta`` is not a number.

    Source: Equations 3 and 5 of the paper.
    """

    accepts_windows = True

    def __init__(self, *, loss_weight: Weight = 1.0, delta: Delta = 0.01, reduction: Reduction = 'mean') -> None:
        super().__init__()
        check_arguments(HuberLoss, {'loss_weight': loss_weight, 'delta': delta, 'reduction': reduction})
        self.loss_weight, self.delta, self.reduction = loss_weight, delta, reduction

    def forward(self, pred: Tensor, target: Tensor, weight: Tensor | None = None, **kwargs: Any) -> Tensor:
        """Compute the weighted Huber loss.

        Args:
            pred: Restored frames (B, C, H, W) or clips (B, T, C, H, W).
            target: Ground truth of the same shape, or a window (B, T, C, H, W) for each restored frame. Only the
                center frame of a window is used.
            weight: Optional elementwise weights, see ``huber_loss``.
            **kwargs: Ignored. Accepted for compatibility with BasicSR's pixel losses.

        Returns:
            A scalar tensor, or a tensor with the shape of ``pred`` if ``reduction`` is 'none'.

        Raises:
            InvalidValueError: If a window has an even number of frames.
        """
        if is_window_of(pred, target):
            target = around_center('HuberLoss', target)[:, 0]
        return self.loss_weight * huber_loss(pred, target, weight, delta=self.delta, reduction=self.reduction)
