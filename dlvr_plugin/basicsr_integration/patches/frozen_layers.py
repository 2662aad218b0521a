"""Applies ``train.freeze_g`` before a model wraps its generator for several GPUs and builds its optimizer."""

import functools
from typing import Any

from basicsr.models.base_model import BaseModel
from torch import nn

from dlvr_plugin.training.freezing import freeze_generator


@functools.cache
def install() -> None:
    """Wrap ``model_to_device``, which stays in effect if a fork has changed it. Repeated calls have no effect."""
    if (original := getattr(BaseModel, 'model_to_device', None)) is None:
        return

    @functools.wraps(original)
    def model_to_device(self: BaseModel, net: nn.Module, *args: Any, **kwargs: Any) -> Any:
        if vars(self).get('net_g') is net:
            freeze_generator(self)
        return original(self, net, *args, **kwargs)

    BaseModel.model_to_device = model_to_device
