"""Crops, degrades and augments the frames of a sample.

All randomness comes from the ``random`` module, which is seeded per sample. Shapes: T is the number of frames, H and W
are the ground-truth size, and h and w are the low-quality size.
"""

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from typing import Annotated, Any

import cv2
import numpy as np
import torch
from torch import Tensor
from torchvision.transforms import functional

from dlvr_plugin.core.declarations import NOT_NEGATIVE, Range, check_arguments
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.data.clips.lmdb_records import prefetch
from dlvr_plugin.data.degradations import Degradation
from dlvr_plugin.data.realistic import RealisticDegradation

Corner = tuple[int, int]  # top-left pixel of a crop
Frames = tuple[Tensor, Tensor]  # low-quality frames (T, 3, h, w) and their ground truth (T, 3, H, W)
Change = Callable[[Tensor], Tensor]


def check_scale(where: str, lq: np.ndarray, gt: np.ndarray, scale: int) -> None:
    """Raise DataError unless a ground-truth image is ``scale`` times the size of its low-quality image."""
    lq_size, gt_size = lq.shape[:2], gt.shape[:2]
    if tuple(side // scale for side in gt_size) != lq_size:
        raise DataError(
            f'{where}: LQ frames are {lq_size[0]}x{lq_size[1]} pixels (h x w) and GT frames are '
            f'{gt_size[0]}x{gt_size[1]}, which does not match scale {scale}. Correct the scale option or fix the clip.'
        )


def crop_frames(images: list[np.ndarray], top: int, left: int, height: int, width: int) -> Tensor:
    """Crop uint8 BGR images (H, W, 3) and stack them into uint8 RGB frames (T, 3, height, width)."""
    crops = [image[top : top + height, left : left + width] for image in images]
    if not images[0].flags.owndata:  # raw frames that may still be on disk
        prefetch(crops)
    frames = np.empty((len(images), 3, height, width), np.uint8)
    for crop, (red, green, blue) in zip(crops, frames, strict=True):
        cv2.split(np.ascontiguousarray(crop), (blue, green, red))  # (H, W, 3) -> 3 x (H, W)
    return torch.from_numpy(frames)


def degrade_crop(
    degradation: Degradation, images: list[np.ndarray], windows: Tensor, corner: Corner, gt_size: int
) -> Tensor:
    """Generate a low-quality crop by degrading only the required region of the ground-truth images.

    This is equivalent to degrading the full images and then cropping them.

    Args:
        degradation: Degradation to apply.
        images: Ground-truth images (H, W, 3), uint8 BGR.
        windows: Indices (T, N) into ``images``. Each row selects the source images for one low-quality frame.
        corner: Top-left corner of the crop, in ground-truth pixels. Coordinates that are not divisible by the scale
            result in a subpixel shift in the low-quality crop.
        gt_size: Crop size in ground-truth pixels.

    Returns:
        Frames (T, 3, h, w) in [0, 1], RGB.
    """
    scale, margin = degradation.scale, degradation.margin * degradation.scale
    spans = []
    for first, length in zip(corner, images[0].shape[:2], strict=True):
        start = max(first - margin, first % scale)
        stop = min(first + gt_size + margin, first + (length - first) // scale * scale)
        spans.append((start, stop - start, (first - start) // scale))
    (top, height, row), (left, width, column) = spans
    region = crop_frames(images, top, left, height, width)
    lq = degradation(to_float(region)[windows])
    size = gt_size // scale
    return lq[..., row : row + size, column : column + size]


def degrade_clip_crop(
    degradation: RealisticDegradation, images: list[np.ndarray], corners: list[Corner], gt_size: int
) -> Tensor:
    """Crop a clip to ``gt_size`` x ``gt_size`` pixels and apply a random realistic degradation.

    The crops are degraded with a margin of surrounding pixels, which is removed afterward. The margin on each side is
    randomized so that compression block boundaries do not always fall at the same position. All randomness comes from
    Python's ``random`` module.

    Returns:
        Frames (T, 3, h, w) in [0, 1], RGB.
    """
    scale, size = degradation.scale, gt_size // degradation.scale
    spans = []
    for firsts, length in zip(zip(*corners, strict=True), images[0].shape[:2], strict=True):
        room = min(firsts) // scale, (length - max(firsts) - gt_size) // scale
        before, after = _draw_margins(degradation.margin, *room)
        spans.append((before, before + size + after))
    (above, height), (before, width) = spans
    regions = [
        crop_frames([image], top - above * scale, left - before * scale, height * scale, width * scale)
        for image, (top, left) in zip(images, corners, strict=True)
    ]
    chain = degradation.draw(random, num_frames=len(images))
    lq = chain(to_float(torch.cat(regions)))
    return lq[..., above : above + size, before : before + size]


def _draw_margins(margin: int, room_before: int, room_after: int) -> tuple[int, int]:
    """Randomly choose how many pixels of context to include on each side of a crop along one axis.

    The two margins add up to ``2 * margin`` pixels if the image is large enough.
    """
    before = min(random.randint(margin // 2, margin + margin // 2), room_before)
    after = min(2 * margin - before, room_after)
    return min(2 * margin - after, room_before), after


def to_float(frames: Tensor) -> Tensor:
    """Convert uint8 frames to floats in [0, 1]. Floating-point frames are returned unchanged."""
    return frames.float().div_(255) if frames.dtype == torch.uint8 else frames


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
