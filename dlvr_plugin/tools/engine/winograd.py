"""Winograd convolutions on the CPU, in plain PyTorch. They need a fifth of the multiplications of a 3x3 convolution.

Each 6x6 output tile is computed from an 8x8 input tile. The tile is transformed along both axes, each of its 64
coefficients is multiplied by a channel matrix, and the products are transformed back. Frames are processed in
horizontal bands that fit in the cache.

Source: F(6x6, 3x3) in Lavin and Gray, Fast Algorithms for Convolutional Neural Networks.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import Any, NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

_MIN_CHANNEL_PAIRS = 2048  # with fewer input x output channels, the transforms cost more than they save
_MIN_PIXELS = 64 * 64
_MIN_FRACTION = 0.8
_BAND_TILES = 160  # fewer tiles make the matrix products inefficient, and more do not fit in the cache

# The transforms for the interpolation points 0, 1, -1, 2, -2, 1/2, -1/2 and infinity.
_INPUT_TRANSFORM = (
    (1, 0, -21 / 4, 0, 21 / 4, 0, -1, 0),
    (0, 1, 1, -17 / 4, -17 / 4, 1, 1, 0),
    (0, -1, 1, 17 / 4, -17 / 4, -1, 1, 0),
    (0, 1 / 2, 1 / 4, -5 / 2, -5 / 4, 2, 1, 0),
    (0, -1 / 2, 1 / 4, 5 / 2, -5 / 4, -2, 1, 0),
    (0, 2, 4, -5 / 2, -5, 1 / 2, 1, 0),
    (0, -2, 4, 5 / 2, -5, -1 / 2, 1, 0),
    (0, -1, 0, 21 / 4, 0, -21 / 4, 0, 1),
)
_KERNEL_TRANSFORM = (
    (1, 0, 0),
    (-2 / 9, -2 / 9, -2 / 9),
    (-2 / 9, 2 / 9, -2 / 9),
    (1 / 90, 1 / 45, 2 / 45),
    (1 / 90, -1 / 45, 2 / 45),
    (32 / 45, 16 / 45, 8 / 45),
    (32 / 45, -16 / 45, 8 / 45),
    (0, 0, 1),
)
_OUTPUT_TRANSFORM = (
    (1, 1, 1, 1, 1, 1, 1, 0),
    (0, 1, -1, 2, -2, 1 / 2, -1 / 2, 0),
    (0, 1, 1, 4, 4, 1 / 4, 1 / 4, 0),
    (0, 1, -1, 8, -8, 1 / 8, -1 / 8, 0),
    (0, 1, 1, 16, 16, 1 / 16, 1 / 16, 0),
    (0, 1, -1, 32, -32, 1 / 32, -1 / 32, 1),
)
_CONSTANT = 8 * 1 + 1  # the coefficient that the output transform adds to every pixel of a tile


def is_wide(net: nn.Module) -> bool:
    """Return True if most weights of a network belong to wide 3x3 convolutions."""
    suitable = sum(each.numel() for each in net.parameters() if _is_suitable(each))
    return suitable > _MIN_FRACTION * sum(each.numel() for each in net.parameters())


def is_faster(net: nn.Module) -> bool:
    """Return True if Winograd convolutions are known to be faster on this CPU. Only AVX2 has been measured."""
    return is_wide(net) and torch.backends.cpu.get_cpu_capability() == 'AVX2'


def with_winograd(function: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a network for inference with Winograd's algorithm in its wide 3x3 convolutions. It is not modified."""

    def run(*inputs: Any) -> Any:
        with torch.no_grad(), _WinogradMode():
            return function(*inputs)

    return run


class _WinogradMode(TorchFunctionMode):
    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        # nn.Conv2d passes (input, weight, bias, stride, padding, dilation, groups).
        if func is torch.conv2d and len(args) == 7 and args[0].dim() == 4:
            # All convolutions return the same layout, because adding or concatenating mixed layouts is slow.
            args = (args[0].contiguous(memory_format=torch.channels_last), *args[1:])
            features, weight, bias, *geometry = args
            is_plain = geometry == [(1, 1), (1, 1), (1, 1), 1]
            if is_plain and _is_suitable(weight) and features.shape[2:].numel() >= _MIN_PIXELS:
                return _convolve(features, weight, bias)
        elif func in (Tensor.view, Tensor.view_as):  # the network may not expect that layout
            with suppress(RuntimeError):
                return func(*args, **(kwargs or {}))
            args = (args[0].contiguous(), *args[1:])
        return func(*args, **(kwargs or {}))


def _is_suitable(weight: Tensor) -> bool:
    return (
        weight.dtype == torch.float32
        and weight.shape[2:] == (3, 3)
        and weight.shape[0] * weight.shape[1] >= _MIN_CHANNEL_PAIRS
    )


def _convolve(features: Tensor, weight: Tensor, bias: Tensor | None) -> Tensor:
    """Convolve features (B, C, h, w) with zero padding, and return the result in channels-last format."""
    (batch, channels, height, width), out_channels = features.shape, len(weight)
    across, back = weight.new_tensor(_KERNEL_TRANSFORM), weight.new_tensor(_OUTPUT_TRANSFORM)
    kernels = (torch.kron(across, across) @ weight.permute(2, 3, 1, 0).reshape(9, -1)).view(64, channels, -1)
    result = features.new_empty(batch, -(-height // 6), 6, width * out_channels)
    band_rows = max(1, 6 * _BAND_TILES // width)  # in tiles
    with torch.inference_mode():  # makes the many small calls cheaper
        for image, target in zip(features.permute(0, 2, 3, 1).reshape(batch, -1, channels), result, strict=True):
            for index, out in enumerate(target.split(band_rows)):
                top, num_rows = max(6 * band_rows * index - 1, 0), out.shape[0]
                num_in = min(height - top, 6 * num_rows + 2)
                vertical, horizontal, inverse = _band_transforms(num_in, num_rows, width, is_first=index == 0)
                # Rebinding one name frees each buffer early, so that the next step reuses memory that is still cached.
                band = horizontal(vertical(image[top * width :])).view(-1, 64, channels)
                band = torch.bmm(band.transpose(0, 1), kernels)  # (64, tiles, output channels)
                if bias is not None:
                    band[_CONSTANT].add_(bias)
                band = inverse(band.view(-1, out_channels)).view(num_rows, 8, -1)
                band = torch.bmm(back.expand(num_rows, 6, 8), band, out=out)  # embedding_bag has no out argument
    return result.view(batch, -1, width, out_channels)[:, :height].permute(0, 3, 1, 2)


class _SparseTransform(NamedTuple):
    """A sparse matrix that computes weighted sums of pixels, with all channels at once.

    ``embedding_bag`` does this faster than a product with small dense matrices, and also pads and reorders for free.
    """

    indices: Tensor
    offsets: Tensor
    weights: Tensor

    def __call__(self, pixels: Tensor) -> Tensor:
        """Transform pixels (N, C) to (number of sums, C)."""
        sums, *_ = torch.embedding_bag(pixels, self.indices, self.offsets, False, 0, False, self.weights, True)
        return sums


def _sparse(indices: Tensor, weights: Tensor) -> _SparseTransform:
    """Build a transform from broadcastable indices and weights, whose last axis contains the terms of one sum."""
    indices, weights = torch.broadcast_tensors(indices, weights)
    is_used = weights != 0
    offsets = F.pad(is_used.sum(-1).flatten().cumsum(0), (1, 0))
    return _SparseTransform(indices[is_used].int(), offsets.int(), weights[is_used])


@lru_cache(maxsize=32)
def _band_transforms(num_in: int, num_rows: int, width: int, *, is_first: bool) -> tuple[_SparseTransform, ...]:
    """Return the vertical and horizontal input transforms of a band, and its horizontal output transform.

    The band has ``num_in`` rows of input pixels, and R = ``num_rows`` rows of T tiles. With the vertical and horizontal
    coefficients i and j, the pixels are ordered as follows:

    input (num_in, width) -> (R, width, i) -> (R, T, i, j), and products (i, j, R, T) -> (R, i, width)
    """
    forward, back = (torch.tensor(each, dtype=torch.float32) for each in (_INPUT_TRANSFORM, _OUTPUT_TRANSFORM))
    row, tile, x, taps = (torch.arange(count) for count in (num_rows, -(-width // 6), width, 8))
    row, i = row.view(-1, 1, 1, 1), taps.view(-1, 1, 1)
    y = 6 * row + taps - int(is_first)
    vertical = _sparse(y * width + x.view(-1, 1, 1), forward * ((y >= 0) & (y < num_in)))
    column = 6 * tile.view(-1, 1, 1, 1) + taps - 1
    horizontal = _sparse((row[..., None] * width + column) * 8 + i, forward * ((column >= 0) & (column < width)))
    inverse = _sparse(((8 * i + taps) * len(row) + row) * len(tile) + x[:, None] // 6, back[x % 6])
    return vertical, horizontal, inverse
