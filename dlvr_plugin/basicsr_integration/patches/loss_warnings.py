"""Wraps the constructor of ``BaseModel`` in forks with another name or no registries, whose scripts are not patched."""

import functools
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from dlvr_plugin.basicsr_integration.patches import unused_losses
from dlvr_plugin.core.basicsr_api import from_basicsr, is_missing, source_of
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.options.yaml_reader import Problem
from dlvr_plugin.runs.checks.conflicts import enforce, find_conflicts, find_start_conflicts
from dlvr_plugin.runs.checks.conflicts.setup import Setup
from dlvr_plugin.runs.training.automatic_settings import apply_automatic_settings

_FREEZING = ('freeze_g', 'freeze_norm_g')


@functools.cache
def install(*losses: type) -> None:
    """Make every model of a fork without registries find ``losses``, and check its options and its losses."""
    model = from_basicsr('models.base_model', 'BaseModel')
    if is_missing(model):
        return

    def initialize(original: Function, /, *args: Any, **kwargs: Any) -> Any:
        for loss in losses if (module := sys.modules.get('basicsr.models.losses')) else ():
            vars(module).setdefault(loss.__name__, loss)  # such a fork looks up its losses in this module
        return original(*args, **kwargs)

    model.__init__ = wrap(model.__init__, initialize)
    check_options_of(model, is_basicsr=True)
    unused_losses.install(model)


@functools.cache
def check_options_of(base_model: Any, *, is_basicsr: bool = False) -> None:
    """Check and complete the options of each model that a fork builds. Repeated calls have no effect."""

    def initialize(original: Function, model: Any, /, *args: Any, **kwargs: Any) -> Any:
        result = original(model, *args, **kwargs)
        if isinstance(opt := getattr(model, 'opt', None), dict) and opt.get('is_train'):
            _check(model, Setup(opt, type(model)), is_basicsr=is_basicsr)
        return result

    base_model.__init__ = wrap(base_model.__init__, initialize)


def _check(model: Any, setup: Setup, *, is_basicsr: bool) -> None:
    problems: list[Problem] = []
    uses_plugin = False
    with suppress(Exception):  # the fork's options may have any form, and a failed check must not end its run
        uses_plugin = any(each.kind for each in setup.losses.values())
        problems += [*find_conflicts(setup), *find_start_conflicts(setup)]
        problems += _find_unsupported_options(model) if is_basicsr else ()
        apply_automatic_settings(model, uses_plugin=uses_plugin)
    enforce(setup, problems, uses_plugin=uses_plugin or any(each.key[-1] in _FREEZING for each in problems))


def _find_unsupported_options(model: Any) -> Iterator[Problem]:
    from dlvr_plugin.options.capabilities import decide_capabilities  # imports BasicSR

    found = decide_capabilities(model.opt, source_of(sys.modules['__main__']), type(model))
    frozen = (f'train.{key}' for key in _FREEZING if (model.opt.get('train') or {}).get(key))
    for key in sorted({*found.loop_options, *frozen} - {*found.left_to_fork}):
        message = 'has no effect in a fork without registries. Remove it.'
        yield Problem(tuple(key.split('.')), message, check='ignored_options')
