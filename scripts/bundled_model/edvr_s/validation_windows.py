"""Scores a generator on real video that is neither in its training data nor in a test set."""

from collections.abc import Callable, Mapping
from pathlib import Path

import numpy as np
import torch
from torch import Tensor
from training_windows import CENTER, NUM_FRAME, Task, downscale, read_clips, to_frames

from dlvr_plugin.ops.resize import round_to_eight_bits

HEADER = 'run,iterations,cpu_minutes,clip,psnr,psnr_center_repeated\n'
_BORDER = 8
_MULTIPLE = 16  # of EDVR's output size


def _frames(clip: np.ndarray) -> Tensor:
    height, width = (side - side % _MULTIPLE for side in clip.shape[1:3])
    return to_frames(clip[:, :height, :width])


def validation_windows(root: Path, task: Task) -> dict[str, tuple[Tensor, Tensor]]:
    """Return the input window (5, 3, h, w) and the ground truth of its center frame, by name."""
    if task == 'sr':
        clips = {name: _frames(clip) for name, clip in read_clips(root / 'val').items()}
        return {name: (downscale(clip), clip[CENTER]) for name, clip in clips.items()}
    windows, sharp = {}, read_clips(root / 'real')
    for name, clip in read_clips(root / 'val_blurred').items():
        pairs = zip(_frames(clip).split(NUM_FRAME), _frames(sharp[name])[CENTER::NUM_FRAME], strict=True)
        windows |= {f'{name}_{index}': pair for index, pair in enumerate(pairs)}
    for name, clip in read_clips(root / 'val_240fps').items():
        height, width = clip.shape[1:3]
        # The rest of the frame is mostly plain floor.
        exposures = _frames(clip[:, : height // 2, width // 2 :]).unflatten(0, (NUM_FRAME, -1))
        windows[name] = round_to_eight_bits(exposures.mean(1)), exposures[CENTER, exposures.shape[1] // 2].clone()
    return windows


@torch.no_grad()
def score_windows(
    restore: Callable[[Tensor], Tensor], windows: Mapping[str, tuple[Tensor, Tensor]]
) -> dict[str, tuple[float, float]]:
    """Return the RGB PSNR of each window with its neighbors, and with the center frame repeated in their place."""

    def psnr(window: Tensor, truth: Tensor) -> float:
        output = restore(window[None])[0].cpu()
        error = round_to_eight_bits(output[CENTER] if output.ndim == 4 else output) - truth
        return -10 * error[:, _BORDER:-_BORDER, _BORDER:-_BORDER].square().mean().log10().item()

    return {name: (psnr(lq, gt), psnr(lq[[CENTER] * NUM_FRAME], gt)) for name, (lq, gt) in windows.items()}


def format_scores(run: str, scores: Mapping[str, tuple[float, float]], iterations: int = 0, minutes: float = 0) -> str:
    """Return the CSV rows that follow ``HEADER``."""
    return ''.join(f'{run},{iterations},{minutes:.1f},{clip},{a:.3f},{b:.3f}\n' for clip, (a, b) in scores.items())
