"""Pads low-quality frames to a shape that a network accepts, and crops its output accordingly.

Shapes: B is the batch size, T the number of frames, C the number of channels, and (h, w) the low-quality frame size.
"""

import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.archs.spec import NetworkSpec
from dlvr_plugin.core.errors import DataError


def fit_frames(frames: Tensor, spec: NetworkSpec, *, where: str) -> Tensor:
    """Reshape and pad frames (B, C, h, w) or (B, T, C, h, w) to match the input shape that a network expects.

    For single-image networks, only the center frame of a temporal window is kept. Unsupported heights and widths are
    reflection-padded at the bottom and right, leaving the original pixels unchanged. ``where`` names the input in error
    messages.

    Raises:
        DataError: The clip is too short for the network, or the window has the wrong length.
    """
    if spec.takes == 'frame' and frames.dim() == 5:
        frames = frames[:, frames.shape[1] // 2]
    elif spec.takes != 'frame' and frames.dim() == 4:
        frames = frames.unsqueeze(1)
    if spec.takes == 'window' and spec.num_frame not in (None, frames.shape[1]):
        raise DataError(f'{where}: {spec.arch} expects windows of {spec.num_frame} frames, got {frames.shape[1]}.')
    if spec.takes == 'clip' and frames.shape[1] < spec.min_frames:
        raise DataError(
            f'{where} has {frames.shape[1]} frames, but {spec.arch} requires at least {spec.min_frames}. Exclude the '
            'clip, or use another network.'
        )
    return pad_frames(frames, spec)


def pad_frames(frames: Tensor, spec: NetworkSpec) -> Tensor:
    """Reflection-pad frames (..., h, w) at the bottom and right to a size that the network accepts."""
    for dim in (-2, -1):
        length = frames.shape[dim]
        if spec.padded(length) != length:
            positions = np.pad(np.arange(length), (0, spec.padded(length) - length), 'reflect')
            frames = frames.index_select(dim, torch.from_numpy(positions).to(frames.device))
    return frames


def crop_result(result: Tensor, *, padded: tuple[int, int], original: tuple[int, int]) -> Tensor:
    """Crop a network output (..., H, W) to the region that corresponds to the unpadded input of size (h, w)."""
    (height, width), scale = original, result.shape[-2] // padded[0]
    return result if padded == original else result[..., : height * scale, : width * scale]
