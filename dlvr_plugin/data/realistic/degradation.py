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
        """Degrade consecutive float32 RGB frames (T, 3, H, W) in [0, 1], starting at index ``first`` of the clip.

        The output is deterministic and quantized to multiples of 1/255. A frame's noise, kernels and quality settings
        depend only on its index in the clip. Video codecs encode the frames of each call as a separate clip.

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
        """The number of context pixels to include around a crop before degrading it, at the low-quality resolution.

        Blur kernels rarely extend further than this, and reflection padding is used if they do. Eight pixels is also
        the JPEG block size, so crops align with the JPEG block grid just like full frames. For comparison, Real-ESRGAN
        degrades a 400-pixel region for a 256-pixel crop, and RealBasicVSR uses no margin.
        """
        return 8

    def draw(self, rng: RandomSource, *, num_frames: int) -> Chain:
        """Sample a degradation pipeline for one clip.

        All randomness comes from ``rng``, which is a ``random.Random`` instance or the ``random`` module.
        """
        draw = Draw(rng=rng, num_frames=num_frames, change=self.options.change)
        return Chain(scale=self.scale, num_frames=num_frames, stages=draw_stages(self.options, draw))
