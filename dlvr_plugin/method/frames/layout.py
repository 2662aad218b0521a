"""Memory layouts and pooling that give correct gradients on every device.

Channels-last tensors are faster on the CPU, but meet faulty backward kernels elsewhere. On CUDA before PyTorch 2.14,
padded average pooling shifts the gradient (pytorch/pytorch#188344). On MPS, pooling, batch norm and activations can
fail or return wrong values for such input (pytorch/pytorch#175190, #175189 and #131736).
"""

from typing import Any

import torch
import torch.nn.functional as F
from torch import Tensor

_MATURE = ('cpu', 'cuda')


def standard_layout(tensor: Tensor) -> Tensor:
    """Return a tensor with row-major strides, and copy it only if necessary.

    ``contiguous()`` is not enough. It keeps the stride of a single channel, from which kernels infer the layout.
    """
    return tensor.contiguous().view(-1).view(tensor.shape)


def safe_layout(tensor: Tensor) -> Tensor:
    """Return a tensor unchanged on the CPU and on CUDA, and in the standard layout on other devices."""
    return tensor if tensor.device.type in _MATURE else standard_layout(tensor)


def average_pool(clip: Tensor, size: int, *, stride: int, padding: int = 0, ceil_mode: bool = False) -> Tensor:
    """Average each frame of a clip (..., C, H, W) over square windows. Padding does not count toward the averages.

    With ``ceil_mode``, the windows must be adjacent and unpadded, and the last ones may be incomplete.
    """
    frames = clip.flatten(0, -4)
    if frames.device.type != 'cpu':
        frames = standard_layout(frames)
    if ceil_mode and frames.device.type not in _MATURE:  # wrong on MPS before PyTorch 2.9 (pytorch/pytorch#161011)
        extra = (0, -frames.shape[-1] % stride, 0, -frames.shape[-2] % stride)
        total, count = (F.avg_pool2d(F.pad(each, extra), size) for each in (frames, torch.ones_like(frames[:1, :1])))
        return (total / count).unflatten(0, clip.shape[:-3])
    pooled = F.avg_pool2d(frames, size, stride, padding, ceil_mode, count_include_pad=False)
    return pooled.unflatten(0, clip.shape[:-3])


class BlockMeanOnCpu(torch.autograd.Function):
    """``avg_pool2d`` over complete, adjacent blocks. Upsampling the gradient is much faster than PyTorch's backward."""

    @staticmethod
    def forward(ctx: Any, frames: Tensor, size: int) -> Tensor:
        """Pool the frames (B, C, H, W)."""
        ctx.size = size
        return F.avg_pool2d(frames, size)

    @staticmethod
    def backward(ctx: Any, gradient: Tensor) -> tuple[Tensor, None]:
        """Spread the gradient evenly over each block."""
        gradient = (gradient / ctx.size**2).contiguous(memory_format=torch.channels_last)
        return F.interpolate(gradient, [side * ctx.size for side in gradient.shape[2:]]), None


class StemOnCpu(torch.autograd.Function):
    """A frozen 7x7 convolution with stride 2, whose backward pass treats 2x2 pixels as channels to fill CPU vectors."""

    @staticmethod
    def forward(ctx: Any, frames: Tensor, weight: Tensor, bias: Tensor) -> Tensor:
        """Convolve the frames (B, C, H, W)."""
        ctx.weight, ctx.size = weight, frames.shape[2:]
        return F.conv2d(frames.contiguous(memory_format=torch.channels_last), weight, bias, 2, 3)

    @staticmethod
    def backward(ctx: Any, gradient: Tensor) -> tuple[Tensor, None, None]:
        """Return only the gradient of the frames."""
        kernel = F.pixel_unshuffle(F.pad(ctx.weight, (1, 0, 1, 0)), 2).to(gradient.dtype)
        pixels = F.pixel_shuffle(F.conv_transpose2d(gradient, kernel, padding=1), 2)
        return pixels[..., 2 : 2 + ctx.size[0], 2 : 2 + ctx.size[1]], None, None
