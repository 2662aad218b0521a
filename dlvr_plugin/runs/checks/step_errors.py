"""Traces a failed step back to the option that caused it, without calling any network, loss or dataset again."""

import math
import re
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, TypeGuard

import torch
from basicsr.models.base_model import BaseModel
from torch import nn

from dlvr_plugin.core.errors import FailedStepError, InvalidValueError, UserError, with_causes
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.core.versions import is_compiling
from dlvr_plugin.losses.combined_loss import CombinedLoss
from dlvr_plugin.losses.target_windows import accepts_windows, is_window_of
from dlvr_plugin.method._runtime.scalar_loss import ScalarLoss
from dlvr_plugin.options.problems import value_at
from dlvr_plugin.runs.checks.network_fit import describe_output, explain_by_spec, explain_failure
from dlvr_plugin.weights.held_losses import LOSS_OPTIONS

_ABOUT_SHAPES = re.compile(r'shape|size|channel|dimension|num_frame', re.IGNORECASE)
_NOT_SCALAR = 'train.{0} must return a scalar. Set train.{0}.reduction to mean, or choose another type.'
_USE_CENTER_FRAMES = (
    'Use a dataset that returns only the center frame, such as REDSDataset, or ClipDataset with gt_frames: middle.'
)


@contextmanager
def explaining_step_errors(model: BaseModel) -> Iterator[dict[str, Any]]:
    """Context manager that raises InvalidValueError if a step fails because its batch, networks and losses conflict.

    Yields:
        The result of each loss that has been called, keyed by its option name.
    """
    results: dict[str, Any] = {}
    handles = [
        criterion.register_forward_hook(lambda _, __, result, name=name: results.update({name: result}))
        for name, criterion in _losses_of(model).items()
    ]
    try:
        yield results
    except Exception as error:
        if problem := _explain_step(model, results, error):
            raise FailedStepError(problem) from error
        raise
    else:
        if _has_unpacked_samples(model, results.get('perceptual_opt')):
            raise InvalidValueError(_NOT_SCALAR.format('perceptual_opt'))
    finally:
        for handle in handles:
            handle.remove()


def _has_unpacked_samples(model: BaseModel, value: Any) -> bool:
    """Return True if a model has taken the values of a batch of two for a perceptual loss and a style loss."""
    with suppress(Exception):  # a user's log may have any form
        if model.cri_perceptual.reduction == 'none' and torch.is_tensor(value):
            (style,) = (each for key, each in model.log_dict.items() if key in ('l_style', 'l_g_style'))
            # A user's model may reduce the values itself, and log a style loss of its own.
            return is_known_code(model) or math.isclose(style, value[1].mean().item(), rel_tol=1e-6)
    return False


def _explain_step(model: BaseModel, results: Mapping[str, Any], error: Exception) -> str | None:
    text = str(error)
    with suppress(Exception):  # a failed explanation must not hide the error
        if not isinstance(error, UserError):
            problem = _explain_results(results, text) or explain_misfit(model, error) or _explain_windows(model, error)
            return problem or _explain_error(model, text) or describe_failed_network(model, error)
        if isinstance(error, InvalidValueError) and (problem := explain_misfit(model, error)):
            return problem
        if 'shape' in text and (problem := explain_shapes(model)):  # a loss has rejected its inputs
            return f'{error} {problem}'
    return None


def may_be_misfit(model: Any, error: Exception) -> bool:
    """Return True if an error comes from the generator, or mentions the shape of a tensor."""
    is_suspect = _failed_part(model, error).startswith('net_g') or _ABOUT_SHAPES.search(str(error))
    return bool(is_suspect) and not is_out_of_memory(error)


def _failed_part(model: Any, error: BaseException) -> str:
    """Return the attribute of the model's network or loss in which an error was raised, or ''."""
    parts = {id(each): name for name, each in vars(model).items() if isinstance(each, nn.Module)}
    frames = (frame for cause in with_causes(error) for frame, _ in traceback.walk_tb(cause.__traceback__))
    return next(filter(None, (parts.get(id(frame.f_locals.get('self'))) for frame in frames)), '')


def explain_misfit(model: Any, error: Exception, section: str = 'train', *, has_output: bool = True) -> str | None:
    """Return how the generator differs from its last batch in frames, channels or size, or None if that is unknown."""
    lq, output, gt = (vars(model).get(name) for name in ('lq', 'output', 'gt'))
    if not (_are_frames(lq) and may_be_misfit(model, error)):
        return None
    if problem := explain_by_spec(model.opt, section, lq.shape):
        return problem
    if _failed_part(model, error).startswith('net_g'):
        is_explained = isinstance(error, UserError)  # as by a model with a loss network
        return None if is_explained else explain_failure(model.opt, section, lq.shape, str(error))
    if has_output and _are_frames(output) and _are_frames(gt):
        return describe_output(model.opt, section, lq.shape, output.shape, gt.shape)
    return None


def describe_failed_network(model: Any, error: Exception, section: str = 'train') -> str | None:
    """Return the options to check if the generator or the discriminator has rejected a shape, or None."""
    part = _failed_part(model, error).removesuffix('_ema')
    given = vars(model).get({'net_g': 'lq', 'net_d': 'gt'}.get(part, ''))
    is_shape_error = isinstance(error, (AssertionError, RuntimeError, ValueError)) and _ABOUT_SHAPES.search(str(error))
    if not (_are_frames(given) and is_shape_error) or isinstance(error, UserError) or is_out_of_memory(error):
        return None
    key = f'network_{part[-1]}'
    sizes = 'datasets.train.gt_size' if section == 'train' else 'the frame size'
    sizes += f', datasets.{section}.num_frame' * (given.dim() == 5)
    return (
        f'{key} ({model.opt[key].get("type")}) failed on a batch of shape {tuple(given.shape)} from '
        f'datasets.{section}. Check that {sizes} and the channels fit the options of {key}. The error was: {error}'
        f'{_place_in_custom_module(error)}'
    )


def _place_in_custom_module(error: Exception) -> str:
    """Return the line at which a user's module has failed, which may have a bug that no option can fix."""
    for frame, line in reversed([*traceback.walk_tb(error.__traceback__)]):
        if isinstance(module := frame.f_locals.get('self'), nn.Module) and not is_known_code(type(module)):
            return f'\nIt was raised in {type(module).__name__}, at {frame.f_code.co_filename}:{line}.'
    return ''


def _are_frames(value: Any) -> TypeGuard[torch.Tensor]:
    return torch.is_tensor(value) and value.dim() in (4, 5)


def _explain_windows(model: Any, error: Exception) -> str | None:
    """Blame the ground-truth frames of the dataset only if the part that has failed has received them."""
    part, output, gt = _failed_part(model, error), vars(model).get('output'), vars(model).get('gt')
    if part == 'net_d' and _are_frames(output) and _are_frames(gt) and is_window_of(output, gt):
        return (
            f'network_d takes single frames, but datasets.train returns windows of {gt.shape[1]} ground-truth frames. '
            f'{_USE_CENTER_FRAMES}'
        )
    return None if part.startswith('net_') else explain_shapes(model)


def _explain_results(results: Mapping[str, Any], error: str) -> str | None:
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


def _explain_error(model: BaseModel, error: str) -> str | None:
    """Translate a known PyTorch error into a message that suggests which option to change, or return None."""
    if 'Expected more than 1 value per channel' in error:
        return (
            'datasets.train.batch_size_per_gpu must be at least 2, because a batch norm layer needs more than one '
            'value per channel. To save memory, reduce gt_size instead.'
        )
    if "argument: 'x_size'" in error and value_at(model.opt, ('network_g', 'use_checkpoint')):
        return (
            "network_g.use_checkpoint must be false, because BasicSR's SwinIR fails with it. Reduce the batch instead."
        )
    lq, output = (vars(model).get(name) for name in ('lq', 'output'))
    if not (torch.is_tensor(lq) and lq.dim() == 5 and 'conv2d' in error):
        return None
    if torch.is_tensor(output) and output.dim() == 5:
        return (
            f'network_g returns clips {tuple(output.shape)}, but a loss or a discriminator accepts only single frames. '
            'Use VideoRecurrentGANModel, which splits the clips, or a loss for clips such as LPIPSLoss.'
        )
    wanted = {'model_type': 'SRModel', 'datasets.train.num_frame': 1}
    if value_at(model.opt, ('datasets', 'train', 'type')) == 'ClipDataset':
        wanted['datasets.train.gt_frames'] = 'middle'
    if hasattr(model, 'net_t'):  # the loss network still needs its window of frames
        wanted = {'host_model': 'SRModel'}
    elif model.opt.get('model_type') in ('SRGANModel', 'ESRGANModel'):
        del wanted['model_type']
    missing = [
        f'{key}: {value}' for key, value in wanted.items() if value_at(model.opt, tuple(key.split('.'))) != value
    ]
    advice = f'Set {" and ".join(missing)}.' if missing else 'Use a dataset of single images.'
    return (
        'datasets.train must return single frames, because network_g appears to be a single-image network, but each '
        f'sample is a clip with shape {tuple(lq.shape[1:])}. {advice}'
    )


def explain_shapes(model: BaseModel) -> str | None:
    """Return an error message if a loss compares single frames with clips, or None otherwise."""
    output, gt = (vars(model).get(name) for name in ('output', 'gt'))
    if not (_are_frames(output) and _are_frames(gt)) or output.shape[1:-3] == gt.shape[1:-3]:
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
        if len(inputs) < 2 or not all(map(_are_frames, inputs[:2])) or accepts_windows(loss):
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
