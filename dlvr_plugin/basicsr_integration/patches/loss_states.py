"""Wraps ``save_training_state`` and ``resume_training``, so that self-training losses survive a resume.

The wrappers do not depend on the source of these methods, so they also work in forks that have changed them. They
also record the result of ``train.freeze_g``, because a fork's own loop assigns the optimizer state by position.
"""

import functools
import weakref
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from dlvr_plugin.core.basicsr_api import from_basicsr, get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.wrappers import name_arguments
from dlvr_plugin.method.trainer_support.calls import WAITING
from dlvr_plugin.weights.checkpoint import read_checkpoint, write_checkpoint
from dlvr_plugin.weights.held_losses import (
    keep_loss_settings,
    learned_losses_of,
    loss_settings_of,
    loss_states_of,
    losses_of_rank,
    option_of,
    options_of,
    read_loss_settings,
    restore_losses,
)

_resuming: dict[int, list[Any]] = {}  # by the id of a model that is resuming: its saved losses and their settings


def install(model_class: type | None = None) -> None:
    """Patch a model class, by default ``BaseModel``. Repeated calls have no effect."""
    model_class = model_class or from_basicsr('models.base_model', 'BaseModel')
    for name, wrapper in (('save_training_state', _save), ('resume_training', _resume)):
        original = getattr(model_class, name, None)
        if original is not None and not getattr(original, 'keeps_loss_states', False):
            setattr(model_class, name, _wrapped(original, wrapper))


def _wrapped(original: Callable[..., Any], wrapper: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(original)
    def method(*args: Any, **kwargs: Any) -> Any:
        return wrapper(original, *args, **kwargs)

    vars(method)['keeps_loss_states'] = True
    return method


def _save(original: Callable[..., Any], self: Any, /, *args: Any, **kwargs: Any) -> Any:
    opt = options_of(self)
    save_unshared_losses(self, (name_arguments(original, (self, *args)) | kwargs).get('current_iter', -1))
    if opt.get('rank') or not (additions := additions_to_state(self)):
        return original(self, *args, **kwargs)
    if not (folder := (opt.get('path') or {}).get('training_states')):
        get_logger().warning('The loss network T was not saved, because the model has no path.training_states.')
        return original(self, *args, **kwargs)
    before = _states_in(Path(folder))
    result = original(self, *args, **kwargs)
    for path, _ in _states_in(Path(folder)) - before:
        try:
            if additions.keys() - (state := read_checkpoint(path)).keys():
                write_checkpoint(path, {**additions, **state})
        except CheckpointError as error:
            if 'losses' in additions:
                get_logger().warning(f'The loss network T was not saved, and will restart if the run resumes: {error}')
            if 'trained_g' in additions:
                get_logger().warning(f'Do not change train.freeze_g when resuming, as it cannot be checked: {error}')
    return result


def _unshared_losses(model: Any) -> dict[str, Any]:
    return {path: loss for path, loss in learned_losses_of(model).items() if not loss.learner.is_shared}


def save_unshared_losses(model: Any, iteration: int) -> None:
    """Save the losses that another rank than 0 trains alone. They are not gathered, since one rank may save alone."""
    opt = options_of(model)
    folder = (opt.get('path') or {}).get('training_states')
    if opt.get('rank') and folder and iteration != -1 and (own := _unshared_losses(model)):
        file = losses_of_rank(Path(folder, f'{iteration}.state'), opt['rank'])
        write_checkpoint(file, {'losses': {path: loss.state_dict() for path, loss in own.items()}})


def _with_own_losses(model: Any, losses: Mapping[str, Any]) -> Mapping[str, Any]:
    """Replace rank 0's states with those that this process has saved for ``synchronize: false``."""
    opt = options_of(model)
    if not (opt.get('rank') and (state := (opt.get('path') or {}).get('resume_state'))):
        return losses
    if (file := losses_of_rank(Path(state), opt['rank'])).is_file():
        return {**losses, **read_checkpoint(file)['losses']}
    if losses and _unshared_losses(model):  # an error, because BasicSR logs nothing less in these ranks
        get_logger().error(f'{file} is missing, so this process continues with the T of rank 0 despite synchronize.')
    return losses


class _LateLosses:
    """Restores the losses that a custom model builds during its run, at the start of their first calls."""

    def __init__(self, model: Any, losses: dict[str, Any], settings: Mapping[str, Any]) -> None:
        self._model, self._seen, self._built = weakref.ref(model), weakref.WeakSet[Any](), _paths_of(model)
        self.losses, self.settings = losses, {path: each for path, each in settings.items() if path not in self._built}
        for path in losses:
            get_logger().warning(
                f'{type(model).__name__} has no loss for the trained T that was saved for {option_of(path)}. If the '
                'model builds that loss later, its T is restored then.'
            )

    def __call__(self, loss: object) -> None:
        if (model := self._model()) is None or not (self.losses or self.settings):
            WAITING.remove(self)
        elif loss not in self._seen:
            self._seen.add(loss)
            if new := _paths_of(model) - self._built:
                self.losses = restore_losses(model, self.losses, skipped=self._built) if self.losses else {}
                self._built |= new
                settings = {path: self.settings.pop(path) for path in new & self.settings.keys()}
                keep_loss_settings(model, settings, skipped=self._built - settings.keys())


def _paths_of(model: Any) -> set[str]:
    return {*learned_losses_of(model), *loss_settings_of(model)}


def additions_to_state(model: Any) -> dict[str, Any]:
    """Return the entries of a training state that the wrapper of ``resume_training`` reads."""
    trained = None if hasattr(model, 'run_state') else _trained_names(model)  # the safeguards match tensors by name
    additions: dict[str, Any] = {
        'losses': loss_states_of(model),
        'loss_settings': loss_settings_of(model),
        'trained_g': trained,
    }
    if late := vars(model).get('_dlvr_late'):  # the run may be interrupted again before it builds them
        additions['losses'] |= late.losses
        additions['loss_settings'] |= late.settings
    additions['automatic_settings'] = getattr(model, 'automatic_settings', None)
    return {key: value for key, value in additions.items() if value}


def _trained_names(model: Any) -> list[str]:
    return list(getattr(vars(model).get('_dlvr_frozen'), 'trained', ()))


def _states_in(folder: Path) -> set[tuple[Path, int]]:
    return {(path, path.stat().st_mtime_ns) for path in folder.glob('*.state') if path.is_file()}


def _resume(original: Callable[..., Any], self: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Restore the losses after the outermost call. A subclass's method, which is also wrapped, may call its base's."""
    is_outermost = id(self) not in _resuming
    states = _resuming.setdefault(id(self), [])
    try:
        if not states and (state := _find_state([*args, *kwargs.values()])) is not None:
            _check_frozen_layers(self, state)
            # Now, because a fork may empty the state to free its memory.
            states += [state.get('losses', {}), read_loss_settings(self, state)]
        result = original(self, *args, **kwargs)
    finally:
        if is_outermost:
            del _resuming[id(self)]
    if is_outermost:
        losses, settings = states or ({}, {})
        unused = restore_losses(self, _with_own_losses(self, losses))
        keep_loss_settings(self, settings)
        if not is_known_code(type(self)) and (unused or settings.keys() - _paths_of(self)):
            vars(self)['_dlvr_late'] = late = _LateLosses(self, unused, settings)
            WAITING.append(late)
    return result


def _find_state(arguments: list[Any]) -> Mapping[str, Any] | None:
    """Return the training state by its content, because a fork may rename or reorder the arguments, or pass a path."""
    mappings = (each for each in arguments if isinstance(each, Mapping))
    return next((each for each in mappings if each.keys() & {'losses', 'trained_g', 'optimizers'}), None)


def _check_frozen_layers(model: Any, state: Mapping[str, Any]) -> None:
    if (saved := state.get('trained_g')) and saved != _trained_names(model):
        held = {each for optimizer in model.optimizers for group in optimizer.param_groups for each in group['params']}
        sizes = (len(group['params']) for each in state['optimizers'] for group in each['param_groups'])
        if not held.issuperset(model.net_g.parameters()) or len(held) != sum(sizes):
            raise CheckpointError(
                f'train.freeze_g is {model.opt["train"].get("freeze_g")}, but the saved optimizer belongs to other '
                'layers. Restore the earlier value, or start a new run from the saved weights.'
            )
