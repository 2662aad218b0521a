"""Winograd convolutions on the CPU, through the NNPACK library that is part of PyTorch.

They need about a fifth of the multiplications of a direct 3x3 convolution. PyTorch only selects them for large batches.
"""

from collections.abc import Callable
from typing import Any

import torch
import torch.nn.functional as F
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

_MIN_CHANNEL_PAIRS = 2048  # with fewer input x output channels, the transforms cost more than they save
_MIN_PIXELS = 64 * 64
_STRIP_VALUES = 2**25  # NNPACK's workspace is about four times its input, so larger inputs are split into strips
_MIN_FRACTION = 0.8


def is_available() -> bool:
    """Return True if this build of PyTorch includes NNPACK and NNPACK supports the CPU."""
    return hasattr(torch, '_nnpack_spatial_convolution') and torch.backends.nnpack.is_available()


def is_wide(net: nn.Module) -> bool:
    """Return True if most weights of a network belong to wide 3x3 convolutions."""
    suitable = sum(each.numel() for each in net.parameters() if _is_suitable(each))
    return suitable > _MIN_FRACTION * sum(each.numel() for each in net.parameters())


def is_faster(net: nn.Module) -> bool:
    """Return True if Winograd convolutions are known to be faster on this CPU. NNPACK does not use AVX-512."""
    return is_wide(net) and torch.backends.cpu.get_cpu_capability() == 'AVX2' and is_available()


def with_winograd(function: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a network so that its wide 3x3 convolutions use the Winograd algorithm. The network is not modified."""

    def run(*inputs: Any) -> Any:
        with _WinogradMode():
            return function(*inputs)

    return run


class _WinogradMode(TorchFunctionMode):
    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        # nn.Conv2d passes (input, weight, bias, stride, padding, dilation, groups).
        if func is torch.conv2d and args[3:] == ((1, 1), (1, 1), (1, 1), 1):
            features, weight, bias = args[:3]
            if _is_suitable(weight) and features.dim() == 4 and features[0, 0].numel() >= _MIN_PIXELS:
                return _convolve(features, weight.contiguous(), bias)
        return func(*args, **(kwargs or {}))


def _is_suitable(weight: Tensor) -> bool:
    return (
        weight.dtype == torch.float32
        and weight.shape[2:] == (3, 3)
        and weight.shape[0] * weight.shape[1] >= _MIN_CHANNEL_PAIRS
    )


def _convolve(features: Tensor, weight: Tensor, bias: Tensor | None) -> Tensor:
    if features.numel() <= _STRIP_VALUES:
        return torch._nnpack_spatial_convolution(features.contiguous(), weight, bias, [1, 1])
    height = features.shape[2]
    rows = max(1, _STRIP_VALUES * height // features.numel())
    result = features.new_empty(len(features), len(weight), *features.shape[2:])
    for top in range(0, height, rows):
        strip = F.pad(
            features[:, :, max(top - 1, 0) : top + rows + 1], (0, 0, int(top == 0), int(top + rows >= height))
        )
        result[:, :, top : top + rows] = torch._nnpack_spatial_convolution(strip.contiguous(), weight, bias, [0, 1])
    return result
