"""Utilities for listing, pruning and loading training states (``<iter>.state``) and their network checkpoints."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from basicsr.utils import check_resume

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.filesystem.removal import is_plain_file, remove_own
from dlvr_plugin.weights.checkpoint import read_checkpoint, write_checkpoint
from dlvr_plugin.weights.held_losses import losses_of_rank
from dlvr_plugin.weights.model_zoo import is_model_name, resolve_weights


def states_in(folder: Path) -> list[Path]:
    """Return the training states (``<iter>.state``) in a folder, sorted from the highest iteration to the lowest."""
    states = [path for path in folder.glob('*.state') if path.stem.isdigit()]
    return sorted(states, key=lambda path: int(path.stem), reverse=True)


def remove_old_states(opt: dict[str, Any], keep_last: int) -> None:
    """Keep the newest ``keep_last`` training states, and delete all older states and network checkpoints.

    This includes orphaned network checkpoints, which remain if a run is killed before its training state is saved.
    """
    states = states_in(Path(opt['path']['training_states']))
    for path in states[keep_last:]:
        _remove_files_of(path, opt)
    oldest = min((int(path.stem) for path in states[:keep_last]), default=0)
    _remove_networks(opt, lambda iteration: iteration < oldest)


def _remove_networks(opt: dict[str, Any], is_selected: Callable[[int], bool]) -> None:
    """Delete numbered checkpoints of a run. Copies under other names, such as ``net_g_good_500.pth``, are preserved."""
    labels = {key.removeprefix('network_') for key in opt if key.startswith('network_')} | {'g', 't', 'd'}
    for network in Path(opt['path']['models']).glob('net_*.pth'):
        numbered = re.fullmatch(r'net_(\w+)_(0|[1-9][0-9]*)', network.stem)
        if numbered and numbered[1] in labels and is_selected(int(numbered[2])):
            remove_own(network, is_plain_file)


def best_metrics_of(model: Any) -> dict[str, dict[str, dict[str, Any]]]:
    """Return a model's best metrics as plain Python values, keyed by dataset and metric name."""
    return {
        set_name: {metric: {**best, 'val': float(best['val'])} for metric, best in record.items()}
        for set_name, record in getattr(model, 'best_metric_results', {}).items()
    }


def add_validation(opt: dict[str, Any], model: Any, iteration: int) -> None:
    """Mark a saved training state as validated and update its best metric values."""
    path = Path(opt['path']['training_states']) / f'{iteration}.state'
    found = {'best_metric_results': best_metrics_of(model), 'validated': iteration}
    write_checkpoint(path, {**read_checkpoint(path), **found})


def _remove_files_of(state: Path, opt: dict[str, Any]) -> None:
    for file in (state, *(losses_of_rank(state, rank) for rank in range(1, opt.get('world_size', 1)))):
        remove_own(file, is_plain_file)


def remove_state(opt: dict[str, Any], iteration: int) -> None:
    """Delete the training state and the network checkpoints of an iteration.

    The state is deleted first, so that an interruption cannot leave a state that refers to missing checkpoints.
    """
    _remove_files_of(Path(opt['path']['training_states']) / f'{iteration}.state', opt)
    _remove_networks(opt, lambda each: each == iteration)


def advise_new_run(file: Path, iteration: int) -> str:
    """Return a hint that explains how to start a new run from the saved weights, for errors that prevent resuming."""
    weights = file.resolve().parent.with_name('models') / f'net_g_{iteration}.pth'
    return (
        'start a new run from the compatible weights: choose a new name, omit --auto_resume and path.resume_state, '
        f'and set path.pretrain_network_g: {weights}'
    )


def read_complete_state(path: Path, models: Path) -> dict[str, Any]:
    """Load a training state onto the CPU and verify that its network checkpoints are in ``models`` and unmodified.

    Raises:
        CheckpointError: The state cannot be read, or one of its network checkpoints is missing or has the wrong hash.
    """
    state = read_checkpoint(path)
    if missing := {'iter', 'epoch', 'optimizers', 'schedulers'} - set(state):
        advice = ' To start a new run from these weights, use path.pretrain_network_g.' if 'params' in state else ''
        raise CheckpointError(f'{path} is not a training state. Missing keys: {", ".join(sorted(missing))}.{advice}')
    for name, digest in state.get('networks', {}).items():  # states written by plain BasicSR do not list networks
        network = models / name
        if not network.is_file():
            raise CheckpointError(f'{network} is missing, but the training state {path.name} requires it.')
        if hash_file(network, error=CheckpointError) != digest:
            raise CheckpointError(
                f'{network} does not match the hash recorded in {path.name}. The checkpoint is corrupt or belongs to a '
                'different run.'
            )
    return state


def load_resume_state(
    opt: dict[str, Any], check: Callable[[dict[str, Any], Path], None] | None = None
) -> dict[str, Any] | None:
    """Load the training state to resume from onto the CPU, or return None if there is nothing to resume.

    If ``auto_resume`` is set, the experiment's latest complete state is loaded. Log messages about any newer states
    that were skipped as incomplete are returned under the key ``left_out``. If ``auto_resume`` is not set or no state
    exists yet, ``path.resume_state`` is loaded, which may belong to a different experiment. As in BasicSR, the network
    paths in ``opt['path']`` are updated to point to the matching checkpoints.

    Args:
        opt: Parsed options.
        check: Callback that receives the state and its path before they are used. It may raise to reject the state.

    Raises:
        CheckpointError: None of the existing states is complete, the requested state is incomplete, or resuming from
            it would overwrite other states of this experiment.
    """
    state = _newest_complete(opt) if opt['auto_resume'] else None
    if state is None and not opt['path'].get('resume_state'):
        return None
    file = Path(opt['path']['resume_state'])
    models = _networks_of(file, opt)
    if state is None:
        state = read_complete_state(file, models)
        _check_nothing_is_overwritten(Path(opt['path']['training_states']), file, state['iter'])
    if check is not None:
        check(state, file)
    paths, ignored = {**opt['path'], 'models': str(models)}, opt['path'].get('ignore_resume_networks') or ()
    check_resume({**opt, 'path': paths}, state['iter'])
    saved = [f'param_key_{key[-1]}' for key in opt if key.startswith('network_') and key not in ignored]
    # The checkpoints saved with the state use the key 'params', regardless of the param_key options.
    paths.update({key: 'params' if key in saved else given for key, given in opt['path'].items() if 'param_key' in key})
    opt['path'].update({**paths, 'models': opt['path']['models']})
    for key, value in opt['path'].items():
        if (
            key.startswith('pretrain_network_')
            and value
            and not (is_model_name(value) or resolve_weights(value).is_file())
        ):
            raise CheckpointError(
                f'path.{key}: the checkpoint {value} for iteration {state["iter"]} is missing. Resume from a different '
                'training state.'
            )
    return state


def _networks_of(file: Path, opt: dict[str, Any]) -> Path:
    """Return the ``models`` folder that contains the network checkpoints saved with a training state.

    If the state belongs to another experiment, this is that experiment's ``models`` folder.
    """
    own, sibling = Path(opt['path']['models']), file.resolve().parent.with_name('models')
    is_other_run = file.parent != Path(opt['path']['training_states']) and any(sibling.glob(f'net_*_{file.stem}.pth'))
    return sibling if is_other_run else own


def _check_nothing_is_overwritten(folder: Path, file: Path, iteration: int) -> None:
    """Raise an error if resuming from this training state would overwrite existing checkpoints.

    If the state belongs to the current run, only later checkpoints are at risk. If it comes from another run, all
    checkpoints of the current run are at risk.
    """
    is_own = file.resolve().parent == folder.resolve()
    others = [path for path in states_in(folder) if not is_own or int(path.stem) > iteration]
    if others:
        raise CheckpointError(
            f'path.resume_state: resuming from {file} would overwrite {others[0]} and its network checkpoints. '
            'Resume from that state with --auto_resume, give this run a different name, or move the later checkpoints '
            'elsewhere.'
        )


def _newest_complete(opt: dict[str, Any]) -> dict[str, Any] | None:
    paths, left_out = states_in(Path(opt['path']['training_states'])), []
    for path in paths:
        try:
            state = read_complete_state(path, Path(opt['path']['models']))
        except CheckpointError as error:
            left_out.append(f'{path.name} was skipped: {error}')
            continue
        opt['path']['resume_state'] = str(path)
        return {**state, 'left_out': left_out}
    if paths:
        raise CheckpointError(
            f'--auto_resume: no complete training state found in {paths[0].parent} ({len(paths)} checked). '
            f'{left_out[0]} To start from scratch, run without --auto_resume. The existing folder will be renamed, not '
            'deleted.'
        )
    return None
