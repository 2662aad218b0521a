"""BasicVSR with frozen flow and propagation, so that fine-tuning changes only the reconstruction layers.

A recurrence that is fine-tuned on short samples can diverge on long clips.
"""

from contextlib import nullcontext
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.archs.basicsr_specs import BASICVSR_RECONSTRUCTION
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in

BasicVSR: Any = from_basicsr('archs.basicvsr_arch', 'BasicVSR')


@register_in(ARCH_REGISTRY)
class BasicVSRHead(BasicVSR):
    """BasicVSR in which only the layers after the propagation are trained. Its weights also load as ``BasicVSR``.

    ``train.freeze_g`` does the same for any network.

    Args:
        num_feat: Number of feature channels.
        num_block: Number of residual blocks in each propagation branch.
        bfloat16: If true, compute in bfloat16. Unlike ``train.amp``, this also applies to validation and inference.
        spynet_path: Weights of the flow network. A pretrained BasicVSR already contains them.
    """

    spec = ArchSpec(
        takes='clip', gives='clip', scale=4, smallest=33, is_recurrent=True, reconstruction=BASICVSR_RECONSTRUCTION
    )

    def __init__(
        self, num_feat: int = 64, num_block: int = 30, bfloat16: bool = False, spynet_path: str | None = None
    ) -> None:
        super().__init__(num_feat, num_block, spynet_path)
        for part in (self.spynet, self.backward_trunk, self.forward_trunk):
            part.requires_grad_(False)
        self.uses_bfloat16 = bfloat16
        if bfloat16:
            self.to(memory_format=torch.channels_last)

    def forward(self, x: Tensor) -> Tensor:
        """Upscale clips (B, T, 3, h, w) to (B, T, 3, 4h, 4w)."""
        with torch.autocast(x.device.type, torch.bfloat16) if self.uses_bfloat16 else nullcontext():
            return super().forward(x).float()
