"""The functions that ``options.capabilities`` has replaced."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from dlvr_plugin.basicsr_integration.scripts.plugin_options import reject_ignored_options
from dlvr_plugin.core.basicsr_api import source_of
from dlvr_plugin.core.registries import MODEL_REGISTRY, is_of_plugin
from dlvr_plugin.core.syntax import keys_read_in
from dlvr_plugin.options.capabilities import decide_capabilities


def find_loop_options(opt: Mapping[str, Any], script_source: str) -> dict[str, Any]:
    """Return the plugin's loop options that are set, and that neither the script nor the model reads."""
    return dict(decide_capabilities(opt, script_source).loop_options)


def reject_loop_options(opt: Mapping[str, Any], script_source: str, *, is_stock_loop: bool = False) -> None:
    """Raise InvalidValueError if the script's training loop would silently ignore one of the plugin's options."""
    reject_ignored_options(opt, replace(decide_capabilities(opt, script_source), has_safeguards=is_stock_loop))


def is_mentioned(key: str, source: str) -> bool:
    """Return True if source code reads an option key."""
    return key in keys_read_in(source)


def source_of_model(opt: Mapping[str, Any]) -> str:
    """Return the source of the model's classes that are not part of the plugin."""
    models = [MODEL_REGISTRY.get(opt[key]) for key in ('model_type', 'host_model') if opt.get(key) in MODEL_REGISTRY]
    return ''.join(source_of(base) for each in models for base in each.__mro__ if not is_of_plugin(base))
