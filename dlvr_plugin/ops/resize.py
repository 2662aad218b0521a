"""MATLAB-compatible bicubic resizing (``imresize``) and utilities shared with the other downsampling methods."""

import functools
import math
from dataclasses import dataclass

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError

BICUBIC_REACH = 3  # radius of the bicubic downsampling kernel in output pixels (2.5, rounded up)


def bicubic_downsample(frames: Tensor, scale: int = 4) -> Tensor:
    """Downsample frames like MATLAB's ``imresize``, with an antialiased bicubic kernel and mirrored borders.

    Args:
        frames: Floating-point frames (..., C, H, W). H and W must be multiples of ``scale``.
        scale: Downsampling factor, at least 1.

    Returns:
        Frames (..., C, H / scale, W / scale), neither clamped nor rounded.

    Raises:
        InvalidValueError: H or W is not a multiple of the scale, or is smaller than the kernel radius.

    Source: the BI degradation in video super-resolution. The kernel matches BasicSR's ``imresize``.
    """
    check_sides(frames, scale, minimum=BICUBIC_REACH * scale)
    if scale == 1:
        return frames
    kernel, first = bicubic_kernel(scale)
    return decimate(frames, kernel, first=first, scale=scale, repeat_border=True)


@functools.lru_cache
def bicubic_kernel(scale: int) -> tuple[Tensor, int]:
    """Return MATLAB's bicubic downsampling kernel (4 * scale,) and its offset in the input.

    The offset is the index of the first input pixel that contributes to the first output pixel. The kernel moves by
    ``scale`` input pixels for each subsequent output pixel.
    """
    # Output pixel i is centered on input position scale * (i + 0.5) - 0.5, because pixels are treated as squares.
    center = (scale - 1) / 2
    first = math.floor(center) - 2 * scale + 1
    distance = ((torch.arange(4 * scale, dtype=torch.float64) + first - center) / scale).abs()
    near = 1.5 * distance**3 - 2.5 * distance**2 + 1
    far = -0.5 * distance**3 + 2.5 * distance**2 - 4 * distance + 2
    kernel = torch.where(distance <= 1, near, torch.where(distance <= 2, far, 0))
    return kernel / kernel.sum(), first


def enlarge_image(image: np.ndarray, scale: int) -> np.ndarray:
    """Upscale a uint8 image (h, w, 3) like MATLAB's ``imresize``, with a bicubic kernel and mirrored borders."""
    if scale == 1:
        return image
    padded = np.pad(image, ((BICUBIC_REACH, BICUBIC_REACH), (BICUBIC_REACH, BICUBIC_REACH), (0, 0)), mode='symmetric')
    frame = torch.from_numpy(padded).permute(2, 0, 1)[None].float()  # (h, w, 3) -> (1, 3, h, w)
    # PyTorch uses MATLAB's kernel only with antialias=True, which has no other effect when upscaling.
    larger = F.interpolate(frame, scale_factor=scale, mode='bicubic', antialias=True)
    border = BICUBIC_REACH * scale
    inside = larger[0, :, border:-border, border:-border].clamp_(0, 255).round_().byte()
    return np.ascontiguousarray(inside.permute(1, 2, 0).numpy())


def round_to_eight_bits(frames: Tensor) -> Tensor:
    """Clamp frames to [0, 1] and round them to multiples of 1/255.

    Resized values often fall exactly halfway between two 8-bit levels. They are first rounded to a finer grid so that
    floating-point error cannot change the rounding direction. This gives identical results for crops and full frames.
    """
    return frames.clamp(0, 1).mul_(255 * 4096).round_().div_(4096).round_().div_(255)


def check_sides(frames: Tensor, scale: int, minimum: int) -> None:
    """Raise InvalidValueError unless the height and width are divisible by ``scale`` and at least ``minimum``."""
    height, width = frames.shape[-2:]
    if height % scale or width % scale or min(height, width) < minimum:
        raise InvalidValueError(
            f'Downsampling by {scale} requires frames of at least {minimum}x{minimum} pixels whose height and width '
            f'are multiples of {scale}, got {height}x{width}.'
        )


def decimate(frames: Tensor, kernel: Tensor, *, first: int, scale: int, repeat_border: bool) -> Tensor:
    """Downsample frames by applying a separable filter and keeping every ``scale``-th pixel.

    Args:
        frames: Frames (..., H, W).
        kernel: The 1D filter kernel (K,), applied along both axes.
        first: The input index (0 or negative) at which the kernel starts for the first output pixel.
        scale: The downsampling factor.
        repeat_border: Whether the reflection padding repeats the border pixel.
    """
    height, width = frames.shape[-2:]
    planes = frames.reshape(-1, height, width)
    filter_rows, filter_columns = (
        _Decimation(tuple(kernel.tolist()), first, scale, repeat_border, length) for length in (height, width)
    )
    rows = frames.new_empty(len(planes), height // scale, width)
    for plane, out in zip(planes, rows, strict=True):
        filter_rows(plane, out, num_grouped=4)
    columns = frames.new_empty(width // scale, len(planes) * height // scale)
    filter_columns(rows.view(-1, width).t(), columns, num_grouped=8)
    return columns.t().reshape(*frames.shape[:-2], height // scale, width // scale)


@dataclass(frozen=True)
class _Decimation:
    """A strided 1D filter that downsamples a matrix along its first axis. See ``decimate``.

    The filter is equivalent to multiplying by a banded matrix of shape (length / scale, length). Interior rows of that
    matrix are shifted copies of each other, so groups of output rows are computed with one small shared matrix in a
    single batched product. Border rows, which include the reflection padding, are computed separately.
    """

    kernel: tuple[float, ...]
    first: int
    scale: int
    repeat_border: bool
    length: int

    def __call__(self, matrix: Tensor, out: Tensor, *, num_grouped: int) -> None:
        """Filter and downsample the rows of ``matrix`` (n, m), and write the result to ``out`` (n / scale, m)."""
        weights = _weights(self, matrix.dtype, matrix.device)
        taps, step = len(self.kernel), num_grouped * self.scale
        head = math.ceil(-self.first / self.scale)  # output rows affected by the first border
        start, span = head * self.scale + self.first, step - self.scale + taps
        num_groups = max((self.length - start - span) // step + 1, 0)
        tail = head + num_groups * num_grouped
        if num_groups:
            windows = matrix[start:].unfold(0, span, step).transpose(1, 2)  # (n, m) -> (groups, span, m)
            group = weights[head : head + num_grouped, start : start + span].expand(num_groups, -1, -1)
            torch.bmm(group, windows, out=out[head:tail].view(num_groups, num_grouped, -1))
        inputs = min((head - 1) * self.scale + self.first + taps, self.length)
        torch.mm(weights[:head, :inputs], matrix[:inputs], out=out[:head])
        inputs = max(tail * self.scale + self.first, 0)
        torch.mm(weights[tail:, inputs:], matrix[inputs:], out=out[tail:])


@functools.lru_cache(maxsize=16)
def _weights(decimation: _Decimation, dtype: torch.dtype, device: torch.device) -> Tensor:
    length, scale, repeated = decimation.length, decimation.scale, int(decimation.repeat_border)
    outputs = torch.arange(length // scale)[:, None]
    inputs = scale * outputs + decimation.first + torch.arange(len(decimation.kernel))
    inputs = torch.where(inputs < 0, -inputs - repeated, inputs)
    inputs = torch.where(inputs >= length, 2 * (length - 1) + repeated - inputs, inputs)
    weights = torch.zeros(length // scale, length, dtype=torch.float64)
    weights.index_put_((outputs, inputs), torch.tensor(decimation.kernel, dtype=torch.float64), accumulate=True)
    return weights.to(device, dtype)
