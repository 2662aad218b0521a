"""A warping loss that reduces flicker and works with any recurrent model."""

from typing import Annotated

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.core.declarations import NOT_NEGATIVE, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses.targets import target_of
from dlvr_plugin.method.paper.huber import Delta, huber
from dlvr_plugin.method.trainer_support.calls import note_call
from dlvr_plugin.ops.flow import estimate_flow, warp

_OCCLUSION = 50  # decay rate of a pixel's weight with its squared warping error in the ground truth


class WarpingLoss(nn.Module):
    """Temporal consistency loss based on optical flow, for use as ``perceptual_opt``.

    The restoration error of the previous frame is warped with the ground-truth optical flow and compared with the error
    of the current frame. Incorrect detail is therefore not penalized as long as it moves with the scene. The flow
    estimator handles motion of up to about 20 pixels per frame.

    Args:
        loss_weight: Weight of the loss.
        delta: Threshold of the Huber distance.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.

    Source: The short-term loss of Lai et al., Learning blind video temporal consistency (2018), applied to the
        restoration error instead of the frames.
    """

    def __init__(self, *, loss_weight: Annotated[float, NOT_NEGATIVE] = 1.0, delta: Delta = 0.01) -> None:
        check_arguments(WarpingLoss, locals())
        super().__init__()
        self.loss_weight, self.delta = loss_weight, delta

    def forward(self, output: Tensor, gt: Tensor) -> tuple[Tensor, None]:
        """Compute the weighted warping loss.

        Args:
            output: Restored clips (B, T, C, H, W) in [0, 1].
            gt: Ground truth of the same shape.

        Returns:
            The tuple ``(loss, None)``. BasicSR expects a style loss as the second item, and this loss has none.

        Raises:
            InvalidValueError: If the input is not a clip of at least two frames.
        """
        note_call(self)
        gt = target_of('WarpingLoss', output, gt)
        if gt.dim() != 5 or gt.shape[1] < 2:
            raise InvalidValueError(
                f'WarpingLoss requires clips (B, T, C, H, W) of at least two frames, got {tuple(gt.shape)}. '
                'Use it with a recurrent generator and set num_frame to 2 or more.'
            )
        current, previous = _pairs(gt)
        error, previous_error = _pairs(output - gt)
        flow = estimate_flow(F.avg_pool2d(current, 2), F.avg_pool2d(previous, 2))
        flow = F.interpolate(2 * flow, gt.shape[-2:], mode='bilinear')
        visible = torch.exp(-_OCCLUSION * (current - warp(previous, flow)).square().sum(1, keepdim=True))
        return self.loss_weight * (visible * huber(error, warp(previous_error, flow), self.delta)).mean(), None


def _pairs(clips: Tensor) -> tuple[Tensor, Tensor]:
    """Split clips (B, T, C, H, W) into current and previous frames, each (B * (T - 1), C, H, W)."""
    return clips[:, 1:].flatten(0, 1), clips[:, :-1].flatten(0, 1)
