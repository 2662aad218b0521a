"""Moves an unfinished run to another machine, as one file that is a sixth of the size of a checkpoint.

A stage has the networks in float16, and the iteration that determines the next samples. Adam's moments restart.
"""

from pathlib import Path

from torch import Tensor

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.weights.checkpoint import read_checkpoint, read_weights, write_checkpoint
from dlvr_plugin.weights.training_state import read_complete_state, states_in


def halved(weights: dict[str, Tensor]) -> dict[str, Tensor]:
    """Convert the floating-point tensors to float16."""
    return {name: each.half().contiguous() if each.is_floating_point() else each for name, each in weights.items()}


def last_iteration(experiment: Path) -> int:
    """Return the iteration of the newest training state, or 0 if there is none."""
    return next((int(each.stem) for each in states_in(experiment / 'training_states')), 0)


def store_stage(experiment: Path, stage: Path) -> None:
    """Write the newest checkpoint of an experiment to the file ``stage``, unless that file is at least as far."""
    if not (iteration := last_iteration(experiment)):
        raise DataError(f'{experiment} has no training state to store. Start the run first.')
    if stage.exists() and read_checkpoint(stage)['state']['iter'] >= iteration:
        return
    state = read_complete_state(experiment / f'training_states/{iteration}.state', experiment / 'models')
    kept = {key: state[key] for key in ('epoch', 'iter', 'schedulers', 'seed')}
    kept['optimizers'] = [{**each, 'state': {}} for each in state['optimizers']]
    networks = {name: halved(read_weights(experiment / 'models' / name)) for name in state['networks']}
    make_folder(stage.parent)
    write_checkpoint(stage, {'state': kept, 'networks': networks})


def unpack_stage(stage: Path, experiment: Path) -> None:
    """Write a stage as a checkpoint for ``--auto_resume``, unless the experiment is at least as far."""
    content = read_checkpoint(stage)
    if (iteration := content['state']['iter']) <= last_iteration(experiment):
        return
    for folder in ('models', 'training_states'):
        make_folder(experiment / folder)
    for name, weights in content['networks'].items():
        write_checkpoint(experiment / 'models' / name, {'params': weights})
    write_checkpoint(experiment / f'training_states/{iteration}.state', content['state'])
