"""Determines a run's progress, whether its scores are current, and its next command."""

import copy
import os
import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, Literal

import yaml

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.folder_lock import lock_beside, lock_inside
from dlvr_plugin.core.filesystem.regular_files import hash_file, read_json, read_list
from dlvr_plugin.core.mistakes import is_allowed, with_opt_out
from dlvr_plugin.data.clips.provenance import find_restored, not_named
from dlvr_plugin.data.clips.store_writer import stamp_files
from dlvr_plugin.data.preparation.source_files import SourceFiles
from dlvr_plugin.options.locations import resolve_output_paths
from dlvr_plugin.runs.evaluation.json_text import format_json
from dlvr_plugin.stored.results import has_newer_weights
from dlvr_plugin.tools.scoring.compared_clips import EvaluatedClips, check_remaining
from dlvr_plugin.tools.scoring.evaluation_file import GROUND_TRUTH, read_content, read_evaluation
from dlvr_plugin.tools.scoring.parts import digest_of
from dlvr_plugin.tools.sweep.sweep_folder import Case, Run, Sweep
from dlvr_plugin.weights.training_state import states_in

_Found = tuple[str, Callable[[], str]]  # a stamp of names, sizes and times, and a function that hashes the content
Stage = Literal['restoring', 'restored', 'measured']
_STAGES = 'stages.json'
_INPUTS = 'inputs'  # the key of the fingerprints in that file
_WEIGHTS = ('.pth', '.pt', '.ckpt', '.safetensors')
_UNHASHED = ('all_checkpoints', 'averaged')  # evaluation settings that do not invalidate existing results


class Fingerprints:
    """Compares files and datasets with their records. Each path is examined once, so use a new object per check.

    The content is read only if sizes or times differ, and a copy counts as unchanged. The ``dataset`` arguments are the
    options of the test set, which may select a few clips of a large dataset.
    """

    def __init__(self) -> None:
        self._found: dict[tuple[Path, str], _Found | None] = {}

    def record(self, path: Path, dataset: Mapping[str, Any]) -> dict[str, str]:
        """Return the JSON-serializable fingerprint of a path, which is empty if there are no files."""
        found = self._find(path, dataset)
        return {'path': str(path.resolve()), 'stamp': found[0], 'digest': found[1]()} if found else {}

    def has_changed(self, path: Path, dataset: Mapping[str, Any], record: Mapping[str, str]) -> bool:
        """Return True if a path has other content than its record. Deleting it does not make a score wrong."""
        if not path.is_absolute() and not os.path.exists(path):  # the command runs in another working directory
            path = Path(record.get('path', path))
        found = self._find(path, dataset)
        return found is not None and found[0] != record.get('stamp') and found[1]() != record.get('digest')

    def _find(self, path: Path, dataset: Mapping[str, Any]) -> _Found | None:
        key = path, digest_of(dataset)
        if key not in self._found:
            self._found[key] = _of_clips(path, dataset) or _of_files(path)
        return self._found[key]


def _of_clips(root: Path, dataset: Mapping[str, Any]) -> _Found | None:
    if not os.path.isdir(root):
        return None
    try:
        restored, has_originals = find_restored(root)
        named = [str(name) for name in dataset.get('clips') or ()]
        files = SourceFiles(root, {}, not_named(root, restored, named) if has_originals else ())
    except DataError:  # the layout of a custom dataset
        return None
    stamps = {name: files.stamps[name] for name in selected_clips(list(files.stamps), dataset)}
    return digest_of(stamps), cache(lambda: digest_of(files.digests(list(stamps))))


def selected_clips(names: list[str], dataset: Mapping[str, Any]) -> list[str]:
    """Return the clips that the options of a test set select, or all clips if the options use other names."""
    chosen, excluded = ({str(name) for name in dataset.get(key) or ()} for key in ('clips', 'exclude_clips'))
    if not chosen and dataset.get('meta_info_file'):
        with suppress(DataError):  # reported by the dataset
            chosen = {line.split()[0] for line in read_list(dataset['meta_info_file']).values()}
    if not chosen or not chosen <= set(names):
        chosen = set(names)
    return [name for name in names if name in chosen and name not in excluded]


def _of_files(path: Path) -> _Found | None:
    paths = sorted(path.rglob('[!.]*')) if os.path.isdir(path) else [path]
    files = [each for each in paths if os.path.isfile(each) and each.name != 'lock.mdb']
    names = [each.relative_to(path).as_posix() for each in files]
    return (stamp_files(names, files), cache(lambda: digest_of([*names, *map(hash_file, files)]))) if files else None


def find_unrecorded_change(
    sweep: Sweep, run: Run, iteration: int | None, paths: Mapping[str, Path], dataset: Mapping[str, Any]
) -> str | None:
    """Describe any evidence that an input has changed since a checkpoint was evaluated. See ``find_change``."""
    file = sweep.metrics_file(run, iteration)
    if not file.exists():
        return 'its evaluation is incomplete'
    experiment = sweep.experiment_folder(run)
    if has_newer_weights(experiment, run.options['train']['total_iter'], sweep.root / 'results' / run.name, file):
        return f'the weights in {experiment} are newer'
    try:
        evaluation = read_evaluation(file)
    except DataError:  # reported by the commands that read the scores
        return None
    roots = dict.fromkeys(evaluation['methods'], paths['frames']) if 'frames' in paths else {}
    if (gt := paths['dataroot_gt']).exists():
        roots[GROUND_TRUTH] = gt
    try:
        check_remaining(evaluation, evaluation['clips'], roots)
    except DataError:
        return f'its restored frames or the frames in {gt} have changed'
    if dataset.get('type') == 'ClipTestDataset':  # other datasets can select clips in their own way
        with suppress(DataError):
            clips = EvaluatedClips(evaluation, GROUND_TRUTH, roots.get(GROUND_TRUTH)).clips
            selected = selected_clips(clips.names, dataset)
            if not len(selected) - len(clips.nested_videos) <= len(evaluation['clips']) <= len(selected):
                return f'the clips in {gt} have changed'
    return None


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
    checkpoints, seen = checkpoints_to_measure(sweep, run), Fingerprints()
    if all(has_stage(sweep, case, run, each, 'measured', seen) for each in checkpoints):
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


def has_stage(
    sweep: Sweep, case: Case, run: Run, iteration: int | None, stage: Stage, seen: Fingerprints | None = None
) -> bool:
    """Return True if the evaluation of a checkpoint has reached ``stage`` with the current settings and inputs.

    A stage does not count as reached if its output files have been deleted. The stages are 'restoring' (inference
    started), 'restored' (inference finished) and 'measured' (metrics computed). ``iteration`` is None for the final
    checkpoint. Several calls can share the fingerprints in ``seen``.
    """
    result = {'measured': sweep.metrics_file(run, iteration), 'restored': results_folder(sweep, run, iteration)}
    exists = stage not in result or result[stage].exists()
    is_marked = exists and _read_stages(sweep, run, iteration).get(stage) == _digest(sweep, case, run, iteration, stage)
    return is_marked and find_change(sweep, run, iteration, seen or Fingerprints()) is None


def mark_stage(sweep: Sweep, case: Case, run: Run, iteration: int | None, stage: Stage) -> None:
    """Record that the evaluation of a checkpoint has reached ``stage``. See ``has_stage`` for the arguments."""
    stages = {} if stage == 'restoring' else _read_stages(sweep, run, iteration)
    stages[stage] = _digest(sweep, case, run, iteration, stage)
    _record_inputs(sweep, run, iteration, stages, Fingerprints())


def find_change(sweep: Sweep, run: Run, iteration: int | None, seen: Fingerprints) -> str | None:
    """Describe a change to the weights, the test set or the frames of an evaluated checkpoint, or return None."""
    if run.test is None:
        return None
    paths, dataset = _inputs_of(sweep, run, iteration)
    recorded = _read_stages(sweep, run, iteration).get(_INPUTS)
    if recorded is None:
        return find_unrecorded_change(sweep, run, iteration, paths, dataset)
    changed = (
        path for key, path in paths.items() if recorded.get(key) and seen.has_changed(path, dataset, recorded[key])
    )
    return next((f'{path} has changed' for path in changed), None)


def has_current_scores(sweep: Sweep, case: Case, run: Run, iteration: int | None, seen: Fingerprints) -> bool:
    """Return True if a checkpoint has scores that may be shown. Warn if they are out of date."""
    file, stages = sweep.metrics_file(run, iteration), _read_stages(sweep, run, iteration)
    if not file.exists():
        return False
    reason = find_change(sweep, run, iteration, seen)
    if stages and stages.get('measured') != _digest(sweep, case, run, iteration, 'measured'):
        reason = reason or 'the run was restarted or its settings have changed'
    if reason is None and not is_allowed(run.options or {}, 'changed_options'):
        reason = find_changed_start(sweep, run, seen)
    if reason and iteration in checkpoints_to_measure(sweep, run):  # the others will never be evaluated again
        get_logger().warning(f'Skipping the outdated scores in {file}: {reason}. Run dlvr sweep run again.')
    return reason is None


def check_starts(sweep: Sweep, chosen: Collection[str]) -> None:
    """Raise InvalidValueError if one of the ``chosen`` runs has started from weights that are or will be replaced."""
    runs, seen, found = [run for _, run in sweep.runs() if run.name in chosen and run.trains], Fingerprints(), []
    pending = {run.name for run in runs if not is_trained(sweep, run)}
    for run in runs:
        if _has_started(sweep, run) and not is_allowed(run.options, 'changed_options'):
            restarted = (
                f'it started from {each}, which would be trained again' for each in run.needs if each in pending
            )
            if reason := next(restarted, None) or find_changed_start(sweep, run, seen):
                found.append(f'{sweep.experiment_folder(run)}: {reason}.\n')
    if found:
        advice = 'Restore the earlier weights, or move these folders away to train them again.'
        message = f'These runs would not be comparable with the others:\n{"".join(found)}{advice}'
        raise InvalidValueError(with_opt_out(message, 'changed_options'))


def find_changed_start(sweep: Sweep, run: Run, seen: Fingerprints) -> str | None:
    """Describe a change to the weights that the training of a run has started from, or return None."""
    recorded = _read_start(sweep, run)
    for key, path in _starting_weights(sweep, run):
        if key in recorded and seen.has_changed(path, {}, recorded[key]):
            return f'it started from earlier weights in {path}'
    return None


def record_start(sweep: Sweep, run: Run, seen: Fingerprints) -> None:
    """Save the fingerprints of a run's starting weights. Once the run has started, only missing ones are added."""
    before = _read_start(sweep, run)
    kept = before if _has_started(sweep, run) else {}
    # A run that has not started may still be waiting for new weights from a prerequisite run.
    is_known = _has_started(sweep, run) or not run.needs
    paths = _starting_weights(sweep, run) if is_known else ()
    records = {key: found for key, path in paths if (found := kept.get(key) or seen.record(path, {}))}
    if run.trains and records != before:
        sweep.start_file(run).parent.mkdir(parents=True, exist_ok=True)
        write_atomic(sweep.start_file(run), format_json(records).encode())


def _has_started(sweep: Sweep, run: Run) -> bool:
    return bool(states_in(sweep.experiment_folder(run) / 'training_states'))


def _read_start(sweep: Sweep, run: Run) -> dict[str, dict[str, str]]:
    with suppress(DataError):  # a corrupt record is treated as missing
        if sweep.start_file(run).exists():
            return read_content(read_json(sweep.start_file(run)), dict[str, dict[str, str]])
    return {}


def _starting_weights(sweep: Sweep, run: Run) -> Iterator[tuple[str, Path]]:
    """Yield the dotted key and the path of each weights file that the networks and the losses of a run load."""
    options = copy.deepcopy({key: value for key, value in (run.options or {}).items() if key not in ('val', 'logger')})
    resolve_output_paths(options, sweep.root)
    parts: list[tuple[str, Any]] = list(options.items())
    for key, value in parts:
        if isinstance(value, (dict, list)):
            items = value.items() if isinstance(value, dict) else enumerate(value)
            parts += [(f'{key}.{name}', each) for name, each in items]
        elif isinstance(value, str) and (key.startswith('path.pretrain_network') or value.endswith(_WEIGHTS)):
            yield key, Path(os.path.expanduser(value))


def review_scores(sweep: Sweep, chosen: Collection[str]) -> None:
    """Withdraw the scores that running the ``chosen`` runs will outdate, and add missing fingerprints to the others."""
    pending = {run.name for _, run in sweep.runs() if run.name in chosen and run.trains and not is_trained(sweep, run)}
    seen = Fingerprints()
    for _, run in sweep.runs():
        record_start(sweep, run, seen)
        for iteration in (None, *sweep.measured_iterations(run)):
            stages = _read_stages(sweep, run, iteration)
            if run.test is None or ('restored' not in stages and 'measured' not in stages):
                continue
            change = 'it is trained again' if run.experiment in pending else find_change(sweep, run, iteration, seen)
            if change is None:
                _record_inputs(sweep, run, iteration, stages, seen)
            elif run.experiment in pending or _INPUTS not in stages:  # the evidence is about to be replaced
                _write_stages(sweep, run, iteration, {_INPUTS: {}})
            if change and iteration is None:
                get_logger().info(f'The scores of {run.name} are out of date: {change}.')


def _inputs_of(sweep: Sweep, run: Run, iteration: int | None) -> tuple[dict[str, Path], dict[str, Any]]:
    """Return the paths that the scores of a checkpoint depend on, and the options of the test set."""
    dataset, models = dataset_options(sweep, run), sweep.experiment_folder(run) / 'models'
    # Custom datasets have their own keys, so any string can be a path.
    paths = {
        key: Path(os.path.expanduser(value))
        for key, value in dataset.items()
        if isinstance(value, str) and value and key not in ('name', 'type', 'degradation', 'padding')
    }
    paths['final weights'] = models / 'net_g_latest.pth'  # retraining also outdates checkpoints that no longer exist
    if iteration is None:
        paths['frames'] = results_folder(sweep, run, None) / 'visualization' / dataset['name']
    else:
        paths['weights'] = models / f'net_g_{iteration}.pth'
    if sweep.measure.lpips_weights:
        paths['lpips weights'] = Path(sweep.measure.lpips_weights).expanduser()
    return paths, dataset


def _record_inputs(sweep: Sweep, run: Run, iteration: int | None, stages: dict[str, Any], seen: Fingerprints) -> None:
    """Save the stages with any missing fingerprints. Existing ones are kept, to reveal changes during inference."""
    (paths, dataset), recorded = _inputs_of(sweep, run, iteration), stages.get(_INPUTS, {})
    if 'restored' not in stages:
        paths.pop('frames', None)
    inputs = {key: found for key, path in paths.items() if (found := recorded.get(key) or seen.record(path, dataset))}
    _write_stages(sweep, run, iteration, {**stages, _INPUTS: inputs})


def _write_stages(sweep: Sweep, run: Run, iteration: int | None, stages: dict[str, Any]) -> None:
    if stages != _read_stages(sweep, run, iteration):
        path = sweep.metrics_file(run, iteration).with_name(_STAGES)
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomic(path, format_json(stages).encode())


def dataset_options(sweep: Sweep, run: Run) -> dict[str, Any]:
    """Return the options of a run's test set, with resolved paths."""
    datasets = copy.deepcopy(test_options(sweep, run, None)['datasets'])
    resolve_output_paths(datasets, sweep.root)
    return next(iter(datasets.values()))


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
        if isinstance(content, dict) and _INPUTS in content:
            read_content(content[_INPUTS], dict[str, dict[str, str]])
    except DataError:
        return {}
    return content if isinstance(content, dict) else {}
