"""Deformable convolution that is fast on a CPU, and BasicSR's warning about exploding offsets.

B       batch size                              C       input channels
G       number of offset groups                 Ho, Wo  output height and width
K       number of kernel positions, kh * kw     N       number of output positions, Ho * Wo

Source: Zhu et al., Deformable ConvNets v2: More Deformable, Better Results. The arguments and the zero padding outside
    the image follow ``torchvision.ops.deform_conv2d``.
"""

import functools
import math
from collections.abc import Iterator
from typing import Any, NamedTuple

import torch
import torch.nn.functional as F
import torchvision
from torch import Tensor

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError

_FAR = 1e6  # pixels; outside of any frame
LARGE_OFFSET = 50  # pixels; BasicSR's threshold
# Device types on which grid sampling is faster than torchvision's operator. Only CPUs have been benchmarked.
SAMPLED_ON = frozenset({'cpu'})
_CHUNK_ELEMENTS = 2**20  # sampled values in memory at a time; a chunk contains at least one group of one sample
_OUTSIDE = 3.0  # an ``F.grid_sample`` coordinate that is outside the image for any image size
Pair = tuple[int, int]


def warn_of_large_offset(offset: float) -> None:
    """Log BasicSR's warning if the mean absolute offset of a deformable convolution is too large or NaN."""
    if not offset <= LARGE_OFFSET:
        get_logger().warning(
            f'Offset abs mean is {offset:.1f}, larger than {LARGE_OFFSET}. The alignment may have diverged. If the '
            'offsets keep growing in training, resume from an earlier checkpoint with a lower learning rate. In '
            'EDVRModel, train.dcn_lr_mul lowers it only for these layers.'
        )


def modulated_deform_conv(
    x: Tensor,
    offset: Tensor,
    weight: Tensor,
    bias: Tensor | None = None,
    stride: int | Pair = 1,
    padding: int | Pair = 0,
    dilation: int | Pair = 1,
    mask: Tensor | None = None,
    *,
    sampled: bool | None = None,
) -> Tensor:
    """Apply a modulated deformable convolution and return the output (B, Cout, Ho, Wo).

    Args:
        x: Features (B, C, H, W).
        offset: Offsets (B, 2 * G * K, Ho, Wo) in pixels. Each group and kernel position has a vertical offset followed
            by a horizontal offset. A NaN offset samples zero.
        weight: Convolution weights (Cout, C / groups, kh, kw).
        bias: Bias (Cout,).
        stride: Stride of the convolution, either one integer or one per axis.
        padding: Zero padding on each side.
        dilation: Spacing between kernel elements.
        mask: Modulation mask (B, G * K, Ho, Wo). None is equivalent to all ones.
        sampled: If True, use ``F.grid_sample``, with coordinates in at least float32 and products in the dtype of
            ``x`` and ``weight``. If False, use torchvision's operator in at least float32. If None, use the faster
            implementation for the device.

    Raises:
        InvalidValueError: The number of channels is not divisible by the number of offset groups.
    """
    num_groups = offset.shape[1] // (2 * math.prod(weight.shape[2:]))
    if num_groups and x.shape[1] % num_groups:
        raise InvalidValueError(
            f'deformable_groups must be a divisor of the number of feature channels ({x.shape[1]}), got {num_groups}.'
        )
    geometry = _pair(stride), _pair(padding), _pair(dilation)
    if sampled is None:
        sampled = x.device.type in SAMPLED_ON
    if sampled:
        return _convolve_samples(x, offset, weight, bias, mask, *geometry)
    dtype = torch.promote_types(x.dtype, torch.float32)  # torchvision's operator does not support bfloat16
    # torchvision reads out of bounds for NaN on a CPU, and for a position beyond int32 in its CUDA backward pass.
    offset = offset.to(dtype).nan_to_num(nan=_FAR).clamp(-_FAR, _FAR)
    bias, mask = (None if part is None else part.to(dtype) for part in (bias, mask))
    return torchvision.ops.deform_conv2d(x.to(dtype), offset, weight.to(dtype), bias, *geometry, mask)


def _convolve_samples(
    x: Tensor, offset: Tensor, weight: Tensor, bias: Tensor | None, mask: Tensor | None, *geometry: Pair
) -> Tensor:
    num_positions = math.prod(weight.shape[2:])
    num_offset_groups = offset.shape[1] // (2 * num_positions)
    if mask is None:
        mask = x.new_ones(()).expand(len(x), num_offset_groups * num_positions, *offset.shape[2:])
    parts = 1
    if weight.shape[1] == x.shape[1]:  # the output is the sum of the contributions of all channel groups
        elements = x.shape[1] * num_positions * math.prod(offset.shape[2:])
        parts = max(1, min(num_offset_groups, math.ceil(elements / _CHUNK_ELEMENTS)))
        while num_offset_groups % parts:
            parts += 1
    tensors = (x.chunk(parts, 1), offset.chunk(parts, 1), weight.chunk(parts, 1), mask.chunk(parts, 1))
    outs = (_convolve_at_once(*part, *geometry) for part in zip(*tensors, strict=True))
    out = functools.reduce(torch.add, outs)
    if bias is not None:
        out = out + bias.to(out.dtype).view(-1, 1, 1)
    # Preserve the memory format of the input, as PyTorch's built-in convolutions do.
    is_channels_last = x.is_contiguous(memory_format=torch.channels_last) and not x.is_contiguous()
    return out.contiguous(memory_format=torch.channels_last) if is_channels_last else out


def _convolve_at_once(x: Tensor, offset: Tensor, weight: Tensor, mask: Tensor, *geometry: Pair) -> Tensor:
    (batch, channels, *_), (out_channels, group_channels, *kernel) = x.shape, weight.shape
    out_size = offset.shape[2:]
    num_positions = kernel[0] * kernel[1]
    num_groups = channels // group_channels
    rows = batch * offset.shape[1] // (2 * num_positions)
    convolve = _convolve if torch.onnx.is_in_onnx_export() else _SampledConv.apply  # ONNX has no gradients
    out = convolve(
        x.contiguous().reshape(rows, -1, *x.shape[2:]),  # sampling is faster when each row is contiguous
        offset.reshape(rows, num_positions, 2, *out_size),
        mask.reshape(rows, 1, num_positions * out_size[0], out_size[1]),
        weight.reshape(num_groups, out_channels // num_groups, group_channels * num_positions),
        _Geometry(batch, (kernel[0], kernel[1]), *geometry),
    )
    return out.view(batch, out_channels, *out_size)


def _pair(value: int | Pair) -> Pair:
    return (value, value) if isinstance(value, int) else (value[0], value[1])


class _Geometry(NamedTuple):
    batch: int
    kernel: Pair
    stride: Pair
    padding: Pair
    dilation: Pair


class _SampledConv(torch.autograd.Function):
    """Autograd function for deformable convolution that saves memory by recomputing the samples in the backward pass.

    The output has shape (B, groups, Cout / groups, N). The input shapes are:

    x       (B * G, C / G, H, W)            mask    (B * G, 1, K * Ho, Wo)
    offset  (B * G, K, 2, Ho, Wo)           weight  (groups, Cout / groups, C / groups * K)
    """

    @staticmethod
    def forward(ctx: Any, x: Tensor, offset: Tensor, mask: Tensor, weight: Tensor, geometry: _Geometry) -> Tensor:
        ctx.save_for_backward(x, offset, mask, weight)
        ctx.geometry = geometry
        parts = _chunks(geometry, x, offset, mask)
        return _join([_convolve(part[0], part[1], part[2], weight, geometry) for part in parts])

    @staticmethod
    def backward(ctx: Any, grad: Tensor) -> tuple[Tensor | None, ...]:
        x, offset, mask, weight = ctx.saved_tensors
        grads, grad_weights = [], []
        for x_part, offset_part, mask_part, grad_part in _chunks(ctx.geometry, x, offset, mask, grad):
            grid, samples = _sample(x_part, offset_part, ctx.geometry)
            grad_samples = torch.matmul(weight.transpose(1, 2), grad_part).view_as(samples).to(samples.dtype)
            grad_mask = _dot(grad_samples, samples)
            columns = _columns(samples.mul_(mask_part), weight, ctx.geometry)
            grad_weights.append(torch.matmul(grad_part, columns.transpose(2, 3)).sum(0))
            grad_x, grad_grid = torch.ops.aten.grid_sampler_2d_backward(
                grad_samples.mul_(mask_part), x_part.to(grid.dtype), grid, 0, 0, False, [True, True]
            )
            grad_offset = _gradient_in_pixels(grad_grid, offset_part, x_part)
            grads.append((grad_x.to(x.dtype), grad_offset, grad_mask.to(mask.dtype)))
        return *(_join(parts) for parts in zip(*grads, strict=True)), torch.stack(grad_weights).sum(0), None


def _convolve(x: Tensor, offset: Tensor, mask: Tensor, weight: Tensor, geometry: _Geometry) -> Tensor:
    _, samples = _sample(x, offset, geometry)
    return torch.matmul(weight, _columns(samples.mul_(mask), weight, geometry))


def _chunks(geometry: _Geometry, *tensors: Tensor) -> Iterator[tuple[Tensor, ...]]:
    """Split tensors into chunks along the batch dimension to limit peak memory usage.

    The size of each tensor's first dimension must be a multiple of the batch size.
    """
    x, offset = tensors[:2]
    per_sample = offset.numel() // 2 * x.shape[1] // geometry.batch
    size = max(1, _CHUNK_ELEMENTS // max(1, per_sample))
    return zip(*(tensor.split(size * (len(tensor) // geometry.batch)) for tensor in tensors), strict=True)


def _join(parts: Any) -> Tensor:
    return torch.cat(parts) if len(parts) > 1 else parts[0]


def _dot(a: Tensor, b: Tensor) -> Tensor:
    """Return the channel-wise dot product (R, 1, h, w) of two (R, C, h, w) tensors without storing the full product."""
    total = a[:, :1] * b[:, :1]
    for channel in range(1, a.shape[1]):
        total.addcmul_(a[:, channel : channel + 1], b[:, channel : channel + 1])
    return total


def _columns(samples: Tensor, weight: Tensor, geometry: _Geometry) -> Tensor:
    """Reshape samples (B * G, C / G, K * Ho, Wo) to (B, groups, C / groups * K, N) and cast to the weight dtype."""
    num_outputs = samples[0, 0].numel() // math.prod(geometry.kernel)
    return samples.view(-1, weight.shape[0], weight.shape[2], num_outputs).to(weight.dtype)


def _sample(x: Tensor, offset: Tensor, geometry: _Geometry) -> tuple[Tensor, Tensor]:
    """Bilinearly sample the input features at the deformed kernel positions.

    Returns:
        The sampling grid (B * G, K * Ho, Wo, 2) and the sampled features (B * G, C / G, K * Ho, Wo).
    """
    offset = offset.to(torch.promote_types(offset.dtype, torch.float32))
    down, right = (
        (offset[:, :, axis] * _pixel(x, axis)).add_(_positions(x, offset, geometry, axis)) for axis in (0, 1)
    )
    grid = torch.stack((right, down), dim=-1).flatten(1, 2)
    grid = grid.clamp_(-_OUTSIDE, _OUTSIDE).nan_to_num_(nan=_OUTSIDE)
    return grid, F.grid_sample(x.to(grid.dtype), grid, padding_mode='zeros', align_corners=False)


def _positions(x: Tensor, offset: Tensor, geometry: _Geometry, axis: int) -> Tensor:
    """Return the sampling coordinates along an axis before offsets are added, normalized to [-1, 1].

    The shape is (K, Ho, 1) for the vertical axis and (K, 1, Wo) for the horizontal axis.
    """
    taps, outputs = (
        torch.arange(length, device=offset.device, dtype=offset.dtype)
        for length in (geometry.kernel[axis], offset.shape[3 + axis])
    )
    pixels = taps[:, None] * geometry.dilation[axis] + outputs * geometry.stride[axis] - geometry.padding[axis]
    positions = (pixels + 0.5) * _pixel(x, axis) - 1
    if axis == 0:
        return positions.repeat_interleave(geometry.kernel[1], dim=0)[:, :, None]
    return positions.repeat(geometry.kernel[0], 1)[:, None, :]


def _pixel(x: Tensor, axis: int) -> float:
    """Return the pixel size along an axis (0 is vertical, 1 is horizontal) in normalized [-1, 1] coordinates."""
    return 2 / x.shape[2 + axis]


def _gradient_in_pixels(grad_grid: Tensor, offset: Tensor, x: Tensor) -> Tensor:
    """Convert the grid gradient (B * G, K * Ho, Wo, 2) to the offset gradient (B * G, K, 2, Ho, Wo)."""
    grad_grid = grad_grid.view(*offset.shape[:2], *offset.shape[3:], 2)
    gradients = [grad_grid[..., 1 - axis] * _pixel(x, axis) for axis in (0, 1)]
    return torch.stack(gradients, dim=2).to(offset.dtype)
