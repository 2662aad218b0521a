"""Applies ``train.freeze_g`` and the memory format before a model wraps its generator and builds its optimizer."""

import functools
from typing import Any

from basicsr.models.base_model import BaseModel
from torch import nn

from dlvr_plugin.archs.layers import convert_to_channels_last
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.runs.training.freezing import freeze_generator


@functools.cache
def install() -> None:
    """Wrap ``model_to_device``, which stays in effect if a fork has changed it. Repeated calls have no effect."""
    if hasattr(BaseModel, 'model_to_device'):
        BaseModel.model_to_device = wrap(BaseModel.model_to_device, _model_to_device)


def _model_to_device(original: Function, self: BaseModel, net: nn.Module, /, *args: Any, **kwargs: Any) -> Any:
    if vars(self).get('net_g') is net:
        freeze_generator(self)
        opt = getattr(self, 'opt', {})
        if opt.get('dist') and opt.get('is_train') and 'train.channels_last' in capabilities_of(opt).loop_options:
            convert_to_channels_last(net)  # DDP records the strides
    return original(self, net, *args, **kwargs)
