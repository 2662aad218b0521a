"""Describes a model's optimizers in plain values, which a training state stores for comparison on resuming."""

from collections.abc import Mapping
from typing import Any

from torch import Tensor, nn
from torch.optim import Optimizer

from dlvr_plugin.runs.training.frozen_gradients import weights_of

Setup = dict[str, Any]
"""One newly built optimizer: its ``type``, tensor ``names``, ``groups`` and ``schedule``."""
TENSOR_KEYS = {'params', 'param_names'}


def describe_optimizers(model: Any) -> list[Setup]:
    """Describe the optimizers of a newly built model."""
    return [
        {
            'type': type(each).__name__,
            'names': names,
            'groups': [
                {key: plain(group[key]) for key in group if key not in TENSOR_KEYS} for group in each.param_groups
            ],
            'schedule': [plain(own) for own in model.schedulers if is_scheduled_by(each, own)],
        }
        for each, names in zip(model.optimizers, name_tensors(model, {}), strict=True)
    ]


def name_tensors(model: Any, known: dict[Tensor, str]) -> list[list[str]]:
    """Return the names of each optimizer's tensors. Tensors that have only a position include their count.

    ``known`` collects the names, so that a tensor keeps its first name if the model later stores it elsewhere.
    """
    names: dict[Tensor, str] = {}
    for attribute, value in sorted(
        vars(model).items(), key=lambda x: (x[0] != 'net_g', not isinstance(x[1], nn.Module))
    ):
        if isinstance(value, nn.Module):
            value = dict(model.get_bare_model(value).named_parameters())
        for name, weight in value.items() if isinstance(value, dict) else [('', value)]:
            if isinstance(weight, Tensor):
                names.setdefault(weight, f'{attribute}.{name}'.rstrip('.').replace('._orig_mod', ''))  # torch.compile
    others = [weight for each in model.optimizers for weight in weights_of(each) if weight not in names]
    names |= {weight: f'tensor {index} of {len(others)}' for index, weight in enumerate(others, 1)}
    return [[known.setdefault(weight, names[weight]) for weight in weights_of(each)] for each in model.optimizers]


def is_scheduled_by(optimizer: Optimizer, scheduler: Any) -> bool:
    """Return True if a scheduler may set an optimizer's rates. It can refer to the inner optimizer of a wrapper."""
    return not set(weights_of(optimizer)).isdisjoint(weights_of(getattr(scheduler, 'optimizer', optimizer)))


def plain(value: Any, depth: int = 8) -> Any:
    """Convert a setting or a scheduler to numbers, strings, lists and dicts."""
    if isinstance(value, (int, float)):
        return float(value)
    if isinstance(value, (Optimizer, nn.Module)) or not depth:
        return None
    if hasattr(value, 'tolist'):
        return value.tolist()
    if hasattr(value, 'state_dict') and not isinstance(value, type):
        state = as_mapping(value.state_dict())
        return {key: plain(each, depth - 1) for key, each in state.items()} | {'class': type(value).__name__}
    if isinstance(value, (Mapping, list, tuple)):
        return [plain(each, depth - 1) for each in (value.items() if isinstance(value, Mapping) else value)]
    return str(value) if isinstance(value, str) else type(value).__name__


def as_mapping(state: Any) -> Mapping[str, Any]:
    """Return the fields of a scheduler's state, which can have any type in a custom scheduler."""
    return state if isinstance(state, Mapping) else {}


def differs(old: Any, new: Any) -> bool:
    """Compare two results of ``plain``, ignoring the attributes that only one PyTorch version gives a scheduler.

    >>> differs([{'gamma': 1, 'verbose': 0}], [{'gamma': 1}]), differs([{'gamma': 1}], [{'gamma': 2}])
    (False, True)
    """
    if isinstance(old, dict) and isinstance(new, dict):
        return any(differs(old[key], new[key]) for key in old.keys() & new.keys())
    if isinstance(old, list) and isinstance(new, list):
        return len(old) != len(new) or any(map(differs, old, new))
    return bool(old != new)
