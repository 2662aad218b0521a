"""The values that the plugin's losses add to the training log, and the learning rates for TensorBoard.

The losses only keep tensors. Nothing is read from the device until a line is logged.
"""

from collections.abc import Iterator
from statistics import fmean
from typing import Any

from torch import Tensor

from dlvr_plugin.core.workers import gather
from dlvr_plugin.losses.combined_loss import CombinedLoss
from dlvr_plugin.weights.held_losses import modules_of

_SHORT_NAMES = {'perceptual': 'percep', 'perceptual_loss': 'percep'}  # as BasicSR logs these losses


def loss_values(model: Any, *, across_processes: bool = False) -> dict[str, float]:
    """Return the entries of each ``CombinedLoss``, and the loss and accuracy of each T that a loss trains.

    With ``across_processes``, the values are averaged, and all processes must call this function.
    """
    modules = [each for each in modules_of(model) if isinstance(each[1], CombinedLoss) or _learns(each[1])]
    values = {name: float(value) for path, loss in modules for name, value in _values_of(_name_of(path), loss)}
    everyone = gather(values) if modules and across_processes else [values]
    return {name: fmean(each[name] for each in everyone if name in each) for name in values}


def _learns(loss: Any) -> bool:
    return getattr(type(loss), 'trains_itself', False) and hasattr(loss, 'learner')


def _values_of(name: str, loss: Any) -> Iterator[tuple[str, Tensor | float]]:
    if isinstance(loss, CombinedLoss):
        for index, (entry, value) in enumerate(zip(loss.losses, loss.last_terms, strict=False)):
            yield f'l_{name}_{index}_{type(entry).__name__.lstrip("_")}', value
    elif scores := loss.learner.last_scores():
        yield from zip((f'l_t_{name}', f't_acc_{name}'), scores, strict=True)


def _name_of(path: str) -> str:
    """Return the name of a loss in the log.

    >>> _name_of('cri_pix.losses.1.learning'), _name_of('cri_perceptual'), _name_of('losses.texture')
    ('pix_1', 'percep', 'losses_texture')
    """
    first, *others = path.removeprefix('cri_').removesuffix('.learning').replace('.losses.', '.').split('.')
    return '_'.join((_SHORT_NAMES.get(first, first), *others))


def log_learning_rates(tb_logger: Any, model: Any, current_iter: int) -> None:
    """Write the rate of each optimizer's first group to TensorBoard, as ``learning_rate/g`` for ``optimizer_g``."""
    optimizers = getattr(model, 'optimizers', ()) if tb_logger is not None else ()
    for index, optimizer in enumerate(optimizers):
        names = (name for name, each in vars(model).items() if each is optimizer and name.startswith('optimizer_'))
        name = next(names, str(index)).removeprefix('optimizer_')
        tb_logger.add_scalar(f'learning_rate/{name}', float(optimizer.param_groups[0]['lr']), current_iter)
