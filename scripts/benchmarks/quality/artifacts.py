"""Measures of artifacts that LPIPS and DISTS reward or do not detect."""

import itertools
from collections.abc import Iterable
from statistics import fmean

import cv2
import numpy as np
from numpy.lib.stride_tricks import sliding_window_view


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


def overshoot(image: np.ndarray, reference: np.ndarray) -> float:
    """Return the gain of an image over a pixel-loss result, in the band with periods of 2.7 to 4 pixels.

    Real detail is uncorrelated with the prediction of a pixel-loss model, so the gain should be 1. A higher gain means
    that the predictable edges are oversharpened, which looks painted. The result is NaN if the reference is flat.
    """
    height, width = image.shape[:2]
    frequency = np.hypot(np.fft.fftfreq(height)[:, None], np.fft.fftfreq(width))
    band, window = (frequency >= 1 / 4) & (frequency <= 1 / 2.7), np.outer(np.hanning(height), np.hanning(width))
    found, base = (np.fft.fft2((each - each.mean()) * window)[band] for each in map(_gray, (image, reference)))
    return float(np.vdot(base, found).real / energy) if (energy := np.vdot(base, base).real) > 1e-3 else float('nan')


def aliasing(images: Iterable[np.ndarray], scale: int) -> float:
    """Return how much of the detail in BGR uint8 images is a mirrored copy of other frequencies, from 0 to 1.

    This is the RMS correlation between frequencies that the input's pixel grid confuses. Such detail does not move with
    the scene. A generator can have a low mosaic score and still draw it. Few or small images raise the result,
    so compare it with the starting model's.
    """
    step, sums = 4, 0
    shifts = list(itertools.product(range(0, step * scale, step), repeat=2))
    for image in images:
        spectra = _tile_spectra(image, step * scale)
        spectra /= np.sqrt(np.mean(np.abs(spectra) ** 2, (1, 2), keepdims=True) + 1)  # or a few edges would dominate
        sums = sums + np.stack([(spectra * np.roll(spectra, each, (1, 2)).conj()).sum(0) for each in shifts])
    power = sums[0].real + 1e-12
    products = np.stack([power * np.roll(power, each, (0, 1)) for each in shifts[1:]])
    return float(np.sqrt(np.mean(np.abs(sums[1:]) ** 2 / products)))


def coarse_contrast(image: np.ndarray, truth: np.ndarray) -> float:
    """Return the amplitude of a BGR uint8 image from 0.06 to 0.1 cycles per pixel, relative to the ground truth's."""
    size = min(64, *truth.shape[:2])
    frequency = np.hypot(np.fft.fftfreq(size)[:, None], np.fft.fftfreq(size))
    band = (frequency >= 0.06) & (frequency <= 0.1)
    found, real = (np.linalg.norm(_tile_spectra(each, size)[:, band], axis=1).mean() for each in (image, truth))
    return float((found + 1e-6) / (real + 1e-6))


def _tile_spectra(image: np.ndarray, size: int) -> np.ndarray:
    """Return the spectra (N, size, size) of the gray, half-overlapping tiles of an image."""
    tiles = sliding_window_view(_gray(image), (size, size))[:: size // 2, :: size // 2].reshape(-1, size, size)
    taper = np.hanning(size + 1)[:-1].astype(np.float32)
    return np.fft.fft2((tiles - tiles.mean((1, 2), keepdims=True)) * np.outer(taper, taper), norm='ortho')


def _gray(image: np.ndarray) -> np.ndarray:
    return cv2.cvtColor(image.astype(np.float32), cv2.COLOR_BGR2GRAY)
