"""Layers, input checks and tensor helpers that several generators share.

Shape legend: B batch size, T frames per clip, C channels, h, w size of the low-quality frames, s scale factor.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.core.errors import InvalidValueError

_LAYOUTS = {4: 'frames (B, C, h, w)', 5: 'clips (B, T, C, h, w)'}
_CUBIC = -0.75  # the parameter a of cubic convolution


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


def in_fast_format(frames: Tensor) -> Tensor:
    """Convert frames (N, C, h, w) to channels-last format, which speeds up CPU convolutions on large frames.

    The frames are returned unchanged if gradients are enabled or the device is not a CPU.
    """
    return frames if torch.is_grad_enabled() else channels_last_on_cpu(frames)


def channels_last_on_cpu(frames: Tensor) -> Tensor:
    """Convert frames (N, C, h, w) to channels-last format on a CPU. Several GPU kernels are wrong in that format."""
    return frames.contiguous(memory_format=torch.channels_last) if frames.is_cpu else frames


def convert_to_channels_last(net: nn.Module) -> None:
    """Convert a network's weights, and therefore its features, to channels-last format for training.

    On a GPU, ``nn.AvgPool2d`` layers with padding, as in EDVR's TSA fusion, still receive the default format. Their
    channels-last gradient is wrong on CUDA up to PyTorch 2.13 (pytorch/pytorch#188344).
    """
    for tensor in (*net.parameters(), *net.buffers()):
        if tensor.ndim == 4:  # Module.to fails for 3-D convolutions
            tensor.data = tensor.data.to(memory_format=torch.channels_last)
    for layer in net.modules():
        if isinstance(layer, nn.AvgPool2d) and layer.padding not in (0, (0, 0)) and not hasattr(layer, '_dlvr_hook'):
            layer.register_forward_pre_hook(_default_format_on_gpu)
            vars(layer)['_dlvr_hook'] = True


def _default_format_on_gpu(layer: nn.Module, inputs: tuple[Tensor, ...]) -> tuple[Tensor, ...]:
    # Unlike contiguous(), clone() also resets the strides of a single channel.
    return tuple(each if each.is_cpu else each.clone(memory_format=torch.contiguous_format) for each in inputs)


def restore_by_steps(
    step: Callable[[Tensor, Any], tuple[Tensor, Any]], inputs: Iterable[Tensor], state: Any = None
) -> Tensor:
    """Restore a clip frame by frame, passing the state from each step to the next.

    Args:
        step: Function that takes one input and the state (None for the first frame), and returns the restored frame
            (B, C, H, W) and the new state.
        inputs: The T step inputs in temporal order, either frames (B, C, h, w) or windows.
        state: Initial state.

    Returns:
        Restored frames (B, T, C, H, W).
    """
    restored = []
    for each in inputs:
        result, state = step(each, state)
        restored.append(result)
    return torch.stack(restored, dim=1)


class TopLeftBicubic(nn.Module):
    """Bicubic upsampling that maps input pixel i to output pixel s * i instead of the center of an s x s block.

    Args:
        factor: Scale factor s.
        is_saved: Whether to include the filter weights, ``kernels`` (s, 4), in the state dict, as TecoGAN-PyTorch does.

    Source: Keys, Cubic convolution interpolation for digital image processing, with a = -0.75; ``resize_bicubic`` of
        TensorFlow 1.
    """

    kernels: Tensor

    def __init__(self, factor: int, *, is_saved: bool = True) -> None:
        super().__init__()
        self.factor = factor
        self.register_buffer('kernels', _cubic_taps(factor), persistent=is_saved)

    def forward(self, frames: Tensor) -> Tensor:
        """Upsample frames from (B, C, h, w) to (B, C, s * h, s * w)."""
        padded = F.pad(frames, (1, 2, 1, 2), mode='replicate')
        kernels = self.kernels.to(frames.dtype)
        both = torch.einsum('iy,jx->ijyx', kernels, kernels).flatten(0, 1)  # (s * s, 4, 4)
        phases = F.conv2d(padded.flatten(0, 1).unsqueeze(1), both.unsqueeze(1))  # (B * C, s * s, h, w)
        larger = F.pixel_shuffle(phases, self.factor)  # (B * C, 1, s * h, s * w)
        return larger.reshape(*frames.shape[:2], *larger.shape[-2:])


def _cubic_taps(factor: int) -> Tensor:
    """Return bicubic interpolation weights of shape (factor, 4), with one 4-tap filter per subpixel offset."""
    phase = torch.arange(factor, dtype=torch.float64)[:, None] / factor
    distance = (phase - torch.arange(-1, 3)).abs()
    near = (_CUBIC + 2) * distance**3 - (_CUBIC + 3) * distance**2 + 1
    far = _CUBIC * (distance**3 - 5 * distance**2 + 8 * distance - 4)
    return torch.where(distance <= 1, near, far).float()


def top_left_bilinear(frames: Tensor, factor: int) -> Tensor:
    """Upsample frames (B, C, h, w) bilinearly to (B, C, s * h, s * w), mapping input pixel i to output pixel s * i.

    Source: ``resize_bilinear`` of TensorFlow 1 without ``align_corners``.

    >>> top_left_bilinear(torch.tensor([[[[0.0, 4.0]]]]), 2)[0, 0, 0].tolist()
    [0.0, 2.0, 4.0, 4.0]
    """
    height, width = frames.shape[-2:]
    # With one extra row and column, the input and output grids coincide at both ends.
    padded = F.pad(frames, (0, 1, 0, 1), mode='replicate')
    size = (factor * height + 1, factor * width + 1)
    return F.interpolate(padded, size=size, mode='bilinear', align_corners=True)[..., :-1, :-1]


class ZeroPreservingBlock(nn.Module):
    """Residual block that maps zero input to zero output, even though its first convolution has a bias."""

    def __init__(self, num_feat: int) -> None:
        super().__init__()
        self.conv1 = nn.Conv2d(num_feat, num_feat, 3, 1, 1)
        self.conv2 = nn.Conv2d(num_feat, num_feat, 3, 1, 1, bias=False)

    def forward(self, features: Tensor) -> Tensor:
        """Return refined features with the shape of the input, (B, num_feat, h, w)."""
        assert self.conv1.bias is not None
        hidden, offset = F.relu_(self.conv1(features)), F.relu(self.conv1.bias).view(-1, 1, 1)
        # In-place subtraction saves memory, but would break the backward pass and round differently under autocast.
        hidden = hidden - offset if hidden.requires_grad or hidden.dtype != offset.dtype else hidden.sub_(offset)
        refined: Tensor = features + self.conv2(hidden)
        return refined
