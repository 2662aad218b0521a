"""A trial training step that is run and rolled back before a run writes any files.

This surfaces errors that would otherwise abort the first iteration. The step runs as if it were the final iteration, so
that every network is past its warm-up phase and gets updated.
"""

import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from copy import deepcopy
from typing import Any, Protocol

import torch
from basicsr.models.base_model import BaseModel
from torch import nn
from torch.amp import GradScaler
from torch.optim import Optimizer

from dlvr_plugin.core.errors import DivergenceError
from dlvr_plugin.core.log import muted
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.ops.nested_tensors import for_each_tensor
from dlvr_plugin.weights.held_losses import learned_losses_of


class Updates(Protocol):
    """The part of ``training.updates.GuardedUpdates`` that a trial step uses."""

    scalers: Mapping[str, GradScaler]

    def only_batch(self) -> AbstractContextManager[None]:
        """Return a context in which one batch is a whole iteration, without gradient accumulation."""


def take_first_step(
    model: BaseModel, batch: Mapping[str, Any], updates: Updates, last_iter: int, kept: object = None
) -> float:
    """Run one training step on a batch, undo it, and return its duration in seconds.

    Divergence errors are ignored, because the training loop handles them. Other errors from the step are propagated.
    ``last_iter`` is the last iteration of the run. ``kept`` is a part of the model that observes the step, and is not
    restored.
    """
    with _state_restored(model, updates.scalers.values(), kept), muted():
        # A custom step may save, for example its best weights. Restoring the attributes also removes these two.
        model.save_network = model.save_training_state = lambda *args, **kwargs: None
        start = time.perf_counter()
        with suppress(DivergenceError), updates.only_batch():
            model.feed_data(for_each_tensor(dict(batch), torch.clone))
            model.optimize_parameters(last_iter)
            model.get_current_log()  # synchronizes with the GPU
        return time.perf_counter() - start


@contextmanager
def _state_restored(model: BaseModel, scalers: Iterable[GradScaler], kept: object) -> Iterator[None]:
    """Context manager that restores the model's attributes, weights, optimizers and RNG state on exit.

    The saved copies are kept on the CPU to conserve GPU memory.
    """
    parts = [value for value in vars(model).values() if hasattr(value, '__dict__') and value is not kept]
    networks = [value for value in parts if isinstance(value, nn.Module)]
    networks += [each for loss in learned_losses_of(model).values() for each in (loss, loss.learner)]
    optimizers: list[Optimizer] = vars(model).get('optimizers', [])
    others = [each for each in (model, *parts) if not isinstance(each, (nn.Module, Optimizer))]
    modules = [module for net in networks for module in net.modules()]
    objects = [(each, dict(vars(each))) for each in (*others, *modules)]
    parameters = [(each, each.requires_grad) for net in networks for each in net.parameters()]
    states = [(each, {key: dict(value) for key, value in each.state.items()}) for each in optimizers]
    groups = [(each.param_groups, [(group, dict(group)) for group in each.param_groups]) for each in optimizers]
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
        for current, saved in groups:  # a custom step may add a group or change a rate
            current[:] = [group for group, _ in saved]
            for group, settings in saved:
                group.clear()  # some optimizers add their step counter
                group.update(settings)
        with torch.no_grad():
            for tensor, copied in zip(tensors, copies, strict=True):
                tensor.copy_(copied)
