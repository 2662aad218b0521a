"""Applies the automatic settings, ``train.freeze_g`` and the memory format while a model is being built."""

import functools
from typing import Any

from basicsr.models.base_model import BaseModel
from torch import nn

from dlvr_plugin.archs.layers import convert_to_channels_last
from dlvr_plugin.basicsr_integration.scripts.plugin_options import uses_plugin
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.runs.training.automatic_settings import apply_automatic_settings
from dlvr_plugin.runs.training.freezing import freeze_generator


@functools.cache
def install() -> None:
    """Wrap the constructor and ``model_to_device``, also in forks that changed them. Repeated calls have no effect."""
    BaseModel.__init__ = wrap(BaseModel.__init__, _initialize)  # type: ignore[method-assign]
    if hasattr(BaseModel, 'model_to_device'):
        BaseModel.model_to_device = wrap(BaseModel.model_to_device, _model_to_device)


def _initialize(original: Function, self: BaseModel, /, *args: Any, **kwargs: Any) -> None:
    original(self, *args, **kwargs)
    if isinstance(opt := getattr(self, 'opt', None), dict) and opt.get('is_train') and opt.get('train'):
        apply_automatic_settings(self, uses_plugin=uses_plugin(opt))


def _model_to_device(original: Function, self: BaseModel, net: nn.Module, /, *args: Any, **kwargs: Any) -> Any:
    if vars(self).get('net_g') is net:
        freeze_generator(self)
        opt = getattr(self, 'opt', {})
        if opt.get('dist') and opt.get('is_train') and 'train.channels_last' in capabilities_of(opt).loop_options:
            convert_to_channels_last(net)  # DDP records the strides
    return original(self, net, *args, **kwargs)
