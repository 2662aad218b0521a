"""A ``loss_weight`` attribute that is applied exactly once, either by the loss or by the trainer."""

from typing import Any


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
