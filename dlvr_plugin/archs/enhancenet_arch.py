"""EnhanceNet: 4x single-image super-resolution.

Shape legend: B batch size, C channels, h, w input size, H = 4 * h and W = 4 * w output size.
"""

from typing import Annotated

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs.basicsr_specs import UPSAMPLER
from dlvr_plugin.archs.layers import TopLeftBicubic, check_frames, in_fast_format
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.declarations import BLOCKS, CHANNELS, check_arguments
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in

ResidualBlockNoBN = from_basicsr('archs.arch_util', 'ResidualBlockNoBN')

_MEANS = (0.47614917, 0.45001204, 0.40904046)  # RGB channel means from the authors' code


@register_in(ARCH_REGISTRY)
class EnhanceNet(nn.Module):
    """EnhanceNet generator for 4x single-image super-resolution, with 852,867 parameters in the default configuration.

    The layers follow the paper, the authors' published test code and a public reimplementation. The original weight
    initialization is unknown, so PyTorch's default is used. No PyTorch weights have been published, so the parameter
    names follow BasicSR conventions.

    Args:
        num_in_ch: Number of input channels. With 3 channels, the RGB means are subtracted before the first layer.
        num_feat: Number of feature channels.
        num_block: Number of residual blocks.
        tf_semantics: Whether to upsample the input with TensorFlow 1's top-left pixel alignment instead of center
            alignment, as the authors' code and weights require.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.

    Source: Sajjadi, Schoelkopf, Hirsch, EnhanceNet: Single Image Super-Resolution Through Automated Texture Synthesis,
        Table 1.
    """

    spec = ArchSpec(takes='frame', gives='frame', scale=4, reconstruction=UPSAMPLER)
    means: Tensor

    def __init__(
        self,
        *,
        num_in_ch: Annotated[int, CHANNELS] = 3,
        num_feat: Annotated[int, CHANNELS] = 64,
        num_block: Annotated[int, BLOCKS] = 10,
        tf_semantics: bool = False,
    ) -> None:
        check_arguments(EnhanceNet, locals())
        super().__init__()
        self.num_in_ch = num_in_ch
        means = torch.tensor(_MEANS) if num_in_ch == len(_MEANS) else torch.zeros(num_in_ch)
        self.register_buffer('means', means.view(-1, 1, 1), persistent=False)
        self.conv_first = nn.Conv2d(num_in_ch, num_feat, 3, 1, 1)
        self.body = nn.Sequential(*(ResidualBlockNoBN(num_feat, pytorch_init=True) for _ in range(num_block)))
        self.upconv1 = nn.Conv2d(num_feat, num_feat, 3, 1, 1)
        self.upconv2 = nn.Conv2d(num_feat, num_feat, 3, 1, 1)
        self.conv_hr = nn.Conv2d(num_feat, num_feat, 3, 1, 1)
        self.conv_last = nn.Conv2d(num_feat, num_in_ch, 3, 1, 1)
        self.enlarge = (
            TopLeftBicubic(4, is_saved=False)
            if tf_semantics
            else nn.Upsample(scale_factor=4, mode='bicubic', align_corners=False)
        )

    def forward(self, x: Tensor) -> Tensor:
        """Upscale a batch of images by a factor of 4.

        Args:
            x: Low-quality images (B, C, h, w), RGB in [0, 1].

        Returns:
            Restored images (B, C, H, W), approximately in [0, 1].

        Raises:
            InvalidValueError: If the input has the wrong number of dimensions or channels.
        """
        check_frames('EnhanceNet', x, dims=4, channels=self.num_in_ch)
        features = self.body(F.relu(self.conv_first(in_fast_format(x - self.means))))
        for conv in (self.upconv1, self.upconv2):
            features = F.relu(conv(F.interpolate(features, scale_factor=2, mode='nearest')))
        return self.conv_last(F.relu(self.conv_hr(features))) + self.enlarge(x)
