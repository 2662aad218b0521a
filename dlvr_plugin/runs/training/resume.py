"""Utilities for resuming training: replaying learning rate schedules, and checking seeds and optimizers.

BasicSR's schedulers compute each learning rate from the previous value, and warm-up overwrites it, so a schedule must
be replayed from the start. To speed this up, iterations that do not change the learning rate are skipped.

Every random number is derived from the seed, the number of rollbacks, and the iteration, sample or batch. No random
generator state needs to be saved, regardless of the number of processes.
"""

import re
import sys
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from basicsr.models.base_model import BaseModel
from basicsr.models.lr_scheduler import CosineAnnealingRestartLR, MultiStepRestartLR

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.filesystem.files import free_name, write_atomic
from dlvr_plugin.core.platforms import rename
from dlvr_plugin.core.workers import gather
from dlvr_plugin.runs.training.processes import check_same_start
from dlvr_plugin.runs.training.protocols import CountsIterations
from dlvr_plugin.stored.states import upgrade_state
from dlvr_plugin.weights.training_state import advise_new_run

if TYPE_CHECKING:  # the patches import this module without the option schema
    from dlvr_plugin.options.given_options import GivenOptions

_DIVISION = ('world_size', 'accum_iter', 'batch_size')
# The header that BasicSR adds to copies of option files. There is one per start of the run.
_HEADERS = re.compile(rb'\A(# GENERATE TIME: .*\n# CMD:\n# .*\n\n)*')


@dataclass
class Position:
    """The progress counters of a run, which are saved in its training states."""

    seed: int
    current_iter: int = 0
    rollbacks: int = 0
    last_saved: int = -1  # the last iteration with a state in the run's own folder
    last_validated: int = 0
    spare: int = 0  # an iteration that was saved only for its validation, until the next save; 0 for none

    @classmethod
    def at_start(cls, state: dict[str, Any] | None, opt: dict[str, Any], given: 'GivenOptions') -> 'Position':
        """Return the counters of a new or resumed run. Raise CheckpointError if they differ between the processes."""
        check_same_start(state['iter'] if state else 0, opt['path']['experiments_root'])
        position = cls.from_state(state, opt, given) if state else cls(seed=opt['manual_seed'])
        position.seed = gather(position.seed)[0]  # without a seed in the file, BasicSR samples one per process
        return position

    @classmethod
    def from_state(cls, state: dict[str, Any], opt: dict[str, Any], given: 'GivenOptions') -> 'Position':
        """Restore the progress counters from a saved training state."""
        state, folder = upgrade_state(state), Path(opt['path']['training_states'])
        is_own = Path(opt['path']['resume_state']).resolve().parent == folder.resolve()
        # A random seed is sampled once per run, not on every resume.
        keeps_seed = state['seed'] is not None and given.values.get('manual_seed') is None
        return cls(
            seed=state['seed'] if keeps_seed else opt['manual_seed'],
            current_iter=state['iter'],
            rollbacks=state['rollbacks'],
            last_saved=state['iter'] if is_own else -1,
            last_validated=state['validated'],
            spare=state['iter'] if is_own and state['is_spare'] else 0,
        )


def advance_schedules(model: Any, current_iter: int, warmup_iter: int) -> None:
    """Fast-forward the learning rate schedulers of a newly built model to an iteration.

    This is equivalent to calling ``update_learning_rate`` once per iteration, but faster. If the model overrides that
    method without also defining ``schedule_iters``, this function falls back to calling it once per iteration. The
    schedulers must not have been stepped yet. Iteration 0 leaves them unchanged. ``warmup_iter`` is -1 for no warm-up.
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


def _advance(schedule: Any, current_iter: int, warmup_iter: int) -> None:
    model = BaseModel.__new__(BaseModel)  # a stub with only the attributes that update_learning_rate reads
    model.optimizers, model.schedulers = [schedule.optimizer], [schedule]
    for iteration in sorted(_iterations_to_replay(schedule, current_iter, warmup_iter)):
        # Set the counters to their values after the previous iteration.
        schedule.last_epoch, schedule._step_count = max(iteration - 2, 0), max(iteration - 1, 1)
        model.update_learning_rate(iteration, warmup_iter=warmup_iter)


def _iterations_to_replay(schedule: Any, current_iter: int, warmup_iter: int) -> set[int]:
    """Return the iterations that must be replayed to reproduce the learning rate at ``current_iter``."""
    if type(schedule) is CosineAnnealingRestartLR:
        changes: Iterable[int] = ()
    elif type(schedule) is MultiStepRestartLR:
        changes = (epoch + 1 for epoch in (*schedule.milestones, *schedule.restarts))
    else:
        changes = range(1, current_iter + 1)
    last_of_warmup = warmup_iter - 1
    before = current_iter - 1 if current_iter <= warmup_iter else current_iter
    return {each for each in (*changes, last_of_warmup, before, current_iter) if 1 <= each <= current_iter}


def check_optimizers(model: Any, state: Mapping[str, Any]) -> None:
    """Raise CheckpointError if a training state was saved with incompatible optimizers."""
    if len(state['optimizers']) != len(model.optimizers):
        raise CheckpointError(
            f'Expected {len(model.optimizers)} optimizers in the training state from iteration {state["iter"]}, found '
            f'{len(state["optimizers"])}. Resume with the same model_type as the original run.'
        )
    for optimizer, saved in zip(model.optimizers, state['optimizers'], strict=True):
        kinds = [bool(groups['param_groups'][0].get('amsgrad')) for groups in (saved, optimizer.state_dict())]
        if kinds[0] != kinds[1]:
            raise CheckpointError(
                f'The training state from iteration {state["iter"]} was saved with amsgrad: {str(kinds[0]).lower()}. '
                'Set the same value in train.optim_* to resume from it.'
            )


def check_random_state(state: Mapping[str, Any], file: Path, *, manual_seed: int | None) -> None:
    """Raise CheckpointError if the seed or counters needed to resume reproducibly are missing or invalid in a state.

    ``manual_seed`` from the options is used for states that BasicSR saved, which do not record a seed.
    """
    problem = _find_problem(state)
    if problem is None:
        return
    how = 'Resume from another state'
    if _is_basicsr_state(state):
        if manual_seed is not None:
            return
        how = 'Set manual_seed to the seed of the original run'
    raise CheckpointError(
        f'{file} does not contain a valid random state: {problem}. {how}, or {advise_new_run(file, state["iter"])}'
    )


def compare_divisions(before: Mapping[str, int] | None, after: Mapping[str, int]) -> str:
    """Describe how the world size, gradient accumulation steps or batch size changed on resume.

    Return an empty string if nothing changed. ``before`` is the ``DataOrder.division`` of the training state, or None
    if unknown, and ``after`` is the resumed run's.
    """
    if before is None or before == after:
        return ''
    sizes = [each['world_size'] * each['accum_iter'] * each['batch_size'] for each in (before, after)]
    changed = f'The batch layout changed from {_describe(before)} to {_describe(after)}. '
    if sizes[0] != sizes[1]:
        return (
            f'{changed}Each iteration now has {sizes[1]} samples instead of {sizes[0]}, chosen as if the run had used '
            'this batch size from the start.'
        )
    return (
        f'{changed}Each iteration still has the same {sizes[0]} samples in the same order. Random numbers depend on '
        'the seed, the iteration and the position within it.'
    )


def _describe(division: Mapping[str, int]) -> str:
    return '{world_size} process(es) with {accum_iter} batch(es) of {batch_size}'.format(**division)


def _is_basicsr_state(state: Mapping[str, Any]) -> bool:
    """Return True if a training state was saved by plain BasicSR, so it has no seed or other plugin-specific keys."""
    return not {'seed', 'rollbacks', 'division', 'options'} & set(state)


def _find_problem(state: Mapping[str, Any]) -> str | None:
    entries = {name: state.get(name) for name in ('seed', 'rollbacks')}
    if (division := upgrade_state(state)['division']) is not None:
        if not isinstance(division, dict) or set(division) != set(_DIVISION):
            return f'division must have the keys {", ".join(_DIVISION)}'
        entries.update({f'division.{name}': division[name] for name in _DIVISION})
    for name, value in entries.items():
        lowest = int(name.startswith('division'))
        if name not in state and not lowest:
            return f'{name} is missing'
        if not isinstance(value, int) or isinstance(value, bool) or value < lowest:
            kind = str(value) if isinstance(value, (int, float)) else f'a {type(value).__name__}'
            return f'{name} must be an integer of at least {lowest}, got {kind}'
    return None


def keep_option_file(content: bytes, target: Path, last_iter: int) -> None:
    """Copy an option file to the experiment folder, adding a header with the current time and command line.

    If an identical copy already exists, only a new header is added. If the existing copy differs, it is first backed up
    under a name that includes the last iteration it was used for, such as ``NAME_until_1200.yml``. ``content`` may
    already have headers. ``last_iter`` is the iteration from which the run resumes.
    """
    command = ' '.join(' '.join(sys.argv).split())
    header = f'# GENERATE TIME: {time.asctime()}\n# CMD:\n# {command}\n\n'.encode(errors='surrogateescape')
    text = _HEADERS.sub(b'', content)
    if target.exists():
        old = target.read_bytes()
        if _HEADERS.sub(b'', old) == text:
            text = old
        else:
            rename(target, free_name(target, f'_until_{last_iter}'))
    write_atomic(target, header + text)
