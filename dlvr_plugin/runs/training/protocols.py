"""Optional interfaces that the training loop uses in addition to BasicSR's ``BaseModel``."""

from collections.abc import Callable
from typing import Any, Protocol, runtime_checkable

import torch
from torch import Tensor, nn
from torch.optim import Optimizer

LETTERS = ('g', 't', 'd')
"""The suffixes of network and optimizer attributes: generator, loss network and discriminator."""
WARM_UPS: dict[str, tuple[str, Callable[[str], bool]]] = {
    'tsa_iter': ('train_tsa_iter', lambda name: 'fusion' not in name),
    'fix_flow': ('fix_flow_iter', lambda name: 'spynet' in name or 'edvr' in name),
}
"""BasicSR's options that freeze layers, each with the model's attribute and a test for the frozen parameter names."""


@runtime_checkable
class HasOwnLosses(Protocol):
    """Protocol for models that compute losses outside of BasicSR's ``cri_*`` loss modules."""

    def current_losses(self) -> list[Tensor]:
        """Return the losses for the current batch. ``GuardedUpdates`` checks them for NaN and infinity."""


@runtime_checkable
class HasPhases(Protocol):
    """A model whose training has several phases."""

    def phase(self, current_iter: int) -> str:
        """Return a short description of the training phase at an iteration (counted from 1), for the log."""


@runtime_checkable
class CountsIterations(Protocol):
    """Protocol for models that delay some of their learning rate schedulers and report each scheduler's progress."""

    def schedule_iters(self, current_iter: int) -> list[int]:
        """Return the 1-based iteration number for each scheduler. Values below 1 mean the scheduler has not started."""


@runtime_checkable
class HasAverage(Protocol):
    """A model with an exponential moving average of its generator."""

    ema_decay: float
    """The EMA decay rate. With 0, the EMA weights are not updated."""


class WatchesOffsets(Protocol):
    """A deformable convolution whose offsets are monitored by the patched forward pass of ``DCNv2Pack``."""

    largest_offset: Tensor
    """The largest mean absolute offset in pixels, as a scalar, since the training loop last reset it to zero."""
    offsets_by_device: dict[torch.device, Tensor] | None
    """Replaces that buffer under DataParallel, whose replicas share this dict but get temporary copies of buffers."""


def networks_of(model: Any, letters: str) -> dict[str, nn.Module]:
    """Return the model's networks keyed by suffix, such as 'g' for ``net_g``. Missing networks are skipped.

    Every model has the generator ``net_g``, which may be wrapped for multi-GPU training.
    """
    return {letter: vars(model)[f'net_{letter}'] for letter in letters if f'net_{letter}' in vars(model)}


def optimizers_of(model: Any) -> dict[str, Optimizer]:
    """Return the model's optimizers keyed by suffix, such as 'g' for ``optimizer_g``."""
    found = {letter: vars(model).get(f'optimizer_{letter}') for letter in LETTERS}
    return {letter: each for letter, each in found.items() if isinstance(each, Optimizer)}
