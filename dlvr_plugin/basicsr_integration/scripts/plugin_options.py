"""Detects option files that use the plugin, and reads their options for the training loop."""

from collections.abc import Mapping
from dataclasses import fields
from typing import Any

from dlvr_plugin.core import registries
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.capabilities import Capabilities
from dlvr_plugin.options.run_options import RunOptions, ValidationOptions
from dlvr_plugin.options.yaml_reader import sections_in

_VALIDATION_KEYS = {each.name for each in fields(ValidationOptions)} - {'pbar'}  # BasicSR also reads pbar


def uses_plugin(opt: Mapping[str, Any]) -> bool:
    """Return True if the options refer to one of the plugin's classes or set a plugin-specific option."""
    own = {name for each in registries.REGISTRIES for name, value in each if registries.is_of_plugin(value)} | {'Muon'}
    return bool(
        own.intersection([opt.get('model_type'), *types_in(opt)])
        or _VALIDATION_KEYS.intersection(opt.get('val') or ())
        or opt.get('imports')
        or any(map((opt.get('train') or {}).get, ('freeze_g', 'freeze_norm_g')))
        or (opt.get('logger') or {}).get('keep_last')
    )


def types_in(opt: Mapping[str, Any]) -> list[str]:
    """Return the value of every ``type`` key in a nested option dict."""
    return [section['type'] for _, section in sections_in(opt)]


def read_run_options(opt: Mapping[str, Any], loop_options: Mapping[str, Any]) -> RunOptions:
    """Return the options of the safeguards."""
    train = {key.removeprefix('train.'): value for key, value in loop_options.items()}
    train.update(
        total_iter=max(int(opt['train']['total_iter']), 1),
        warmup_iter=max(int(opt['train'].get('warmup_iter') or -1), -1),
    )
    keep_last = int((opt.get('logger') or {}).get('keep_last') or 0)
    return RunOptions.from_options({'train': train, 'logger': {'keep_last': keep_last or None}})


def reject_ignored_options(opt: Mapping[str, Any], capabilities: Capabilities) -> None:
    """Raise InvalidValueError if the script's training loop would silently ignore one of the plugin's options."""
    if not opt['is_train']:
        return
    ignored = list(capabilities.loop_options)
    if capabilities.has_safeguards:
        options = read_run_options(opt, capabilities.loop_options)
        ignored = ['train.accum_iter'] * (options.accum_iter > 1)
        ignored += ['train.divergence.policy: rollback'] * (options.divergence.policy == 'rollback')
    if ignored:
        raise InvalidValueError(
            f"This script's training loop does not support {', '.join(ignored)}. Run this option file with dlvr train "
            '-opt FILE, or remove the option.'
        )
