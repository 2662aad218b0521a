"""The progress counters of a training run."""

from dataclasses import dataclass
from pathlib import Path
from typing import Any

from dlvr_plugin.runs.training.processes import check_same_start, gather
from dlvr_plugin.runs.training.protocols import GivenOptions
from dlvr_plugin.stored.states import upgrade_state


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
    def at_start(cls, state: dict[str, Any] | None, opt: dict[str, Any], given: GivenOptions) -> 'Position':
        """Return the counters of a new or resumed run. Raise CheckpointError if they differ between the processes."""
        check_same_start(state['iter'] if state else 0, opt['path']['experiments_root'])
        position = cls.from_state(state, opt, given) if state else cls(seed=opt['manual_seed'])
        position.seed = gather(position.seed)[0]  # without a seed in the file, BasicSR samples one per process
        return position

    @classmethod
    def from_state(cls, state: dict[str, Any], opt: dict[str, Any], given: GivenOptions) -> 'Position':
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
