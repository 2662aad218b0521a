"""The result type and the weight attribute with which a loss fits the conventions of different trainers."""

from collections.abc import Iterator
from copy import deepcopy
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.core.versions import exclude_from_graphs


class ScalarLoss(Tensor):
    """A scalar loss tensor that can also be unpacked and indexed as ``(loss, None)``.

    BasicSR expects a perceptual loss to return a ``(perceptual, style)`` tuple. In all other respects, this is a plain
    tensor: it prints like one, and operations, copies and saved files contain plain tensors.

    >>> loss = torch.tensor(0.25).as_subclass(ScalarLoss)
    >>> f'{loss:.1f}', *loss
    ('0.2', tensor(0.2500), None)
    """

    __torch_function__ = torch.nn.Parameter.__torch_function__  # type: ignore[assignment]  # disables the protocol

    def __iter__(self) -> Iterator[Tensor | None]:
        """Yield the perceptual loss, and None for the style loss."""
        return iter((self.as_subclass(Tensor), None))

    def __getitem__(self, index: Any) -> Any:
        return tuple(self)[index] if isinstance(index, (int, slice)) else self.as_subclass(Tensor)[index]

    def __repr__(self) -> str:  # type: ignore[override]
        return repr(self.as_subclass(Tensor))

    def __format__(self, format_spec: str) -> str:
        return format(self.as_subclass(Tensor), format_spec)

    def __reduce_ex__(self, protocol: Any) -> Any:
        return self._as_leaf().__reduce_ex__(protocol)

    def __deepcopy__(self, memo: dict[int, Any]) -> Tensor:
        return deepcopy(self._as_leaf(), memo)

    def _as_leaf(self) -> Tensor:
        return self.detach().requires_grad_(self.requires_grad)


def as_scalar_loss(loss: Tensor) -> Tensor:
    """Return a scalar tensor as a ``ScalarLoss``."""
    exclude_from_graphs(ScalarLoss)  # a compiled graph can fail on an input that is a subclass
    return loss.as_subclass(ScalarLoss)


class LossWeight:
    """The ``loss_weight`` attribute of a loss that multiplies its result by its ``scale`` attribute.

    Normally, the two are the same. If the loss's ``trainer_applies_weight`` is True, the weight is only stored.
    """

    def __get__(self, loss: Any, owner: type | None = None) -> Any:
        return self if loss is None else vars(loss).get('loss_weight', loss.scale)

    def __set__(self, loss: Any, weight: Any) -> None:
        is_for_trainer = loss.trainer_applies_weight or 'loss_weight' in vars(loss)
        vars(loss).setdefault('scale', 1.0)
        vars(loss)['loss_weight' if is_for_trainer else 'scale'] = weight
