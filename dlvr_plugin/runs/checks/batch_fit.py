"""Finds why a generator or a loss does not fit a batch, from specs, shapes and observed calls.

Shapes: inputs are frames (B, C, h, w) or clips (B, T, C, h, w). Outputs and ground truth have the size H x W.
"""

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from copy import deepcopy
from typing import Any

import torch
from basicsr.models.base_model import BaseModel
from torch import nn

from dlvr_plugin.archs.spec import SPECS_BY_NAME, NetworkSpec, find_arch, spec_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.log import muted
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.losses.targets import accepts_windows, are_frames, is_window_of
from dlvr_plugin.method.trainer_support.scalar_loss import ScalarLoss
from dlvr_plugin.options.yaml_reader import value_at
from dlvr_plugin.runs.checks.loss_inputs import describe_broadcast, frame_losses_of, is_fitted
from dlvr_plugin.weights.held_losses import LOSS_OPTIONS

_NOT_SCALAR = 'train.{0} must return a scalar. Set train.{0}.reduction to mean, or choose another type.'


@contextmanager
def evaluating(net: nn.Module) -> Iterator[nn.Module]:
    """Yield a copy of a network in evaluation mode, without gradients, log messages or changes to the random states.

    It is a copy because ``eval`` and ``forward`` can have lasting effects, such as merging the weights of LoRA.
    """
    with torch.no_grad(), random_states_kept(), muted():
        copied = deepcopy(net)
        copied.eval()
        yield copied


def trusted_spec(opt: Mapping[str, Any]) -> NetworkSpec | None:
    """Return the generator's spec, unless a user's class has it only through BasicSR's name or a base class."""
    if (arch := find_arch(value_at(opt, ('network_g', 'type')))) is None:
        return None
    is_inherited = hasattr(arch, 'spec') and 'spec' not in vars(arch)
    is_borrowed = is_inherited or f'{arch.__module__}.{arch.__name__}' in SPECS_BY_NAME
    return None if is_borrowed and not is_known_code(arch) else spec_of(opt['network_g'])


def explain_by_spec(opt: Mapping[str, Any], section: str, shape: Sequence[int]) -> str | None:
    """Return the conflict between the generator's spec and an input of ``datasets.SECTION``, or None."""
    if (spec := trusted_spec(opt)) is None:
        return None
    data = value_at(opt, ('datasets', section)) or {}
    if spec.takes == 'window' and len(shape) == 5 and data.get('num_frame', 0) == spec.num_frame != shape[1]:
        return (
            f'datasets.{section}.type: {data.get("type")} returns {shape[1]} frames although its num_frame is '
            f'{spec.num_frame}. Set network_g.num_frame to {shape[1]}, or use another dataset.'
        )
    try:
        if section == 'train':
            spec.check_sample(shape, opt.get('scale'))
        elif len(shape) == 5:
            spec.check_frames(shape, f'datasets.{section}.num_frame')
    except InvalidValueError as error:
        return f'{error}{advise_on_network(opt, scale=opt.get("scale"))}'
    return None


def describe_output(
    opt: Mapping[str, Any], section: str, lq: Sequence[int], output: Sequence[int], gt: Sequence[int]
) -> str | None:
    """Return how the shape of an output differs from its ground truth in channels or size, or None."""
    if output[-3] != gt[-3]:
        return (
            f'network_g returns {output[-3]} channel(s), but the ground truth of datasets.{section} has {gt[-3]}. Set '
            f'the output channels of network_g, such as num_out_ch, to {gt[-3]}, or use a dataset with {output[-3]}.'
        )
    if tuple(output[-2:]) == tuple(gt[-2:]):
        return None
    sizes = ['x'.join(map(str, each[-2:])) for each in (lq, output, gt)]
    cropped = 'datasets.train.gt_size' if section == 'train' else 'the size of the ground truth'
    return (
        f'network_g turns inputs of {sizes[0]} pixels (h x w) into {sizes[1]}, but the ground truth of '
        f'datasets.{section} has {sizes[2]}. Check that scale ({opt.get("scale")}) and network_g fit dataroot_lq and '
        f'dataroot_gt, and that {cropped} is a multiple of the scale.'
        f'{advise_on_network(opt, scale=round(gt[-1] / lq[-1]))}'
    )


def advise_on_network(opt: Mapping[str, Any], *, scale: int | None = None) -> str:
    """Return the fix for the options that BasicSR's EDVR and SwinIR accept in their constructors, but cannot run."""
    network = opt['network_g']
    if network.get('type') == 'SwinIR' and network.get('use_checkpoint') and opt['is_train'] and trusted_spec(opt):
        return " network_g.use_checkpoint must be false, because BasicSR's SwinIR fails with it. Reduce the batch."
    if network.get('type') != 'EDVR' or trusted_spec(opt) is None:
        return ''
    if network.get('hr_in') and not network.get('with_predeblur'):
        return ' network_g.hr_in requires with_predeblur: true, whose layers reduce the size.'
    if scale == 1 and not network.get('hr_in'):
        return ' For input of the full size, set network_g.hr_in and network_g.with_predeblur to true.'
    if network.get('num_feat', 64) % (groups := network.get('deformable_groups', 8)):
        return f' network_g.num_feat must be a multiple of deformable_groups, which is {groups}.'
    if abs(network.get('center_frame_idx') or 0) >= network.get('num_frame', 5):
        return f' network_g.center_frame_idx is {network["center_frame_idx"]}, outside the window. Set it to ~.'
    if network.get('with_predeblur') and network.get('num_in_ch', 3) != 3:
        return ' network_g.with_predeblur requires num_in_ch: 3.'
    return ''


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
    losses = dict(frame_losses_of(model))
    has_time_axis = output.shape[1:-3] == (1,)
    if losses and (is_window_of(output, gt) or has_time_axis):
        unfit = (name for name, loss in losses.items() if not (accepts_windows(loss) or is_fitted(model, loss)))
        return next((describe_broadcast(name, losses[name], output, gt) for name in unfit), None)
    if output.dim() == gt.dim():  # a custom model may select the frames itself
        return None
    frames, names = ('the center frame', 'middle') if output.dim() == 4 else ('all frames', 'all')
    return (
        f'datasets.train must return the ground truth for {frames} to match the output of network_g: expected '
        f'{tuple(output.shape)}, got {tuple(gt.shape)}. Set gt_frames: {names}, or use a different dataset.'
    )


def _losses_of(model: BaseModel) -> dict[str, nn.Module]:
    found = {name: loss for key, name in LOSS_OPTIONS.items() if isinstance(loss := vars(model).get(key), nn.Module)}
    return {name: loss for name, loss in found.items() if not isinstance(loss, torch.jit.ScriptModule)}  # no hooks
