"""Helpers that use the channels-last memory format only where it is known to be fast and correct."""

import torch
from torch import Tensor, nn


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
