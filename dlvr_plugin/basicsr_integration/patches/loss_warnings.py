"""Wraps the constructor of ``BaseModel`` in forks without registries, whose scripts the plugin does not patch."""

import functools
import sys
from contextlib import suppress
from typing import Any

from dlvr_plugin.basicsr_integration.patches import unused_losses
from dlvr_plugin.core.basicsr_api import from_basicsr, get_logger, is_missing, source_of
from dlvr_plugin.options.capabilities import decide_capabilities
from dlvr_plugin.runs.checks.loss_options import warn_of_drowned_losses


@functools.cache
def install(*losses: type) -> None:
    """Make every model find ``losses``, and warn about drowned or unused losses and ignored options."""
    model = from_basicsr('models.base_model', 'BaseModel')
    if is_missing(model):
        return
    original = model.__init__

    @functools.wraps(original)
    def initialize(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        for loss in losses if (module := sys.modules.get('basicsr.models.losses')) else ():
            vars(module).setdefault(loss.__name__, loss)  # such a fork looks up its losses in this module
        result = original(self, *args, **kwargs)
        with suppress(Exception):  # the fork's options may have any form, and a check must not end its run
            _warn(self)
        return result

    model.__init__ = initialize
    unused_losses.install(model)


def _warn(model: Any) -> None:
    if isinstance(opt := getattr(model, 'opt', None), dict) and opt.get('is_train'):
        warn_of_drowned_losses(opt)
        found = decide_capabilities(opt, source_of(sys.modules['__main__']), type(model))
        frozen = (f'train.{key}' for key in ('freeze_g', 'freeze_norm_g') if (opt.get('train') or {}).get(key))
        for key in sorted({*found.loop_options, *frozen} - {*found.left_to_fork}):
            get_logger().warning(f'dlvr_plugin: {key} has no effect in a fork without registries. Remove it.')
