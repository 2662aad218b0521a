"""Contact sheets for visually inspecting training samples."""

from collections.abc import Sequence
from typing import Any

import cv2
import numpy as np
from torch import Tensor

from dlvr_plugin.data.clips.images import draw_label, line_up
from dlvr_plugin.data.degradations import to_images

_GAP, _PAPER = 6, 255


def draw_contact_sheet(samples: Sequence[dict[str, Any]]) -> np.ndarray:
    """Draw ``ClipDataset`` samples stacked vertically, with the low-quality frames above the ground truth.

    Time runs from left to right. Low-quality frames are upscaled to the ground-truth size with nearest-neighbor
    interpolation.
    """
    return _stack([_draw_sample(sample) for sample in samples])


def _draw_sample(sample: dict[str, Any]) -> np.ndarray:
    lq, gt = sample['lq'], sample['gt']
    size = (gt.shape[-1], gt.shape[-2])
    lq_images = [cv2.resize(image, size, interpolation=cv2.INTER_NEAREST) for image in _to_bgr(lq)]
    gt_images = _to_bgr(gt if gt.dim() == 4 else gt[None])
    if len(gt_images) < len(lq_images):  # only the center frame has ground truth
        blank = np.full_like(gt_images[0], _PAPER)
        before = (len(lq_images) - len(gt_images)) // 2
        gt_images = [blank] * before + gt_images + [blank] * (len(lq_images) - len(gt_images) - before)
    label = (
        f'{sample["key"]}: LQ {lq.shape[-2]}x{lq.shape[-1]} above, GT {gt.shape[-2]}x{gt.shape[-1]} below, '
        f'{len(lq_images)} frames'
    )
    return _stack([draw_label(label), line_up(lq_images), line_up(gt_images)])


def _to_bgr(frames: Tensor) -> list[np.ndarray]:
    return to_images(frames.clamp(0, 1).flip(1))


def _stack(images: Sequence[np.ndarray]) -> np.ndarray:
    """Stack images of different widths vertically."""
    width = max(image.shape[1] for image in images) + 2 * _GAP
    lines = []
    for image in images:
        line = np.full((image.shape[0] + _GAP, width, 3), _PAPER, np.uint8)
        line[: image.shape[0], _GAP : _GAP + image.shape[1]] = image
        lines.append(line)
    return np.vstack(lines)
