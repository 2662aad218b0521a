"""Applies a realistic degradation to a clip, during training or for a stored copy of a dataset."""

import math
import random
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import cv2
import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.clips.clip_folders import log_once
from dlvr_plugin.data.degradations import round_to_eight_bits, to_frames, to_images
from dlvr_plugin.data.realistic.drawn_stages import Draw, RandomSource, draw_stages
from dlvr_plugin.data.realistic.options import RealisticOptions
from dlvr_plugin.data.realistic.presets import read_options
from dlvr_plugin.data.realistic.stages import Place, Stage
from dlvr_plugin.data.realistic.unused_options import find_unused

_LONGEST_RUN, _SHORTEST_RUN = 24, 6
_MAX_PIXELS = 2**24  # per run: 200 MB as float32 RGB, and a chain holds a few such tensors at a time


@dataclass(frozen=True, kw_only=True)
class Chain:
    """A sequence of degradations for one clip, with all random parameters already sampled.

    The output depends only on the input frames and their indices.
    """

    scale: int
    num_frames: int
    stages: tuple[Stage, ...]

    def __call__(self, frames: Tensor, *, first: int = 0) -> Tensor:
        """Apply the degradation pipeline to consecutive frames of a clip.

        The output is deterministic and quantized to 8 bits. Noise, blur kernels and quality settings depend only on
        the frame index. Video compression is applied independently in each call.

        Args:
            frames: RGB frames (T, 3, H, W), float32 in [0, 1].
            first: Index of the first frame within the clip.

        Raises:
            InvalidValueError: H or W is not a multiple of the scale, or the frame indices are outside the clip.
        """
        height, width = frames.shape[-2:]
        if height % self.scale or width % self.scale:
            raise InvalidValueError(f'Frame height and width must be multiples of {self.scale}, got {height}x{width}.')
        if not 0 <= first <= self.num_frames - len(frames):
            raise InvalidValueError(
                f'Frame indices {first} to {first + len(frames) - 1} are out of range for a degradation that was '
                f'sampled for {self.num_frames} frames.'
            )
        place = Place(first=first, size=(height // self.scale, width // self.scale))
        for stage in self.stages:
            frames = stage(frames, place)
        return round_to_eight_bits(frames)


@dataclass(frozen=True, kw_only=True)
class RealisticDegradation:
    """One or two rounds of blur, resizing, noise, JPEG and video compression, resampled for each clip.

    Source: Real-ESRGAN, Wang et al. 2021, section 3; RealBasicVSR, Chan et al. 2022, section 4.1.

    >>> import random, torch
    >>> degradation = RealisticDegradation.from_options({'preset': 'real_esrgan'}, scale=4)
    >>> chain = degradation.draw(random.Random(0), num_frames=5)
    >>> chain(torch.rand(5, 3, 128, 96)).shape
    torch.Size([5, 3, 32, 24])
    """

    options: RealisticOptions
    scale: int  # downsampling factor

    @classmethod
    def from_options(
        cls, section: Mapping[str, Any], *, scale: int, name: str = 'degradation'
    ) -> 'RealisticDegradation':
        """Build the degradation from an option section. Each key in the section overrides the preset's value.

        Raises:
            InvalidValueError: A key is unknown or has no effect, a value is out of range, or a codec is unavailable.
            InvalidTypeError: A value has the wrong type.
        """
        options = read_options(section, name)
        for unused in find_unused(section, options, name):
            if unused.is_certain:
                raise InvalidValueError(unused.message)
            log_once(unused.message)
        return cls(options=options, scale=scale)

    @property
    def margin(self) -> int:
        """The margin to add around a crop before degrading it, in low-quality pixels.

        An 8-pixel margin covers most blur kernels, and larger kernels fall back to reflection padding. It also matches
        the JPEG block size, which keeps crops aligned with the JPEG block grid. For comparison, Real-ESRGAN degrades a
        400-pixel region for a 256-pixel crop, and RealBasicVSR uses no margin.
        """
        return 8

    def draw(self, rng: RandomSource, *, num_frames: int) -> Chain:
        """Sample a degradation pipeline for one clip.

        All randomness comes from ``rng``, which is a ``random.Random`` instance or the ``random`` module.
        """
        draw = Draw(rng=rng, num_frames=num_frames, change=self.options.change)
        return Chain(scale=self.scale, num_frames=num_frames, stages=draw_stages(self.options, draw))


# Offline generation of realistically degraded dataset copies.
# The degradation parameters are sampled once per clip, and the frames are processed in chunks.


@dataclass(frozen=True, kw_only=True)
class StoredCopy:
    """Applies seeded random degradations to clips to generate a reproducible low-quality copy of a dataset."""

    degradation: RealisticDegradation  # the ranges from which each clip's degradation is sampled
    seed: int = 0
    copy: int = 0  # index of the copy; each copy is sampled independently

    @property
    def scale(self) -> int:
        """The downsampling factor."""
        return self.degradation.scale

    def run_length(self, num_frames: int, size: tuple[int, int]) -> int:
        """Return the chunk size, in frames, for degrading a clip of the given length and resolution.

        Clips are split into chunks of roughly equal length, with shorter chunks at higher resolutions to limit memory
        use. Chunking does not affect the noise or the degradation parameters, but video compression starts each chunk
        with a key frame.
        """
        most = min(max(_MAX_PIXELS // (size[0] * size[1]), _SHORTEST_RUN), _LONGEST_RUN)
        return math.ceil(num_frames / math.ceil(num_frames / most))

    def draw(self, clip: str, num_frames: int) -> Chain:
        """Sample the degradation chain for a clip."""
        return self.degradation.draw(random.Random(f'{self.seed} {self.copy} {clip}'), num_frames=num_frames)

    def __call__(self, images: Sequence[np.ndarray], *, clip: str, first: int, num_frames: int) -> list[np.ndarray]:
        """Degrade a chunk of consecutive frames, after cropping the bottom and right edges to a multiple of the scale.

        ``images`` are (H, W, 3), uint8 BGR, and start at index ``first`` of a clip with ``num_frames`` frames.
        """
        with _one_thread():
            frames = to_frames(images, self.scale).flip(1)  # BGR -> RGB
            degraded = self.draw(clip, num_frames)(frames, first=first)
        return [cv2.cvtColor(image, cv2.COLOR_RGB2BGR) for image in to_images(degraded)]


@contextmanager
def _one_thread() -> Iterator[None]:
    """Temporarily limit PyTorch to one thread, so that results are identical in the main and worker processes.

    Multithreaded reductions can produce slightly different floating-point results.
    """
    number = torch.get_num_threads()
    torch.set_num_threads(1)
    try:
        yield
    finally:
        torch.set_num_threads(number)
