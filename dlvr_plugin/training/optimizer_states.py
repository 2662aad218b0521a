"""Adapts saved optimizer states to a resumed run, and changes only the settings whose options have changed.

A model can derive any setting from any option, and can change it during training. The settings of the newly built
optimizers are therefore compared with the settings that the saved run was built with, not with its latest ones.
"""

import itertools
from collections.abc import Collection, Mapping
from copy import deepcopy
from typing import Any

import torch
from torch import nn
from torch.optim import Optimizer

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.log import muted
from dlvr_plugin.training.frozen_gradients import weights_of
from dlvr_plugin.training.resume import advance_schedules, check_optimizers

Setup = dict[str, Any]
"""One newly built optimizer in plain values: its ``type``, tensor ``names``, ``groups`` and ``schedule``."""
_RATES, _TENSORS = {'lr', 'initial_lr'}, {'params', 'param_names'}
_SHIFTS_SCHEDULE = {'train.warmup_iter', 'train.init_t_iters'}


def describe_optimizers(model: Any) -> list[Setup]:
    """Describe the optimizers of a newly built model. Tensors outside the model's modules are numbered."""
    names, count = dict[Any, str](), itertools.count()
    for attribute, module in sorted(vars(model).items(), key=lambda item: item[0] != 'net_g'):
        for name, weight in model.get_bare_model(module).named_parameters() if isinstance(module, nn.Module) else ():
            names.setdefault(weight, f'{attribute}.{name}'.replace('._orig_mod', ''))  # added by torch.compile
    return [
        {
            'type': type(each).__name__,
            'names': [names.get(weight) or str(next(count)) for weight in weights_of(each)],
            'groups': [
                {key: _plain(group[key]) for key in group if key not in _TENSORS} for group in each.param_groups
            ],
            'schedule': _plain([own for own in model.schedulers if getattr(own, 'optimizer', each) is each]),
        }
        for each in model.optimizers
    ]


def _plain(value: Any, depth: int = 8) -> Any:
    if isinstance(value, (int, float)):
        return float(value)
    if isinstance(value, (Optimizer, nn.Module)) or not depth:
        return None
    if hasattr(value, 'tolist'):
        return value.tolist()
    if hasattr(value, 'state_dict') and not isinstance(value, type):
        value = {**value.state_dict(), 'class': type(value).__name__}
    if isinstance(value, (Mapping, list, tuple)):
        return [_plain(each, depth - 1) for each in (value.items() if isinstance(value, Mapping) else value)]
    return str(value) if isinstance(value, str) else type(value).__name__


def with_new_options(
    model: Any, state: Mapping[str, Any], *, warmup_iter: int, total_iter: int, changed: Collection[str] | None = None
) -> dict[str, Any]:
    """Return a copy of a training state that fits the model's current options.

    Each tensor keeps its own moments. A changed learning rate or schedule is set as if it had been used from the start.

    Args:
        model: A newly built BasicSR model. Its schedulers may be advanced to the state's iteration.
        state: The training state.
        warmup_iter: Number of learning rate warm-up iterations, or -1 for no warm-up.
        total_iter: The last iteration of the run.
        changed: The dotted keys of the changed options. None takes all settings from the current options.

    Raises:
        CheckpointError: If the state was saved with incompatible optimizers.
    """
    saved = state.get('optimizers', ())
    if not all('param_groups' in each for each in saved) or (changed == [] and len(saved) != len(model.optimizers)):
        get_logger().info('The model has its own format for optimizer states, so their saved settings are used.')
        return dict(state)
    if changed != []:
        check_optimizers(model, state)
    after = describe_optimizers(model)
    before = state.get('setups') or _infer_setups(model, state, after, changed or ())
    optimizers = list(zip(saved, before, after, strict=True))
    settings = [_changed_settings(*each, changed, has_options=bool(state.get('options'))) for each in optimizers]
    result = dict(state)
    if moved := [each for each, keys in zip(model.optimizers, settings, strict=True) if 'lr' in keys]:
        advance_schedules(model, min(state['iter'], total_iter), warmup_iter)
        result['schedulers'] = [
            each.state_dict() if getattr(each, 'optimizer', moved[0]) in moved else state['schedulers'][index]
            for index, each in enumerate(model.schedulers)
        ]
    return result | {'optimizers': list(map(_adapt, model.optimizers, settings, saved, before, after))}


def _changed_settings(
    saved: Mapping[str, Any], before: Setup, after: Setup, changed: Collection[str] | None, *, has_options: bool
) -> set[str]:
    """Return the keys of one optimizer's parameter groups that must come from the current options."""
    if changed is None or (before['type'], len(before['groups'])) != (after['type'], len(after['groups'])):
        return {key for group in after['groups'] for key in group}
    pairs = zip(before['groups'], after['groups'], strict=True)
    found = {key for old, new in pairs for key in new if changed and old.get(key) != new[key]}
    if changed and (found & _RATES or before['schedule'] != after['schedule'] or _SHIFTS_SCHEDULE & {*changed}):
        return found | _RATES
    used, given = ([group.get('initial_lr') for group in each] for each in (saved['param_groups'], after['groups']))
    if used[: len(given)] == given or None in used + given:
        return found
    difference = f'The saved base learning rates are {used}, but the options give {given}.'
    if has_options:
        get_logger().warning(f'{difference} Keeping the saved rates. To replace them, change lr and resume.')
        return found
    get_logger().info(f'{difference} Using the options.')
    return found | _RATES


def _infer_setups(model: Any, state: Mapping[str, Any], current: list[Setup], changed: Collection[str]) -> list[Setup]:
    """Return the setups of a state from version 0.8 or earlier, which does not record them."""
    setups = _rebuild(model, state['options'], current) if changed else deepcopy(current)
    net = model.get_bare_model(getattr(model, 'net_g', nn.Identity()))
    generator = [f'net_g.{name}' for name, _ in net.named_parameters()]
    for setup, saved in zip(setups, state['optimizers'], strict=True):
        sizes, names = [len(each['params']) for each in saved['param_groups']], set(setup['names'])
        if sizes == [len(generator)] and names < {*generator}:
            setup['names'] = generator  # nothing was frozen
        elif 'train.freeze_g' in changed and names & {*generator} and sum(sizes) != len(generator):
            raise CheckpointError(
                f'train.freeze_g has changed, but the state from iteration {state["iter"]} does not name the layers '
                f'of its optimizer. Restore the value {state["options"]["train"].get("freeze_g")}, or start a '
                'new run from its weights.'
            )
        elif len(sizes) < (count := len(setup['groups'])) or sum(sizes[:count]) != len(setup['names']):
            raise _mismatch_error()
    return setups


def _rebuild(model: Any, options: Mapping[str, Any], current: list[Setup]) -> list[Setup]:
    """Describe temporary optimizers that are built with a state's options."""
    attributes = dict(vars(model))
    try:
        with muted():
            model.opt, model.optimizers, model.schedulers = {**model.opt, 'train': deepcopy(options['train'])}, [], []
            model.setup_optimizers()
            model.setup_schedulers()
        return [setup for setup, _ in zip(describe_optimizers(model), current, strict=True)]
    except Exception as error:  # a custom model may build them in another way
        get_logger().warning(f'All optimizer settings are reset, because the earlier ones cannot be rebuilt ({error}).')
        return [{**each, 'type': None} for each in current]
    finally:
        vars(model).clear()
        vars(model).update(attributes)


def _adapt(optimizer: Optimizer, settings: set[str], saved: Mapping[str, Any], before: Setup, after: Setup) -> Any:
    """Return a state dict for ``optimizer``."""
    groups, moments = optimizer.state_dict()['param_groups'], saved['state']
    for group, old in zip(groups, saved['param_groups'], strict=False):
        group.update({key: value for key, value in old.items() if key not in settings | _TENSORS})
    groups += saved['param_groups'][len(before['groups']) :]  # the model has added these during training
    if before['names'] != after['names']:
        places = {name: index for index, name in enumerate(after['names'])}
        if new := sorted(places.keys() - before['names']):
            get_logger().warning(f'{len(new)} tensors start without a saved optimizer state, such as {new[0]}.')
        moved = {old: places.get(name) for old, name in enumerate(before['names'])}
        moments = {moved.get(key, key): value for key, value in moments.items() if moved.get(key, key) is not None}
    # A fused step would write outside moments of another shape.
    for index, weight in enumerate(weights_of(optimizer) if type(optimizer).__module__.startswith('torch.') else ()):
        if torch.is_tensor(mean := moments.get(index, {}).get('exp_avg')) and mean.shape != weight.shape:
            raise _mismatch_error()
    return {**saved, 'state': moments, 'param_groups': groups}


def _mismatch_error() -> CheckpointError:
    return CheckpointError(
        'The optimizer parameter groups do not match the training state. Resume with the original values of '
        'train.dcn_lr_mul, train.flow_lr_mul and train.freeze_g.'
    )
