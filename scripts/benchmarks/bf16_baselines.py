"""BasicSR's VGG loss and U-Net discriminator in bfloat16, for use in the ``imports`` of an option file.

``train.amp`` applies to the generator and T only. With these classes, the baselines also run in mixed precision, so
that a comparison of training times is fair to them.
"""

from typing import Any

import torch
from basicsr.archs.discriminator_arch import UNetDiscriminatorSN
from basicsr.losses.basic_loss import PerceptualLoss
from basicsr.utils.registry import ARCH_REGISTRY, LOSS_REGISTRY
from torch import Tensor


@LOSS_REGISTRY.register()
class Bf16PerceptualLoss(PerceptualLoss):
    """``PerceptualLoss`` under bfloat16 autocast. Autocast computes the L1 distances in float32."""

    def forward(self, x: Tensor, gt: Tensor) -> Any:
        """Return the perceptual and style losses."""
        with torch.autocast(x.device.type, dtype=torch.bfloat16):
            return super().forward(*(each.contiguous(memory_format=torch.channels_last) for each in (x, gt)))


@ARCH_REGISTRY.register()
class Bf16UNetDiscriminator(UNetDiscriminatorSN):
    """``UNetDiscriminatorSN`` under bfloat16 autocast, with logits in float32."""

    def forward(self, x: Tensor) -> Tensor:
        """Return one logit per pixel."""
        with torch.autocast(x.device.type, dtype=torch.bfloat16):
            return super().forward(x.contiguous(memory_format=torch.channels_last)).float()
