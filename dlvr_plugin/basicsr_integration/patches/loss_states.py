"""Wraps ``save_training_state`` and ``resume_training``, so that self-training losses survive a resume.

The wrappers do not depend on the source of these methods, so they also work in forks that have changed them. They
also record the result of ``train.freeze_g``, because a fork's own loop assigns the optimizer state by position.
"""

import functools
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from dlvr_plugin.core.basicsr_api import from_basicsr, get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.weights.checkpoint import read_checkpoint, write_checkpoint
from dlvr_plugin.weights.held_losses import (
    keep_loss_settings,
    loss_settings_of,
    loss_states_of,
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
    opt = found if isinstance(found := getattr(self, 'opt', None), Mapping) else {}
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


def additions_to_state(model: Any) -> dict[str, Any]:
    """Return the entries of a training state that the wrapper of ``resume_training`` reads."""
    trained = None if hasattr(model, 'run_state') else _trained_names(model)  # the safeguards match tensors by name
    additions: dict[str, Any] = {
        'losses': loss_states_of(model),
        'loss_settings': loss_settings_of(model),
        'trained_g': trained,
    }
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
        restore_losses(self, losses)
        keep_loss_settings(self, settings)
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
