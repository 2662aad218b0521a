"""Randomly samples realistic degradation pipelines and applies them to clips."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.degradations import round_to_eight_bits
from dlvr_plugin.data.realistic.drawing import Draw, RandomSource
from dlvr_plugin.data.realistic.drawn_stages import draw_stages
from dlvr_plugin.data.realistic.options import RealisticOptions
from dlvr_plugin.data.realistic.section_reading import read_options
from dlvr_plugin.data.realistic.stages import Place, Stage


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
            InvalidValueError: A key is unknown, a value is out of range, or a codec is unavailable.
            InvalidTypeError: A value has the wrong type.
        """
        return cls(options=read_options(section, name), scale=scale)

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
