"""The warping loss, against flicker, for the option file of any recurrent model."""

from typing import Annotated

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.core.declarations import NOT_NEGATIVE, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.registries import LOSS_REGISTRY, register_in
from dlvr_plugin.method.huber import Delta, huber
from dlvr_plugin.ops.flow import estimate_flow, warp

_OCCLUSION = 50  # how fast the weight of a pixel falls with its squared warping error in the ground truth


@register_in(LOSS_REGISTRY)
class WarpingLoss(nn.Module):
    """For ``perceptual_opt``: along the motion of the ground truth, restored frames change as the true ones do.

    Detail that is wrong costs nothing while it moves with the picture. Motion is followed to about 20 pixels a frame.

    Args:
        loss_weight: Factor of the loss.
        delta: Threshold of the Huber distance.

    Raises:
        InvalidValueError: A value out of range. InvalidTypeError: of the wrong type.

    Source: The short-term loss of Lai et al., Learning blind video temporal consistency (2018), here of the errors.
    """

    def __init__(self, *, loss_weight: Annotated[float, NOT_NEGATIVE] = 1.0, delta: Delta = 0.01) -> None:
        check_arguments(WarpingLoss, locals())
        super().__init__()
        self.loss_weight, self.delta = loss_weight, delta

    def forward(self, output: Tensor, gt: Tensor) -> tuple[Tensor, None]:
        """Return the weighted loss of clips (B, T, C, H, W) in [0, 1], and no style loss.

        Raises:
            InvalidValueError: Fewer than two frames.
        """
        if gt.dim() != 5 or gt.shape[1] < 2:
            raise InvalidValueError(
                f'WarpingLoss compares frames that follow one another, (B, T, C, H, W); got {tuple(gt.shape)}. '
                'Use it with a recurrent generator and a num_frame of 2 or more.'
            )
        truth, truth_before = _pairs(gt)
        error, error_before = _pairs(output - gt)
        flow = estimate_flow(F.avg_pool2d(truth, 2), F.avg_pool2d(truth_before, 2))
        flow = F.interpolate(2 * flow, gt.shape[-2:], mode='bilinear')
        visible = torch.exp(-_OCCLUSION * (truth - warp(truth_before, flow)).square().sum(1, keepdim=True))
        return self.loss_weight * (visible * huber(error, warp(error_before, flow), self.delta)).mean(), None


def _pairs(clips: Tensor) -> tuple[Tensor, Tensor]:
    """Return frames and those before them: (B, T, C, H, W) -> twice (B * (T - 1), C, H, W)."""
    return clips[:, 1:].flatten(0, 1), clips[:, :-1].flatten(0, 1)
