"""Motion blur from camera shake.

The direction and the speed of the camera are smooth functions of time. Each frame is exposed along one section of the
resulting path, so the blur kernels of consecutive frames are similar.
"""

import math
from dataclasses import dataclass

import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.data.realistic.blur_kernels import blur
from dlvr_plugin.data.realistic.drawing import Draw, Limits
from dlvr_plugin.data.realistic.options import ShakeOptions
from dlvr_plugin.data.realistic.stages import Place

_NUM_WAVES = 2
_MAX_TURN = math.pi / 2  # largest deviation from the main direction of a clip
_SAMPLES_PER_PIXEL = 8

Waves = tuple[tuple[float, float], ...]
"""The frequency in cycles per frame and the phase of each sine wave."""


@dataclass(frozen=True, kw_only=True)
class Shake:
    """A degradation stage that blurs each frame along the path of the camera during its exposure."""

    length: Limits
    direction: float  # in radians
    turn: Waves
    speed: Waves
    change: float  # the time between two exposures; 0 gives the same kernel for all frames

    def __call__(self, frames: Tensor, place: Place) -> Tensor:
        """Blur each frame with its own kernel."""
        kernels = [self.kernel(place.first + index) for index in range(len(frames))]
        return blur(frames, torch.from_numpy(np.stack(kernels)))

    def path(self, frame: int) -> np.ndarray:
        """Return equally spaced points (N, 2) on the path as (y, x). Their mean is 0, so the frame is not shifted."""
        time, (shortest, longest) = self.change * frame, self.length
        length = shortest + (longest - shortest) * (1 + _oscillate(self.speed, np.array(time))) / 2
        count = math.ceil(_SAMPLES_PER_PIXEL * longest) + 1
        angle = self.direction + _MAX_TURN * _oscillate(self.turn, time + np.linspace(-0.5, 0.5, count))
        points = np.stack((np.sin(angle), np.cos(angle)), axis=1).cumsum(axis=0) * length / count
        return np.asarray(points - points.mean(axis=0))

    def kernel(self, frame: int) -> np.ndarray:
        """Return the float32 blur kernel (K, K) of a frame. K is the same for all frames."""
        # No point of a path is further from its mean than half its length.
        reach, points = math.ceil(self.length[1] / 2) + 1, self.path(frame)
        rows, columns = (np.maximum(1 - abs(np.arange(-reach, reach + 1) - each[:, None]), 0) for each in points.T)
        return np.asarray(rows.T @ columns / len(points), np.float32)  # bilinear weights, summed over the points


def draw_shake(options: ShakeOptions, draw: Draw) -> Shake:
    """Sample the camera movement for a clip."""
    turn, speed = (
        tuple((draw.number(options.frequency), draw.number((0, math.tau))) for _ in range(_NUM_WAVES)) for _ in range(2)
    )
    direction = draw.number((0, math.tau))
    return Shake(length=options.length, direction=direction, turn=turn, speed=speed, change=draw.change)


def _oscillate(waves: Waves, time: np.ndarray) -> np.ndarray:
    """Return the mean of the waves, which is in [-1, 1]."""
    return np.asarray(np.mean([np.sin(math.tau * frequency * time + phase) for frequency, phase in waves], axis=0))
