"""Take the first step of a run before it writes anything, and leave the run as it was.

Whatever would end a run at its first step ends it here. The step is that of the last iteration, in which all networks
learn.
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
    'perceptual_loss': 'perceptual_opt',  # of models with T, which take the slot of the one above
    'cri_gan': 'gan_opt',
}


def take_first_step(model: BaseModel, batch: Mapping[str, Any], updates: GuardedUpdates, last_iter: int) -> float:
    """Take one step with a batch, take it back, and return the seconds that it took.

    Args:
        model: Model of the host.
        batch: What its data set gives.
        updates: What stands in front of its optimizers.
        last_iter: Last iteration of the run.

    Raises:
        InvalidValueError: The sample, the networks and the losses do not go together. Exception: what the step raises
            else, but for numbers with which no step can be taken: with these the run itself deals.
    """
    results: dict[str, Any] = {}
    with _left_as_it_was(model, updates.scalers.values()), muted(), _results_seen(model, results):
        try:
            with suppress(DivergenceError), updates.only_batch():
                start = time.perf_counter()
                model.feed_data(for_each_tensor(dict(batch), torch.clone))
                _check_input(model)
                model.optimize_parameters(last_iter)
            model.get_current_log()  # which waits for a GPU
            seconds = time.perf_counter() - start
        except UserError:
            raise
        except Exception as error:
            if problem := _explain_results(results) or _explain_shapes(model) or _explain_error(model, str(error)):
                raise InvalidValueError(problem) from error
            raise
        if problem := _explain_shapes(model):  # whose difference PyTorch may compute all the same
            raise InvalidValueError(problem)
    return seconds


def _check_input(model: BaseModel) -> None:
    spec, lq = spec_of(model.opt.get('network_g')), vars(model).get('lq')
    if spec is not None and torch.is_tensor(lq):
        spec.check_sample(lq.shape, model.opt.get('scale'))


@contextmanager
def _results_seen(model: BaseModel, results: dict[str, Any]) -> Iterator[None]:
    """Keep what the losses of a model give, by their names in the options."""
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
    """Say which loss does not give what the framework's step takes, None for none."""
    for name, result in results.items():
        if isinstance(result, ScalarLoss):  # suits both options
            continue
        if name == 'perceptual_opt' and not (isinstance(result, tuple) and len(result) == 2):
            return (
                f'train.{name} must give two numbers, a perceptual and a style loss, as PerceptualLoss and '
                'DiscriminativeSpaceLoss do. Losses that give one belong to pixel_opt.'
            )
        if name != 'perceptual_opt' and isinstance(result, tuple):
            return (
                f'train.{name} must return one number, but this loss returns a perceptual and a style loss. Move it to '
                'train.perceptual_opt.'
            )
        values = result if isinstance(result, tuple) else (result,)
        if any(torch.is_tensor(value) and value.numel() != 1 for value in values):
            return f'train.{name} must give one number. Look at its type and its reduction.'
    return None


def _explain_error(model: BaseModel, error: str) -> str | None:
    """Return the option to change for PyTorch errors that name none, or None for other errors."""
    if 'Expected more than 1 value per channel' in error:
        return (
            'datasets.train.batch_size_per_gpu must be at least 2, because a batch norm layer gets only one value per '
            'sample. To save memory, lower gt_size instead.'
        )
    lq = vars(model).get('lq')
    if not (torch.is_tensor(lq) and lq.dim() == 5 and 'conv2d' in error):
        return None
    return (
        f'datasets.train must give single frames, which network_g seems to take; got {lq.shape[1]} at once. Take the '
        'model of single frames, SRModel, as host_model or, with num_frame: 1 there, as model_type.'
    )


def _explain_shapes(model: BaseModel) -> str | None:
    """Say of frames that are compared with clips, or the other way round, how to get the right ground truth."""
    output, gt = (vars(model).get(name) for name in ('output', 'gt'))
    if not (torch.is_tensor(output) and torch.is_tensor(gt)) or {output.dim(), gt.dim()} != {4, 5}:
        return None
    frames, names = ('the middle frame', 'middle') if output.dim() == 4 else ('all frames', 'all')
    return (
        f'datasets.train must give the ground truth of {frames}, which is what network_g restores: '
        f'{tuple(output.shape)}, got {tuple(gt.shape)}. Set gt_frames: {names}, or take a data set that does so.'
    )


@contextmanager
def _left_as_it_was(model: BaseModel, scalers: Iterable[GradScaler]) -> Iterator[None]:
    """Give a model its attributes, weights, optimizers and random numbers back; the copies do not lie on a GPU."""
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
