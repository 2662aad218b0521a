"""Builds a loss from its option section, in BasicSR and in forks that have another name or no registries."""

import sys
from collections.abc import Mapping
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.names import nearest

_fork_registry: Any = None


def use_registry(registry: Any) -> None:
    """Look up losses in the registry of a fork that has renamed the package, instead of in BasicSR's."""
    global _fork_registry
    _fork_registry = registry


def build_loss(section: Mapping[str, Any], key: str) -> Any:
    """Return the loss that the section's ``type`` names, built from its other options. Errors start with ``key``.

    Raises:
        InvalidValueError: If ``type`` is missing or is not the name of a loss.
    """
    options = dict(section)
    if not isinstance(name := options.pop('type', None), str):
        raise InvalidValueError(f'{key} must have a type, such as {{type: L1Loss}}, got {dict(section)!r:.100}.')
    loss = _require_loss(name, key)(**options)
    get_logger().info(f'Loss [{type(loss).__name__}] is created.')  # as BasicSR logs it
    return loss


def find_loss(name: str) -> Any:
    """Return the loss class or function of a name, or None. Like BasicSR, also try the suffix ``_basicsr``."""
    registry = _registry()
    # Forks without registries, such as NAFNet, look up their losses in this module.
    if name not in registry and (loss := getattr(sys.modules.get('basicsr.models.losses'), name, None)):
        return loss
    return next((registry.get(each) for each in (name, f'{name}_basicsr') if each in registry), None)


def _registry() -> Any:
    if _fork_registry is not None:
        return _fork_registry
    from dlvr_plugin.core.registries import LOSS_REGISTRY  # imports BasicSR

    return LOSS_REGISTRY


def _require_loss(name: str, key: str) -> Any:
    if loss := find_loss(name):
        return loss
    registry = _registry()
    names = sorted(getattr(registry, 'keys', list)())
    raise InvalidValueError(
        f'{key}.type must be a registered loss, got {name!r}.{nearest(name, names)} Register its class, or pass a '
        'loss object in Python.'
    )
