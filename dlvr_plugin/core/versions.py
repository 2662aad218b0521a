"""Support for older versions of PyTorch and pydantic, and for newer ones that rename private names."""

import functools
import re
import sys
import warnings
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, TypeVar

import torch

_Function = TypeVar('_Function', bound=Callable[..., Any])


def _release(version: str) -> tuple[int, ...]:
    return tuple(int(number) for number in re.findall(r'\d+', version)[:2])


_TORCH = _release(torch.__version__)


@functools.cache
def has_pydantic() -> bool:
    """Return True if pydantic 2.7 or later is installed. Older versions cannot validate the declarations."""
    if find_spec('pydantic') is None:
        return False
    from pydantic import VERSION

    return _release(str(VERSION)) >= (2, 7)


def private(owner: object, name: str, consequence: str) -> Any:
    """Return a private attribute of a PyTorch object. If it is missing, warn about the consequence and return None."""
    if not hasattr(owner, name):
        _warn_once(
            f'PyTorch {torch.__version__} has no {name}, so {consequence}. Update dlvr_plugin, or use an older PyTorch.'
        )
    return getattr(owner, name, None)


@functools.cache
def _warn_once(message: str) -> None:
    warnings.warn(message, stacklevel=3)


def loads_weights_only() -> bool:
    """Return True if ``torch.load`` restricts unpickling by default, and can read training states that way."""
    return _TORCH >= (2, 6)


def has_fused_adam(device: torch.device) -> bool:
    """Return True if PyTorch has an Adam kernel for the device that can skip a step without synchronizing."""
    # On CUDA, version 2.4 also compares the strides of dimensions of size 1 (pytorch/pytorch#134546).
    return (device.type == 'cpu' and _TORCH >= (2, 4)) or (device.type == 'cuda' and _TORCH >= (2, 5))


def autocast_disabled(device: torch.device) -> AbstractContextManager[Any]:
    """Return a context that disables autocast. ``torch.autocast`` rejects devices that do not support autocast."""
    is_supported = torch.amp.is_autocast_available(device.type) if _TORCH >= (2, 4) else device.type in ('cpu', 'cuda')
    return torch.autocast(device.type, enabled=False) if is_supported else nullcontext()


def is_compiling() -> bool:
    """Return True while ``torch.compile`` traces the caller."""
    if _TORCH < (2, 0):
        return False
    return torch.compiler.is_compiling() if _TORCH >= (2, 3) else torch._utils.is_compiling()


def uncompiled(function: _Function) -> _Function:
    """Return a version of a function that ``torch.compile`` does not trace."""
    return (torch.compiler if _TORCH >= (2, 1) else torch._dynamo).disable(function) if is_compiling() else function


def exclude_from_graphs(subclass: type[torch.Tensor]) -> None:
    """Make ``torch.compile`` run operations on a tensor subclass eagerly. Older versions do so by default."""
    config = sys.modules.get('torch._dynamo.config')  # importing it takes a second, and it is loaded if it is in use
    if (excluded := getattr(config, 'nontraceable_tensor_subclasses', None)) is not None:
        excluded.add(subclass)


def total_norm(gradients: Sequence[torch.Tensor]) -> torch.Tensor:
    """Return the Euclidean norm of all gradients together."""
    if _TORCH >= (2, 6):
        return torch.nn.utils.get_total_norm(gradients)
    return torch.stack([each.norm() for each in gradients]).norm()


def clip_gradients(parameters: Sequence[torch.Tensor], max_norm: float, norm: torch.Tensor) -> None:
    """Scale the gradients, whose total norm is ``norm``, to at most ``max_norm``."""
    if _TORCH >= (2, 6):
        torch.nn.utils.clip_grads_with_norm_(parameters, max_norm, norm)
    else:
        torch.nn.utils.clip_grad_norm_(parameters, max_norm)


if TYPE_CHECKING or _TORCH >= (2, 3):
    from torch.amp import GradScaler as GradScaler
else:
    from torch.cuda.amp import GradScaler as GradScaler
