"""IMDN, a published single-image network. This is an example of a custom architecture that option files can import.

Source: Hui et al., Lightweight Image Super-Resolution with Information Multi-distillation Network. This is the variant
from the AIM 2019 challenge, with eight blocks. In each block, three convolutions each keep a quarter of their features
and refine the rest. The layer names match the published weights (python scripts/fetch_published.py imdn).
"""

import torch
from basicsr.utils.registry import ARCH_REGISTRY
from torch import Tensor, nn
from torch.nn import functional as F

from dlvr_plugin.archs import ArchSpec


def _conv(num_in: int, num_out: int, size: int = 3) -> nn.Conv2d:
    return nn.Conv2d(num_in, num_out, size, padding=size // 2)


class _Block(nn.Module):
    def __init__(self, num_feat: int) -> None:
        super().__init__()
        self.num_kept = num_kept = num_feat // 4
        num_left = num_feat - num_kept
        self.conv1 = nn.Sequential(_conv(num_feat, num_feat))
        self.conv2 = nn.Sequential(_conv(num_left, num_feat))
        self.conv3 = nn.Sequential(_conv(num_left, num_feat))
        self.conv4 = _conv(num_left, num_kept)
        self.conv1x1 = _conv(num_feat, num_feat, 1)

    def forward(self, x: Tensor) -> Tensor:
        kept, left = [], x
        for conv in (self.conv1, self.conv2, self.conv3):
            found = F.leaky_relu(conv(left), 0.05)
            kept.append(found[:, : self.num_kept])
            left = found[:, self.num_kept :]
        return x + self.conv1x1(torch.cat((*kept, self.conv4(left)), dim=1))


class _Sum(nn.Module):
    def __init__(self, sub: nn.Module) -> None:
        super().__init__()
        self.sub = sub

    def forward(self, x: Tensor) -> Tensor:
        return x + self.sub(x)


@ARCH_REGISTRY.register()
class IMDN(nn.Module):
    """Super-resolution network for RGB images of shape (B, 3, h, w) with values in [0, 1].

    Args:
        num_feat: Number of feature channels. Must be a multiple of 4.
        num_block: Number of distillation blocks.
        upscale: Upscaling factor.
    """

    spec = ArchSpec(takes='frame', gives='frame', scale='upscale')

    def __init__(self, num_feat: int = 64, num_block: int = 8, upscale: int = 4) -> None:
        super().__init__()
        blocks = [_Block(num_feat) for _ in range(num_block)]
        self.model = nn.Sequential(
            _conv(3, num_feat),
            _Sum(nn.Sequential(*blocks, _conv(num_feat, num_feat))),
            _conv(num_feat, 3 * upscale**2),
            nn.PixelShuffle(upscale),
        )

    def forward(self, x: Tensor) -> Tensor:
        """Return the upscaled images, with shape (B, 3, H, W)."""
        upscaled: Tensor = self.model(x)
        return upscaled
