"""Connects the check for unused losses and the loss log to any script's loop, by wrapping its model's methods."""

import atexit
import functools
import sys
import weakref
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from dlvr_plugin.core.program import RUN_RESOURCES
from dlvr_plugin.core.wrappers import Function, name_arguments, wrap
from dlvr_plugin.runs.checks.loss_sections import LossSection, find_loss_sections
from dlvr_plugin.runs.checks.loss_use import LossUse
from dlvr_plugin.runs.training.loss_log import log_learning_rates, loss_values

_message_logger: Function = type(None)  # returns the script's MessageLogger while it exists


def watch_losses(model: Any, sections: Sequence[LossSection]) -> None:
    """Watch and log the model's losses until the run ends. ``sections`` precede the model's build."""
    _end_run_at_exit()
    for package in {each.__module__.partition('.')[0] for each in type(model).__mro__}:
        if logger := getattr(sys.modules.get(f'{package}.utils.logger'), 'MessageLogger', None):
            _remember_writer(logger)
    with suppress(AttributeError, TypeError):  # the model need not be a BasicSR model
        steps = _Steps(LossUse(model, sections))
        adapters: dict[str, Function] = {
            'optimize_parameters': steps.optimize,
            'update_learning_rate': steps.schedule,
            'save': functools.partial(steps.save, weakref.ref(model)),
            'get_current_log': functools.partial(steps.log, weakref.ref(model)),
        }
        for name, adapter in adapters.items():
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
def _remember_writer(message_logger: type) -> None:
    """Find the TensorBoard writer of any script, which passes it only to its ``MessageLogger``."""

    def initialize(original: Function, logger: Any, /, *args: Any, **kwargs: Any) -> Any:
        global _message_logger
        _message_logger = weakref.ref(logger)
        return original(logger, *args, **kwargs)

    message_logger.__init__ = wrap(message_logger.__init__, initialize)  # type: ignore[misc]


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

    def save(self, find_model: Function, original: Function, /, *args: Any, **kwargs: Any) -> Any:
        """Finish the check after the save with the iteration -1, since an error at exit would not set the exit code."""
        result, model = original(*args, **kwargs), find_model()
        if not (self._use.has_doubts_at_end and any(type(n) is int and n == -1 for n in (*args, *kwargs.values()))):
            return result
        if not hasattr(model, 'run_state'):
            # A modified loop may save only in rank 0, and a launcher kills that rank when another one exits.
            self._use.finish(is_collective=False)
        elif model.opt.get('val') is not None and (num_sets := len(model.opt['datasets']) - 1):
            model.validation = wrap(model.validation, functools.partial(self._validate, [None] * num_sets))
        else:
            self._use.finish()
        return result

    def _validate(self, remaining: list[None], original: Function, /, *args: Any, **kwargs: Any) -> Any:
        """Let BasicSR's loop run its final validations first."""
        result = original(*args, **kwargs)
        del remaining[-1:]
        if not remaining:
            self._use.finish()
        return result

    def log(self, find_model: Function, original: Function, /, *args: Any, **kwargs: Any) -> Any:
        values, model = original(*args, **kwargs), find_model()
        if not isinstance(values, Mapping) or hasattr(model, 'run_state'):  # the safeguards complete the log
            return values
        log_learning_rates(getattr(_message_logger(), 'tb_logger', None), model, self._current_iter)
        # A fork may log in only one process, so the values are not averaged.
        return {**values, **found} if (found := loss_values(model)) else values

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
