"""Holds a frozen loss network T, which moves and is saved with its owner, but is not one of its submodules.

``model.apply(init)``, ``requires_grad_``, an optimizer and an EMA therefore cannot reach it.
"""

from collections.abc import Callable, Iterator
from copy import deepcopy
from typing import Any

import torch
from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidTypeError
from dlvr_plugin.method.paper.layers import unsettled_norms

_NEGLIGIBLE = 0.005  # of the initial variance, which remains after 50 updates


def checked_network(value: Any) -> Any:
    """Return a value that is assigned to ``net_t``. Raise InvalidTypeError if it is not a module."""
    if not isinstance(value, nn.Module):
        raise InvalidTypeError(
            f'net_t must be a loss network, got {value!r}. Pass a model name or a checkpoint as the argument path.'
        )
    return value


class FrozenTHolder(nn.Module):
    """A module that freezes and hides the network that is assigned to ``net_t``.

    Attributes:
        frozen_path: The argument that has named T's checkpoint, or None.
        frozen_digest: The SHA-256 hash of that checkpoint, or None if T has none, or learns.
        has_bundled_t: Whether that checkpoint is the bundled one.
    """

    net_t: Any
    frozen_path: str | None = None
    frozen_digest: str | None = None
    has_bundled_t = False

    def __setattr__(self, name: str, value: Any) -> None:
        if name != 'net_t':
            super().__setattr__(name, value)
        elif value is not vars(self).get(name):
            checked_network(value).requires_grad_(False).eval()
            if any(remainder > _NEGLIGIBLE for _, remainder in unsettled_norms(value)):
                get_logger().warning(
                    'This T has had fewer than 50 updates, and its batch norm statistics still contain their initial '
                    'values, which weaken a frozen loss up to 50 times. Train T for longer.'
                )
            vars(self).update(net_t=value, frozen_path=None, frozen_digest=None, has_bundled_t=False)

    def _frozen(self) -> list[nn.Module]:
        return [self.net_t] if 'net_t' in vars(self) else []

    def _follow_replica(self, frames: Tensor) -> None:
        """Copy T to the device of a replica, because ``DataParallel`` copies only submodules."""
        if vars(self).get('_is_replica') and self._frozen():
            vars(self)['net_t'] = deepcopy(self.net_t).to(frames.device)

    def train(self, mode: bool = True) -> Any:
        """Set the training mode, but always keep a frozen loss network in evaluation mode."""
        for net_t in self._frozen():
            net_t.eval()
        return super().train(mode)

    def _apply(self, fn: Callable[[Tensor], Tensor], *args: Any, **kwargs: Any) -> Any:
        for net_t in self._frozen():  # to(memory_format=torch.channels_last) rejects weights with five dimensions
            net_t._apply(lambda x: fn(x.detach()[..., None])[..., 0] if x.dim() == 5 else fn(x))
        return super()._apply(fn, *args, **kwargs)

    def named_buffers(self, prefix: str = '', recurse: bool = True, *args: Any, **kwargs: Any) -> Iterator[Any]:
        """Yield the buffers. With ``recurse=False``, as ``torch.distributed.checkpoint`` calls it, include T."""
        yield from super().named_buffers(prefix, recurse, *args, **kwargs)
        for net_t in () if recurse else self._frozen():
            yield from net_t.state_dict(prefix=f'{prefix}.net_t.'.lstrip('.'), keep_vars=True).items()

    def _save_to_state_dict(self, destination: dict[str, Any], prefix: str, keep_vars: bool) -> None:
        super()._save_to_state_dict(destination, prefix, keep_vars)
        for net_t in self._frozen():
            net_t.state_dict(destination=destination, prefix=f'{prefix}net_t.', keep_vars=keep_vars)

    def _load_from_state_dict(self, state_dict: dict[str, Any], prefix: str, *args: Any) -> None:
        metadata, _, missing, unexpected, _ = args
        for net_t in self._frozen():
            start = f'{prefix}net_t.'
            saved = {key.removeprefix(start): state_dict.pop(key) for key in [*state_dict] if key.startswith(start)}
            _fit_classifier(net_t, saved)
            assign = {'assign': True} if metadata.get('assign_to_params_buffers') else {}
            for keys, found in zip((missing, unexpected), net_t.load_state_dict(saved, False, **assign), strict=True):
                keys.extend(start + each for each in found)
        super()._load_from_state_dict(state_dict, prefix, *args)


def _fit_classifier(net_t: nn.Module, saved: dict[str, Any]) -> None:
    """Accept a state with another classifier, because no frozen loss uses the classifier."""
    for name, parameter in net_t.named_parameters():
        value = saved.get(name)
        if name.startswith('classifier.') and torch.is_tensor(value) and value.dim() == parameter.dim():
            parameter.data = parameter.data if value.shape == parameter.shape else parameter.new_empty(value.shape)
