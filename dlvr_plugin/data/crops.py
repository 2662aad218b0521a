"""Utilities for cropping clips and for degrading a crop without processing the full frames.

Shapes: T is the number of frames per sample, H and W are the full image size, and h and w are the low-quality crop
size.
"""

import random

import cv2
import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.lmdb_records import prefetch
from dlvr_plugin.data.degradations import Degradation
from dlvr_plugin.data.realistic import RealisticDegradation

Corner = tuple[int, int]  # top-left pixel of a crop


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
