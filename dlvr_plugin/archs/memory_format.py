"""Helper for selecting the fastest tensor memory format for CPU convolutions."""

import torch
from torch import Tensor


def in_fast_format(frames: Tensor) -> Tensor:
    """Convert frames (N, C, h, w) to channels-last format, which speeds up CPU convolutions on large frames.

    The frames are returned unchanged if gradients are enabled or the device is not a CPU.
    """
    if frames.device.type != 'cpu' or torch.is_grad_enabled():
        return frames
    return frames.contiguous(memory_format=torch.channels_last)
