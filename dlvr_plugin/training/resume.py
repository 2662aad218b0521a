"""Resuming a run: its learning-rate schedules, random state and changed options.

Schedules of the framework multiply the rate of the iteration before, and the warm-up sets it, so that a rate follows
from all that came before. But most iterations change nothing, and are left out here.

Every random number follows from the seed, the number of roll-backs, and the iteration, sample or batch that it is for;
no generator's state has to be saved, neither for one process nor for any other number of them.
"""

import re
import sys
import time
from collections.abc import Iterable, Mapping
from copy import deepcopy
from pathlib import Path
from typing import Any

from basicsr.models.base_model import BaseModel
from basicsr.models.lr_scheduler import CosineAnnealingRestartLR, MultiStepRestartLR
from basicsr.utils import get_root_logger
from torch.optim import Optimizer
from torch.optim.lr_scheduler import LRScheduler

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.files import free_name, write_atomic
from dlvr_plugin.training.protocols import CountsIterations
from dlvr_plugin.weights.training_state import advise_new_run

_DIVISION = ('world_size', 'accum_iter', 'batch_size')

# As the framework heads its copies, once for each start.
_HEADS = re.compile(rb'\A(# GENERATE TIME: .*\n# CMD:\n# .*\n\n)*')


def advance_schedules(model: Any, current_iter: int, warmup_iter: int) -> None:
    """Bring the schedules of a model that was just built to where a run has them in an iteration.

    The rates, and the states of the schedules, are those that ``update_learning_rate`` leaves when it is called for
    each iteration from the first on; a model that has one of its own, and does not say how it counts, is called so.

    Args:
        model: Model of the framework; its schedules have taken no step.
        current_iter: The iteration; 0 for none.
        warmup_iter: Iterations that raise the learning rate from 0; -1 for none.
    """
    owner = next(each for each in type(model).__mro__ if 'update_learning_rate' in vars(each))
    if owner is BaseModel:
        counts = [current_iter] * len(model.schedulers)
    elif isinstance(model, CountsIterations) and 'schedule_iters' in vars(owner):
        counts = model.schedule_iters(current_iter)
    else:
        for iteration in range(1, current_iter + 1):
            model.update_learning_rate(iteration, warmup_iter=warmup_iter)
        return
    for schedule, count in zip(model.schedulers, counts, strict=True):
        _advance(schedule, count, warmup_iter)


def _advance(schedule: LRScheduler, current_iter: int, warmup_iter: int) -> None:
    model = BaseModel.__new__(BaseModel)  # with what its update_learning_rate reads, and no more
    model.optimizers, model.schedulers = [schedule.optimizer], [schedule]
    for iteration in sorted(_iterations_that_count(schedule, current_iter, warmup_iter)):
        # As the iteration before has left them.
        schedule.last_epoch, schedule._step_count = max(iteration - 2, 0), max(iteration - 1, 1)
        model.update_learning_rate(iteration, warmup_iter=warmup_iter)


def _iterations_that_count(schedule: Any, current_iter: int, warmup_iter: int) -> set[int]:
    """Return from which iterations the rate of the last one follows; it is one of them, unless there is none."""
    if type(schedule) is CosineAnnealingRestartLR:
        changes: Iterable[int] = ()
    elif type(schedule) is MultiStepRestartLR:
        changes = (epoch + 1 for epoch in (*schedule.milestones, *schedule.restarts))
    else:
        changes = range(1, current_iter + 1)
    last_of_warmup = warmup_iter - 1
    before = current_iter - 1 if current_iter <= warmup_iter else current_iter
    return {each for each in (*changes, last_of_warmup, before, current_iter) if 1 <= each <= current_iter}


def with_new_options(model: Any, state: Mapping[str, Any], *, warmup_iter: int, total_iter: int) -> dict[str, Any]:
    """Return a state with which a model goes on by its own options, in place of those that the state was saved with.

    What the optimizers have gathered about each weight stays. Their other values are those of the options, and the
    learning rates and schedules are those that a run with these options has at the iteration of the state.

    Args:
        model: Model of the framework, just built; its schedules are taken to that iteration.
        state: Training state.
        warmup_iter: Iterations that raise the learning rate from 0; -1 for none.
        total_iter: Last iteration of the run.

    Raises:
        CheckpointError: The state is that of other optimizers.
    """
    if len(state['optimizers']) != len(model.optimizers):
        raise CheckpointError(
            f'The state of iteration {state["iter"]} has {len(state["optimizers"])} optimizers, and the model '
            f'{len(model.optimizers)}: it is that of another model_type.'
        )
    for optimizer, saved in zip(model.optimizers, state['optimizers'], strict=True):
        kinds = [bool(groups['param_groups'][0].get('amsgrad')) for groups in (saved, optimizer.state_dict())]
        if kinds[0] != kinds[1]:
            raise CheckpointError(
                f'The state of iteration {state["iter"]} is of an optimizer with amsgrad: {str(kinds[0]).lower()}. Set '
                'that in train.optim_* to go on from it.'
            )
    advance_schedules(model, min(state['iter'], total_iter), warmup_iter)
    optimizers = model.optimizers
    if any(map(_is_divided_otherwise, optimizers, state['optimizers'])):
        optimizers = _optimizers_of_the_state(model, state)
    return {
        **state,
        'optimizers': list(map(_moved, state['optimizers'], optimizers, model.optimizers)),
        'schedulers': [schedule.state_dict() for schedule in model.schedulers],
    }


def _is_divided_otherwise(optimizer: Optimizer, saved: Mapping[str, Any]) -> bool:
    """Tell whether the weights are in other groups, as those with a learning rate of their own are."""
    sizes = [[len(group['params']) for group in groups] for groups in (optimizer.param_groups, saved['param_groups'])]
    return sizes[0] != sizes[1]


def _optimizers_of_the_state(model: Any, state: Mapping[str, Any]) -> list[Optimizer]:
    """Return optimizers of the model's weights, divided as those of the state are."""
    attributes, logger = dict(vars(model)), get_root_logger()
    try:
        logger.disabled = True  # what is said here is not what counts
        model.opt = {**model.opt, 'train': deepcopy((state.get('options') or model.opt)['train'])}
        model.optimizers = []
        model.setup_optimizers()
        found: list[Optimizer] = model.optimizers
    finally:
        logger.disabled = False
        vars(model).clear()
        vars(model).update(attributes)
    if any(map(_is_divided_otherwise, found, state['optimizers'])):
        raise CheckpointError(
            f'The state of iteration {state["iter"]} divides the weights into other groups than these options do, and '
            'does not say by which options. Go on with those that it was saved with: train.dcn_lr_mul, flow_lr_mul.'
        )
    return found


def _moved(saved: Mapping[str, Any], before: Optimizer, after: Optimizer) -> dict[str, Any]:
    """Return what an optimizer has gathered, in the order of another one, with the other values of that."""
    indices = {id(weight): index for index, weight in enumerate(_weights_of(after))}
    order = [indices[id(weight)] for weight in _weights_of(before)]
    return {
        'state': {order[place]: values for place, values in saved['state'].items()},
        'param_groups': after.state_dict()['param_groups'],
    }


def _weights_of(optimizer: Optimizer) -> list[Any]:
    return [weight for group in optimizer.param_groups for weight in group['params']]


def check_random_state(state: Mapping[str, Any], file: Path, *, manual_seed: int | None) -> None:
    """Refuse a state from which the random numbers of its run cannot be told.

    Args:
        state: Training state.
        file: Its file.
        manual_seed: The seed in the options, which counts for states of the framework, which have none; None where
            they have none either.

    Raises:
        CheckpointError: An entry is missing, or is not what a run saves.
    """
    problem = _find_problem(state)
    if problem is None:
        return
    how = 'Resume from another state'
    if _is_of_the_framework(state):
        if manual_seed is not None:
            return
        how = 'Set manual_seed to the one that its run had'
    raise CheckpointError(
        f'{file} has no random state to go on with: {problem}. {how}, or {advise_new_run(file, state["iter"])}'
    )


def compare_divisions(before: Mapping[str, int] | None, after: Mapping[str, int]) -> str:
    """Return a line for the log where an iteration's samples are divided otherwise than before, or ''.

    Args:
        before: ``DataOrder.division`` of the state, None where it is not known.
        after: That of the run that goes on.
    """
    if before is None or before == after:
        return ''
    sizes = [each['world_size'] * each['accum_iter'] * each['batch_size'] for each in (before, after)]
    changed = f'From {_describe(before)} to {_describe(after)}: '
    if sizes[0] != sizes[1]:
        return (
            f'{changed}an iteration has {sizes[1]} samples instead of {sizes[0]}, and takes those that it has in a run '
            'with as many from the start.'
        )
    return (
        f'{changed}an iteration has the same {sizes[0]} samples in the same order, and what is random follows from the '
        'seed, the iteration and the place in it.'
    )


def _describe(division: Mapping[str, int]) -> str:
    return '{world_size} process(es) with {accum_iter} batch(es) of {batch_size}'.format(**division)


def _is_of_the_framework(state: Mapping[str, Any]) -> bool:
    """Tell states that never had a seed; those of the plugin have entries of it."""
    return not {'seed', 'rollbacks', 'division', 'options'} & set(state)


def _find_problem(state: Mapping[str, Any]) -> str | None:
    entries = {name: state.get(name) for name in ('seed', 'rollbacks')}
    if 'division' in state:  # not so in states of 0.2.0
        division = state['division']
        if not isinstance(division, dict) or set(division) != set(_DIVISION):
            return f'division must be {", ".join(_DIVISION)}'
        entries.update({f'division.{name}': division[name] for name in _DIVISION})
    for name, value in entries.items():
        lowest = int(name.startswith('division'))
        if name not in state and not lowest:
            return f'it has no {name}'
        if not isinstance(value, int) or isinstance(value, bool) or value < lowest:
            kind = str(value) if isinstance(value, (int, float)) else f'a {type(value).__name__}'
            return f'{name} is {kind}, and must be a whole number of at least {lowest}'
    return None


def keep_option_file(content: bytes, target: Path, last_iter: int) -> None:
    """Copy an option file to an experiment, headed by the time and the command.

    A copy of the same text gets one more head. One of another text goes on under a name that says until which iteration
    it counted, ``NAME_until_1200.yml``.

    Args:
        content: The file; it may be a copy with heads itself.
        target: Where the copy is to be.
        last_iter: Iteration from which the run goes on.

    Raises:
        OSError: It cannot be written.
    """
    command = ' '.join(' '.join(sys.argv).split())
    head = f'# GENERATE TIME: {time.asctime()}\n# CMD:\n# {command}\n\n'.encode(errors='surrogateescape')
    text = _HEADS.sub(b'', content)
    if target.exists():
        old = target.read_bytes()
        if _HEADS.sub(b'', old) == text:
            text = old
        else:
            target.rename(free_name(target, f'_until_{last_iter}'))
    write_atomic(target, head + text)
