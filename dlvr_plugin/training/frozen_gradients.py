"""Makes the layers after frozen ones receive gradients, and checks that exactly those layers do."""

import functools
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import torch
from torch.optim import Optimizer
from torch.utils import checkpoint

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.names import shorten


@contextmanager
def differentiable_checkpoints() -> Iterator[None]:
    """Use non-reentrant checkpointing for constant inputs, for which the reentrant kind computes no gradients."""
    original: Any = checkpoint.CheckpointFunction

    class CheckpointFunction(original):
        @classmethod
        def apply(cls, function: Any, preserves_rng: bool, *inputs: Any) -> Any:
            if torch.is_grad_enabled() and not any(torch.is_tensor(each) and each.requires_grad for each in inputs):
                return checkpoint.checkpoint(function, *inputs, use_reentrant=False, preserve_rng_state=preserves_rng)
            return original.apply(function, preserves_rng, *inputs)

    vars(checkpoint)['CheckpointFunction'] = CheckpointFunction
    try:
        yield
    finally:
        vars(checkpoint)['CheckpointFunction'] = original


def watch_gradients(model: Any) -> None:
    """Compare the gradients with ``model.frozen_g`` before each update of the generator."""
    parameters = dict(model.get_bare_model(model.net_g).named_parameters())
    own = set(parameters.values())
    for optimizer in model.optimizers:
        if own.intersection(weights_of(optimizer)) and hasattr(optimizer, 'register_step_pre_hook'):  # PyTorch 2
            optimizer.register_step_pre_hook(functools.partial(_check_gradients, model, parameters))


def weights_of(optimizer: Optimizer) -> list[Any]:
    """Return an optimizer's parameters in the order of its state dict."""
    return [weight for group in optimizer.param_groups for weight in group['params']]


def _check_gradients(model: Any, parameters: dict[str, Any], *step: Any) -> None:
    for name in model.frozen_g:  # the model may have unfrozen them, and called its layers directly
        parameters[name].grad = None
    if vars(model).get('has_checked_gradients'):  # on the model, so that a trial step does not count
        return
    model.has_checked_gradients = True
    updated = {each for optimizer in model.optimizers for each in weights_of(optimizer) if each.grad is not None}
    idle = [name for name, each in parameters.items() if each.requires_grad and each not in updated]
    if idle := [name for name in idle if name not in model.frozen_g]:
        get_logger().warning(
            f'train.freeze_g: {len(idle)} tensors are not frozen, but the first step does not train them: '
            f'{shorten(", ".join(idle), 300)}. Check that they affect the loss and belong to an optimizer.'
        )
