"""Makes the layers after frozen ones receive gradients, and checks that exactly those layers do."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import wraps
from typing import Any

import torch
from torch import nn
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


def weights_of(optimizer: Optimizer) -> list[Any]:
    """Return an optimizer's parameters in the order of its state dict."""
    return [weight for group in optimizer.param_groups for weight in group['params']]


def _call_before_step(optimizer: Any, hook: Callable[..., None]) -> None:
    try:
        optimizer.register_step_pre_hook(hook)
    except AttributeError:  # PyTorch 1.13, or a wrapper that does not call the constructor of Optimizer

        @wraps(original := optimizer.step)
        def step(*args: Any, **kwargs: Any) -> Any:
            hook()
            return original(*args, **kwargs)

        optimizer.step = step


@dataclass
class FrozenTensors:
    """The frozen parameters, the trained parameters by name, and the names of the frozen buffers of a generator."""

    net: nn.Module
    frozen: list[nn.Parameter]
    trained: dict[str, nn.Parameter]
    buffers: list[str]
    is_checked: bool = False

    def watch(self, model: Any) -> None:
        """Guard each update of the generator. Its weights must already be loaded."""
        saved = self.net.state_dict()
        self._values = {name: saved[name].clone() for name in self.buffers if name in saved}
        for optimizer in model.optimizers:
            if {*self.trained.values()} & {*weights_of(optimizer)}:
                _call_before_step(optimizer, lambda *step: self._before_step(model.optimizers))

    @torch.no_grad()
    def _before_step(self, optimizers: list[Optimizer]) -> None:
        for parameter in self.frozen:  # the model may have unfrozen them, and called its layers directly
            parameter.grad = None
        if not self.is_checked:
            self._check(optimizers)
        for name, value in self._values.items():
            self.net.get_buffer(name).copy_(value)

    def _check(self, optimizers: list[Optimizer]) -> None:
        """Find the buffers that custom layers update, and warn about trainable tensors without a gradient."""
        self.is_checked, now = True, self.net.state_dict()
        self._values = {
            name: old
            for name, old in self._values.items()
            if old.shape == now[name].shape and not old.to(now[name]).equal(now[name])
        }
        updated = {each for optimizer in optimizers for each in weights_of(optimizer) if each.grad is not None}
        unlisted = updated - {*self.trained.values()}
        if added := [name for name, each in self.net.named_parameters() if each in unlisted]:
            get_logger().warning(f'train.freeze_g: the model also trains {shorten(", ".join(added), 300)}.')
        if idle := [name for name, each in self.trained.items() if each.requires_grad and each not in updated]:
            get_logger().warning(
                f'train.freeze_g: {len(idle)} tensors are not frozen, but the first step does not train them: '
                f'{shorten(", ".join(idle), 300)}. Check that they affect the loss and belong to an optimizer.'
            )
