"""Training windows for super-resolution and deblurring, from the virtual camera and from real clips."""

from pathlib import Path
from typing import Literal

import cv2
import numpy as np
import torch
from torch import Tensor
from virtual_camera import Layer, expose, render, sample_scene, true_flow

from dlvr_plugin.data.clips.images import decode_image
from dlvr_plugin.ops.resize import bicubic_downsample, round_to_eight_bits

Task = Literal['sr', 'deblur']
NUM_FRAME, CENTER = 5, 2
SCALE = 4  # of super-resolution, and of EDVR's features in both tasks
_TIMES = range(-CENTER, CENTER + 1)
_REAL, _UNRELATED, _SOFT = 0.15, 0.05, 0.1  # probabilities of a real clip, a cut, and motion blur in the ground truth


def read_images(folder: Path) -> list[np.ndarray]:
    """Return the PNG files of a folder as RGB (h, w, 3), uint8."""
    files = sorted(folder.glob('[!.]*.png'))
    return [cv2.cvtColor(decode_image(file.read_bytes(), str(file)), cv2.COLOR_BGR2RGB) for file in files]


def read_clips(folder: Path) -> dict[str, np.ndarray]:
    """Return each subfolder as a clip (T, h, w, 3)."""
    return {clip.name: np.stack(read_images(clip)) for clip in sorted(folder.glob('[!.]*'))}


def to_frames(clip: np.ndarray) -> Tensor:
    """Convert a uint8 clip (T, h, w, 3) to frames (T, 3, h, w) in [0, 1]."""
    return torch.from_numpy(clip.transpose(0, 3, 1, 2).copy()) / 255


def downscale(frames: Tensor) -> Tensor:
    """Return the 8-bit inputs of super-resolution."""
    return round_to_eight_bits(bicubic_downsample(frames, SCALE))


class TrainingWindows:
    """Samples five frames of ``size`` pixels, with the keys ``lq``, ``gt`` and ``flow``.

    ``flow`` (T, 2, size / 4, size / 4) is the vertical and horizontal motion from the center frame to each frame, at a
    quarter of the resolution. It is NaN if the motion is unknown or leaves the frame.
    """

    def __init__(self, root: Path, task: Task, size: int, typical_speed: float) -> None:
        self.task, self.size, self.typical_speed = task, size, typical_speed
        self.photos = read_images(root / 'train') + read_images(root / 'coco')
        large = [each for each in self.photos if min(each.shape[:2]) >= 400]
        self.photos += [cv2.resize(each, None, fx=0.6, fy=0.6, interpolation=cv2.INTER_AREA) for each in large]
        # Large and detailed photographs are chosen more often.
        detail = np.cbrt([np.abs(cv2.Laplacian(each, cv2.CV_16S)).sum(dtype=float) for each in self.photos])
        self.chances = detail / detail.sum()
        sharp = read_clips(root / 'real')
        inputs = read_clips(root / 'blurred') if task == 'deblur' else sharp
        self.pairs = [(clip, sharp[name]) for name, clip in inputs.items()]

    def sample(self, rng: np.random.Generator) -> dict[str, Tensor]:
        """Return one window, which depends only on the state of ``rng``."""
        inputs, truth, flow = self._crop_real(rng) if rng.random() < _REAL else self._film(rng)
        if rng.random() < _UNRELATED:
            cut = ([0], [0, 1], [3, 4], [4], [1], [3])[rng.integers(6)]
            other_inputs, other_truth, _ = self._film(rng)
            inputs[cut], truth[cut], flow[cut] = other_inputs[cut], other_truth[cut], np.nan
        lq, gt = to_frames(inputs), to_frames(truth)
        motion = torch.from_numpy(np.stack([flow.imag, flow.real], 1))
        side = motion.shape[-1]
        target = motion + torch.from_numpy(np.indices((side, side)))
        motion = motion.where(((target > -1) & (target < side)).all(1, keepdim=True), torch.nan)
        for axis in (0, 1):
            if rng.random() < 0.5:
                lq, gt, motion = (each.flip(2 + axis) for each in (lq, gt, motion))
                motion[:, axis] *= -1
        if rng.random() < 0.5:
            lq, gt, motion = lq.mT, gt.mT, motion.mT.flip(1)
        if rng.random() < 0.3:
            order = rng.permutation(3)
            lq, gt = lq[:, order], gt[:, order]
        return {'lq': downscale(lq) if self.task == 'sr' else lq, 'gt': gt, 'flow': motion}

    def sample_clean(self, rng: np.random.Generator, num_frame: int) -> np.ndarray:
        """Return ground truth (T, size, size, 3) without the noise, cuts and blur that ``sample`` adds."""
        if rng.random() < _REAL:
            return self._crop_real(rng, num_frame)[1]
        layers = self._sample_scene(rng)
        return np.stack([render(layers, self.size, time - num_frame // 2) for time in range(num_frame)])

    def _sample_scene(self, rng: np.random.Generator) -> list[Layer]:
        def pick_photo() -> np.ndarray:
            return self.photos[rng.choice(len(self.photos), p=self.chances)]

        return sample_scene(pick_photo, self.size, self.typical_speed, rng)

    def _film(self, rng: np.random.Generator) -> tuple[np.ndarray, ...]:
        layers = self._sample_scene(rng)
        shutter = rng.uniform(0.5, 1) if self.task == 'deblur' else rng.uniform(0, 0.5) * (rng.random() < _SOFT)
        inputs = np.stack([expose(layers, self.size, time, shutter) for time in _TIMES])
        truth = np.stack([render(layers, self.size, time) for time in _TIMES]) if self.task == 'deblur' else inputs
        if rng.random() < 0.5:  # real neighbors never match exactly
            noise = rng.standard_normal((*inputs.shape[:3], 1), np.float32) * rng.uniform(0, 1.5)
            gain = rng.normal(1, 0.005, (NUM_FRAME, 1, 1, 1)).astype(np.float32)
            inputs, truth = (np.rint(x).clip(0, 255).astype(np.uint8) for x in (inputs * gain + noise, truth * gain))
        return inputs, truth, true_flow(layers, self.size, _TIMES, SCALE)

    def _crop_real(self, rng: np.random.Generator, num_frame: int = NUM_FRAME) -> tuple[np.ndarray, ...]:
        pairs = [each for each in self.pairs if len(each[0]) >= num_frame]
        pair, size, order = pairs[rng.integers(len(pairs))], self.size, rng.choice([1, -1])
        start, top, left = rng.integers(np.array(pair[0].shape[:3]) - (num_frame, size, size) + 1)
        crops = (each[start : start + num_frame, top : top + size, left : left + size][::order].copy() for each in pair)
        return *crops, np.full((num_frame, size // SCALE, size // SCALE), np.nan, np.complex64)
