"""Traces a failed training step back to the option that caused it."""

import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any

import torch
from basicsr.models.base_model import BaseModel
from torch import nn

from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.losses.target_windows import is_window_of
from dlvr_plugin.method._runtime.scalar_loss import ScalarLoss
from dlvr_plugin.options.problems import value_at
from dlvr_plugin.weights.held_losses import LOSS_OPTIONS

_NOT_SCALAR = 'train.{0} must return a scalar. Set train.{0}.reduction to mean, or choose another type.'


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
    except UserError as error:
        if 'shape' in str(error) and (problem := explain_shapes(model)):  # a loss has rejected its inputs
            raise InvalidValueError(f'{error} {problem}') from error
        raise
    except Exception as error:
        text = str(error)
        if problem := _explain_results(results, text) or explain_shapes(model) or _explain_error(model, text):
            raise InvalidValueError(problem) from error
        raise
    else:
        # With a batch of two, BasicSR unpacks per-sample values as the perceptual loss and the style loss.
        value, logged = results.get('perceptual_opt'), vars(model).get('log_dict') or {}
        is_unreduced = getattr(vars(model).get('cri_perceptual'), 'reduction', None) == 'none'
        if is_unreduced and torch.is_tensor(value) and {'l_style', 'l_g_style'}.intersection(logged):
            raise InvalidValueError(_NOT_SCALAR.format('perceptual_opt'))
    finally:
        for handle in handles:
            handle.remove()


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
                f'train.{name} must return two values, a perceptual loss and a style loss, as PerceptualLoss and '
                'DiscriminativeSpaceLoss do. Move a loss that returns a single value to train.pixel_opt.'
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
    if not (torch.is_tensor(output) and torch.is_tensor(gt)) or {output.dim(), gt.dim()} != {4, 5}:
        return None
    if is_window_of(output, gt) and _losses_of(model):
        losses = _losses_of(model).items()
        return next((_describe_broadcast(name, loss, gt) for name, loss in losses if not _accepts_windows(loss)), None)
    frames, names = ('the center frame', 'middle') if output.dim() == 4 else ('all frames', 'all')
    return (
        f'datasets.train must return the ground truth for {frames} to match the output of network_g: expected '
        f'{tuple(output.shape)}, got {tuple(gt.shape)}. Set gt_frames: {names}, or use a different dataset.'
    )


def report_broadcasts(model: BaseModel, report: Callable[[str], object]) -> None:
    """Pass a warning to ``report`` if the first call of a loss compares one frame with a whole window.

    With a batch of one, or of as many samples as frames, such a call succeeds and trains toward blurred frames. A loss
    that selects the center frame is reported only if the generator restores another frame.
    """
    handles: dict[str, Any] = {}

    def check(name: str, loss: nn.Module, inputs: tuple[Any, ...], result: Any) -> None:
        handles[name].remove()
        if len(inputs) < 2 or not all(map(torch.is_tensor, inputs[:2])) or not is_window_of(*inputs[:2]):
            return
        index, length = (value_at(model.opt, ('network_g', key)) for key in ('center_frame_idx', 'num_frame'))
        if not _accepts_windows(loss):
            report(_describe_broadcast(name, loss, inputs[1]))
        elif index not in (None, (length or inputs[1].shape[1]) // 2):
            report(f'network_g.center_frame_idx is {index}, but train.{name} uses the center frame. Set it to ~.')

    for name, loss in _losses_of(model).items():
        handles[name] = loss.register_forward_hook(partial(check, name))


def _losses_of(model: BaseModel) -> dict[str, nn.Module]:
    return {name: loss for key, name in LOSS_OPTIONS.items() if isinstance(loss := vars(model).get(key), nn.Module)}


def _accepts_windows(loss: nn.Module) -> bool:
    """Return the loss's ``accepts_windows``. A subclass with its own ``forward`` does not inherit it."""
    owner = next(each for each in (loss, *type(loss).__mro__) if {'accepts_windows', 'forward'} & vars(each).keys())
    return bool(vars(owner).get('accepts_windows'))


def _describe_broadcast(name: str, loss: nn.Module, gt: torch.Tensor) -> str:
    other = ' To keep the window for the relation loss, use HuberLoss, which selects the center frame.'
    other *= name == 'pixel_opt'
    if not type(loss).__module__.startswith(('basicsr.', 'dlvr_plugin.')):
        other += ' If this loss selects the center frame itself, set accepts_windows = True in its class.'
    return (
        f'train.{name}: {type(loss).__name__} gets one restored frame and a window of {gt.shape[1]} ground-truth '
        'frames, so it would broadcast over the window and compare the wrong frames. Use a dataset that returns only '
        f'the center frame, such as REDSDataset, or ClipDataset with gt_frames: middle.{other}'
    )
