"""Validation of the arguments of a loss call, and their conversion to the clips that the loss network T expects."""

from typing import NamedTuple

import torch
from torch import Tensor

from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError

MIN_SIZE = 17
"""The minimum frame height and width. T downsamples by a factor of 2 five times."""


class Clips(NamedTuple):
    """The arguments of a loss call as float32 clips.

    Attributes:
        output: Restored frames (B, T, C, H, W), rescaled to [0, 1].
        target: Ground truth of the same shape and scale, without a gradient.
        weight: Non-negative weights of the same shape, or None. Pixels with weight 0 have the same neutral value in
            ``output`` and ``target``.
    """

    output: Tensor
    target: Tensor
    weight: Tensor | None


def check_tensors(name: str, output: object, target: object) -> None:
    """Raise InvalidTypeError if an argument of the loss ``name`` is not a tensor, such as a list of outputs."""
    for each in (output, target):
        if not isinstance(each, Tensor):
            raise InvalidTypeError(
                f'{name} requires one tensor as the output and one as the ground truth, got {type(each).__name__}. If '
                'the generator returns several outputs, pass only the restored frames.'
            )


def check_order(name: str, output: Tensor, target: Tensor) -> None:
    """Run ``check_tensors``, and raise InvalidValueError if only the ground truth requires a gradient."""
    check_tensors(name, output, target)
    if torch.is_grad_enabled() and target.requires_grad and not output.requires_grad:
        raise InvalidValueError(
            f'The arguments of {name} appear to be swapped: only the second one requires a gradient, but only the '
            'first one gets one. Call it as criterion(output, target). If the order is right, pass target.detach().'
        )


def check_inputs(output: Tensor, target: Tensor, weight: Tensor | None, *, num_channels: int, time_dim: int) -> None:
    """Check the arguments of ``LearnedPerceptualLoss.forward``.

    Raises:
        InvalidValueError: If the arguments are swapped, or their shapes or devices differ or are not supported.
        InvalidTypeError: If an argument is not a real tensor.
    """
    for name, each in {'output': output, 'target': target, 'weight': target if weight is None else weight}.items():
        if not isinstance(each, Tensor) or each.is_complex():
            kind = each.dtype if isinstance(each, Tensor) else type(each).__name__
            raise InvalidTypeError(f'{name} must be a tensor of real values, got {kind}.')
        if each.device != output.device:
            raise InvalidValueError(f'{name} is on {each.device}, but output is on {output.device}. Use one device.')
    check_order('LearnedPerceptualLoss', output, target)
    shape = tuple(output.shape)
    if output.shape != target.shape:
        raise InvalidValueError(f'output and target must have the same shape, got {shape} and {tuple(target.shape)}.')
    _check_layout(shape, num_channels, time_dim)
    if weight is not None and (
        weight.dim() != len(shape) or any(size not in (1, full) for size, full in zip(weight.shape, shape, strict=True))
    ):
        raise InvalidValueError(
            f'weight must have the shape of the target, {shape}, with size 1 in any dimension that it is constant '
            f'along, got {tuple(weight.shape)}. For a mask without channels, add the dimension with unsqueeze.'
        )


def _check_layout(shape: tuple[int, ...], num_channels: int, time_dim: int) -> None:
    layouts = {1: '(B, T, C, H, W)', 2: '(B, C, T, H, W)'}
    expected = f'Expected images (B, C, H, W) or clips {layouts[time_dim]}'
    if len(shape) not in (4, 5) or 0 in shape:
        raise InvalidValueError(f'{expected}, got {shape}.')
    allowed, channels = accepted_channels(num_channels), shape[1 if len(shape) == 4 else 3 - time_dim]
    if channels not in allowed:
        advice = f'For {channels} channels, set num_channels={channels}.'
        if len(shape) == 5:
            advice += f' For clips {layouts[3 - time_dim]}, set time_dim={3 - time_dim}.'
        raise InvalidValueError(f'{expected} with C = {" or ".join(map(str, allowed))}, got {shape}. {advice}')
    if min(shape[-2:]) < MIN_SIZE:
        raise InvalidValueError(
            f'LearnedPerceptualLoss requires frames of at least {MIN_SIZE}x{MIN_SIZE} pixels, got input of shape '
            f'{shape}. Use larger crops.'
        )


def accepted_channels(num_channels: int) -> tuple[int, ...]:
    """Return the channel counts that a loss accepts. A loss for RGB also accepts grayscale."""
    return (1, 3) if num_channels == 3 else (num_channels,)


def as_clips(
    output: Tensor, target: Tensor, weight: Tensor | None, *, time_dim: int, value_range: tuple[float, ...]
) -> Clips:
    """Convert images or clips that have passed ``check_inputs`` to ``Clips``."""
    black, white = value_range

    def as_clip(frames: Tensor) -> Tensor:
        return frames.float().movedim(time_dim, 1) if frames.dim() == 5 else frames.float().unsqueeze(1)

    output, target = as_clip(output), as_clip(target.detach())
    output, target = ((each - black if black else each) / (white - black) for each in (output, target))
    if weight is None:
        return Clips(output, target, None)
    weight = as_clip(weight.detach()).expand_as(target)
    is_valid, per_channel = weight > 0, (0, 1, 3, 4)
    # T still sees this value if other channels of the pixel are valid. The mean adds the weakest edges.
    neutral = target.masked_fill(~is_valid, 0).sum(per_channel, True) / is_valid.sum(per_channel, True).clamp_min(1)
    return Clips(output.where(is_valid, neutral), target.where(is_valid, neutral), weight.masked_fill(~is_valid, 0))
