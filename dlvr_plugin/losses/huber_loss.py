"""The Huber loss as a BasicSR pixel loss. ``method.paper.huber`` implements its equation."""

from typing import Any

import torch
from torch import Tensor, nn

from dlvr_plugin.core.declarations import check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses.targets import check_floating, report_narrow_output, target_of
from dlvr_plugin.method.paper.huber import Delta, Reduction, Weight, huber_loss
from dlvr_plugin.method.trainer_support.calls import note_call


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
            pred: Restored frames (B, C, H, W) or clips (B, T, C, H, W). With T = 1, a clip counts as one frame.
            target: Ground truth of the same shape, or a window (B, T, C, H, W) for each restored frame. Only the
                center frame of a window is used.
            weight: Optional elementwise weights, see ``huber_loss``.
            **kwargs: Ignored. Accepted for compatibility with BasicSR's pixel losses.

        Returns:
            A scalar tensor, or a tensor with the shape of ``pred`` if ``reduction`` is 'none'.

        Raises:
            InvalidValueError: If a tensor has an integer type, a window has an even number of frames, or the shapes
                differ in another way. The target is broadcast, except over the frames of a clip. The output is
                broadcast only if it has as many dimensions as the target, as a one-channel output has with gray ground
                truth in three channels.
        """
        note_call(self)
        target = target_of('HuberLoss', pred, target)
        if not _is_unambiguous(_widened(pred, target), target):
            raise InvalidValueError(
                f'HuberLoss got the shapes {tuple(pred.shape)} and {tuple(target.shape)}, and would compare the wrong '
                'values. Pass ground truth with the frames, channels and size of the output.'
            )
        if pred.dim() == target.dim():
            report_narrow_output(self, pred, target)
        check_floating('HuberLoss', pred, target)
        dtype = torch.promote_types(pred.dtype, target.dtype)  # with two types, the backward pass would fail
        pred, target = pred.to(dtype), target.to(dtype)
        return self.loss_weight * huber_loss(pred, target, weight, delta=self.delta, reduction=self.reduction)


def _widened(pred: Tensor, target: Tensor) -> Tensor:
    if pred.dim() != target.dim():  # the axes would not line up, so samples would be compared with each other
        return pred
    return pred.expand([b if a == 1 else a for a, b in zip(pred.shape, target.shape, strict=True)])


def _is_unambiguous(pred: Tensor, target: Tensor) -> bool:
    sides = zip(reversed(pred.shape), reversed(target.shape), strict=False)
    if any(b not in (1, a) for a, b in sides) or any(side != 1 for side in target.shape[: -pred.dim() or None]):
        return False
    if pred.dim() != 5 or target.dim() < 4 or target.shape[-2:] == (1, 1):
        return True
    may_be_batch = target.dim() == 4 and len(target) == len(pred) > 1  # of center frames, instead of one clip
    return target.shape[-4] == pred.shape[1] and not may_be_batch
