"""Wraps ``Registry._do_register``, so that a project's class replaces the plugin's class of the same name.

Projects that extend BasicSR, such as HAT, register their classes after the plugin. BasicSR would reject the duplicate.
"""

import functools
from typing import Any

from dlvr_plugin.core.registries import REGISTRIES, is_of_plugin, log_name_conflict
from dlvr_plugin.core.wrappers import Function, wrap


@functools.cache
def install() -> None:
    """Patch all of BasicSR's registries. Repeated calls have no effect."""
    for registry in REGISTRIES:
        registry._do_register = wrap(registry._do_register, functools.partial(_replace_or_register, registry))


def _replace_or_register(
    registry: Any, original: Function, name: str, obj: Any, /, *suffix: Any, **options: Any
) -> Any:
    has_suffix = any((*suffix, *options.values()))
    if (
        not has_suffix
        and is_of_plugin(taken := registry._obj_map.get(name))
        and (taken is obj or not is_of_plugin(obj))
    ):
        del registry._obj_map[name]
        if taken is not obj:
            log_name_conflict(name, obj)
    return original(name, obj, *suffix, **options)
