"""Evaluation of a sweep run: runs inference on the test set, then computes the ``dlvr evaluate`` metrics."""

import filecmp
import math
import re
from collections.abc import Callable
from functools import partial
from pathlib import Path

import torch
from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_inside
from dlvr_plugin.core.filesystem.outputs import has_stamp
from dlvr_plugin.core.filesystem.removal import is_temporary, remove_own
from dlvr_plugin.core.system import has_usable_gpu
from dlvr_plugin.data.clips.clip_reader import open_related
from dlvr_plugin.metrics import METRICS
from dlvr_plugin.metrics.spec import MetricNetwork
from dlvr_plugin.runs.evaluation.json_text import format_json
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.tools.scoring.compared_clips import ComparedClips, pair_clips
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation, read_evaluation, with_relative_paths
from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun
from dlvr_plugin.tools.sweep.check_plan import load_network
from dlvr_plugin.tools.sweep.run_state import (
    Fingerprints,
    checkpoints_to_measure,
    dataset_options,
    has_stage,
    mark_stage,
    record_start,
    results_folder,
    test_options,
    write_option_file,
)
from dlvr_plugin.tools.sweep.sweep_folder import Case, Run, Sweep

_JOURNAL = '.measured.jsonl'


def measure_run(sweep: Sweep, name: str, restore: Callable[[Path], object]) -> None:
    """Run inference on the test set and compute metrics for each checkpoint that has not been evaluated yet.

    ``restore`` takes the path of a test option file and runs inference, like ``dlvr test``.

    Raises:
        InvalidValueError: If the run does not exist or has no evaluation step.
        InUseError: If another process is evaluating the same run.
        UserError: If the frames, the weights or the protocol are invalid.
        OSError: If an output folder is not writable.
    """
    found = [(case, run) for case, run in sweep.runs() if run.name == name and run.test is not None]
    if not found:
        raise InvalidValueError(f'Run {name!r} is not defined in {sweep.folder} or has no evaluation step.')
    case, run = found[0]
    folder = sweep.metrics_file(run).parent
    with FolderLock(lock_inside(folder), folder):
        record_start(sweep, run, Fingerprints())
        iterations = checkpoints_to_measure(sweep, run)
        for iteration in iterations:
            if has_stage(sweep, case, run, iteration, 'measured'):
                continue
            if iteration is not None and iteration == iterations[-1] and _is_copy_of_final(sweep, run, iteration):
                target = sweep.metrics_file(run, iteration)
                mark_stage(sweep, case, run, iteration, 'restoring')  # records the current inputs
                final = with_relative_paths(read_evaluation(sweep.metrics_file(run)), target.parent)
                write_atomic(target, format_json(final).encode())
                mark_stage(sweep, case, run, iteration, 'measured')
            else:
                _restore(sweep, case, run, iteration, restore)
                _measure(sweep, case, run, iteration)


def _is_copy_of_final(sweep: Sweep, run: Run, iteration: int) -> bool:
    """Return True if a numbered checkpoint is a copy of the final one, which has already been evaluated."""
    paths = (test_options(sweep, run, each)['path']['pretrain_network_g'] for each in (None, iteration))
    final, numbered = (sweep.root / path for path in paths)
    return final.is_file() and filecmp.cmp(final, numbered, shallow=False)


def _restore(sweep: Sweep, case: Case, run: Run, iteration: int | None, restore: Callable[[Path], object]) -> None:
    if has_stage(sweep, case, run, iteration, 'restored'):
        return
    frames = results_folder(sweep, run, iteration)
    if has_stage(sweep, case, run, iteration, 'restoring'):  # incomplete output is deleted; other output is archived
        _remove_results(frames)
    options = test_options(sweep, run, iteration)
    if not sweep.measure.averaged:
        options['path'] = {'param_key_g': 'params', **options['path']}
    file = sweep.test_file(options['name'])
    write_option_file(file, options)
    mark_stage(sweep, case, run, iteration, 'restoring')
    restore(file)
    mark_stage(sweep, case, run, iteration, 'restored')


def _measure(sweep: Sweep, case: Case, run: Run, iteration: int | None) -> None:
    """Compute metrics on the restored frames. For intermediate checkpoints, delete the frames to save disk space."""
    target = sweep.metrics_file(run, iteration)
    evaluation = _evaluate(sweep, case, run, iteration)
    for clip, result in evaluation['methods'][case.name]['clips'].items():
        if undefined := [name for name, mean in result['mean'].items() if math.isnan(mean)]:
            raise DataError(  # the statistics of a sweep compare the runs clip by clip
                f'{run.name}: {undefined[0]} is NaN for every frame of clip {clip}. Exclude the clip or the metric.'
            )
    write_atomic(target, format_json(with_relative_paths(evaluation, target.parent)).encode())
    mark_stage(sweep, case, run, iteration, 'measured')
    means = evaluation['methods'][case.name]['mean']
    labels = {name: each['label'] for name, each in evaluation['metrics'].items()}
    values = ', '.join(f'{labels[name]} {value:.{METRICS[name].decimals}f}' for name, value in means.items())
    get_root_logger().info(f'{target}: {values}')
    if iteration is not None:
        _remove_results(results_folder(sweep, run, iteration))


def _remove_results(folder: Path) -> None:
    """Delete the frames and logs written by a test run, preserving any other files in the folder."""
    log = re.compile(rf'test_{re.escape(folder.name)}_\d{{8}}_\d{{6}}\.log')
    remove_own(folder, lambda path: has_stamp(path) or is_temporary(path) or log.fullmatch(path.name) is not None)


def _evaluate(sweep: Sweep, case: Case, run: Run, iteration: int | None) -> Evaluation:
    section = dataset_options(sweep, run)
    measure, protocol = sweep.measure, Protocol(**sweep.measure.protocol)
    uses_gpu = test_options(sweep, run, iteration).get('num_gpu') != 0 and has_usable_gpu()
    device = torch.device('cuda') if uses_gpu else None
    networks: dict[str, MetricNetwork] = {}
    for name in measure.metrics:
        networks |= load_network(protocol.specify(METRICS[name]), measure, protocol, str(device or 'cpu'))
    restored = ComparedClips(results_folder(sweep, run, iteration) / 'visualization' / section['name'])
    open_clips = partial(ComparedClips, allow_cut_videos=bool(section.get('allow_cut_videos')))
    (gt,) = open_related(open_clips, [Path(section['dataroot_gt']).expanduser()], clips=restored.names)
    pair_clips([gt, restored])
    return EvaluationRun(
        gt,
        {case.name: restored},
        metrics=measure.metrics,
        protocol=protocol,
        networks=networks,
        clips=restored.names,
        device=device,
        num_workers=0,  # several runs are already evaluated in parallel
        journal=sweep.metrics_file(run, iteration).with_name(_JOURNAL),
    ).run()
