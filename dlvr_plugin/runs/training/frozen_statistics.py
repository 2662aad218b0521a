"""Keeps the buffers that layers update in training mode, and applies ``train.freeze_norm_g``."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from torch import nn

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.declarations import check_value


def keep_buffers(net: nn.Module, layers: Sequence[str]) -> None:
    """Keep some layers in evaluation mode, in which batch norm and spectral norm do not update their buffers."""
    for layer in map(net.get_submodule, layers):
        layer.training, vars(layer)['train'] = False, partial(_train_only_children, layer)
    if layers:  # the model may still replace them, as in a conversion to SyncBatchNorm
        net.register_forward_pre_hook(partial(_evaluate, layers))


def _evaluate(layers: Sequence[str], net: nn.Module, *call: Any) -> None:
    for name in layers:
        net.get_submodule(name).training = False


def _train_only_children(layer: nn.Module, mode: bool = True) -> nn.Module:
    type(layer).train(layer, mode)
    layer.training = False
    return layer


def apply_norm_option(net: nn.Module, opt: Mapping[str, Any]) -> None:
    """Keep the generator's running statistics, or warn if a new run replaces pretrained ones without being asked to."""
    check_value('train.freeze_norm_g', option := opt['train'].get('freeze_norm_g'), bool | None)
    norms = [
        name
        for name, each in net.named_modules()
        if getattr(each, 'track_running_stats', hasattr(each, 'running_mean')) and 'train' not in vars(each)
    ]
    paths = opt.get('path') or {}
    is_pretrained = paths.get('pretrain_network_g') or (opt.get('network_g') or {}).get('type') == 'SpandrelNet'
    if norms and option:
        keep_buffers(net, norms)
        get_logger().info(f'train.freeze_norm_g: keeping the statistics of {len(norms)} normalization layers.')
    elif norms and option is None and is_pretrained and not paths.get('resume_state'):
        get_logger().warning(
            f'This run replaces the pretrained statistics of {len(norms)} normalization layers in the generator. With '
            'small batches, that can cost several dB. Set train.freeze_norm_g: true to keep them, or false to confirm.'
        )
