"""Decides from a model's code and options whether the CPU may run ahead of its GPU, and replay its steps."""

import sys
from collections.abc import Iterator
from copy import deepcopy
from typing import Any

import torch
from torch import nn

from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.versions import has_fused_adam
from dlvr_plugin.losses import CombinedLoss, FeatureMatching
from dlvr_plugin.method.paper.layers import is_plain
from dlvr_plugin.options.run_options import RunOptions
from dlvr_plugin.runs.training.protocols import WARM_UPS
from dlvr_plugin.weights.held_losses import learned_losses_of, modules_of

_NUMBERS = (int, float, FeatureMatching)
# The known classes whose part of the step depends on the iteration only through ``phase_of``.
_REPLAYED = {
    *('BaseModel', 'SRModel', 'EDVRModel', 'VideoRecurrentModel', 'SRGANModel', 'ESRGANModel'),
    *('VideoRecurrentGANModel', 'HostWithLossNetwork', 'LossNetworkModel', 'FRVSRModel'),
}


def why_each_step_waits(model: Any) -> str | None:
    """Return why each update of a model on a CUDA device has to be checked before it is applied, or None.

    Call it before the networks are compiled.
    """
    if model.opt['dist'] or isinstance(model.net_g, nn.DataParallel):
        return 'the run is distributed or uses several GPUs'
    if name := next((name for name, part in _code_of(model) if not is_known_code(part)), None):
        return f'{name} has custom code'
    of_optimizers = vars(sys.modules[torch.optim.Optimizer.__module__])
    has_hooks = any(of_optimizers.get(f'_global_optimizer_{each}_hooks') for each in ('pre', 'post'))
    if has_hooks or not is_plain(nn.Identity(), nn.Identity):
        return 'a global hook watches all modules or optimizers'
    for optimizer in model.optimizers:  # only these can skip an update by a flag on the GPU
        is_adam = isinstance(optimizer, (torch.optim.Adam, torch.optim.AdamW)) and has_fused_adam(model.device)
        if not (is_adam and all(group.get('fused') for group in optimizer.param_groups)):
            return f'the optimizer {type(optimizer).__name__} is not a fused Adam or AdamW'
    return None


def _code_of(model: Any) -> Iterator[tuple[str, object]]:
    yield type(model).__name__, model
    yield from ((name, each) for name, each in vars(model).items() if isinstance(each, nn.Module))
    yield from ((f'the optimizer {type(each).__name__}', each) for each in model.optimizers)
    for name, loss in learned_losses_of(model).items():
        if recipe := getattr(loss, '_recipe', None):
            yield from ((name, each) for each in (recipe, *recipe.terms.values()))


def why_no_graph(model: Any, options: RunOptions) -> str | None:
    """Return why the steps of a model are not replayed, although ``why_each_step_waits`` has no reason, or None."""
    if not options.cuda_graph:
        return 'train.cuda_graph is false'
    if options.accum_iter > 1:
        return 'train.accum_iter is above 1'
    owners = (each for each in type(model).__mro__ if {'feed_data', 'optimize_parameters'} & vars(each).keys())
    if name := next((each.__name__ for each in owners if each.__name__ not in _REPLAYED), None):
        return f'the step of {name} differs between iterations'
    own = getattr(model, 'options', None)
    if getattr(model, 'net_d_iters', 1) > 1 or getattr(own, 'update_interval', 1) > 1:
        return 'not every iteration updates all networks'
    return None


def phase_of(model: Any, current_iter: int) -> tuple[bool, ...]:
    """Return a value that changes in each iteration whose step differs from the previous one."""
    generator_iter = current_iter - getattr(getattr(model, 'options', None), 'init_t_iters', 0)
    starts = [getattr(model, attribute, None) or 1 for attribute, _ in WARM_UPS.values()]
    return tuple(generator_iter >= each for each in (1, getattr(model, 'net_d_init_iters', 0) + 1, *starts))


class Settings:
    """The Python numbers of a model's losses and optimizers, of which a graph keeps the current values.

    Known code changes none of them, but a user's script may, for example to fade in a loss.
    """

    def __init__(self, model: Any) -> None:
        found = (each for path, each in modules_of(model) if not path.startswith('net_'))
        self._model, self._losses = model, [each for each in found if not type(each).__module__.startswith('torch.')]
        self._values = deepcopy(self._read())

    def have_changed(self) -> bool:
        """Return True if a value differs from the one at construction."""
        return self._read() != self._values

    def _read(self) -> list[object]:
        groups = [group for optimizer in self._model.optimizers for group in optimizer.param_groups]
        return [
            getattr(self._model, 'ema_decay', None),
            *(value for group in groups for key, value in group.items() if key not in ('params', 'lr')),
            *(value for loss in self._losses for value in vars(loss).values() if isinstance(value, _NUMBERS)),
            *(vars(loss).get('weights') for loss in self._losses if isinstance(loss, CombinedLoss)),
        ]
