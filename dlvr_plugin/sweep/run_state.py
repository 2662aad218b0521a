"""Utilities for determining a run's progress from its output files and choosing the next command to execute."""

import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

import yaml

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.folder_lock import lock_beside, lock_inside
from dlvr_plugin.core.filesystem.regular_files import read_json
from dlvr_plugin.evaluation.evaluation_file import format_json
from dlvr_plugin.evaluation.journal import digest_of
from dlvr_plugin.sweep.sweep_folder import Case, Run, Sweep

Stage = Literal['restoring', 'restored', 'measured']

_STAGES = 'stages.json'
_UNHASHED = ('all_checkpoints', 'averaged')  # evaluation settings that do not invalidate existing results


@dataclass(frozen=True)
class Step:
    """A training or evaluation command to execute for a sweep run."""

    action: Literal['training', 'measuring']
    command: tuple[str, ...]
    lock: Path  # lock file held while the command is running


def next_step(sweep: Sweep, case: Case, run: Run) -> Step | None:
    """Return the next step of a run, or None if the run is complete."""
    python = (sys.executable, '-m')
    if run.trains and not is_trained(sweep, run):
        train = (*python, 'dlvr_plugin.train', '-opt', str(sweep.option_file(run)), '--auto_resume')
        return Step('training', train, lock_beside(sweep.experiment_folder(run)))
    checkpoints = checkpoints_to_measure(sweep, run)
    if all(has_stage(sweep, case, run, each, 'measured') for each in checkpoints):
        return None
    measure = (*python, 'dlvr_plugin.cli', 'sweep', 'measure', str(sweep.folder), run.name)
    return Step('measuring', measure, lock_inside(sweep.metrics_file(run).parent))


def is_trained(sweep: Sweep, run: Run) -> bool:
    """Return True if a run has reached its last iteration and saved its final checkpoints."""
    folder = sweep.experiment_folder(run)
    total = int(run.options['train']['total_iter'])
    names = [f'models/net_{letter}_latest.pth' for letter in ('g', 't') if f'network_{letter}' in run.options]
    return all((folder / name).is_file() for name in (f'training_states/{total}.state', *names))


def checkpoints_to_measure(sweep: Sweep, run: Run) -> list[int | None]:
    """Return the iterations of the checkpoints to evaluate, starting with None for the final checkpoint."""
    if run.test is None:
        return []
    if not sweep.measure.all_checkpoints:
        return [None]
    paths = (sweep.experiment_folder(run) / 'models').glob('net_g_*.pth')
    numbers = (path.stem.removeprefix('net_g_') for path in paths)
    return [None, *sorted(int(number) for number in numbers if number.isdecimal())]


def has_stage(sweep: Sweep, case: Case, run: Run, iteration: int | None, stage: Stage) -> bool:
    """Return True if the evaluation of a checkpoint has reached ``stage`` with the current settings.

    A stage does not count as reached if its output files have been deleted.

    Args:
        sweep: The sweep that contains the run.
        case: The sweep configuration that the run belongs to.
        run: The run that is being evaluated.
        iteration: Checkpoint iteration, or None for the final checkpoint.
        stage: One of 'restoring' (inference started), 'restored' (inference finished) or 'measured' (metrics computed).
    """
    result = {'measured': sweep.metrics_file(run, iteration), 'restored': results_folder(sweep, run, iteration)}
    exists = stage not in result or result[stage].exists()
    return exists and _read_stages(sweep, run, iteration).get(stage) == _digest(sweep, case, run, iteration, stage)


def mark_stage(sweep: Sweep, case: Case, run: Run, iteration: int | None, stage: Stage) -> None:
    """Record that the evaluation of a checkpoint has reached ``stage``. See ``has_stage`` for the arguments."""
    stages = {**_read_stages(sweep, run, iteration), stage: _digest(sweep, case, run, iteration, stage)}
    path = sweep.metrics_file(run, iteration).with_name(_STAGES)
    path.parent.mkdir(parents=True, exist_ok=True)
    write_atomic(path, format_json(stages).encode())


def test_options(sweep: Sweep, run: Run, iteration: int | None) -> dict[str, Any]:
    """Return the test options for evaluating a run's checkpoint at the given iteration."""
    assert run.test is not None
    options = dict(run.test)
    if iteration is not None:
        weights = f'experiments/{run.experiment}/models/net_g_{iteration}.pth'
        options['path'] = {**options['path'], 'pretrain_network_g': weights}
        options['name'] = f'{run.name}_{iteration}'
    return options


def results_folder(sweep: Sweep, run: Run, iteration: int | None) -> Path:
    """Return the output folder for the frames restored with a given checkpoint."""
    return sweep.root / 'results' / test_options(sweep, run, iteration)['name']


def write_option_file(path: Path, options: Any) -> None:
    """Write options to a YAML file, skipping the write if the file is already up to date."""
    text = yaml.safe_dump(dict(options), sort_keys=False, allow_unicode=True).encode()
    if not path.is_file() or path.read_bytes() != text:
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomic(path, text)


def _digest(sweep: Sweep, case: Case, run: Run, iteration: int | None, stage: Stage) -> str:
    """Return a hash of all settings that affect the output of an evaluation stage (inference or metrics)."""
    options = test_options(sweep, run, iteration)
    if stage != 'measured':
        return digest_of(options)
    measure = {name: value for name, value in vars(sweep.measure).items() if name not in _UNHASHED}
    return digest_of([options, measure, case.name])


def _read_stages(sweep: Sweep, run: Run, iteration: int | None) -> dict[str, Any]:
    """Return the evaluation progress saved for a checkpoint. A corrupt progress file is treated as missing."""
    path = sweep.metrics_file(run, iteration).with_name(_STAGES)
    try:
        content = read_json(path) if path.exists() else {}
    except DataError:
        return {}
    return content if isinstance(content, dict) else {}
