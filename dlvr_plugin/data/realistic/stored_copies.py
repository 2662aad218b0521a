"""Offline generation of realistically degraded dataset copies.

The degradation parameters are sampled once per clip, and the frames are processed in chunks.
"""

import math
import random
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

import cv2
import numpy as np
import torch

from dlvr_plugin.data.degradations import to_frames, to_images
from dlvr_plugin.data.realistic.degradation import Chain, RealisticDegradation

_LONGEST_RUN, _SHORTEST_RUN = 24, 6
_MAX_PIXELS = 2**24  # per run: 200 MB as float32 RGB, and a chain holds a few such tensors at a time


@dataclass(frozen=True, kw_only=True)
class StoredCopy:
    """Applies seeded random degradations to clips to generate a reproducible low-quality copy of a dataset."""

    degradation: RealisticDegradation  # the ranges from which each clip's degradation is sampled
    seed: int = 0
    copy: int = 0  # index of the copy; each copy is sampled independently

    @property
    def scale(self) -> int:
        """The downsampling factor."""
        return self.degradation.scale

    def run_length(self, num_frames: int, size: tuple[int, int]) -> int:
        """Return the chunk size, in frames, for degrading a clip of the given length and resolution.

        Clips are split into chunks of roughly equal length, with shorter chunks at higher resolutions to limit memory
        use. Chunking does not affect the noise or the degradation parameters, but video compression starts each chunk
        with a key frame.
        """
        most = min(max(_MAX_PIXELS // (size[0] * size[1]), _SHORTEST_RUN), _LONGEST_RUN)
        return math.ceil(num_frames / math.ceil(num_frames / most))

    def draw(self, clip: str, num_frames: int) -> Chain:
        """Sample the degradation chain for a clip."""
        return self.degradation.draw(random.Random(f'{self.seed} {self.copy} {clip}'), num_frames=num_frames)

    def __call__(self, images: Sequence[np.ndarray], *, clip: str, first: int, num_frames: int) -> list[np.ndarray]:
        """Degrade a chunk of consecutive frames, after cropping the bottom and right edges to a multiple of the scale.

        ``images`` are (H, W, 3), uint8 BGR, and start at index ``first`` of a clip with ``num_frames`` frames.
        """
        with _one_thread():
            frames = to_frames(images, self.scale).flip(1)  # BGR -> RGB
            degraded = self.draw(clip, num_frames)(frames, first=first)
        return [cv2.cvtColor(image, cv2.COLOR_RGB2BGR) for image in to_images(degraded)]


@contextmanager
def _one_thread() -> Iterator[None]:
    """Temporarily limit PyTorch to one thread, so that results are identical in the main and worker processes.

    Multithreaded reductions can produce slightly different floating-point results.
    """
    number = torch.get_num_threads()
    torch.set_num_threads(1)
    try:
        yield
    finally:
        torch.set_num_threads(number)
