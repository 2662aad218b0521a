"""Shape checks for network inputs and recurrent states, and padding to a supported frame size.

Shape legend: B batch size, T frames per clip, C channels, h, w size of the low-quality frames.
"""

from collections.abc import Mapping, Sequence

import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError

_LAYOUTS = {4: 'frames (B, C, h, w)', 5: 'clips (B, T, C, h, w)'}


def check_frames(
    network: str, frames: Tensor, *, dims: int, channels: int, smallest: int = 1, num_frame: int | None = None
) -> None:
    """Raise InvalidValueError if a tensor has a shape that the network does not support.

    Args:
        network: Network name for the error message.
        frames: Frames (B, C, h, w) or (B, T, C, h, w).
        dims: Expected number of dimensions: 4 for single frames, 5 for clips and windows.
        channels: Expected number of channels C.
        smallest: Minimum height and width.
        num_frame: Expected T for a sliding-window network. None accepts any non-empty clip.
    """
    shape = tuple(frames.shape)
    if frames.dim() != dims:
        raise InvalidValueError(f'{network} expects {_LAYOUTS[dims]}, got {frames.dim()} dimensions: {shape}.')
    if shape[-3] != channels:
        raise InvalidValueError(
            f'{network} expects {channels}-channel frames, got {shape[-3]} channel(s) in shape {shape}. Set num_in_ch '
            'if the network supports it, or convert the frames.'
        )
    if min(shape[-2:]) < smallest:
        raise InvalidValueError(
            f'{network} requires frames of at least {smallest}x{smallest} pixels, got {shape[-2]}x{shape[-1]}. Use '
            'larger frames or pad them.'
        )
    if dims == 5 and num_frame is not None and shape[1] != num_frame:
        raise InvalidValueError(
            f'{network} expects windows of {num_frame} frames, got {shape[1]} in shape {shape}. At the start and end '
            'of a clip, repeat frames to fill the window.'
        )
    if dims == 5 and shape[1] == 0:
        raise InvalidValueError(f'{network} requires at least 1 frame, got an empty clip of shape {shape}.')


def check_state(network: str, state: Mapping[str, Tensor], shapes: Mapping[str, Sequence[int]]) -> None:
    """Raise InvalidValueError if a recurrent state does not have the ``shapes`` that the current frame requires.

    Such a state belongs to a different clip. ``network`` is the name for the error message.
    """
    for name, shape in shapes.items():
        if tuple(state[name].shape) != tuple(shape):
            raise InvalidValueError(
                f'{network}: expected state.{name} to have shape {tuple(shape)}, got {tuple(state[name].shape)}. The '
                'recurrent state cannot be reused across clips. Pass state=None to start a new clip.'
            )


def pad_sides(frames: Tensor, multiple: int, mode: str = 'replicate') -> Tensor:
    """Pad frames (B, C, h, w) at the bottom and right so that the height and width are divisible by ``multiple``.

    The mode 'replicate' repeats the border pixels, and 'constant' pads with zeros.
    """
    below, right = (-side % multiple for side in frames.shape[-2:])
    return F.pad(frames, (0, right, 0, below), mode=mode) if below or right else frames
