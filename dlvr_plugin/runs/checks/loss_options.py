"""Applies the checks of ``conflicts`` to the models in BasicSR's registry, and checks the arguments of their losses."""

from collections.abc import Iterator, Mapping
from typing import Any

from dlvr_plugin.core.registries import DATASET_REGISTRY, MODEL_REGISTRY, is_of_plugin
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.yaml_reader import Problem, dotted, value_at
from dlvr_plugin.runs.checks.conflicts import enforce, find_conflicts
from dlvr_plugin.runs.checks.conflicts.setup import Setup

_STOCK_MODELS = (
    'VideoRecurrentModel',
    'VideoRecurrentGANModel',
    'FRVSRModel',
    'SRModel',
    'SRGANModel',
    'ESRGANModel',
    'RealESRGANModel',
    'EDVRModel',
    'HiFaceGANModel',
)
_STOCK_SLOTS = ('pixel_opt', 'perceptual_opt', 'ldl_opt', 'warp_opt', 'pingpong_opt')


def check_conflicts(opt: Mapping[str, Any]) -> None:
    """Raise InvalidValueError for options that are certain to conflict, and log a warning for the doubtful ones."""
    setup = _setup_of(opt)
    enforce(setup, find_conflicts(setup), uses_plugin=capabilities_of(opt).uses_plugin)


def find_doubtful_conflicts(opt: Mapping[str, Any]) -> Iterator[Problem]:
    """Yield a warning for each option that may make training or a loss ineffective."""
    return (each for each in find_conflicts(_setup_of(opt)) if each.is_harmless)


def find_certain_conflicts(opt: Mapping[str, Any]) -> Iterator[Problem]:
    """Yield an error for each option that is certain to conflict with another one."""
    return (each for each in find_conflicts(_setup_of(opt)) if not each.is_harmless)


def find_loop_arguments(opt: Mapping[str, Any]) -> Iterator[Problem]:
    """Yield an error for each loss argument that is meant for custom training loops, if the model is a stock model."""
    model = _registered(MODEL_REGISTRY, opt.get('host_model') or opt.get('model_type'))
    # A subclass may wrap its losses or call them in its own way.
    methods = [getattr(model, name, None) for name in ('init_training_settings', 'optimize_parameters')]
    owners = [getattr(each, '__qualname__', '').partition('.')[0] for each in methods]
    if not set(owners) <= set(_STOCK_MODELS):
        return
    dataset = _registered(DATASET_REGISTRY, value_at(opt, ('datasets', 'train', 'type')))
    is_stock_data = is_of_plugin(dataset) or str(getattr(dataset, '__module__', '')).startswith('basicsr.')
    passes_clips = is_stock_data and owners[1] in ('VideoRecurrentModel', 'FRVSRModel')
    setup = _setup_of(opt)
    for key, loss in setup.losses.items():
        if loss.cls is None or dotted(setup.slot_of(key)) not in _STOCK_SLOTS:
            continue
        is_known = loss.kind or loss.cls.__module__.startswith('basicsr.')  # others may reduce by themselves
        if loss.arguments.get('reduction') == 'none' and is_known:
            message = f'must be mean, got none, because {model.__name__} requires a scalar loss. Remove reduction.'
            yield Problem((*key, 'reduction'), message)
        if loss.arguments.get('time_dim') == 2 and passes_clips and loss.kind:
            message = f'must be 1, got 2, because {model.__name__} passes clips as (B, T, C, H, W). Remove time_dim.'
            yield Problem((*key, 'time_dim'), message)


def _setup_of(opt: Mapping[str, Any]) -> Setup:
    return Setup(opt, *(_registered(MODEL_REGISTRY, opt.get(key)) for key in ('model_type', 'host_model')))


def _registered(registry: Any, name: Any) -> Any:
    """Return a registered class, or None. Like BasicSR, also try the name with the suffix ``_basicsr``."""
    return next((registry.get(each) for each in (str(name), f'{name}_basicsr') if each in registry), None)
