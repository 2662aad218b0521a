"""Access to BasicSR's registries. If a fork registers the same name as the plugin, the fork's class takes precedence.

Some forks, such as NAFNet and Restormer, have no registries. Private registries are used in that case, so that the
networks can still be imported as plain modules.
"""

import logging
from collections.abc import Callable
from typing import Any, TypeVar

from dlvr_plugin.core.basicsr_api import from_basicsr, is_missing

_Registered = TypeVar('_Registered')


class _PrivateRegistry:
    """A minimal replacement for BasicSR's ``Registry``, for forks that do not provide one."""

    def __init__(self) -> None:
        self._obj_map: dict[str, Any] = {}

    def _do_register(self, name: str, obj: Any) -> None:
        self._obj_map[name] = obj

    def get(self, name: str) -> Any:
        return self._obj_map[name]

    def __contains__(self, name: str) -> bool:
        return name in self._obj_map


def is_of_plugin(definition: Any) -> bool:
    """Return True if a class or function is defined in this package."""
    return str(getattr(definition, '__module__', '')).startswith('dlvr_plugin.')


def register_in(registry: Any) -> Callable[[_Registered], _Registered]:
    """Return a decorator that registers a class or function, unless a BasicSR fork has already registered that name."""

    def register(definition: Any) -> Any:
        name = definition.__name__
        if name in registry and not is_of_plugin(taken := registry.get(name)) and is_of_plugin(definition):
            log_name_conflict(name, taken)
        else:
            registry._do_register(name, definition)
        return definition

    return register


def _find(name: str) -> Any:
    registry = from_basicsr('utils.registry', name)
    return _PrivateRegistry() if is_missing(registry) else registry


def log_name_conflict(name: str, definition: Any) -> None:
    """Log that a fork's class is used instead of the plugin's class of the same name."""
    # Avoid get_root_logger, because its first call decides whether the run gets a log file.
    logging.getLogger('basicsr').warning(
        f'dlvr_plugin: {name} from {definition.__module__} overrides the plugin class with the same name.'
    )


ARCH_REGISTRY = _find('ARCH_REGISTRY')
DATASET_REGISTRY = _find('DATASET_REGISTRY')
LOSS_REGISTRY = _find('LOSS_REGISTRY')
METRIC_REGISTRY = _find('METRIC_REGISTRY')
MODEL_REGISTRY = _find('MODEL_REGISTRY')
REGISTRIES = (ARCH_REGISTRY, DATASET_REGISTRY, LOSS_REGISTRY, METRIC_REGISTRY, MODEL_REGISTRY)
HAS_REGISTRIES = not isinstance(MODEL_REGISTRY, _PrivateRegistry)
