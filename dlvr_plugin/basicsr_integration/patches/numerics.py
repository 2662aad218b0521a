"""Patches for numerical bugs in BasicSR: EMA that ignores buffers, and deformable convolutions that crash."""

from typing import Any

import torch
from basicsr.models.base_model import BaseModel
from torch import Tensor

from dlvr_plugin.basicsr_integration.patch import Patch, patches
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.versions import autocast_disabled
from dlvr_plugin.core.wrappers import Function
from dlvr_plugin.ops.deform_conv import modulated_deform_conv, warn_of_large_offset

DCNv2Pack = from_basicsr('archs.arch_util', 'DCNv2Pack')
_CALLS_PER_CHECK = 100


def forward_dcn(self: Any, x: Tensor, feat: Tensor) -> Tensor:
    """Align the features ``x`` (B, C, H, W) using offsets predicted from ``feat``, which has the same shape.

    During training, if the module has a ``largest_offset`` buffer, it tracks the running maximum of the mean absolute
    offset, in pixels. Otherwise, large offsets cause a warning.
    """
    # Compute in the dtype of the weights. 16-bit products are 100 times slower on CPUs without native support.
    out = self.conv_offset(feat).to(self.weight.dtype)
    num_masks = out.shape[1] // 3
    offset, mask = out[:, : 2 * num_masks], out[:, 2 * num_masks :].sigmoid()
    if self.training and hasattr(self, 'largest_offset'):
        with torch.no_grad():
            largest = self.largest_offset
            if (by_device := getattr(self, 'offsets_by_device', None)) is not None:
                largest = by_device.setdefault(offset.device, torch.zeros_like(largest))
            torch.maximum(largest, offset.abs().mean(), out=largest)
    elif _has_values(offset):
        _check_offsets(self, offset.detach())
    with autocast_disabled(x.device):
        return modulated_deform_conv(
            x.to(self.weight.dtype),
            offset,
            self.weight,
            self.bias,
            self.stride,
            self.padding,
            self.dilation,
            mask,
        )


def _has_values(tensor: Tensor) -> bool:
    """Return False while a graph is compiled or exported."""
    is_compiling = getattr(getattr(torch, 'compiler', None), 'is_compiling', bool)  # added in PyTorch 2.3
    return not (is_compiling() or torch.jit.is_tracing() or tensor.is_meta) and type(tensor) is Tensor


def _check_offsets(dcn: Any, offset: Tensor) -> None:
    """Warn about large offsets (B, C, H, W). Reading them stalls a GPU, so training reads their maximum rarely."""
    largest = offset.abs().mean((1, 2, 3)).max()  # per sample, because a batch can contain all frames of a window
    if dcn.training and offset.device.type != 'cpu':
        calls, unread = vars(dcn).get('_unread_offset', (0, None))
        largest = largest if unread is None else torch.maximum(largest, unread.to(largest))
        is_due = calls % _CALLS_PER_CHECK == 0
        dcn._unread_offset = calls + 1, None if is_due else largest
        if not is_due:
            return
    warn_of_large_offset(largest.item())


@patches(
    'the EMA network never updates its buffers',
    (BaseModel, 'model_ema'),
)
def _average_buffers(original: Function, self: BaseModel, decay: float = 0.999) -> None:
    original(self, decay)
    buffers = dict(self.get_bare_model(self.net_g).named_buffers())
    for name, buffer in self.net_g_ema.named_buffers():
        buffer.copy_(buffers[name])


_CONVOLUTION = (
    'the deformable convolution is slow on a CPU, crashes on NaN offsets, synchronizes the device to check the '
    'offsets, causes a graph break in torch.compile, and does not support 16-bit inputs'
)
PATCHES = (
    *_average_buffers,
    Patch.of_stock(_CONVOLUTION, DCNv2Pack, 'forward', lambda broken: forward_dcn),
)
