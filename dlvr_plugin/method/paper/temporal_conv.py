"""A 3D convolution split into two stages, so that frames shared by overlapping sequences are convolved only once.

Shapes: B is the batch size, T the number of frames and C the number of channels. The input size is h x w, and the
output size is h' x w'.
"""

from typing import cast

import torch
import torch.nn.functional as F
from torch import Tensor, nn


class TemporalConv(nn.Conv3d):
    """A 3D convolution with kernel size (3, k, k), stride (1, s, s) and padding (1, p, p).

    ``add_up(taps(x))`` gives the result of ``forward``, with the time axis before the channels.
    """

    def __init__(self, in_channels: int, out_channels: int, kernel_size: int, stride: int, padding: int) -> None:
        super().__init__(
            in_channels, out_channels, (3, kernel_size, kernel_size), (1, stride, stride), (1, padding, padding)
        )

    def taps(self, frames: Tensor) -> Tensor:
        """Apply each of the 3D kernel's three temporal slices to every frame as a 2D convolution.

        Args:
            frames: Input of shape (B, T, C_in, h, w).

        Returns:
            Partial outputs of shape (B, T, 3, C_out, h', w'). Dimension 2 indexes a frame's contributions to the next,
            current and previous time steps.
        """
        weight = self.weight.transpose(1, 2).transpose(0, 1).flatten(0, 1)  # (C_out, C_in, 3, k, k) -> (3*C_out, ...)
        taps = _convolve(frames.flatten(0, 1), weight, stride=self.stride[1], padding=cast(int, self.padding[1]))
        return taps.unflatten(1, (3, -1)).unflatten(0, frames.shape[:2])

    def add_up(self, taps: Tensor) -> Tensor:
        """Sum the 2D convolution outputs of the temporal kernel slices into the 3D output (B, T, C_out, h', w')."""
        before, here, after = taps.unbind(2)
        zeros = torch.zeros_like(here[:, :1])  # on MPS, F.pad can corrupt 5D tensors (pytorch/pytorch#194922)
        total = torch.cat((zeros, before[:, :-1]), 1) + here + torch.cat((after[:, 1:], zeros), 1)
        return total if self.bias is None else total + self.bias.view(-1, 1, 1)


def _convolve(frames: Tensor, weight: Tensor, *, stride: int, padding: int) -> Tensor:
    """Apply a 2D convolution to small feature maps of shape (N, C, h, w).

    On the CPU, this uses ``unfold`` and a single matrix multiplication, which is twice as fast as ``conv2d``.
    """
    if frames.device.type != 'cpu':
        return F.conv2d(frames, weight, stride=stride, padding=padding)
    size = weight.shape[-1]
    height, width = ((side + 2 * padding - size) // stride + 1 for side in frames.shape[2:])
    columns = F.unfold(frames, size, padding=padding, stride=stride)  # (N, C*k*k, h'*w')
    product = weight.flatten(1) @ columns.transpose(0, 1).flatten(1)  # (C_out, N*h'*w')
    return product.view(len(weight), len(frames), height, width).transpose(0, 1)
