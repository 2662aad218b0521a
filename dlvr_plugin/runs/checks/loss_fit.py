"""Finds a loss whose inputs or results do not fit the training step. It only observes the model's own calls."""

import math
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, TypeGuard

import torch
from basicsr.models.base_model import BaseModel
from torch import nn

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.versions import is_compiling
from dlvr_plugin.losses.combined_loss import CombinedLoss
from dlvr_plugin.losses.target_windows import accepts_windows, is_window_of
from dlvr_plugin.method._runtime.scalar_loss import ScalarLoss
from dlvr_plugin.weights.held_losses import LOSS_OPTIONS

_NOT_SCALAR = 'train.{0} must return a scalar. Set train.{0}.reduction to mean, or choose another type.'
_USE_CENTER_FRAMES = (
    'Use a dataset that returns only the center frame, such as REDSDataset, or ClipDataset with gt_frames: middle.'
)


@contextmanager
def recording_losses(model: BaseModel) -> Iterator[dict[str, Any]]:
    """Yield a dict that receives the result of each loss that a step calls, keyed by its option name.

    Raises:
        InvalidValueError: If the step has succeeded by unpacking per-sample values as two losses.
    """
    results: dict[str, Any] = {}
    handles = [
        criterion.register_forward_hook(lambda _, __, result, name=name: results.update({name: result}))
        for name, criterion in _losses_of(model).items()
    ]
    try:
        yield results
    finally:
        for handle in handles:
            handle.remove()
    if _has_unpacked_samples(model, results.get('perceptual_opt')):
        raise InvalidValueError(_NOT_SCALAR.format('perceptual_opt'))


def _has_unpacked_samples(model: BaseModel, value: Any) -> bool:
    """Return True if a model has taken the values of a batch of two for a perceptual loss and a style loss."""
    with suppress(Exception):  # a user's log may have any form
        if model.cri_perceptual.reduction == 'none' and torch.is_tensor(value):
            (style,) = (each for key, each in model.log_dict.items() if key in ('l_style', 'l_g_style'))
            # A user's model may reduce the values itself, and log a style loss of its own.
            return is_known_code(model) or math.isclose(style, value[1].mean().item(), rel_tol=1e-6)
    return False


def are_frames(value: Any) -> TypeGuard[torch.Tensor]:
    """Return True for a batch of frames (B, C, H, W) or clips (B, T, C, H, W)."""
    return torch.is_tensor(value) and value.dim() in (4, 5)


def explain_results(results: Mapping[str, Any], error: str) -> str | None:
    """Return an error message if any loss returned a value that BasicSR does not accept, or None if all are valid."""
    for name, result in results.items():
        if isinstance(result, ScalarLoss):  # valid as both pixel_opt and perceptual_opt
            continue
        values = result if isinstance(result, tuple) else (result,)
        if any(torch.is_tensor(value) and value.numel() != 1 for value in values):
            return _NOT_SCALAR.format(name)
        is_pair = isinstance(result, tuple) and len(result) == 2
        # Some forks expect a single value here, so the error must also fit.
        if name == 'perceptual_opt' and not is_pair and re.search('iterat|unpack|scalar', error):
            return (
                f'train.{name} must return two values, a perceptual loss and a style loss, as PerceptualLoss '
                'does. Move a loss that returns a single value to train.pixel_opt.'
            )
        if name != 'perceptual_opt' and isinstance(result, tuple):
            return (
                f'train.{name} must return a scalar, but this loss returns a perceptual loss and a style loss. Move it '
                'to train.perceptual_opt.'
            )
    return None


def explain_shapes(model: BaseModel) -> str | None:
    """Return an error message if a loss compares single frames with clips, or None otherwise."""
    output, gt = (vars(model).get(name) for name in ('output', 'gt'))
    if not (are_frames(output) and are_frames(gt)) or output.shape[1:-3] == gt.shape[1:-3]:
        return None
    losses = {name: loss for name, loss in _losses_of(model).items() if name != 'gan_opt'}
    has_time_axis = output.shape[1:-3] == (1,)
    if losses and (is_window_of(output, gt) or has_time_axis):
        name = next((name for name, loss in losses.items() if not accepts_windows(loss)), None)
        return name and _describe_broadcast(name, losses[name], output, gt)
    if output.dim() == gt.dim():  # a custom model may select the frames itself
        return None
    frames, names = ('the center frame', 'middle') if output.dim() == 4 else ('all frames', 'all')
    return (
        f'datasets.train must return the ground truth for {frames} to match the output of network_g: expected '
        f'{tuple(output.shape)}, got {tuple(gt.shape)}. Set gt_frames: {names}, or use a different dataset.'
    )


def report_broadcasts(
    model: BaseModel, report: Callable[[str], object], report_other: Callable[[str], object] | None = None
) -> None:
    """Report a loss whose first call succeeds only by broadcasting, and therefore compares the wrong values.

    Args:
        model: A BasicSR model.
        report: Receives the warning for one frame (B, C, H, W) and a whole window, which trains toward blurred frames.
        report_other: Receives the warning for any other difference in shape. The default is ``report``.
    """
    handles: dict[str, Any] = {}

    def check(name: str, loss: nn.Module, inputs: tuple[Any, ...], result: Any) -> None:
        if is_compiling():  # the check would break a user's graph
            return
        handles[name].remove()
        if len(inputs) < 2 or not all(map(are_frames, inputs[:2])) or accepts_windows(loss):
            return
        output, gt = inputs[:2]
        sides = list(zip(output.shape[::-1], gt.shape[::-1], strict=False))
        if output.dim() == 4 and is_window_of(output, gt):
            report(_describe_broadcast(name, loss, output, gt))
        elif all(a == b or 1 in (a, b) for a, b in sides):
            compared = math.prod(torch.broadcast_shapes(output.shape, gt.shape))
            if compared > min(output.numel(), gt.numel()):
                (report_other or report)(_describe_broadcast(name, loss, output, gt))

    for outer in _losses_of(model).items():
        for name, loss in _with_nested(*outer):
            handles[name] = loss.register_forward_hook(partial(check, name))


def _losses_of(model: BaseModel) -> dict[str, nn.Module]:
    found = {name: loss for key, name in LOSS_OPTIONS.items() if isinstance(loss := vars(model).get(key), nn.Module)}
    return {name: loss for name, loss in found.items() if not isinstance(loss, torch.jit.ScriptModule)}  # no hooks


def _with_nested(name: str, loss: nn.Module) -> Iterator[tuple[str, nn.Module]]:
    """Yield a loss, and the losses inside it if it is a ``CombinedLoss``, each with its option."""
    yield name, loss
    for index, each in enumerate(loss.losses if isinstance(loss, CombinedLoss) else ()):
        if not isinstance(each, torch.jit.ScriptModule):
            yield from _with_nested(f'{name}.losses[{index}]', each)


def _describe_broadcast(name: str, loss: nn.Module, output: torch.Tensor, gt: torch.Tensor) -> str:
    start = f'train.{name}: {type(loss).__name__} gets'
    if not is_window_of(output, gt) or gt.shape[1] == 1:
        if output.shape[-3:] != gt.shape[-3:]:
            fix = 'Give network_g the output channels of the ground truth, for example with num_out_ch.'
        elif output.shape[1:-3] == (1,):
            fix = 'Remove the time axis from the output of network_g, or use HuberLoss, which accepts it.'
        else:
            fix = 'Use a dataset with the ground truth of all restored frames, such as ClipDataset with gt_frames: all.'
        return (
            f'{start} an output {tuple(output.shape)} and ground truth {tuple(gt.shape)}, so it would broadcast and '
            f'compare the wrong values. {fix}'
        )
    other = ' To keep the window for the relation loss, use HuberLoss, which selects the center frame.'
    other *= name == 'pixel_opt'
    if not is_known_code(type(loss)):
        other += ' If this loss selects the center frame itself, set accepts_windows = True in its class.'
    if output.dim() == 5:
        other += ' With other losses, also remove the time axis from the output of network_g.'
    return (
        f'{start} one restored frame and a window of {gt.shape[1]} ground-truth frames, so it would broadcast over the '
        f'window and compare the wrong frames. {_USE_CENTER_FRAMES}{other}'
    )
