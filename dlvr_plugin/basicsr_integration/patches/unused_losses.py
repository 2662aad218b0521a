"""Connects ``run_checks.loss_use`` to the training loop of any script, by wrapping two methods of its model."""

import atexit
import functools
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from dlvr_plugin.core.run_resources import RUN_RESOURCES
from dlvr_plugin.core.wrappers import Function, name_arguments, wrap
from dlvr_plugin.run_checks.loss_sections import LossSection, find_loss_sections
from dlvr_plugin.run_checks.loss_use import LossUse


def watch_losses(model: Any, sections: Sequence[LossSection]) -> None:
    """Watch the model's losses from its first iteration until the run ends. ``sections`` precede the model's build."""
    _end_run_at_exit()
    with suppress(AttributeError, TypeError):  # the model need not be a BasicSR model
        steps = _Steps(LossUse(model, sections))
        for name, adapter in (('optimize_parameters', steps.optimize), ('update_learning_rate', steps.schedule)):
            if callable(method := getattr(model, name, None)):
                setattr(model, name, wrap(method, adapter))


@functools.cache
def install(base_model: type) -> None:
    """Watch every model of a fork whose scripts the plugin does not patch. Repeated calls have no effect."""

    def initialize(original: Function, model: Any, /, *args: Any, **kwargs: Any) -> Any:
        result = original(model, *args, **kwargs)
        with suppress(Exception):  # the fork's options may have any form, and a check must not end its run
            sections = find_loss_sections(model.opt) if model.opt.get('is_train') else []
            if any(each.is_of_plugin for each in sections):
                watch_losses(model, sections)
        return result

    base_model.__init__ = wrap(base_model.__init__, initialize)  # type: ignore[misc]


@functools.cache
def _end_run_at_exit() -> None:
    atexit.register(RUN_RESOURCES.close)


class _Steps:
    """Finds the end of each iteration. A loop whose step has another name still updates the learning rate."""

    def __init__(self, use: LossUse) -> None:
        self._use, self._is_started, self._has_step, self._current_iter = use, False, False, 0

    def optimize(self, original: Function, /, *args: Any, **kwargs: Any) -> Any:
        self._has_step = True
        current_iter = self._start(original, args, kwargs)
        result = original(*args, **kwargs)
        self._use.after_step(current_iter)
        return result

    def schedule(self, original: Function, /, *args: Any, **kwargs: Any) -> Any:
        if not self._has_step:
            if self._is_started:
                self._use.after_step(self._current_iter)
            self._start(original, args, kwargs)
        return original(*args, **kwargs)

    def _start(self, method: Function, args: tuple[Any, ...], kwargs: dict[str, Any]) -> int:
        """Return the iteration of a call. Forks add other arguments, such as a gradient scaler, or pass none."""
        if not self._is_started:
            self._is_started = True
            RUN_RESOURCES.enter_context(self._use)
        numbers = [each for each in (*args, *kwargs.values()) if type(each) is int]
        if len(numbers) > 1:
            named = (name_arguments(method, args) | kwargs).get('current_iter')
            numbers = [named] if type(named) is int else []
        self._current_iter = numbers[0] if numbers else self._current_iter + 1
        return self._current_iter
