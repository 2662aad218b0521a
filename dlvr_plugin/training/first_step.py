"""A trial training step that is run and rolled back before a run writes any files.

This surfaces errors that would otherwise abort the first iteration. The step runs as if it were the final iteration, so
that every network is past its warm-up phase and gets updated.
"""

import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from copy import deepcopy
from typing import Any

import torch
from basicsr.models.base_model import BaseModel
from torch import nn
from torch.amp import GradScaler
from torch.optim import Optimizer

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.errors import DivergenceError, InvalidValueError, UserError
from dlvr_plugin.core.log import muted
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.method.learned_perceptual_loss import ScalarLoss
from dlvr_plugin.ops.nested_tensors import for_each_tensor
from dlvr_plugin.training.updates import GuardedUpdates
from dlvr_plugin.weights.training_state import learned_losses_of

_LOSSES = {
    'cri_pix': 'pixel_opt',
    'cri_perceptual': 'perceptual_opt',
    'perceptual_loss': 'perceptual_opt',  # models with a loss network use cri_perceptual for T
    'cri_gan': 'gan_opt',
}


def take_first_step(model: BaseModel, batch: Mapping[str, Any], updates: GuardedUpdates, last_iter: int) -> float:
    """Run one training step on a batch, undo it, and return its duration in seconds.

    Divergence errors are ignored, because the training loop handles them. Other errors from the step are propagated.

    Args:
        model: A BasicSR model.
        batch: A batch from the training dataset.
        updates: The wrapper around the model's optimizers.
        last_iter: The last iteration of the run.

    Raises:
        InvalidValueError: If the batch, the networks and the losses are incompatible.
    """
    results: dict[str, Any] = {}
    with _state_restored(model, updates.scalers.values()), muted(), _recording_losses(model, results):
        try:
            with suppress(DivergenceError), updates.only_batch():
                start = time.perf_counter()
                model.feed_data(for_each_tensor(dict(batch), torch.clone))
                _check_input(model)
                model.optimize_parameters(last_iter)
            model.get_current_log()  # synchronizes with the GPU
            seconds = time.perf_counter() - start
        except UserError:
            raise
        except Exception as error:
            if problem := _explain_results(results) or _explain_shapes(model) or _explain_error(model, str(error)):
                raise InvalidValueError(problem) from error
            raise
        if problem := _explain_shapes(model):  # broadcasting can hide a shape mismatch
            raise InvalidValueError(problem)
    return seconds


def _check_input(model: BaseModel) -> None:
    spec, lq = spec_of(model.opt.get('network_g')), vars(model).get('lq')
    if spec is not None and torch.is_tensor(lq):
        spec.check_sample(lq.shape, model.opt.get('scale'))


@contextmanager
def _recording_losses(model: BaseModel, results: dict[str, Any]) -> Iterator[None]:
    """Context manager that stores each loss module's output in ``results``, keyed by its option name."""
    handles = [
        criterion.register_forward_hook(lambda _, __, result, name=name: results.update({name: result}))
        for attribute, name in _LOSSES.items()
        if isinstance(criterion := vars(model).get(attribute), nn.Module)
    ]
    try:
        yield
    finally:
        for handle in handles:
            handle.remove()


def _explain_results(results: Mapping[str, Any]) -> str | None:
    """Return an error message if any loss returned a value that BasicSR does not accept, or None if all are valid."""
    for name, result in results.items():
        if isinstance(result, ScalarLoss):  # valid as both pixel_opt and perceptual_opt
            continue
        if name == 'perceptual_opt' and not (isinstance(result, tuple) and len(result) == 2):
            return (
                f'train.{name} must return two values, a perceptual loss and a style loss, as PerceptualLoss and '
                'DiscriminativeSpaceLoss do. Move a loss that returns a single value to train.pixel_opt.'
            )
        if name != 'perceptual_opt' and isinstance(result, tuple):
            return (
                f'train.{name} must return a scalar, but this loss returns a perceptual loss and a style loss. Move it '
                'to train.perceptual_opt.'
            )
        values = result if isinstance(result, tuple) else (result,)
        if any(torch.is_tensor(value) and value.numel() != 1 for value in values):
            return f'train.{name} must return a scalar. Check its type and reduction options.'
    return None


def _explain_error(model: BaseModel, error: str) -> str | None:
    """Translate a known PyTorch error into a message that suggests which option to change, or return None."""
    if 'Expected more than 1 value per channel' in error:
        return (
            'datasets.train.batch_size_per_gpu must be at least 2, because a batch norm layer needs more than one '
            'value per channel. To save memory, reduce gt_size instead.'
        )
    lq = vars(model).get('lq')
    if not (torch.is_tensor(lq) and lq.dim() == 5 and 'conv2d' in error):
        return None
    return (
        f'datasets.train must return single frames, because network_g appears to be a single-image network, but each '
        f'sample has {lq.shape[1]} frames. Set host_model: SRModel, or set model_type: SRModel and '
        'datasets.train.num_frame: 1.'
    )


def _explain_shapes(model: BaseModel) -> str | None:
    """Return an error message if a loss compares single frames with clips, or None otherwise."""
    output, gt = (vars(model).get(name) for name in ('output', 'gt'))
    if not (torch.is_tensor(output) and torch.is_tensor(gt)) or {output.dim(), gt.dim()} != {4, 5}:
        return None
    frames, names = ('the center frame', 'middle') if output.dim() == 4 else ('all frames', 'all')
    return (
        f'datasets.train must return the ground truth for {frames} to match the output of network_g: expected '
        f'{tuple(output.shape)}, got {tuple(gt.shape)}. Set gt_frames: {names}, or use a different dataset.'
    )


@contextmanager
def _state_restored(model: BaseModel, scalers: Iterable[GradScaler]) -> Iterator[None]:
    """Context manager that restores the model's attributes, weights, optimizers and RNG state on exit.

    The saved copies are kept on the CPU to conserve GPU memory.
    """
    parts = [value for value in vars(model).values() if hasattr(value, '__dict__')]
    networks = [value for value in parts if isinstance(value, nn.Module)]
    networks += [loss.learner for loss in learned_losses_of(model).values()]
    optimizers: list[Optimizer] = vars(model).get('optimizers', [])
    others = [each for each in (model, *parts) if not isinstance(each, (nn.Module, Optimizer))]
    modules = [module for net in networks for module in net.modules()]
    objects = [(each, dict(vars(each))) for each in (*others, *modules)]
    parameters = [(each, each.requires_grad) for net in networks for each in net.parameters()]
    states = [(each, {key: dict(value) for key, value in each.state.items()}) for each in optimizers]
    tensors = [tensor for net in networks for tensor in (*net.parameters(), *net.buffers())]
    for _, state in states:
        for_each_tensor(state, tensors.append)
    copies = [tensor.detach().to('cpu', copy=True) for tensor in tensors]
    scales = [(each, deepcopy(vars(each))) for each in scalers]
    try:
        with random_states_kept():
            yield
    finally:
        for each, attributes in (*objects, *scales):
            vars(each).clear()
            vars(each).update(attributes)
        for parameter, is_trained in parameters:
            parameter.requires_grad_(is_trained)
            parameter.grad = None
        for optimizer, state in states:
            optimizer.state.clear()
            optimizer.state.update(state)
        with torch.no_grad():
            for tensor, copied in zip(tensors, copies, strict=True):
                tensor.copy_(copied)
