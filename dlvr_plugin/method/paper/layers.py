"""The layers of the loss network T, with their fast paths. ``loss_network`` has the shape legend.

Shapes: B is the batch size, T the number of frames and C the number of channels. The input size is h x w, and the
output size is h' x w'.
"""

from collections.abc import Iterator, Sequence
from typing import Any, Literal, cast

import torch
import torch.nn.functional as F
import torch.nn.modules.module as module_globals
from torch import Tensor, nn

from dlvr_plugin.method.frames.layout import safe_layout
from dlvr_plugin.method.frames.masks import masked_batch_norm

_HOOKS = ('_forward_pre_hooks', '_forward_hooks', '_backward_pre_hooks', '_backward_hooks')
Norm = Literal['batch', 'frozen', 'sync']
_PER_FRAME_NORMS = (nn.BatchNorm3d, nn.SyncBatchNorm, nn.Identity)
_SETTLED = 200  # updates, after which the initial statistics of a batch norm layer no longer matter


def is_plain(layer: nn.Module, *kinds: type[nn.Module]) -> bool:
    """Return True if a layer is exactly one of ``kinds``, and calling it would run only that class's ``forward``.

    ``spectral_norm``, ``weight_norm`` and pruning add a hook, and a parametrization changes the class.

    >>> is_plain(nn.Linear(1, 1), nn.Linear), is_plain(nn.utils.spectral_norm(nn.Linear(1, 1)), nn.Linear)
    (True, False)
    """
    if type(layer) not in kinds or 'forward' in layer.__dict__:
        return False
    return not any(getattr(layer, name, None) or getattr(module_globals, f'_global{name}', None) for name in _HOOKS)


def is_plain_conv(layer: nn.Module, kind: type[nn.Conv3d]) -> bool:
    """Return True for a plain convolution with zero padding, and without groups, dilation or a temporal stride."""
    if not (isinstance(layer, nn.Conv3d) and is_plain(layer, kind)) or isinstance(layer.padding, str):
        return False
    settings = layer.padding_mode, layer.groups, layer.dilation, layer.stride[0], layer.padding[0]
    return settings == ('zeros', 1, (1, 1, 1), 1, layer.kernel_size[0] // 2)


def unsettled_norms(net_t: Any) -> Iterator[tuple[Any, float]]:
    """Yield each briefly trained batch norm layer, and the part of its initial variance of 1 that it still contains."""
    for norm in net_t.modules():
        count = getattr(norm, 'num_batches_tracked', None)
        if count is not None and not count.is_meta and norm.momentum and 0 < count < _SETTLED:
            remainder = (1 - norm.momentum) ** int(count)
            if norm.running_var.min() >= 0.999 * remainder:  # otherwise, it has started from other values
                yield norm, remainder


def settle_statistics(net_t: nn.Module) -> None:
    """Remove the initial values from T's running statistics, so that T can be frozen from its first update on.

    T's true variances are 0.01 to 0.2, so a remainder of the initial one would shrink its features many times over.
    """
    for norm, remainder in unsettled_norms(net_t):
        norm.running_mean.div_(1 - remainder)
        norm.running_var.sub_(remainder).clamp_(min=0).div_(1 - remainder)
        norm.num_batches_tracked.fill_(_SETTLED)


class SpatialBlock(nn.Module):
    """An optional LeakyReLU, a (1, k, k) convolution with stride (1, s, s), and batch norm.

    The kernel has no temporal extent, so an unchanged convolution is applied per frame in 2D, which is faster and gives
    the same result. The weight keeps its 5D shape. The convolution has no bias, because batch norm would cancel it.
    """

    def __init__(
        self,
        num_in_ch: int,
        num_out_ch: int,
        kernel_size: int,
        negative_slope: float | None,
        norm: Norm,
        stride: int = 2,
    ) -> None:
        super().__init__()
        self.negative_slope = negative_slope
        padding = kernel_size // 2
        self.conv = nn.Conv3d(
            num_in_ch, num_out_ch, (1, kernel_size, kernel_size), (1, stride, stride), (0, padding, padding), bias=False
        )
        self.norm = nn.SyncBatchNorm(num_out_ch) if norm == 'sync' else nn.BatchNorm3d(num_out_ch)

    @property
    def is_per_frame(self) -> bool:
        """True if both layers are of a kind that is known to combine frames only through batch statistics."""
        is_spatial = isinstance(self.conv, nn.Conv3d) and self.conv.kernel_size[0] == 1
        return is_spatial and isinstance(self.norm, _PER_FRAME_NORMS)

    def forward(self, *clips: Tensor, mask: Tensor | None = None) -> Tensor:
        """Apply the block to several clips, computing batch norm statistics over all of them.

        As for ``nn.Conv3d``, each clip has shape (B, C_in, T_i, H, W). The output has shape (B, C_out, sum(T_i), H/s,
        W/s). Passing the clips separately avoids computing input gradients for clips that do not require them. A mask
        of T's input frames (B, sum(T_i), 1, ...) excludes positions from the statistics, and zeroes their features.
        """
        return self._by_frame([clip.transpose(1, 2) for clip in clips], mask).transpose(1, 2)

    def _by_frame(self, clips: Sequence[Tensor], mask: Tensor | None) -> Tensor:
        """Apply the block to clips (B, T_i, C_in, H, W), whose frames are contiguous in memory."""
        if self.negative_slope is not None:
            clips = [F.leaky_relu(clip, self.negative_slope) for clip in clips]
        if not is_plain_conv(self.conv, nn.Conv3d) or self.conv.kernel_size[0] != 1:
            features = call_on_clips(self.conv, clips)
        else:
            features = _joined([self._convolve_frames(clip) for clip in clips])
        if mask is not None and not isinstance(self.norm, nn.Identity):
            return masked_batch_norm(features, mask, self.norm)
        if not is_plain(self.norm, *_PER_FRAME_NORMS):
            return call_on_clips(self.norm, [features])
        # (B*T, C, 1, h, w) has the same batch statistics as (B, C, T, h, w).
        normalized = self.norm(features.flatten(0, 1).unsqueeze(2)).squeeze(2)
        return normalized.unflatten(0, features.shape[:2])

    def _convolve_frames(self, clip: Tensor) -> Tensor:
        weight = self.conv.weight.squeeze(2)  # (C_out, C_in, 1, k, k) -> (C_out, C_in, k, k)
        frames = safe_layout(clip.flatten(0, 1))  # (B, T, C, H, W) -> (B*T, C, H, W)
        if frames.device.type == 'cpu' and self.conv.stride[-1] == 1:
            frames = frames.to(memory_format=torch.channels_last)  # much faster on large maps; later blocks inherit it
        features = F.conv2d(frames, weight, self.conv.bias, self.conv.stride[1:], self.conv.padding[1:])
        return features.unflatten(0, clip.shape[:2])


def call_on_clips(layer: nn.Module, clips: Sequence[Tensor], mask: Tensor | None = None) -> Tensor:
    """Join clips (B, T_i, C, H, W) in time, and call a layer that expects PyTorch's layout (B, C, T, H, W)."""
    if isinstance(layer, SpatialBlock):
        return layer(*(clip.transpose(1, 2) for clip in clips), mask=mask).transpose(1, 2)
    # A copy, because an in-place layer must not change the features that are matched.
    return layer(_joined(clips).transpose(1, 2).clone(memory_format=torch.contiguous_format)).transpose(1, 2)


def _joined(clips: Sequence[Tensor]) -> Tensor:
    return torch.cat(tuple(clips), dim=1) if len(clips) > 1 else clips[0]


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
