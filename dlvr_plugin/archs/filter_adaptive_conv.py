"""Filter-adaptive convolution (FAC), with a separate filter per channel and pixel.

This implementation avoids materializing a shifted copy of the features per kernel position (25 for a 5x5 kernel).

Shape legend: B batch size, C channels, h, w feature map size, k kernel size.
"""

import functools
from collections.abc import Iterator
from typing import Any

import torch
import torch.nn.functional as F
from torch import Tensor
from torch.autograd.function import once_differentiable

from dlvr_plugin.core.errors import InvalidValueError

_CHUNK_ELEMENTS = 2**16  # feature elements processed per chunk on the CPU, so that they fit in the cache


def filter_adaptive_conv(features: Tensor, kernels: Tensor, kernel_size: int = 5) -> Tensor:
    """Cross-correlate features with a separate filter per channel and pixel, using replicate padding.

    Element (b, c, y, x) is the sum over ky and kx of features[b, c, y + ky - k // 2, x + kx - k // 2] *
    kernels[b, k * k * c + k * ky + kx, y, x].

    Args:
        features: Feature maps (B, C, h, w).
        kernels: Filter coefficients (B, C * k * k, h, w).
        kernel_size: Kernel size k. Must be odd.

    Returns:
        Filtered features (B, C, h, w) with the dtype of ``features``. Sums are accumulated in at least 32-bit
        precision. Second-order gradients are not supported.

    Raises:
        InvalidValueError: If ``kernel_size`` is even or ``kernels`` has the wrong shape.

    Source: Zhou et al., Spatio-Temporal Filter Adaptive Network for Video Deblurring.
    """
    if kernel_size % 2 == 0 or kernel_size < 1:
        raise InvalidValueError(f'kernel_size must be an odd number, got {kernel_size}.')
    batch, channels, *size = features.shape
    expected = (batch, channels * kernel_size**2, *size)
    if tuple(kernels.shape) != expected:
        raise InvalidValueError(
            f'Expected kernels of shape {expected}, got {tuple(kernels.shape)} (feature shape: '
            f'{tuple(features.shape)}, kernel size: {kernel_size}x{kernel_size}).'
        )
    radius = kernel_size // 2
    padded = F.pad(features, (radius,) * 4, mode='replicate')
    filters = kernels.reshape(batch * channels, kernel_size**2, *size)
    if torch.onnx.is_in_onnx_export():  # ONNX has no in-place operations
        shifts = zip(filters.unbind(1), _shifts(padded.flatten(0, 1), kernel_size), strict=True)
        return functools.reduce(torch.add, (one * shifted for one, shifted in shifts)).view(features.shape)
    return _FilterAdaptiveConv.apply(padded.flatten(0, 1), filters, kernel_size).view(features.shape)


class _FilterAdaptiveConv(torch.autograd.Function):
    """Memory-efficient autograd function for filter-adaptive convolution.

    It processes one kernel position at a time instead of unfolding the input. It takes padded features of shape
    (B * C, h + k - 1, w + k - 1) and per-pixel filters of shape (B * C, k * k, h, w).
    """

    @staticmethod
    def forward(ctx: Any, padded: Tensor, filters: Tensor, kernel_size: int) -> Tensor:
        ctx.save_for_backward(padded, filters)
        ctx.kernel_size = kernel_size
        out = padded.new_empty(len(filters), *filters.shape[2:])
        for out_part, padded_part, filters_part in _chunks(out, padded, filters):
            padded_part = _precise(padded_part)
            total = torch.zeros_like(out_part, dtype=padded_part.dtype)
            for index, shifted in enumerate(_shifts(padded_part, kernel_size)):
                total.addcmul_(shifted, filters_part[:, index].to(total.dtype))
            out_part.copy_(total)
        return out

    @staticmethod
    @once_differentiable
    def backward(ctx: Any, grad: Tensor) -> tuple[Tensor | None, ...]:
        padded, filters = ctx.saved_tensors
        needs_padded, needs_filters, _ = ctx.needs_input_grad
        grad_padded = torch.empty_like(padded) if needs_padded else padded
        grad_filters = torch.empty_like(filters) if needs_filters else filters
        for grad_part, padded_part, filters_part, to_padded, to_filters in _chunks(
            grad, padded, filters, grad_padded, grad_filters
        ):
            grad_part, padded_part = _precise(grad_part), _precise(padded_part)
            total = torch.zeros_like(padded_part)
            shifts = zip(_shifts(padded_part, ctx.kernel_size), _shifts(total, ctx.kernel_size), strict=True)
            for index, (shifted, shifted_total) in enumerate(shifts):
                if needs_padded:
                    shifted_total.addcmul_(grad_part, filters_part[:, index].to(total.dtype))
                if needs_filters:
                    to_filters[:, index] = grad_part * shifted
            if needs_padded:
                to_padded.copy_(total)
        return grad_padded if needs_padded else None, grad_filters if needs_filters else None, None


def _shifts(padded: Tensor, kernel_size: int) -> Iterator[Tensor]:
    """Yield a shifted view (N, h, w) of the padded feature maps for each kernel position, in row-major order."""
    height, width = (side - kernel_size + 1 for side in padded.shape[-2:])
    for down in range(kernel_size):
        for right in range(kernel_size):
            yield padded[:, down : down + height, right : right + width]


def _chunks(*tensors: Tensor) -> Iterator[tuple[Tensor, ...]]:
    """Split tensors into matching chunks along the first dimension, and yield one tuple of tensors per chunk."""
    maps = tensors[0]
    size = len(maps) if maps.is_cuda else max(1, _CHUNK_ELEMENTS // max(1, maps[0].numel()))
    return zip(*(tensor.split(size) for tensor in tensors), strict=True)


def _precise(tensor: Tensor) -> Tensor:
    return tensor.to(torch.promote_types(tensor.dtype, torch.float32))
