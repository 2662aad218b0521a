"""Helpers that find the restored frames in a generator's output, and diagnose incompatible generators.

Shapes: B is the batch size, T the number of frames in a clip, S the number of restored frames and C the number of
channels. Input frames are h x w, and output frames are H x W.
"""

from collections.abc import Mapping
from typing import Any

import torch
from torch import Tensor, nn

from dlvr_plugin.models.host_models import PLAIN_HOSTS, GeneratorType

_SIGNATURES: dict[GeneratorType, str] = {
    'image': 'maps frames (B, C, h, w) to frames (B, C, H, W)',
    'sliding_window': 'maps clips (B, T, C, h, w) to their center frames (B, C, H, W)',
    'recurrent': 'maps clips (B, T, C, h, w) to clips (B, T, C, H, W)',
}


def find_frames(output: Any, shape: torch.Size) -> list[Tensor]:
    """Return the tensors in a generator's output that match the shape of the ground truth.

    Args:
        output: A tensor, or tensors nested in tuples, lists and dicts. Frames may be folded into the batch dimension,
            as (B*S, C, H, W).
        shape: Shape of the ground truth, (B, S, C, H, W).

    Returns:
        The matching tensors, reshaped to ``shape``. The output is unambiguous if there is exactly one.
    """
    if torch.is_tensor(output):
        is_batch = output.dim() == 4 or (output.dim() == 5 and output.shape[0] == shape[0])
        fits = is_batch and output.shape[-3:] == shape[-3:] and output.numel() == shape.numel()
        return [output.reshape(shape)] if fits else []
    values = output.values() if isinstance(output, Mapping) else output
    if not isinstance(output, (Mapping, tuple, list)):
        return []
    return [frames for value in values for frames in find_frames(value, shape)]


def describe(output: Any) -> str:
    """Describe the type and tensor shapes of a generator's output for an error message."""
    if torch.is_tensor(output):
        return f'a tensor {tuple(output.shape)}'
    values = list(output.values()) if isinstance(output, Mapping) else output
    if isinstance(values, (tuple, list)):
        return f'a {type(output).__name__} of {len(values)} ({", ".join(describe(value) for value in values)})'
    return f'a {type(output).__name__}'


@torch.no_grad()
def explain(net: nn.Module, *, lq: Tensor, gt: Tensor, num_frame: int, generator_type: GeneratorType) -> str | None:
    """Run the generator to diagnose why it is incompatible with the BasicSR model that trains it.

    Args:
        net: The generator, in training mode.
        lq: The generator's input, (B, C, h, w) or (B, T, C, h, w).
        gt: The ground truth that the output is compared with.
        num_frame: Number of frames per sample.
        generator_type: The generator type according to the options.

    Returns:
        An error message, or None if no mismatch is found: either the output has the same shape as ``gt``, or the
        generator fails on every input layout.
    """
    name, got = type(net).__name__, f'The input shape is {tuple(lq.shape)}, because generator_type is {generator_type}'
    net.eval()
    try:
        output, failure = _try(net, lq)
        if torch.is_tensor(output) and output.shape == gt.shape:
            return None
        fitting = _fitting_type(net, lq, gt, num_frame)
    finally:
        net.train()
    if failure:
        problem = f'network_g ({name}) fails in the forward pass with "{failure}". {got}.'
    else:
        problem = f'network_g ({name}) returns {describe(output)}, but gt has shape {tuple(gt.shape)}. {got}.'
    if fitting not in (None, generator_type):
        fix = f'Set generator_type: {fitting} and use a host_model such as {PLAIN_HOSTS[fitting]}.'
        return f'{problem} The network {_SIGNATURES[fitting]}. {fix}'
    if failure:
        return None
    if not torch.is_tensor(output):
        return (
            f'{problem} Use a custom host model that handles this output and returns the restored frames from its '
            'pick_output(output) method. See docs/own_code.md.'
        )
    return f'{problem} Change {name}.forward to return restored frames with the same shape as gt.'


def _try(net: nn.Module, lq: Tensor) -> tuple[Any, str]:
    """Run a forward pass, and return ``(output, '')``, or ``(None, message)`` with the truncated error message."""
    try:
        return net(lq), ''
    except Exception as error:  # any exception means that the network does not accept this input
        lines = str(error).splitlines() or ['']
        return None, f'{type(error).__name__}: {lines[0][:160]}'


def _fitting_type(net: nn.Module, lq: Tensor, gt: Tensor, num_frame: int) -> GeneratorType | None:
    """Infer whether a network is single-image, sliding-window or recurrent by running it on a frame and a clip.

    Return None if no input layout produces output with the expected shape.
    """
    frame = lq if lq.dim() == 4 else lq[:, lq.shape[1] // 2]
    clip = lq if lq.dim() == 5 else lq.unsqueeze(1).expand(-1, num_frame, -1, -1, -1).contiguous()
    batch, length, size = len(lq), clip.shape[1], gt.shape[-3:]
    for generator_type, given, restored in (
        ('image', frame, 1),
        ('sliding_window', clip, 1),
        ('recurrent', clip, length),
    ):
        output, _ = _try(net, given)
        if find_frames(output, torch.Size((batch, restored, *size))):
            return generator_type  # type: ignore[return-value]
    return None
