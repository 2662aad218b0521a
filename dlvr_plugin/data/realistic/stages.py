"""The stages of a realistic degradation: blur, resizing, noise and compression.

Each stage stores parameters that have already been sampled, so applying it is deterministic.
"""

import math
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple

import cv2
import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.core.choices import ResizeMode, SizeReference
from dlvr_plugin.data.degradations import to_frames, to_images
from dlvr_plugin.data.realistic.video_codecs import VideoCompression

KernelShape = Literal['gaussian', 'plateau']
_NEGLIGIBLE = 1e-5
PEAK = 256
"""Photon count of a white pixel when the Poisson noise scale is 1."""
_FEW = 16  # mean photon count below which the exact Poisson distribution is sampled
_LUMA = (0.299, 0.587, 0.114)  # BT.601 weights for red, green and blue
SMALLEST_SIDE = 16
"""Minimum height and width to which intermediate frames are downscaled, equal to one codec macroblock."""
_INTERPOLATION = {'area': cv2.INTER_AREA, 'bilinear': cv2.INTER_LINEAR, 'bicubic': cv2.INTER_CUBIC}
Strengths = tuple[float, ...]
"""One value per frame of the clip."""


# Functions that generate blur kernels and apply a separate kernel to each frame.
# Shapes: N is the number of kernels, K the (odd) kernel size, T the number of frames, and H and W the frame size.


def blur_kernels(
    shape: KernelShape,
    *,
    size: int,
    sigma_x: Sequence[float],
    sigma_y: Sequence[float],
    angle: Sequence[float],
    beta: Sequence[float],
) -> Tensor:
    """Return anisotropic, rotated blur kernels (N, K, K).

    Each kernel is a function of the squared distance d from the center, in standard deviations along the rotated axes.

    Args:
        shape: 'gaussian' for exp(-d^beta / 2), or 'plateau' for the flat-topped 1 / (1 + d^beta).
        size: Kernel size K in pixels, which must be odd.
        sigma_x: Standard deviation along the first axis in pixels (for beta = 1).
        sigma_y: Standard deviation along the second axis in pixels (for beta = 1).
        angle: Rotation of the first axis from the horizontal, in radians.
        beta: Shape parameter. 1 gives a normal distribution, smaller values give a sharp peak with long tails, and
            larger values give a flat top.

    Source: Real-ESRGAN, section 3.1, and Pascal et al. 2013 for the generalized distribution.
    """
    x = torch.arange(size, dtype=torch.float64) - size // 2
    y = x[:, None]
    cosine, sine = torch.cos(_column(angle)), torch.sin(_column(angle))
    along, across = cosine * x + sine * y, cosine * y - sine * x
    distance = ((along / _column(sigma_x)) ** 2 + (across / _column(sigma_y)) ** 2) ** _column(beta)
    return _normalized(torch.exp(-0.5 * distance) if shape == 'gaussian' else 1 / (1 + distance))


def sinc_kernels(*, size: int, cutoff: Sequence[float]) -> Tensor:
    """Return circular low-pass (sinc) kernels (N, K, K), which cause ringing and overshoot artifacts.

    Args:
        size: Kernel size K in pixels, which must be odd.
        cutoff: Cutoff frequency as a fraction of the Nyquist frequency (half a cycle per pixel).

    Source: Real-ESRGAN, section 3.3, equation 2: w / (2 pi r) J1(w r), where J1 is the Bessel function and w is the
    cutoff in radians per pixel. The center value is the limit w^2 / (4 pi).
    """
    offsets = torch.arange(size, dtype=torch.float64) - size // 2
    radius = torch.hypot(offsets[:, None], offsets)
    omega = _column(cutoff) * math.pi
    around = omega * torch.special.bessel_j1(omega * radius) / (2 * math.pi * radius.clamp(min=1))
    return _normalized(torch.where(radius == 0, omega**2 / (4 * math.pi), around))


def blur(frames: Tensor, kernels: Tensor) -> Tensor:
    """Convolve each frame with its own kernel, using reflection padding without repeating the border pixel.

    For speed, kernels are cropped to remove border elements whose total weight is below 1e-5.

    Args:
        frames: Frames (T, C, H, W), float32.
        kernels: Kernels (T, K, K), float32. They are applied without flipping, as a correlation.
    """
    frames = frames.contiguous()
    result = torch.empty_like(frames)
    for frame, kernel, blurred in zip(frames.numpy(), kernels.numpy(), result.numpy(), strict=True):
        trimmed = _trimmed(kernel)
        for plane, out in zip(frame, blurred, strict=True):
            cv2.filter2D(plane, -1, trimmed, dst=out)
    return result


def _trimmed(kernel: np.ndarray) -> np.ndarray:
    """Crop a kernel (K, K) by removing border rows and columns whose total weight is negligible."""
    offsets = np.abs(np.arange(len(kernel)) - len(kernel) // 2)
    rings = np.maximum(offsets[:, None], offsets)
    weights = np.bincount(rings.ravel(), np.abs(kernel).ravel())
    dropped = int((weights[::-1].cumsum(axis=0) < _NEGLIGIBLE).sum())  # cumulative weight from the outside in
    return np.ascontiguousarray(kernel[dropped : len(kernel) - dropped, dropped : len(kernel) - dropped])


def _column(values: Sequence[float]) -> Tensor:
    return torch.tensor(values, dtype=torch.float64).view(-1, 1, 1)


def _normalized(kernels: Tensor) -> Tensor:
    return (kernels / kernels.sum((1, 2), keepdim=True)).float()


def compress_jpeg(frames: Tensor, qualities: Sequence[int]) -> Tensor:
    """Encode and decode each frame as a JPEG with its own quality (1 to 100) and 4:2:0 chroma subsampling.

    The input frames (T, 3, H, W) are clamped to [0, 1], and the output values are multiples of 1/255.
    """
    result = []
    for image, quality in zip(to_images(frames.clamp(0, 1)), qualities, strict=True):
        is_coded, data = cv2.imencode('.jpg', image[..., ::-1], [cv2.IMWRITE_JPEG_QUALITY, quality])
        decoded = cv2.imdecode(data, cv2.IMREAD_COLOR)
        assert is_coded
        assert decoded is not None
        result.append(decoded[..., ::-1])
    return to_frames(result, 1).contiguous()


def generator_of(seed: int, index: int) -> torch.Generator:
    """Return the random number generator for a frame's noise, seeded from ``seed`` and the frame index."""
    return torch.Generator().manual_seed(random.Random(f'{seed}/{index}').getrandbits(63))


def add_gaussian_noise(frame: Tensor, *, sigma: float, is_grey: bool, generator: torch.Generator) -> Tensor:
    """Add white Gaussian noise to a frame (3, H, W) without clamping. ``sigma`` is on the 0 to 255 scale.

    Source: Real-ESRGAN, section 3.1.
    """
    noise = frame.new_empty(1 if is_grey else 3, *frame.shape[1:]).normal_(generator=generator)
    return torch.add(frame, noise, alpha=sigma / 255)


def add_poisson_noise(frame: Tensor, *, scale: float, is_grey: bool, generator: torch.Generator) -> Tensor:
    """Add signal-dependent Poisson (shot) noise to a frame (3, H, W) without clamping.

    The noise variance at intensity x is scale^2 * x / 256. Gray noise is computed from the luma.

    Source: Real-ESRGAN, section 3.1. Its code sets the peak photon count to the number of distinct values in the frame,
    rounded up to a power of two, which is usually 256. Here it is always 256, so that it does not vary with content.
    """
    signal = frame.clamp(0, 1)
    if is_grey:
        signal = (signal * frame.new_tensor(_LUMA).view(3, 1, 1)).sum(0, keepdim=True)
    mean = signal * PEAK
    noise = draw_poisson(mean, generator).sub_(mean)
    return torch.add(frame, noise, alpha=scale / PEAK)


def draw_poisson(mean: Tensor, generator: torch.Generator) -> Tensor:
    """Sample from Poisson distributions, about seven times faster than ``torch.poisson`` for large means.

    For a mean m of 16 or more, a standard normal variable z is mapped to round(m + sqrt(m - 5/36) z + (z^2 - 1) / 6).
    This matches the mean, variance and third moment of the Poisson distribution. The 5/36 compensates for the variance
    added by rounding (1/12) and by the last term (1/18). Source: the Cornish-Fisher expansion.
    """
    z = torch.empty_like(mean).normal_(generator=generator)
    counts = (mean - 5 / 36).clamp_(min=0).sqrt_().mul_(z).add_(mean).add_((z * z).sub_(1), alpha=1 / 6).round_()
    few = mean < _FEW
    counts[few] = torch.poisson(mean[few], generator=generator)
    return counts


def resize(frames: Tensor, size: tuple[int, int], mode: ResizeMode) -> Tensor:
    """Resize float32 frames (T, C, H, W) to ``size`` (height, width).

    'bilinear' and 'bicubic' (a = -0.75) use 2 and 4 pixels per axis at any scale factor. 'area' averages the input
    pixels that each output pixel covers, and is similar to 'bilinear' when upscaling.

    Source: Real-ESRGAN, section 3.1. RealBasicVSR also uses OpenCV's functions.
    """
    if tuple(frames.shape[-2:]) == size:
        return frames
    frames = frames.contiguous()
    result = frames.new_empty(*frames.shape[:2], *size)
    for frame, resized in zip(frames.numpy(), result.numpy(), strict=True):
        for plane, out in zip(frame, resized, strict=True):
            cv2.resize(plane, size[::-1], dst=out, interpolation=_INTERPOLATION[mode])
    return result


def scaled_size(size: tuple[int, int], factor: float, of: tuple[int, int]) -> tuple[int, int]:
    """Compute the output size for a resize, rounding down and keeping the shorter side at least 16 pixels.

    Frames whose shorter side is already below 16 pixels are not downscaled further. ``size`` is the current size, and
    ``factor`` multiplies the reference size ``of``. Both are (height, width).

    >>> scaled_size((64, 96), 0.5, of=(64, 96)), scaled_size((64, 96), 0.1, of=(64, 96))
    ((32, 48), (16, 24))
    >>> scaled_size((8, 8), 0.1, of=(8, 8))
    (8, 8)
    """
    smallest = min(SMALLEST_SIDE, *size)
    factor = max(factor, smallest / min(of))
    return max(int(of[0] * factor), smallest), max(int(of[1] * factor), smallest)


class Place(NamedTuple):
    """The context passed to a degradation stage: the index of the first frame in the clip and the final output size."""

    first: int
    size: tuple[int, int]


Stage = Callable[[Tensor, Place], Tensor]
"""Maps frames (T, 3, H, W) to frames (T, 3, H', W'). Values may fall outside [0, 1]."""


@dataclass(frozen=True, kw_only=True)
class Blur:
    """An anisotropic blur stage. The kernel functions above describe the parameters."""

    shape: KernelShape
    size: int
    sigma_x: Strengths
    sigma_y: Strengths
    angle: Strengths
    beta: Strengths

    def __call__(self, frames: Tensor, place: Place) -> Tensor:
        """Blur each frame with its own kernel."""
        sigma_x, sigma_y, angle, beta = (
            _of_frames(each, frames, place) for each in (self.sigma_x, self.sigma_y, self.angle, self.beta)
        )
        kernels = blur_kernels(self.shape, size=self.size, sigma_x=sigma_x, sigma_y=sigma_y, angle=angle, beta=beta)
        return blur(frames, kernels)


@dataclass(frozen=True, kw_only=True)
class Sinc:
    """A sinc low-pass filter stage. See ``sinc_kernels`` for the parameters."""

    size: int
    cutoff: Strengths

    def __call__(self, frames: Tensor, place: Place) -> Tensor:
        """Apply a separate sinc kernel to each frame."""
        return blur(frames, sinc_kernels(size=self.size, cutoff=_of_frames(self.cutoff, frames, place)))


@dataclass(frozen=True, kw_only=True)
class Resize:
    """A stage that resizes frames to ``factor`` times their current size or the final output size."""

    factor: float
    factor_of: SizeReference
    mode: ResizeMode

    def __call__(self, frames: Tensor, place: Place) -> Tensor:
        """Resize all frames by the sampled scale factor."""
        height, width = frames.shape[-2:]
        of = (height, width) if self.factor_of == 'frames' else place.size
        return resize(frames, scaled_size((height, width), self.factor, of), self.mode)


@dataclass(frozen=True, kw_only=True)
class ResizeToResult:
    """A stage that resizes frames to the final output size."""

    mode: ResizeMode

    def __call__(self, frames: Tensor, place: Place) -> Tensor:
        """Resize all frames to the output size."""
        return resize(frames, place.size, self.mode)


@dataclass(frozen=True, kw_only=True)
class Noise:
    """A degradation stage that adds Gaussian or Poisson noise.

    ``strength`` is the Gaussian sigma or the Poisson scale. The noise is determined by ``seed`` and the frame index.
    """

    kind: Literal['gaussian', 'poisson']
    strength: Strengths
    is_grey: bool
    seed: int

    def __call__(self, frames: Tensor, place: Place) -> Tensor:
        """Add noise to each frame and clamp the result to [0, 1]."""
        noisy = []
        for index, frame in enumerate(frames, place.first):
            strength, generator = self.strength[index], generator_of(self.seed, index)
            if self.kind == 'gaussian':
                noisy.append(add_gaussian_noise(frame, sigma=strength, is_grey=self.is_grey, generator=generator))
            else:
                noisy.append(add_poisson_noise(frame, scale=strength, is_grey=self.is_grey, generator=generator))
        return torch.stack(noisy).clamp_(0, 1)


@dataclass(frozen=True, kw_only=True)
class Jpeg:
    """A per-frame JPEG compression stage."""

    quality: Strengths

    def __call__(self, frames: Tensor, place: Place) -> Tensor:
        """Apply JPEG compression to each frame."""
        return compress_jpeg(frames, [round(each) for each in _of_frames(self.quality, frames, place)])


@dataclass(frozen=True, kw_only=True)
class Video:
    """A video compression stage. The first input frame is always a key frame."""

    compression: VideoCompression

    def __call__(self, frames: Tensor, place: Place) -> Tensor:
        """Compress the frames with a video codec and return the decoded frames."""
        return self.compression(frames)


def _of_frames(strengths: Strengths, frames: Tensor, place: Place) -> Sequence[float]:
    return strengths[place.first : place.first + len(frames)]
