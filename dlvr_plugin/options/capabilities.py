"""The record of what the plugin does in a run, and what it leaves to a fork's script or a custom model."""

import inspect
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger, hash_source, keys_read_in, source_of
from dlvr_plugin.core.registries import HAS_REGISTRIES, MODEL_REGISTRY, is_of_plugin
from dlvr_plugin.core.stock_functions import STOCK_FUNCTIONS, stock_hash
from dlvr_plugin.options.yaml_reader import value_at

# The plugin's options for the training loop, each with the values that disable it.
_LOOP_OPTIONS: dict[str, tuple[Any, ...]] = {
    'deterministic': (None, False),
    'train.amp': (None,),
    'train.channels_last': (None, False),
    'train.compile': (None, False, []),
    'train.accum_iter': (None, 1),
    'train.grad_clip_g': (None,),
    'train.grad_clip_t': (None,),
    'train.divergence': (None, {}),
}
_MODEL_OPTIONS: dict[str, tuple[Any, ...]] = {'train.freeze_g': (None, False, []), 'train.freeze_norm_g': (None,)}
_VALIDATION_METHODS = ('validation', 'dist_validation', 'nondist_validation')
# These include the two Real-ESRGAN models, whose loops only switch off the training degradations.
_STOCK_VALIDATION = {stock_hash(name) for name in STOCK_FUNCTIONS if name.rpartition('.')[2] in _VALIDATION_METHODS}
_current: list['Capabilities'] = []


@dataclass(frozen=True, kw_only=True)
class Capabilities:
    """The decisions that depend on the code of the script and the model.

    Attributes:
        model_classes: The model's class and its base classes, except for the plugin's.
        own_validation: The classes among them with a custom validation loop.
        loop_options: The values of the loop options that are set and that the plugin must apply, by dotted key.
        left_to_fork: The dotted keys of the plugin's options that the script or the model reads itself.
        uses_plugin: Whether a ``dlvr`` command runs the file, or the file names a class or an option of the plugin.
        has_safeguards: Whether the loop is the plugin's or BasicSR's unmodified one.
        has_data_order: Whether the plugin may replace the sampler, which exact resuming requires.
        has_wandb_setup: Whether the plugin may replace the setup of Weights & Biases.
    """

    model_classes: frozenset[type]
    own_validation: frozenset[type]
    loop_options: Mapping[str, Any]
    left_to_fork: tuple[str, ...]
    uses_plugin: bool = True
    has_safeguards: bool = True
    has_data_order: bool = True
    has_wandb_setup: bool = True

    def log(self) -> None:
        """Log the options that the plugin does not apply, and the safeguards that are off."""
        for key in self.left_to_fork:
            get_logger().warning(f'dlvr_plugin: {key} is left to the script or the model, whose code reads this key.')
        for name in sorted(each.__name__ for each in self.own_validation):
            get_logger().info(f'dlvr_plugin: {name} has its own validation loop. See docs/patches.md for its limits.')
        if not self.has_safeguards:
            get_logger().warning(
                'dlvr_plugin: the training loop differs from BasicSR 1.4.2, so it keeps its own data order, and gets '
                'no safeguards: no folder lock, checkpoint on signals, exact resuming or check for NaN.'
            )
        elif not self.has_data_order:
            get_logger().warning('dlvr_plugin: EnlargedSampler differs from BasicSR 1.4.2, so resuming is not exact.')

    @contextmanager
    def in_effect(self) -> Iterator['Capabilities']:
        """Make this the result of ``capabilities_of``."""
        _current.append(self)
        try:
            yield self
        finally:
            _current.pop()


def decide_capabilities(
    opt: Mapping[str, Any], script_source: str | None = None, model_class: type | None = None
) -> Capabilities:
    """Inspect the model, and the script unless the loop is the plugin's own, which applies all loop options."""
    names = [opt.get(key) for key in ('model_type', 'host_model')]
    models = [model_class, *(MODEL_REGISTRY.get(name) for name in names if HAS_REGISTRIES and name in MODEL_REGISTRY)]
    classes = _classes_of(*models)
    model_keys = frozenset(key for each in classes for key in _keys_read_by(each))
    loop_keys = frozenset() if script_source is None else model_keys | keys_read_in(script_source)
    applied, left = {}, []
    for key, neutral in (_LOOP_OPTIONS | _MODEL_OPTIONS).items() if opt.get('is_train') else ():
        if (value := value_at(opt, path := tuple(key.split('.')))) in neutral:
            continue
        if path[-1] in (loop_keys if key in _LOOP_OPTIONS else model_keys):
            left.append(key)
        elif key in _LOOP_OPTIONS:
            applied[key] = value
    return Capabilities(
        model_classes=classes,
        own_validation=frozenset(filter(_has_own_validation, classes)),
        loop_options=applied,
        left_to_fork=tuple(left),
    )


def capabilities_of(opt: Mapping[str, Any], model_class: type | None = None) -> Capabilities:
    """Return the record of the current run. A model that the run's options do not name gets a new one."""
    if _current and _classes_of(model_class) <= _current[-1].model_classes:
        return _current[-1]
    return decide_capabilities(opt, model_class=model_class)


def _classes_of(*models: object) -> frozenset[type]:
    return frozenset(base for model in models for base in getattr(model, '__mro__', ()) if not is_of_plugin(base))


def _has_own_validation(model_class: type) -> bool:
    methods = [vars(model_class)[name] for name in _VALIDATION_METHODS if name in vars(model_class)]
    return not all(is_of_plugin(each) or hash_source(each) in _STOCK_VALIDATION for each in methods)


def _keys_read_by(model_class: type) -> set[str]:
    names = getattr(sys.modules.get(model_class.__module__), '__dict__', {})
    modules = frozenset(name for name, value in names.items() if inspect.ismodule(value))
    return {key for source in _sources_of(model_class) for key in keys_read_in(source, modules)}


def _sources_of(model_class: type) -> list[str]:
    """Return the source of a class. If a notebook defines it, only its methods have a source."""
    source = source_of(model_class)
    return [source] if source else [source_of(each) for each in vars(model_class).values() if inspect.isfunction(each)]
