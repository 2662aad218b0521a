"""Building blocks for animations of consecutive frames. Images are uint8 arrays (h, w, 3)."""

from collections.abc import Iterable, Sequence
from pathlib import Path

import cv2
import numpy as np
from PIL import Image

from dlvr_plugin.data.clips.images import draw_label

_ZOOM = 2


def tracked_crops(frames: Sequence[np.ndarray], truth: Sequence[np.ndarray], region: tuple[slice, slice]) -> np.ndarray:
    """Magnify a region of the middle frame in all frames. The crop follows its motion in the ground truth."""
    template = truth[len(truth) // 2][region]
    height, width = template.shape[:2]
    corners = (cv2.minMaxLoc(cv2.matchTemplate(each, template, cv2.TM_SQDIFF))[2] for each in truth)
    crops = [each[y : y + height, x : x + width] for each, (x, y) in zip(frames, corners, strict=True)]
    return np.stack(crops).repeat(_ZOOM, 1).repeat(_ZOOM, 2)


def below_label(title: str, images: np.ndarray) -> list[np.ndarray]:
    """Put the same label above each image."""
    label = draw_label(title, 26)
    label = np.pad(label, ((0, 0), (0, images.shape[2] - label.shape[1]), (0, 0)), 'edge')
    return [np.vstack((label, each)) for each in images]


def write_animation(file: Path, images: Iterable[np.ndarray]) -> None:
    """Write BGR images as an animation that plays forward and then backward."""
    first, *rest = (Image.fromarray(each[..., ::-1]) for each in images)
    first.save(file, save_all=True, append_images=rest + rest[-2::-1], duration=160, loop=0, quality=88)
