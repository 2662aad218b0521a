"""BasicVSR with frozen flow and propagation, so that fine-tuning changes only the reconstruction layers.

A recurrence that is fine-tuned on short samples can diverge on long clips. The checkpoints also load as ``BasicVSR``.
"""

from basicsr.archs.basicvsr_arch import BasicVSR
from basicsr.utils.registry import ARCH_REGISTRY

from dlvr_plugin.archs import ArchSpec


@ARCH_REGISTRY.register()
class BasicVSRHead(BasicVSR):
    """BasicVSR in which only the layers after the propagation are trained."""

    spec = ArchSpec(takes='clip', gives='clip', scale=4, smallest=33, is_recurrent=True)

    def __init__(self, num_feat: int = 64, num_block: int = 30) -> None:
        super().__init__(num_feat, num_block)
        for part in (self.spynet, self.backward_trunk, self.forward_trunk):
            part.requires_grad_(False)
