"""RealBasicVSR: a cleaning module in front of BasicSR's BasicVSR.

Shapes: B is the batch size and T the number of frames. The input frames are h x w.
"""

from typing import Annotated

import torch
from torch import Tensor, nn

from dlvr_plugin.archs.basicsr_specs import BASICVSR_RECONSTRUCTION
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.declarations import BLOCKS, CHANNELS, NOT_NEGATIVE, check_arguments
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in

BasicVSR = from_basicsr('archs.basicvsr_arch', 'BasicVSR')
ConvResidualBlocks = from_basicsr('archs.basicvsr_arch', 'ConvResidualBlocks')

_MOST_CLEANINGS = 3


@register_in(ARCH_REGISTRY)
class RealBasicVSR(nn.Module):
    """4x video super-resolution for real footage, which removes artifacts from each frame before it propagates them.

    The paper's loss on the cleaned frames is not included, so freeze ``image_cleaning`` when you fine-tune.

    Args:
        num_feat: Number of feature channels.
        num_block: Number of residual blocks in each propagation branch.
        num_cleaning_block: Number of residual blocks in the cleaning module.
        refine_threshold: Clean up to three times, until the mean change is below this value on a scale of 0 to 255.
            The authors test their GAN model with 5. None cleans once, as in training.
        spynet_path: Weights of the flow network. A pretrained RealBasicVSR already contains them.

    Source: Chan et al., Investigating Tradeoffs in Real-World Video Super-Resolution (2022), section 3.
    """

    spec = ArchSpec(
        takes='clip',
        gives='clip',
        scale=4,
        smallest=33,
        is_recurrent=True,
        reconstruction=tuple(f'basicvsr.{name}' for name in BASICVSR_RECONSTRUCTION),
    )

    def __init__(
        self,
        *,
        num_feat: Annotated[int, CHANNELS] = 64,
        num_block: Annotated[int, BLOCKS] = 20,
        num_cleaning_block: Annotated[int, BLOCKS] = 20,
        refine_threshold: Annotated[float, NOT_NEGATIVE] | None = None,
        spynet_path: str | None = None,
    ) -> None:
        check_arguments(RealBasicVSR, locals())
        super().__init__()
        self.refine_threshold = refine_threshold
        blocks = ConvResidualBlocks(3, num_feat, num_cleaning_block)
        self.image_cleaning = nn.Sequential(blocks, nn.Conv2d(num_feat, 3, 3, padding=1))
        self.basicvsr = BasicVSR(num_feat, num_block, spynet_path)

    def forward(self, clip: Tensor) -> Tensor:
        """Upscale clips (B, T, 3, h, w), RGB in [0, 1], to (B, T, 3, 4h, 4w)."""
        for _ in range(_MOST_CLEANINGS):
            change = torch.stack([self.image_cleaning(frame) for frame in clip.unbind(1)], dim=1)
            clip = clip + change
            if self.refine_threshold is None or 255 * change.abs().mean() < self.refine_threshold:
                break
        return self.basicvsr(clip)
