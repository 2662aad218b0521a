"""The stages of a degradation pipeline, such as blur, resizing, noise and compression.

Each stage stores parameters that have already been sampled, so applying it is deterministic.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple

import torch
from torch import Tensor

from dlvr_plugin.core.choices import ResizeMode, SizeReference
from dlvr_plugin.data.realistic.blur_kernels import KernelShape, blur, blur_kernels, sinc_kernels
from dlvr_plugin.data.realistic.jpeg import compress_jpeg
from dlvr_plugin.data.realistic.noise import add_gaussian_noise, add_poisson_noise, generator_of
from dlvr_plugin.data.realistic.resizing import resize, scaled_size
from dlvr_plugin.data.realistic.video_codecs import VideoCompression

Strengths = tuple[float, ...]
"""One value per frame of the clip."""


class Place(NamedTuple):
    """The context passed to a degradation stage: the index of the first frame in the clip and the final output size."""

    first: int
    size: tuple[int, int]


Stage = Callable[[Tensor, Place], Tensor]
"""Maps frames (T, 3, H, W) to frames (T, 3, H', W'). Values may fall outside [0, 1]."""


@dataclass(frozen=True, kw_only=True)
class Blur:
    """An anisotropic blur stage. See ``blur_kernels`` for the parameters."""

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
