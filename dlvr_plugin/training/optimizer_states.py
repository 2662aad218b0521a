"""Adapts saved optimizer states to a resumed run, and changes only the settings whose options have changed."""

import itertools
import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from torch import nn
from torch.optim import Optimizer

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.options.problems import KeyPath
from dlvr_plugin.training.frozen_gradients import weights_of
from dlvr_plugin.training.resume import (
    advance_schedules,
    check_optimizers,
    param_groups_differ,
    rebuild_saved_optimizers,
)

_AFFECTS_RATES = re.compile(r'^(scheduler|warmup_iter$|init_t_iters$)|(^|_)lr($|_)')  # keys of the train section


def name_weights(model: Any, optimizers: Sequence[Optimizer]) -> list[list[str]]:
    """Return the names of each optimizer's tensors. Tensors outside the model's modules are numbered."""
    names, count = dict[Any, str](), itertools.count()
    for attribute, module in sorted(vars(model).items(), key=lambda item: item[0] != 'net_g'):
        for name, weight in model.get_bare_model(module).named_parameters() if isinstance(module, nn.Module) else ():
            names.setdefault(weight, f'{attribute}.{name}'.replace('._orig_mod', ''))  # added by torch.compile
    return [[names.get(each) or str(next(count)) for each in weights_of(optimizer)] for optimizer in optimizers]


def with_new_options(
    model: Any,
    state: Mapping[str, Any],
    *,
    warmup_iter: int,
    total_iter: int,
    changed: Collection[KeyPath] | None = None,
) -> dict[str, Any]:
    """Return a copy of a training state that fits the model's current options.

    Each tensor keeps its own moments. A changed learning rate or schedule is set as if it had been used from the start.

    Args:
        model: A newly built BasicSR model. Its schedulers may be advanced to the state's iteration.
        state: The training state.
        warmup_iter: Number of learning rate warm-up iterations, or -1 for no warm-up.
        total_iter: The last iteration of the run.
        changed: The keys that have changed within ``train``. None takes all settings from the current options.

    Raises:
        CheckpointError: If the state was saved with incompatible optimizers.
    """
    if changed is None or changed:
        check_optimizers(model, state)
    elif ['param_groups' in each for each in state.get('optimizers', ())] != [True] * len(model.optimizers):
        return dict(state)  # a custom model has its own format
    settings = [_changed_settings(model, state, index, changed) for index in range(len(model.optimizers))]
    if rescheduled := [each for each, names in zip(model.optimizers, settings, strict=True) if 'lr' in names]:
        advance_schedules(model, min(state['iter'], total_iter), warmup_iter)
    names = _saved_names(model, state, changed or ()), name_weights(model, model.optimizers)
    adapted = {**state, 'optimizers': list(map(_adapt, state['optimizers'], model.optimizers, settings, *names))}
    if rescheduled:
        adapted['schedulers'] = [
            each.state_dict()
            if getattr(each, 'optimizer', rescheduled[0]) in rescheduled
            else state['schedulers'][index]
            for index, each in enumerate(model.schedulers)
        ]
    return adapted


def _changed_settings(
    model: Any, state: Mapping[str, Any], index: int, changed: Collection[KeyPath] | None
) -> set[str]:
    """Return the keys of one optimizer's parameter groups that must come from the current options."""
    optimizer, saved = model.optimizers[index], state['optimizers'][index]['param_groups']
    everything = {key for group in optimizer.param_groups for key in group}
    if changed is None or len(saved) != len(optimizer.param_groups):
        return everything
    sections = (name.replace('optimizer', 'optim') for name, each in vars(model).items() if each is optimizer)
    section = next((each for each in sections if each in model.opt['train']), 'optim')
    found = {str(key[-1]) for key in changed if str(key[0]).startswith(section)}
    if 'type' in found:
        return everything
    if any(_AFFECTS_RATES.search(str(key[0])) for key in changed) or _follows_length(model, state, changed):
        found.add('lr')
    before, after = ([group.get('initial_lr') for group in each] for each in (saved, optimizer.param_groups))
    if 'lr' not in found and before != after and None not in before + after:
        difference = f'train.{section}: the saved base learning rates are {before}, and the options give {after}.'
        if found or not state.get('options'):
            get_logger().info(f'{difference} Using the options from iteration {state["iter"] + 1}.')
            found.add('lr')
        else:
            get_logger().warning(f'{difference} Keeping the saved rates. To replace them, change lr and resume.')
    return found | {'initial_lr'} if 'lr' in found else found


def _follows_length(model: Any, state: Mapping[str, Any], changed: Collection[KeyPath]) -> bool:
    """Return True if a changed ``total_iter`` is also an argument of a scheduler, as in some forks."""
    total = model.opt['train']['total_iter']
    return ('total_iter',) in changed and any(
        isinstance(value, (int, float)) and value == total != saved.get(key) and not key.startswith('_')
        for each, saved in zip(model.schedulers, state['schedulers'], strict=False)
        for key, value in each.state_dict().items()
    )


def _saved_names(model: Any, state: Mapping[str, Any], changed: Collection[KeyPath]) -> list[list[str]]:
    """Return the names of the saved optimizers' tensors. States up to version 0.8 do not record them."""
    if 'optimized' in state:
        return list(state['optimized'])
    names = name_weights(model, model.optimizers)
    generator = (
        [f'net_g.{name}' for name, _ in model.get_bare_model(model.net_g).named_parameters()]
        if hasattr(model, 'net_g')
        else []
    )
    for index, (optimizer, saved) in enumerate(zip(model.optimizers, state['optimizers'], strict=True)):
        sizes, is_of_generator = (
            [len(each['params']) for each in saved['param_groups']],
            {*names[index]} <= {*generator},
        )
        if is_of_generator and sizes == [len(generator)] and len(names[index]) < len(generator):
            names[index] = generator  # nothing was frozen
        elif ('freeze_g',) in changed and {*names[index]} & {*generator} and sum(sizes) != len(generator):
            raise CheckpointError(
                f'train.freeze_g has changed, but the state from iteration {state["iter"]} does not name the layers '
                f'of its optimizer. Restore the value {state["options"]["train"].get("freeze_g")}, or start a '
                'new run from its weights.'
            )
        elif param_groups_differ(optimizer, saved):
            return name_weights(model, rebuild_saved_optimizers(model, state))
    return names


def _adapt(
    saved: Mapping[str, Any], optimizer: Optimizer, settings: set[str], before: list[str], after: list[str]
) -> dict[str, Any]:
    """Return a state dict for ``optimizer``, given the names of the saved tensors and of its own."""
    if before == after and not settings:
        return dict(saved)
    groups, places = optimizer.state_dict()['param_groups'], {name: index for index, name in enumerate(after)}
    for group, old in zip(groups, saved['param_groups'], strict=False):
        group.update({key: value for key, value in old.items() if key not in {*settings, 'params', 'param_names'}})
    if new := sorted(places.keys() - before):
        get_logger().info(f'{len(new)} tensors have no saved optimizer state and start without one, such as {new[0]}.')
    moved = {old: places.get(name) for old, name in enumerate(before)}
    moments = {moved.get(key, key): value for key, value in saved['state'].items() if moved.get(key, key) is not None}
    return {**saved, 'state': moments, 'param_groups': groups}
