"""Decides whether a layer of T may be computed from its weights, which is faster than calling it."""

import torch.nn.modules.module as module_globals
from torch import nn

_HOOKS = ('_forward_pre_hooks', '_forward_hooks', '_backward_pre_hooks', '_backward_hooks')


def is_plain(layer: nn.Module, *kinds: type[nn.Module]) -> bool:
    """Return True if a layer is exactly one of ``kinds``, and calling it would run only that class's ``forward``.

    ``spectral_norm``, ``weight_norm`` and pruning add a hook, and a parametrization changes the class.

    >>> is_plain(nn.Linear(1, 1), nn.Linear), is_plain(nn.utils.spectral_norm(nn.Linear(1, 1)), nn.Linear)
    (True, False)
    """
    if type(layer) not in kinds or 'forward' in layer.__dict__:
        return False
    return not any(getattr(layer, name, None) or getattr(module_globals, f'_global{name}', None) for name in _HOOKS)


def is_plain_conv(layer: nn.Module, kind: type[nn.Conv3d]) -> bool:
    """Return True for a plain convolution with zero padding, and without groups, dilation or a temporal stride."""
    if not (isinstance(layer, nn.Conv3d) and is_plain(layer, kind)) or isinstance(layer.padding, str):
        return False
    settings = layer.padding_mode, layer.groups, layer.dilation, layer.stride[0], layer.padding[0]
    return settings == ('zeros', 1, (1, 1, 1), 1, layer.kernel_size[0] // 2)
