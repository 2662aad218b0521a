"""BasicSR's VGG perceptual loss with the same random shift as the loss network T, for a fair comparison."""

from typing import Any

from basicsr.losses import build_loss
from basicsr.utils.registry import LOSS_REGISTRY
from torch import Tensor, nn

from dlvr_plugin.losses import shift_at_random


@LOSS_REGISTRY.register()
class ShiftedPerceptualLoss(nn.Module):
    """``PerceptualLoss`` applied to randomly shifted crops of the frames.

    Args:
        random_shift: Number of rows and columns to crop from the frames, at a random offset in each call.
        options: Keyword arguments for ``PerceptualLoss``.
    """

    def __init__(self, random_shift: int = 16, **options: Any) -> None:
        super().__init__()
        self.random_shift, self.loss = random_shift, build_loss({'type': 'PerceptualLoss', **options})

    def forward(self, output: Tensor, gt: Tensor) -> tuple[Tensor | None, Tensor | None]:
        """Return the perceptual loss and the style loss for frames of shape (B, 3, H, W) with values in [0, 1]."""
        return self.loss(*shift_at_random((output, gt), self.random_shift))
