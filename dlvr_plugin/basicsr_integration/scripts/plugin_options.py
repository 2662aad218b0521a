"""Detects option files that use the plugin, and reads their options for the training loop."""

from collections.abc import Mapping
from dataclasses import fields
from typing import Any

from dlvr_plugin.core import registries
from dlvr_plugin.core.basicsr_api import source_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.problems import sections_in
from dlvr_plugin.options.run_options import RunOptions
from dlvr_plugin.options.validation_options import ValidationOptions

# The plugin's options for the training loop, each with the values that disable it.
_LOOP_OPTIONS: dict[tuple[str, str], tuple[Any, ...]] = {
    ('', 'deterministic'): (None, False),
    ('train', 'amp'): (None,),
    ('train', 'channels_last'): (None, False),
    ('train', 'compile'): (None, False, []),
    ('train', 'accum_iter'): (None, 1),
    ('train', 'grad_clip_g'): (None,),
    ('train', 'grad_clip_t'): (None,),
    ('train', 'divergence'): (None, {}),
}
_VALIDATION_KEYS = {each.name for each in fields(ValidationOptions)} - {'pbar'}  # BasicSR also reads pbar


def uses_plugin(opt: Mapping[str, Any]) -> bool:
    """Return True if the options refer to one of the plugin's classes or set a plugin-specific option."""
    own = {name for each in registries.REGISTRIES for name, value in each if registries.is_of_plugin(value)} | {'Muon'}
    return bool(
        own.intersection([opt.get('model_type'), *types_in(opt)])
        or _VALIDATION_KEYS.intersection(opt.get('val') or ())
        or opt.get('imports')
        or (opt.get('train') or {}).get('freeze_g')
        or (opt.get('logger') or {}).get('keep_last')
    )


def types_in(opt: Mapping[str, Any]) -> list[str]:
    """Return the value of every ``type`` key in a nested option dict."""
    return [section['type'] for _, section in sections_in(opt)]


def find_loop_options(opt: Mapping[str, Any], script_source: str) -> dict[str, Any]:
    """Return the plugin's loop options that are set, by their dotted keys.

    A fork may implement some of them, so an option is skipped if the source of the script or the model mentions it.
    """
    found = [
        (section, key, value)
        for (section, key), neutral in _LOOP_OPTIONS.items()
        if opt['is_train'] and (value := (opt.get(section) or {} if section else opt).get(key)) not in neutral
    ]
    source = script_source + source_of_model(opt) if found else ''
    return {f'{section}.{key}'.lstrip('.'): value for section, key, value in found if not is_mentioned(key, source)}


def read_run_options(opt: Mapping[str, Any], loop_options: Mapping[str, Any]) -> RunOptions:
    """Return the options of the safeguards. Large offsets stop the run only if ``train.divergence`` is set."""
    train = {key.removeprefix('train.'): value for key, value in loop_options.items()}
    train.setdefault('divergence', {'max_offset': None})
    train.update(
        total_iter=max(int(opt['train']['total_iter']), 1),
        warmup_iter=max(int(opt['train'].get('warmup_iter') or -1), -1),
    )
    keep_last = int((opt.get('logger') or {}).get('keep_last') or 0)
    return RunOptions.from_options({'train': train, 'logger': {'keep_last': keep_last or None}})


def reject_loop_options(opt: Mapping[str, Any], script_source: str, *, is_stock_loop: bool = False) -> None:
    """Raise InvalidValueError if the script's training loop would silently ignore one of the plugin's options."""
    if not opt['is_train']:
        return
    total, init_iters = (int(opt['train'].get(key) or 0) for key in ('total_iter', 'init_t_iters'))
    if init_iters > total:
        raise InvalidValueError(
            f'train.init_t_iters is {init_iters}, which exceeds total_iter ({total}), so the generator would never '
            'be trained. Decrease init_t_iters or increase total_iter.'
        )
    ignored = list(found := find_loop_options(opt, script_source))
    if is_stock_loop:
        options = read_run_options(opt, found)
        ignored = ['train.accum_iter'] * (options.accum_iter > 1)
        ignored += ['train.divergence.policy: rollback'] * (options.divergence.policy == 'rollback')
    if ignored:
        raise InvalidValueError(
            f"This script's training loop does not support {', '.join(ignored)}. Run this option file with dlvr train "
            '-opt FILE, or remove the option.'
        )


def is_mentioned(key: str, source: str) -> bool:
    """Return True if source code contains an option key in quotes."""
    return f"'{key}'" in source or f'"{key}"' in source


def source_of_model(opt: Mapping[str, Any]) -> str:
    """Return the source of the model's classes that are not part of the plugin."""
    names = [opt.get(key) for key in ('model_type', 'host_model')]
    models = [registries.MODEL_REGISTRY.get(name) for name in names if name in registries.MODEL_REGISTRY]
    classes = {base for model in models for base in getattr(model, '__mro__', ())}
    return ''.join(source_of(each) for each in classes if not registries.is_of_plugin(each))
