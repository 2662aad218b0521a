"""Training augmentations that apply the same transform to low-quality frames and their ground truth.

All randomness comes from the ``random`` module, which is seeded per sample. Shapes: T is the number of frames, H and W
are the ground-truth size, and h and w are the low-quality size.
"""

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from typing import Annotated, Any

from torch import Tensor
from torchvision.transforms import functional

from dlvr_plugin.core.declarations import NOT_NEGATIVE, Range, check_arguments
from dlvr_plugin.core.errors import InvalidValueError

Frames = tuple[Tensor, Tensor]  # low-quality frames (T, 3, h, w) and their ground truth (T, 3, H, W)

Change = Callable[[Tensor], Tensor]


@dataclass(frozen=True, kw_only=True)
class ColorJitter:
    """Random color augmentation, sampled once per training sample.

    Attributes:
        brightness: The brightness factor is sampled from [max(0, 1 - brightness), 1 + brightness].
        contrast: The contrast factor is sampled from [max(0, 1 - contrast), 1 + contrast]. It scales the distance from
            the mean gray level of the ground truth.
        saturation: The saturation factor is sampled from [max(0, 1 - saturation), 1 + saturation]. It scales each
            pixel's distance from its gray value.
        hue: The hue shift is sampled from [-hue, hue], as a fraction of a full turn.

    Raises:
        InvalidValueError: A value is out of range.
        InvalidTypeError: A value has the wrong type.

    Source: torchvision's ``ColorJitter``. STFAN trains with 0.2, 0.15, 0.3 and 0.1.
    """

    brightness: Annotated[float, NOT_NEGATIVE] = 0.0
    contrast: Annotated[float, NOT_NEGATIVE] = 0.0
    saturation: Annotated[float, NOT_NEGATIVE] = 0.0
    hue: Annotated[float, Range(minimum=0, maximum=0.5)] = 0.0

    @classmethod
    def from_options(cls, options: Mapping[str, Any], name: str = 'color_jitter') -> 'ColorJitter':
        """Build a ``ColorJitter`` from a mapping of options. ``name`` is the option name to use in error messages."""
        known = [field.name for field in fields(cls)]
        if not isinstance(options, Mapping) or not options.keys() <= set(known):
            raise InvalidValueError(f'{name} must be a section with only the keys {", ".join(known)}, got {options}.')
        check_arguments(cls, options, name)
        return cls(**options)

    def __call__(self, lq: Tensor, gt: Tensor) -> Frames:
        """Apply the same color changes, in random order, to all frames of a sample (RGB in [0, 1])."""
        # torchvision adjusts contrast around each frame's own mean, which would vary over time and between LQ and GT.
        gray = functional.rgb_to_grayscale(gt).mean()
        brightness, contrast, saturation = map(_draw_factor, (self.brightness, self.contrast, self.saturation))
        hue = random.uniform(-self.hue, self.hue)
        changes: list[Change] = []
        if self.brightness:
            changes.append(lambda frames: functional.adjust_brightness(frames, brightness))
        if self.contrast:
            changes.append(lambda frames: (gray + contrast * (frames - gray)).clamp(0, 1))
        if self.saturation:
            changes.append(lambda frames: functional.adjust_saturation(frames, saturation))
        if self.hue:
            changes.append(lambda frames: functional.adjust_hue(frames, hue))
        random.shuffle(changes)
        for change in changes:
            lq, gt = change(lq), change(gt)
        return lq, gt


def _draw_factor(spread: float) -> float:
    return random.uniform(max(1 - spread, 0), 1 + spread)


def flip_and_transpose(lq: Tensor, gt: Tensor, *, use_hflip: bool, use_rot: bool) -> Frames:
    """Randomly flip and transpose the frames, consuming random numbers in the same order as BasicSR's ``augment``."""
    hflip = use_hflip and random.random() < 0.5
    vflip = use_rot and random.random() < 0.5
    rot90 = use_rot and random.random() < 0.5
    dims = [dim for dim, flip in ((-1, hflip), (-2, vflip)) if flip]
    lq, gt = lq.flip(dims), gt.flip(dims)
    if rot90:
        lq, gt = lq.transpose(-1, -2), gt.transpose(-1, -2)
    return lq.contiguous(), gt.contiguous()


def permute_channels(lq: Tensor, gt: Tensor) -> Frames:
    """Apply the same random permutation to the three color channels of all frames."""
    order = random.sample(range(3), 3)
    return lq[..., order, :, :], gt[..., order, :, :]


def draw_walk(num_steps: int, first: int, *, largest_step: int, last: int, unit: int = 1) -> list[int]:
    """Sample a 1D random walk that starts at ``first``, and return its ``num_steps + 1`` positions.

    Steps are uniform in [-largest_step, largest_step]. Positions are multiples of ``unit``, clamped to [0, last].
    """
    reach, last = largest_step // unit, last // unit
    places = [first // unit]
    for _ in range(num_steps):
        places.append(min(max(places[-1] + random.randint(-reach, reach), 0), last))
    return [place * unit for place in places]
