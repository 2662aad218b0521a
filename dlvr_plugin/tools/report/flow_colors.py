"""Optical flow visualization: hue encodes the direction and saturation encodes the magnitude."""

import cv2
import numpy as np


def color_flow(flow: np.ndarray, max_length: float) -> np.ndarray:
    """Convert optical flow to a color image, using ``mmcv.flow2rgb`` if mmcv is installed and an HSV wheel otherwise.

    The positive magnitude of ``max_length`` pixels maps to full saturation. Larger magnitudes are clipped.

    Returns:
        A uint8 RGB image of shape (h, w, 3). Static regions are white.
    """
    length = np.linalg.norm(flow, axis=-1, keepdims=True)
    unit = flow / np.maximum(length, max_length)
    try:
        from mmcv import flow2rgb  # imported lazily because it takes seconds
    except ImportError:
        return _color_by_hsv(unit)
    # mmcv normalizes by the longest vector in the image, so append a temporary row of unit vectors to fix the scale.
    # The real vectors are kept just below 1, because mmcv darkens any vector that rounds to more than 1.
    longest = np.broadcast_to(np.array([1, 0], np.float32), (1, unit.shape[1], 2))
    colors = flow2rgb(np.concatenate([unit * 0.9999, longest]))[:-1]
    return np.round(colors * 255).astype(np.uint8)


def draw_color_wheel(size: int) -> np.ndarray:
    """Draw the flow color wheel as a uint8 RGB image of shape (size, size, 3).

    Each pixel has the color of the flow vector from the center to that pixel. The rim corresponds to the maximum
    magnitude, and the area outside the wheel is white.
    """
    side = np.linspace(-1, 1, size, dtype=np.float32)
    flow = np.stack(np.meshgrid(side, side), axis=-1)
    wheel = color_flow(flow, 1.0)
    wheel[np.linalg.norm(flow, axis=-1) > 1] = 255
    return wheel


def _color_by_hsv(unit: np.ndarray) -> np.ndarray:
    """Convert normalized flow (magnitude at most 1) to RGB with an HSV color wheel."""
    hue = np.degrees(np.arctan2(unit[..., 1], unit[..., 0])) % 360
    saturation = np.minimum(np.linalg.norm(unit, axis=-1), 1)
    hsv = np.stack([hue, saturation, np.ones_like(hue)], axis=-1).astype(np.float32)
    return np.round(cv2.cvtColor(hsv, cv2.COLOR_HSV2RGB) * 255).astype(np.uint8)
