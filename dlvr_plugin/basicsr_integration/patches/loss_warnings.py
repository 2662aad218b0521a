"""Wraps the constructor of ``BaseModel`` in forks without registries, whose scripts the plugin does not patch."""

import functools
from typing import Any

from dlvr_plugin.core.basicsr_api import from_basicsr, is_missing
from dlvr_plugin.options.loss_checks import warn_of_drowned_losses


@functools.cache
def install() -> None:
    """Make every model warn about drowned losses. Repeated calls have no effect."""
    model = from_basicsr('models.base_model', 'BaseModel')
    if is_missing(model):
        return
    original = model.__init__

    @functools.wraps(original)
    def initialize(self: Any, *args: Any, **kwargs: Any) -> None:
        original(self, *args, **kwargs)
        if isinstance(opt := getattr(self, 'opt', None), dict) and opt.get('is_train'):
            warn_of_drowned_losses(opt)

    model.__init__ = initialize
