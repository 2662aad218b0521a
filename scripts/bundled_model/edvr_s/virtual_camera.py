"""Films photographs as layers that pan, shake, zoom, rotate and hide each other.

Time is measured in frames, and is 0 at the center frame. Points are (x, y) in ground-truth pixels.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import cv2
import numpy as np

MAX_SPEED = 40  # pixels per frame
_MAX_SUBFRAMES = 25
_SUBPIXEL_BITS = 6
_GAMMA = 2.2
_TO_LINEAR = np.linspace(0, 1, 256, dtype=np.float32) ** _GAMMA


@dataclass(frozen=True)
class Layer:
    """A moving photograph. Vectors are complex numbers, so that one product both rotates and zooms.

    Attributes:
        image: The photograph (h, w, 3), uint8. It is mirrored beyond its borders.
        anchor: The point of the photograph that is at the frame's center at time 0.
        pose: The step in the photograph that corresponds to one pixel to the right at time 0.
        velocity: Pixels per frame.
        shake: Amplitude of an oscillation, in pixels.
        shake_phase: The oscillation's angular frequency per frame, and its phase at time 0.
        twist: The logarithmic zoom (real part) and the rotation in radians (imaginary part) per frame.
        outline: The corners of the visible polygon at time 0, relative to the frame's center. None fills the frame.
    """

    image: np.ndarray
    anchor: complex
    pose: complex = 1
    velocity: complex = 0
    shake: complex = 0
    shake_phase: tuple[float, float] = (0, 0)
    twist: complex = 0
    outline: np.ndarray | None = None

    def move(self, points: np.ndarray, time: float) -> np.ndarray:
        """Return the positions at ``time`` of points at time 0. Both are relative to the frame's center."""
        frequency, phase = self.shake_phase
        swing = math.sin(frequency * time + phase) - math.sin(phase)
        return points * np.exp(self.twist * time) + self.velocity * time + self.shake * swing

    def render(self, size: int, time: float, interpolation: int) -> np.ndarray:
        """Return the layer's pixels (size, size, 3), ignoring its outline."""
        origin, unit = self.move(np.array([0, 1]), time)
        step = self.pose / (unit - origin)
        corner = self.anchor - step * (origin + _center(size))
        matrix = np.array([[step.real, -step.imag, corner.real], [step.imag, step.real, corner.imag]])
        flags = interpolation | cv2.WARP_INVERSE_MAP
        return cv2.warpAffine(self.image, matrix, (size, size), flags=flags, borderMode=cv2.BORDER_REFLECT)

    def opacity(self, size: int, time: float) -> np.ndarray:
        """Return the antialiased mask (size, size) in [0, 1]."""
        if self.outline is None:
            return np.ones((size, size), np.float32)
        corners = (self.move(self.outline, time) + _center(size)) * 2**_SUBPIXEL_BITS
        polygon = np.stack([corners.real, corners.imag], 1).round().astype(np.int32)
        mask = cv2.fillPoly(np.zeros((size, size), np.uint8), [polygon], 255, cv2.LINE_AA, _SUBPIXEL_BITS)
        return mask.astype(np.float32) / 255


def _center(size: int) -> complex:
    return (size - 1) / 2 * (1 + 1j)


def render(layers: Sequence[Layer], size: int, time: float, interpolation: int = cv2.INTER_CUBIC) -> np.ndarray:
    """Return a sharp uint8 frame (size, size, 3). The first layer is the background."""
    frame = layers[0].render(size, time, interpolation)
    for layer in layers[1:]:
        opacity = layer.opacity(size, time)
        frame = cv2.blendLinear(layer.render(size, time, interpolation), frame, opacity, 1 - opacity)
    return frame


def expose(layers: Sequence[Layer], size: int, time: float, shutter: float) -> np.ndarray:
    """Return a frame with motion blur: the mean in linear light of the subframes within ``shutter`` frame intervals."""
    corners = _center(size) * np.array([1, 1j, -1, -1j])
    paths = np.array([[each.move(corners, time + shutter * part) for part in (-0.5, 0, 0.5)] for each in layers])
    count = min(math.ceil(np.abs(np.diff(paths, axis=1)).sum(1).max()), _MAX_SUBFRAMES)  # about one per pixel
    if count < 2:
        return render(layers, size, time)
    times = time + shutter * ((np.arange(count) + 0.5) / count - 0.5)
    interpolation = cv2.INTER_LINEAR if count > 6 else cv2.INTER_CUBIC  # a long blur hides the softer interpolation
    light = sum(cv2.LUT(render(layers, size, each, interpolation), _TO_LINEAR) for each in times) / count
    return (255 * light ** (1 / _GAMMA)).round().astype(np.uint8)


def true_flow(layers: Sequence[Layer], size: int, times: Sequence[float], stride: int) -> np.ndarray:
    """Return the motion (T, size / stride, size / stride) since time 0 of blocks of ``stride`` pixels, in blocks."""
    axis = np.arange(0, size, stride) + (stride - size) / 2
    points = axis + 1j * axis[:, None]
    flow = np.zeros((len(times), *points.shape), np.complex64)
    for layer in layers:
        visible = layer.opacity(size, 0)[stride // 2 :: stride, stride // 2 :: stride] > 0.5
        flow[:, visible] = [layer.move(points[visible], time) - points[visible] for time in times]
    return flow / stride


def sample_scene(
    pick_photo: Callable[[], np.ndarray], size: int, typical_speed: float, rng: np.random.Generator
) -> list[Layer]:
    """Return a background and up to two objects. ``typical_speed`` is the camera's median in pixels per frame."""

    def vector(length: float) -> complex:
        return length * np.exp(2j * np.pi * rng.random())

    def speed() -> float:
        return min(typical_speed * rng.lognormal(0, 1.2), MAX_SPEED * rng.uniform(0.5, 1))

    pan = 0 if rng.random() < 0.07 else vector(speed())  # 0 is a tripod
    shake, shake_phase = vector(abs(pan) * rng.uniform(0, 0.4)), (rng.uniform(0.5, 2.5), rng.uniform(0, 2 * np.pi))
    layers = []
    for index in range(rng.choice([1, 2, 3], p=[0.6, 0.3, 0.1])):
        image, velocity = pick_photo(), pan + (vector(speed() / 2) if index else 0)
        # Most edges in real scenes are nearly upright. A step above one pixel would alias.
        pose = rng.uniform(0.85, 1) * np.exp(1j * rng.normal(0, rng.choice([0.03, 1], p=[0.65, 0.35])))
        twist = vector(min(abs(velocity) * rng.exponential(0.004 if index else 0.0015), 0.05))
        outline = _sample_outline(size, rng) if index else None
        layers.append(
            Layer(image, _sample_anchor(image, size, rng), pose, velocity, shake, shake_phase, twist, outline)
        )
    return layers


def _sample_anchor(image: np.ndarray, size: int, rng: np.random.Generator) -> complex:
    """Return the center of the most detailed of three crops, because plain areas are easy and frequent."""
    side = min(size, *image.shape[:2])
    corners = rng.integers(np.array(image.shape[:2]) - side + 1, size=(3, 2))
    detail = [np.abs(cv2.Laplacian(image[y : y + side, x : x + side, 1], cv2.CV_16S)).sum() for y, x in corners]
    top, left = corners[np.argmax(detail)] + rng.random(2)
    return complex(left, top) + _center(side)


def _sample_outline(size: int, rng: np.random.Generator) -> np.ndarray:
    """Return a polygon that is angular or round, and compact or thin."""
    angles = np.linspace(0, 2 * np.pi, rng.choice([4, 7, 48]), endpoint=False)
    waves = sum(rng.normal(0, 0.3 / order) * np.sin(order * angles + rng.uniform(0, 7)) for order in range(1, 6))
    shape = np.exp(waves) * (np.cos(angles) + 1j * rng.uniform(0.05, 1) * np.sin(angles))
    place = complex(*rng.uniform(-0.45, 0.45, 2))
    return size * (shape * rng.uniform(0.2, 0.7) * np.exp(2j * np.pi * rng.random()) + place)
