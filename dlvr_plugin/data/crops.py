"""Crops of clips, and their low-quality versions without the rest of the frames.

Shape legend: T frames of a sample, H, W size of whole images, h, w of the low-quality crop.
"""

import random

import cv2
import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.clips.lmdb_records import prefetch
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.degradations import Degradation
from dlvr_plugin.data.realistic import RealisticDegradation

Corner = tuple[int, int]  # top left pixel of a crop


def check_scale(where: str, lq: np.ndarray, gt: np.ndarray, scale: int) -> None:
    """Demand of a low-quality image and its ground truth that their sizes have a factor between them.

    Raises:
        DataError: They have another one, or none.
    """
    lq_size, gt_size = lq.shape[:2], gt.shape[:2]
    if tuple(side // scale for side in gt_size) != lq_size:
        raise DataError(
            f'{where}: LQ frames are {lq_size[0]}x{lq_size[1]} pixels (h x w), GT frames {gt_size[0]}x{gt_size[1]}, '
            f'which is not scale {scale} times as much. Set scale, or fix the clip.'
        )


def crop_frames(images: list[np.ndarray], top: int, left: int, height: int, width: int) -> Tensor:
    """Crop images (H, W, 3), BGR, uint8, to frames (T, 3, height, width), RGB, uint8."""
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
    """Degrade just what the low-quality crop depends on, as if from whole images (H, W, 3), BGR, uint8.

    Each low-quality frame is made of those of the images that its row of ``windows`` (T, N) names. Where the corner is
    no multiple of the scale, low-quality pixels lie between those of the whole frames.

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
    """Degrade the crops (gt_size, gt_size) of a clip's images, and what lies around them, as a clip of their own.

    What is done is drawn from the module ``random``, and so is how much of the surroundings lies on which side, so that
    the blocks of codecs fall anywhere in the crops.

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
    """Return how many pixels to take on both sides, twice the margin in all where there is room for that."""
    before = min(random.randint(margin // 2, margin + margin // 2), room_before)
    after = min(2 * margin - before, room_after)
    return min(2 * margin - after, room_before), after


def to_float(frames: Tensor) -> Tensor:
    """Return frames, uint8 or in [0, 1], as floats in [0, 1]."""
    return frames.float().div_(255) if frames.dtype == torch.uint8 else frames
