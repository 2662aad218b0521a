"""The framework's loss by VGG with the random shift that T gets, so that the two are compared on equal terms."""

from typing import Any

from basicsr.losses import build_loss
from basicsr.utils.registry import LOSS_REGISTRY
from torch import Tensor, nn

from dlvr_plugin.losses import shift_at_random


@LOSS_REGISTRY.register()
class ShiftedPerceptualLoss(nn.Module):
    """``PerceptualLoss`` of frames that are cut at a place drawn for each call.

    Args:
        random_shift: Rows and columns cut off the frames.
        options: Those of ``PerceptualLoss``.
    """

    def __init__(self, random_shift: int = 16, **options: Any) -> None:
        super().__init__()
        self.random_shift, self.loss = random_shift, build_loss({'type': 'PerceptualLoss', **options})

    def forward(self, output: Tensor, gt: Tensor) -> tuple[Tensor | None, Tensor | None]:
        """Return perceptual and style loss of frames (B, 3, H, W) in [0, 1]."""
        return self.loss(*shift_at_random((output, gt), self.random_shift))
