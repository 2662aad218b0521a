"""Deterministic degradations (bicubic, Gaussian and motion blur) and their options."""

import functools
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Any

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.core.choices import DegradationType
from dlvr_plugin.core.declarations import POSITIVE, NoOption, Range, Refused, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.ops.resize import (
    BICUBIC_REACH,
    bicubic_downsample,
    check_sides,
    decimate,
    round_to_eight_bits,
)

ComputedType = Annotated[
    DegradationType,
    Refused(
        'realistic',
        'Realistic degradations for validation and testing must be generated in advance so that they stay fixed. Run '
        'dlvr data prepare CLIPS FOLDER --degradation realistic --preset NAME, and set dataroot_lq to the result.',
    ),
]


def gaussian_downsample(frames: Tensor, scale: int = 4, *, sigma: float = 1.5) -> Tensor:
    """Apply a Gaussian blur and keep every ``scale``-th pixel, starting with the first.

    Args:
        frames: Floating-point frames (..., C, H, W). H and W must be multiples of ``scale``.
        scale: Downsampling factor, at least 1.
        sigma: Standard deviation in pixels. The kernel radius is 3 sigma, which gives a 9 x 9 kernel by default.

    Returns:
        Frames (..., C, H / scale, W / scale). Pixel (i, j) is centered on input pixel (scale * i, scale * j). Borders
        use reflection padding without repeating the border pixel.

    Raises:
        InvalidValueError: H or W is not a multiple of the scale, or the frame is smaller than the kernel.

    Source: the BD degradation in video super-resolution, as implemented by TecoGAN and its PyTorch port.
    """
    kernel, first = gaussian_kernel(sigma)
    check_sides(frames, scale, minimum=len(kernel))
    return decimate(frames, kernel, first=first, scale=scale, repeat_border=False)


@functools.lru_cache
def gaussian_kernel(sigma: float) -> tuple[Tensor, int]:
    """Return a 1D Gaussian kernel truncated at 3 sigma, and the offset of its first element from the center."""
    reach = int(3 * sigma)
    offsets = torch.arange(-reach, reach + 1, dtype=torch.float64)
    kernel = torch.exp(-(offsets**2) / (2 * sigma**2))
    return kernel / kernel.sum(), -reach


def centered_gaussian_downsample(frames: Tensor, scale: int = 4) -> Tensor:
    """Like ``gaussian_downsample``, but center the blur on each block of pixels, and repeat the border pixel.

    Source: the BD degradation of BasicVSR, IconVSR and BasicVSR++, as in MMagic's preparation of Vimeo-90K.
    """
    check_sides(frames, scale, minimum=scale)
    kernel, first = centered_gaussian_kernel(scale)
    padded = F.pad(frames.reshape(-1, *frames.shape[-3:]), [scale] * 4, mode='replicate')
    result = decimate(padded, kernel, first=first, scale=scale, repeat_border=True)[..., 1:-1, 1:-1]
    return result.reshape(*frames.shape[:-2], *result.shape[-2:])


@functools.lru_cache
def centered_gaussian_kernel(scale: int) -> tuple[Tensor, int]:
    """Return a kernel over three blocks, which has sigma 1.6 at scale 4, and its offset from the middle block."""
    offsets = torch.arange(3 * scale, dtype=torch.float64) - (3 * scale - 1) / 2
    return (-(offsets**2) / (2 * (0.4 * scale) ** 2)).softmax(0), -scale


def motion_blur(frames: Tensor, *, linear_light: bool = False) -> Tensor:
    """Average consecutive frames to simulate a longer exposure.

    Args:
        frames: Frames (..., T, C, H, W) in [0, 1].
        linear_light: Average in linear light instead of sRGB.

    Returns:
        Frames (..., C, H, W).

    Source: the synthetic blur in the DVD, GoPro and REDS deblurring datasets. sRGB follows IEC 61966-2-1.
    """
    if not linear_light:
        return frames.mean(dim=-4)
    light = torch.where(frames <= 0.04045, frames / 12.92, ((frames + 0.055) / 1.055).clamp(min=0) ** 2.4).mean(dim=-4)
    return torch.where(light <= 0.0031308, 12.92 * light, 1.055 * light.clamp(min=0) ** (1 / 2.4) - 0.055)


@dataclass(frozen=True, kw_only=True)
class Degradation:
    """A deterministic degradation that generates low-quality frames.

    Attributes:
        type: 'BI' for bicubic downsampling, 'BD' for TecoGAN's Gaussian blur and subsampling, 'BD_centered' for the
            variant of BasicVSR's BDx4 weights, or 'motion_blur' for frame averaging without resizing.
        scale: Downsampling factor.
        sigma: Standard deviation of the Gaussian blur for 'BD', in pixels.
        num_frame: Number of frames that 'motion_blur' averages, which must be odd. The first and last frames are
            repeated at the ends of a clip.
        linear_light: Whether 'motion_blur' averages in linear light instead of sRGB.
    """

    type: ComputedType = 'BI'
    scale: Annotated[int, POSITIVE, NoOption()] = 4
    sigma: Annotated[float, Range(above=0)] = 1.5
    num_frame: Annotated[int, POSITIVE] = 7
    linear_light: bool = False

    @classmethod
    def from_options(cls, options: str | Mapping[str, Any], *, scale: int, name: str = 'degradation') -> 'Degradation':
        """Build a degradation from a type name, or from a mapping with a ``type`` key and parameters.

        Raises:
            InvalidValueError: A key is unknown or a value is out of range.
            InvalidTypeError: A value has the wrong type.
        """
        section = {'type': options} if isinstance(options, str) else {'type': None, **options}
        check_arguments(cls, section, name)
        kind = str(section['type'])
        known = {'BD': ('sigma',), 'motion_blur': ('num_frame', 'linear_light')}.get(kind, ())
        for key in section:
            if key not in ('type', *known):
                valid = f'Valid options are {", ".join(known)}.' if known else 'It takes no options.'
                raise InvalidValueError(f'{name}: {kind} does not support the option {key}. {valid}')
        degradation = cls(scale=scale, **section)
        if degradation.num_frame % 2 == 0:
            raise InvalidValueError(f'{name}.num_frame must be odd, got {degradation.num_frame}.')
        if kind == 'motion_blur' and scale != 1:
            raise InvalidValueError(f'{name}: motion_blur does not resize frames, so scale must be 1, got {scale}.')
        return degradation

    @property
    def radius(self) -> int:
        """Number of neighboring frames on each side that a low-quality frame depends on."""
        return self.num_frame // 2 if self.type == 'motion_blur' else 0

    @property
    def margin(self) -> int:
        """The border needed around a crop to degrade it without edge effects, in low-quality pixels."""
        gaussian = math.ceil(int(3 * self.sigma) / self.scale)
        return {'BI': BICUBIC_REACH, 'BD': gaussian, 'BD_centered': 1, 'motion_blur': 0}[self.type]

    def window(self, index: int, num_frames: int) -> list[int]:
        """Return the indices of the frames needed to generate the low-quality frame at ``index``."""
        around = range(index - self.radius, index + self.radius + 1)
        return [min(max(neighbor, 0), num_frames - 1) for neighbor in around]

    def __call__(self, windows: Tensor) -> Tensor:
        """Generate one low-quality frame from each window of N neighboring frames (..., N, C, H, W).

        The input is in [0, 1], and the output is quantized to 8 bits. ``window`` returns the indices of the N frames.
        """
        if self.type == 'motion_blur':
            frames = motion_blur(windows, linear_light=self.linear_light)
        elif self.type == 'BI':
            frames = bicubic_downsample(windows.squeeze(-4), self.scale)
        elif self.type == 'BD_centered':
            frames = centered_gaussian_downsample(windows.squeeze(-4), self.scale)
        else:
            frames = gaussian_downsample(windows.squeeze(-4), self.scale, sigma=self.sigma)
        return round_to_eight_bits(frames)


def degrade_images(images: list[np.ndarray], degradation: Degradation) -> np.ndarray:
    """Generate one low-quality image (H // scale, W // scale, 3) from neighboring uint8 images (H, W, 3)."""
    return to_images(degradation(to_frames(images, degradation.scale))[None])[0]


def to_frames(images: Sequence[np.ndarray], scale: int) -> Tensor:
    """Convert uint8 images (H, W, 3) to frames (T, 3, h, w) in [0, 1], cropped to a multiple of ``scale``."""
    height, width = (side // scale * scale for side in images[0].shape[:2])
    clip = np.stack([image[:height, :width] for image in images])
    return torch.from_numpy(clip).permute(0, 3, 1, 2).float().div_(255)  # (T, H, W, C) -> (T, C, H, W)


def to_images(frames: Tensor) -> list[np.ndarray]:
    """Convert frames (T, 3, H, W) in [0, 1] to uint8 images (H, W, 3). The input tensor is modified in place."""
    clip = frames.mul_(255).round_().byte().permute(0, 2, 3, 1).contiguous().numpy()
    return list(clip)
