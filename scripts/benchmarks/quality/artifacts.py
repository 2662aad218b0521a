"""Measures of color artifacts, which LPIPS and DISTS hardly detect."""

from collections.abc import Iterable
from statistics import fmean

import cv2
import numpy as np


def chroma_noise(image: np.ndarray) -> float:
    """Return the RMS of the high-passed Cb and Cr of a BGR uint8 image, in code values. Colored specks raise it."""
    chroma = cv2.cvtColor(image.astype(np.float32), cv2.COLOR_BGR2YCrCb)[..., 1:]
    return float(np.sqrt(np.mean((chroma - cv2.GaussianBlur(chroma, (0, 0), 1.0)) ** 2)))


def color_drift(image: np.ndarray, truth: np.ndarray) -> float:
    """Return the largest difference between the channel means of two uint8 images, in code values."""
    return float(np.abs(image.mean((0, 1)) - truth.mean((0, 1))).max())


def color_scores(frames: Iterable[np.ndarray], truth: Iterable[np.ndarray]) -> dict[str, float]:
    """Return the mean color noise and cast of BGR uint8 frames, and the color noise of their ground truth."""
    values = ((chroma_noise(x), color_drift(x, y), chroma_noise(y)) for x, y in zip(frames, truth, strict=True))
    means = map(fmean, zip(*values, strict=True))
    return dict(zip(('chroma_noise', 'color_drift', 'chroma_noise_gt'), means, strict=True))
