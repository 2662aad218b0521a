"""The usual deformable convolution (3x3, stride 1, padding 1) as a Triton kernel and a 1x1 convolution.

Importing this module requires Triton. ``deform_conv`` has the shape legend, and decides when to use it.

All tensors are channels-last. The kernel's items are the triples of a pixel, an offset group and a kernel position, in
the order of the mask's memory. It therefore reads the offsets and writes the samples without gaps.
"""

from typing import Any

import torch
import torch.nn.functional as F
import triton
import triton.language as tl
from torch import Tensor

_VALUES_PER_PROGRAM = 1024


@triton.jit(do_not_specialize=['count', 'height', 'width'])
def _sample(
    x: tl.tensor,
    offset: tl.tensor,
    mask: tl.tensor,
    samples: tl.tensor,
    grad_x: tl.tensor,
    grad_offset: tl.tensor,
    grad_mask: tl.tensor,
    count: tl.tensor,
    height: tl.tensor,
    width: tl.tensor,
    groups: tl.constexpr,
    channels: tl.constexpr,
    lanes: tl.constexpr,
    block: tl.constexpr,
    is_backward: tl.constexpr,
) -> None:
    # A group has `channels` channels, and `lanes` is the next power of two. Backward, `samples` is their gradient.
    item = tl.program_id(0) * block + tl.arange(0, block)
    is_item = item < count
    pixel, group, position = item // (9 * groups), item // 9 % groups, item % 9
    row = (pixel // width % height + position // 3 - 1).to(tl.float32)
    column = (pixel % width + position % 3 - 1).to(tl.float32)
    row += tl.load(offset + 2 * item, is_item, 0).to(tl.float32)
    column += tl.load(offset + 2 * item + 1, is_item, 0).to(tl.float32)
    is_near = is_item & (row >= -1) & (row < height) & (column >= -1) & (column < width)  # false for NaN
    row, column = tl.where(is_near, row, 0.0), tl.where(is_near, column, 0.0)
    top, left = tl.floor(row), tl.floor(column)
    down, right = row - top, column - left
    scale = tl.load(mask + item, is_item, 0).to(tl.float32)

    lane = tl.arange(0, lanes)[None, :]
    own = samples + item[:, None] * channels + lane
    is_own = is_item[:, None] & (lane < channels)
    first_pixel = pixel - pixel % (height * width)
    value = tl.load(own, is_own, 0).to(tl.float32) if is_backward else tl.zeros((block, lanes), tl.float32)
    of_mask, of_row, of_column = tl.zeros_like(row), tl.zeros_like(row), tl.zeros_like(row)
    for i in tl.static_range(2):
        for j in tl.static_range(2):
            r, c = top.to(tl.int32) + i, left.to(tl.int32) + j
            is_inside = (is_near & (r >= 0) & (r < height) & (c >= 0) & (c < width))[:, None] & (lane < channels)
            index = ((first_pixel + r * width + c) * groups + group)[:, None] * channels + lane
            corner = tl.load(x + index, is_inside, 0).to(tl.float32)
            vertical, horizontal = (1 - i) + (2 * i - 1) * down, (1 - j) + (2 * j - 1) * right
            if is_backward:
                tl.atomic_add(grad_x + index, value * (vertical * horizontal * scale)[:, None], is_inside, 'relaxed')
                product = tl.sum(value * corner, 1)
                of_mask += vertical * horizontal * product
                of_row += (2 * i - 1) * horizontal * product
                of_column += (2 * j - 1) * vertical * product
            else:
                value += (vertical * horizontal * scale)[:, None] * corner
    if is_backward:
        tl.store(grad_mask + item, of_mask, is_item)
        tl.store(grad_offset + 2 * item, of_row * scale, is_item)
        tl.store(grad_offset + 2 * item + 1, of_column * scale, is_item)
    else:
        tl.store(own, value, is_own)


def _launch(x: Tensor, offset: Tensor, mask: Tensor, samples: Tensor, *grads: Tensor) -> None:
    groups, count = mask.shape[-1] // 9, mask.numel()
    lanes = triton.next_power_of_2(channels := x.shape[-1] // groups)
    block = max(1, _VALUES_PER_PROGRAM // lanes)
    tensors = x, offset, mask, samples, *(grads or (x, x, x))
    launch = _sample[(triton.cdiv(count, block),)]
    with torch.cuda.device_of(x):  # Triton launches on the current device
        launch(*tensors, count, *x.shape[1:3], groups, channels, lanes, block, bool(grads))


class _Samples(torch.autograd.Function):
    """Maps x (B, H, W, C), offset (B, H, W, G * K * 2) and mask (B, H, W, G * K) to samples (B, H, W, K * C)."""

    @staticmethod
    def forward(ctx: Any, x: Tensor, offset: Tensor, mask: Tensor) -> Tensor:
        ctx.save_for_backward(x, offset, mask)
        samples = x.new_empty(*x.shape[:3], 9 * x.shape[3])
        _launch(x, offset, mask, samples)
        return samples

    @staticmethod
    @torch.autograd.function.once_differentiable
    def backward(ctx: Any, grad: Tensor) -> tuple[Tensor, ...]:
        x, offset, mask = ctx.saved_tensors
        grads = torch.zeros_like(x, dtype=torch.float32), torch.empty_like(offset), torch.empty_like(mask)
        _launch(x, offset, mask, grad.contiguous(), *grads)
        return grads[0].to(x.dtype), *grads[1:]


def convolve(x: Tensor, offset: Tensor, weight: Tensor, bias: Tensor | None, mask: Tensor) -> Tensor:
    """Return the channels-last result of ``modulated_deform_conv``. The kernel's indices have 32 bits."""
    samples = _Samples.apply(*(each.permute(0, 2, 3, 1).contiguous() for each in (x, offset, mask)))
    # (Cout, C, 3, 3) -> (Cout, G, K, C / G), the order of the samples
    matrix = weight.unflatten(1, (mask.shape[1] // 9, -1)).permute(0, 1, 3, 4, 2).reshape(len(weight), 1, 1, -1)
    return F.conv2d(samples.permute(0, 3, 1, 2), matrix.permute(0, 3, 1, 2), bias)
