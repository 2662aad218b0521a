"""Replaces ``get_optimizer``, the loss reduction and ``EDVR.forward`` with fused, deferred and batched versions.

These are not bug fixes: the results match BasicSR's up to rounding. The training commands install them.
"""

import functools
import inspect
from collections import OrderedDict
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

import torch
import torch.distributed as dist
from basicsr.models.base_model import BaseModel
from torch import Tensor
from torch.optim import Optimizer

from dlvr_plugin.archs import edvr_parts
from dlvr_plugin.basicsr_integration.patch import log_skipped, note_skipped
from dlvr_plugin.core.basicsr_api import from_basicsr, hash_source, is_missing
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.stock_functions import STOCK_FUNCTIONS, stock_hash
from dlvr_plugin.core.versions import has_fused_adam
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.options.registered import OPTIMIZERS

EDVR = from_basicsr('archs.edvr_arch', 'EDVR')


_BASICSR_GET_OPTIMIZER = getattr(BaseModel, 'get_optimizer', None)
_STOCK_GET_OPTIMIZER = STOCK_FUNCTIONS['BaseModel.get_optimizer'][1:]


def get_optimizer(self: BaseModel, optim_type: str, *args: Any, **kwargs: Any) -> Optimizer:
    """Build an optimizer. The fused implementation is used if available, unless the options disable it.

    If a fork has changed this method, its version builds all types that it supports.

    Raises:
        InvalidValueError: If neither the plugin nor the installed BasicSR supports the optimizer type.
    """
    is_replaced = optim_type in OPTIMIZERS and hash_source(_BASICSR_GET_OPTIMIZER) in _STOCK_GET_OPTIMIZER
    if _BASICSR_GET_OPTIMIZER is not None and not is_replaced:
        with suppress(NotImplementedError):
            return _BASICSR_GET_OPTIMIZER(self, optim_type, *args, **kwargs)
    return _build_optimizer(optim_type, *args, **kwargs)


def _build_optimizer(optim_type: str, params: Iterable[Any], lr: float, **kwargs: Any) -> Optimizer:
    if optim_type not in OPTIMIZERS:
        raise InvalidValueError(f'The optimizer type must be one of {", ".join(OPTIMIZERS)}, got {optim_type!r}.')
    can_fuse = 'fused' in inspect.signature(OPTIMIZERS[optim_type]).parameters and has_fused_adam(torch.device('cpu'))
    if can_fuse and not kwargs.get('foreach'):
        kwargs.setdefault('fused', True)
    return OPTIMIZERS[optim_type](params, lr=lr, **kwargs)


def reduce_loss_dict(self: BaseModel, loss_dict: Mapping[str, Tensor]) -> dict[str, Tensor]:
    """Detach the losses, deferring the reduction and device synchronization until ``get_current_log`` is called."""
    return OrderedDict((name, value.detach().mean()) for name, value in loss_dict.items())


def get_current_log(self: BaseModel) -> dict[str, float]:
    """Return the last iteration's losses, averaged across processes. All processes must call this together."""
    if not self.log_dict or not all(torch.is_tensor(value) for value in self.log_dict.values()):
        return self.log_dict
    losses = torch.stack([value.float() for value in self.log_dict.values()])
    if self.opt['dist']:
        dist.all_reduce(losses)
        losses /= self.opt['world_size']
    return OrderedDict(zip(self.log_dict, losses.tolist(), strict=True))


# These two only work as a pair. The values are the source hashes of the methods that they replace.
_LOSS_PATCHES: dict[Any, str] = {
    reduce_loss_dict: stock_hash('BaseModel.reduce_loss_dict'),
    get_current_log: stock_hash('BaseModel.get_current_log'),
}


def add_optimizers() -> None:
    """Patch BasicSR's models to support the plugin's optimizer types in addition to the built-in types."""
    BaseModel.get_optimizer = wrap(_BASICSR_GET_OPTIMIZER, _get_optimizer) if _BASICSR_GET_OPTIMIZER else get_optimizer


def _get_optimizer(original: Function, self: BaseModel, optim_type: str, /, *args: Any, **kwargs: Any) -> Optimizer:
    return get_optimizer(self, optim_type, *args, **kwargs)


@functools.cache
def install() -> None:
    """Patch these speedups into BasicSR, skipping any method that a fork has modified."""
    add_optimizers()
    hashes = [hash_source(getattr(BaseModel, each.__name__, None)) for each in _LOSS_PATCHES]
    if hashes == list(_LOSS_PATCHES.values()):
        for function in _LOSS_PATCHES:
            setattr(BaseModel, function.__name__, functools.wraps(getattr(BaseModel, function.__name__))(function))
    else:
        note_skipped('BaseModel.reduce_loss_dict')
    if hash_source(getattr(EDVR, 'forward', None)) == edvr_parts.EDVR_PARTS.source:
        EDVR.forward = wrap(EDVR.forward, lambda original, net, windows, /: edvr_parts.forward(net, windows))
    elif not is_missing(EDVR):
        note_skipped('EDVR.forward')
    log_skipped()
