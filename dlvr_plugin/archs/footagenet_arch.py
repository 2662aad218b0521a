"""FootageNet: a small single-image U-Net for 2x and 4x super-resolution of compressed video.

Shape legend: B batch size, h, w size of the low-quality frames, s upscaling factor.
"""

from typing import Annotated, Literal

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs.layers import ZeroPreservingBlock, channels_last_on_cpu, check_frames, pad_sides
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.declarations import CHANNELS, check_arguments
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in

_RED, _BLUE = 0.299, 0.114  # BT.601 luma weights
_LUMA, _CHROMA = 4, 2  # output pixels per feature pixel and axis; 4:2:0 avoids color fringes on the finest detail
_GAIN = 16  # scales pixel differences to about 1
_MAX_CHROMA = 4  # the largest chroma correction, as a multiple of the local chroma contrast


class _Level(nn.Module):
    """One resolution of the U-Net, including all coarser ones."""

    def __init__(self, num_feat: int, *coarser: int) -> None:
        super().__init__()
        self.before = ZeroPreservingBlock(num_feat)
        self.inner = None
        if coarser:
            down = nn.Conv2d(num_feat, coarser[0], 2, 2, bias=False)
            self.inner = nn.Sequential(down, _Level(*coarser), nn.Conv2d(coarser[0], num_feat, 1, bias=False))
        self.after = nn.Sequential(*(ZeroPreservingBlock(num_feat) for _ in range(2 if coarser else 1)))

    def forward(self, features: Tensor) -> Tensor:
        features = self.before(features)
        if self.inner is not None:  # bilinear upsampling cannot cause checkerboard artifacts
            features = _upsample(self.inner(features), 2).add_(features)
        return self.after(features)


@register_in(ARCH_REGISTRY)
class FootageNet(nn.Module):
    """Small U-Net that adds detail to a bicubically upscaled RGB frame, used by the default bundled models.

    The 2x version computes at half the input resolution, so both versions cost the same per output pixel. The network
    only receives pixel differences, and its chroma correction is limited by the local chroma contrast. Regardless of
    the weights, flat colors are therefore preserved and gray input stays exactly gray.

    Args:
        upscale: Upscaling factor.
        num_feat: Number of feature channels at the finest of the three resolutions. The others have two and three
            times as many.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.
    """

    spec = ArchSpec(
        takes='frame', gives='frame', scale='upscale', prefers_torch=True, reconstruction=('levels.after', 'conv_last')
    )

    def __init__(self, *, upscale: Literal[2, 4] = 4, num_feat: Annotated[int, CHANNELS] = 32) -> None:
        check_arguments(FootageNet, locals())
        super().__init__()
        self.upscale, stride = upscale, _LUMA // upscale
        self.conv_first = nn.Conv2d(6, num_feat, 2 + stride, stride, 1, bias=False)
        self.levels = _Level(num_feat, 2 * num_feat, 3 * num_feat)
        self.conv_last = nn.Conv2d(num_feat, _LUMA**2 + 2 * _CHROMA**2, 3, 1, 1, bias=False)

    def forward(self, frame: Tensor) -> Tensor:
        """Restore a frame.

        Args:
            frame: The low-quality frame (B, 3, h, w), RGB in [0, 1].

        Returns:
            The restored frame (B, 3, s * h, s * w), approximately in [0, 1].

        Raises:
            InvalidValueError: If the frame has the wrong number of dimensions or channels.
        """
        check_frames('FootageNet', frame, dims=4, channels=3)
        height, width = frame.shape[-2:]
        frame = pad_sides(frame, 16 // self.upscale)
        red, green, blue = frame.split(1, dim=1)
        chroma = torch.cat((red - green, blue - green), dim=1)  # exactly zero for gray pixels
        luma = green + _luma_offset(chroma)
        planes = torch.cat((luma, chroma), dim=1)
        smooth = _blur(planes, 1)
        fine, coarse = planes - smooth, smooth - _blur(smooth, 2)
        bands = channels_last_on_cpu(_GAIN * torch.cat((fine, coarse), dim=1))
        added = self.conv_last(self.levels(self.conv_first(bands))).to(frame.dtype).contiguous() / (4 * _GAIN)
        luma = F.interpolate(luma, scale_factor=float(self.upscale), mode='bicubic')
        luma = luma.add_(F.pixel_shuffle(added[:, : _LUMA**2], _LUMA))
        limit = _upsample(_MAX_CHROMA * _blur(fine[:, 1:].abs() + coarse[:, 1:].abs(), 1), self.upscale // 2)
        correction = F.pixel_shuffle(added[:, _LUMA**2 :], _CHROMA).minimum(limit).maximum(-limit)
        chroma = _upsample(chroma, self.upscale // 2) + correction
        green = -_luma_offset(chroma)
        restored = _upsample(torch.cat((green + chroma[:, :1], green, green + chroma[:, 1:]), dim=1), 2).add_(luma)
        return restored[..., : self.upscale * height, : self.upscale * width]


def _luma_offset(chroma: Tensor) -> Tensor:
    """Return luma minus green, given red minus green and blue minus green."""
    return _RED * chroma[:, :1] + _BLUE * chroma[:, 1:]


def _blur(planes: Tensor, step: int) -> Tensor:
    """Apply a 3x3 binomial filter whose taps are ``step`` pixels apart."""
    padded = F.pad(planes, (step,) * 4, mode='replicate')
    rows = padded[:, :, : -2 * step] + padded[:, :, 2 * step :] + 2 * padded[:, :, step:-step]
    return (rows[..., : -2 * step] + rows[..., 2 * step :] + 2 * rows[..., step:-step]) / 16


def _upsample(planes: Tensor, factor: int) -> Tensor:
    return planes if factor == 1 else F.interpolate(planes, scale_factor=float(factor), mode='bilinear')
