"""Adapts saved optimizer states to a resumed run, and changes only the settings whose options have changed.

A model can derive any setting from any option, and can change it during training. The settings of the newly built
optimizers are therefore compared with the settings that the saved run was built with, not with its latest ones.
"""

import re
from collections.abc import Collection, Mapping
from copy import deepcopy
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn
from torch.optim import Optimizer

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.log import muted
from dlvr_plugin.core.registries import is_of_plugin
from dlvr_plugin.runs.training.freezing import weights_of
from dlvr_plugin.runs.training.resume import advance_schedules, check_optimizers
from dlvr_plugin.stored.states import upgrade_setups, upgrade_state

Setup = dict[str, Any]
"""One newly built optimizer: its ``type``, tensor ``names``, ``groups`` and ``schedule``."""
TENSOR_KEYS = {'params', 'param_names'}
_RATES = {'lr', 'initial_lr'}
# An optimizer's constructor derives other state from these, such as whether it unscales its own gradients.
_IMPLEMENTATION = {'fused', 'foreach', 'capturable'}
_NOT_OF_OPTIMIZERS = re.compile(r'(?!train\.)|train\.(total_iter|ema_decay|\w+_opt\.\w*weight)$')
_SHIFTS_SCHEDULE = {'train.warmup_iter', 'train.init_t_iters'}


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
    steps = state['iter'] - (model.opt['train'].get('init_t_iters') or 0)
    if changed and max(state['options']['train'].get('warmup_iter') or 0, warmup_iter) < steps:
        changed = [key for key in changed if key != 'train.warmup_iter']  # both warm-ups are over
    after = describe_optimizers(model)
    rebuild, resumes_itself = partial(_rebuild, model, state, after, changed or ()), _resumes_itself(model)
    before = upgrade_setups(state, model, after, changed or (), rebuild=rebuild, resumes_itself=resumes_itself)
    if before is None:
        raise _mismatch_error()
    optimizers = list(zip(saved, before, after, strict=True))
    settings = [_changed_settings(*each, changed, has_options=bool(state.get('options'))) for each in optimizers]
    if changed == [] and not state.get('options') and (edited := _edited_settings(model, state)):
        get_logger().info(f'Using the options instead of the saved values for {", ".join(sorted(edited))}.')
        settings = [each | edited for each in settings]
    result = dict(state)
    if moved := [each for each, keys in zip(model.optimizers, settings, strict=True) if 'lr' in keys]:
        advance_schedules(model, min(state['iter'], total_iter), warmup_iter)
        result['schedulers'] = [
            each.state_dict() if any(is_scheduled_by(own, each) for own in moved) else state['schedulers'][index]
            for index, each in enumerate(model.schedulers)
        ]
        has_same_groups = all(first['groups'] == last['groups'] for _, first, last in optimizers)
        if has_same_groups and _changes_only_later_milestones(model, state, changed):
            settings = [each - _RATES for each in settings]
        else:
            old = [each['param_groups'][0]['lr'] for each, keys in zip(saved, settings, strict=True) if 'lr' in keys]
            new = [each.param_groups[0]['lr'] for each in moved]
            get_logger().info(f'The options give the learning rates {new}, which replace the saved {old}.')
    names = _saved_names(state, before, after, resumes_itself=resumes_itself)
    return result | {'optimizers': list(map(_adapt, model.optimizers, settings, saved, names, after))}


def _saved_names(
    state: Mapping[str, Any], before: list[Setup], after: list[Setup], *, resumes_itself: bool
) -> list[list[str] | None]:
    """Return the names of each saved optimizer's tensors, or None for one whose tensors keep their positions."""
    names: list[Any] = upgrade_state(state)['tensor_names'] or [each['names'] for each in before]
    for index, held in enumerate(names):
        # The model has changed this optimizer during training, and will do so again in resume_training.
        if held != before[index]['names'] and set(held) != set(after[index]['names']) and resumes_itself:
            if before[index]['names'] != after[index]['names']:
                raise _mismatch_error()
            names = [*names[:index], None, *names[index + 1 :]]
    return names


def _changes_only_later_milestones(model: Any, state: Mapping[str, Any], changed: Collection[str] | None) -> bool:
    if {key for key in changed or () if not _NOT_OF_OPTIMIZERS.match(key)} != {'train.scheduler.milestones'}:
        return False
    old, new = (each['train']['scheduler'].get('milestones') or () for each in (state['options'], model.opt))
    return [each for each in old if each < state['iter']] == [each for each in new if each < state['iter']]


def _resumes_itself(model: Any) -> bool:
    custom = (each for each in type(model).__mro__ if each.__name__ != 'BaseModel' and not is_of_plugin(each))
    return any('resume_training' in vars(each) for each in custom)


def _edited_settings(model: Any, state: Mapping[str, Any]) -> set[str]:
    """Return the settings in the option file that differ from a state without options. Others may have been learned."""
    sections = (each for name, each in model.opt['train'].items() if str(name).startswith(('optim', 'scheduler')))
    written = {key for each in sections if isinstance(each, Mapping) for key in each} - {'lr', 'last_epoch', 'params'}

    def edited(old: Mapping[str, Any], new: Mapping[str, Any]) -> set[str]:
        return {
            key for key in written.intersection(as_mapping(old), as_mapping(new)) if plain(old[key]) != plain(new[key])
        }

    pairs = zip(state['optimizers'], model.optimizers, strict=True)
    found = set[str]().union(*(edited(old['param_groups'][0], new.param_groups[0]) for old, new in pairs)) - {'amsgrad'}
    schedules = map(edited, state.get('schedulers', ()), (each.state_dict() for each in model.schedulers))
    return found | _RATES if any(schedules) else found


def _changed_settings(
    saved: Mapping[str, Any], before: Setup, after: Setup, changed: Collection[str] | None, *, has_options: bool
) -> set[str]:
    """Return the keys of one optimizer's parameter groups that must come from the current options."""
    counts = len(before['groups']), len(saved['param_groups'])
    if changed is None or before['type'] != after['type'] or len(after['groups']) not in counts:
        return {key for group in after['groups'] for key in group}
    pairs = zip(before['groups'], after['groups'], strict=False)
    found = {key for old, new in pairs for key in new if changed and old.get(key) != new[key]}
    if changed and (found & _RATES or differs(before['schedule'], after['schedule']) or _SHIFTS_SCHEDULE & {*changed}):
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


def _rebuild(model: Any, state: Mapping[str, Any], current: list[Setup], changed: Collection[str]) -> list[Setup]:
    """Describe temporary optimizers that are built with a state's options."""
    attributes, options = dict(vars(model)), state['options']
    try:
        with muted():
            model.opt, model.optimizers, model.schedulers = {**model.opt, 'train': deepcopy(options['train'])}, [], []
            model.setup_optimizers()
            model.setup_schedulers()
        return [setup for setup, _ in zip(describe_optimizers(model), current, strict=True)]
    except Exception as error:  # a custom model may build them in another way
        if all(map(_NOT_OF_OPTIMIZERS.match, changed)):
            # Only a schedule can depend on the length. Its progress is not a setting.
            old = [
                {k: plain(v) for k, v in as_mapping(each).items() if k != 'last_epoch' and k[0] != '_'}
                for each in state['schedulers']
            ]
            is_stale = differs(old, plain(attributes['schedulers']))
            return [each | {'schedule': None if is_stale else each['schedule']} for each in current]
        get_logger().warning(f'All optimizer settings are reset, because the earlier ones cannot be rebuilt ({error}).')
        return [{**each, 'type': None} for each in current]
    finally:
        vars(model).clear()
        vars(model).update(attributes)


def _adapt(
    optimizer: Optimizer, settings: set[str], saved: Mapping[str, Any], names: list[str] | None, after: Setup
) -> Any:
    """Return a state dict for ``optimizer``. ``names`` has the saved tensors, or is None to keep their positions."""
    groups, moments = [dict(each) for each in saved['param_groups']], saved['state']
    settings = settings | _IMPLEMENTATION
    for group, new in zip(groups, optimizer.param_groups, strict=False):
        group.update({key: new[key] for key in new.keys() - TENSOR_KEYS if key in settings or key not in group})
    if names is None:
        return {**saved, 'param_groups': groups}
    indices = {weight: index for index, weight in enumerate(weights_of(optimizer))}
    groups = [
        {
            **group,
            **{key: new[key] for key in new.keys() & TENSOR_KEYS},
            'params': [indices[each] for each in new['params']],
        }
        for group, new in zip([*groups, *optimizer.param_groups[len(groups) :]], optimizer.param_groups, strict=False)
    ]
    if names != after['names']:
        places = {name: index for index, name in enumerate(after['names'])}
        if added := sorted(places.keys() - names):
            get_logger().info(f'{len(added)} tensors start without a saved optimizer state, such as {added[0]}.')
        if removed := sorted({*names} - places.keys()):
            get_logger().info(f'{len(removed)} tensors are no longer in the optimizer, such as {removed[0]}.')
        moved = {old: places.get(name) for old, name in enumerate(names)}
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
