"""Checks the sweep results that have no fingerprints of their weights and test sets."""

import filecmp
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.scoring.evaluated_clips import EvaluatedClips, check_remaining
from dlvr_plugin.tools.scoring.evaluation_file import GROUND_TRUTH, read_evaluation
from dlvr_plugin.tools.sweep.fingerprints import selected_clips
from dlvr_plugin.tools.sweep.sweep_folder import Run, Sweep


def find_unrecorded_change(
    sweep: Sweep, run: Run, iteration: int | None, paths: Mapping[str, Path], dataset: Mapping[str, Any]
) -> str | None:
    """Describe any evidence that an input has changed since a checkpoint was evaluated. See ``find_change``."""
    file = sweep.metrics_file(run, iteration)
    if not file.exists():
        return 'its evaluation is incomplete'
    if _has_newer_weights(sweep, run, file):
        return f'the weights in {sweep.experiment_folder(run)} are newer'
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


def _has_newer_weights(sweep: Sweep, run: Run, metrics: Path) -> bool:
    """Return True if the weights were retrained or replaced. File times do not prove it, as copying resets them."""
    experiment = sweep.experiment_folder(run)
    final, numbered = (
        experiment / f'models/net_g_{name}.pth' for name in ('latest', run.options['train']['total_iter'])
    )
    trained, tested = _last_start(experiment), _last_start(sweep.root / 'results' / run.name)
    if final.is_file() and final.stat().st_mtime > (written := metrics.stat().st_mtime):
        if numbered.is_file() and not filecmp.cmp(final, numbered, shallow=False):
            return True
        tested = tested or time.strftime('%Y%m%d_%H%M%S', time.localtime(written))
    return bool(tested) and trained > tested


def _last_start(folder: Path) -> str:
    """Return the latest time in the names of BasicSR's logs, or an empty string if there are none."""
    return max((log.stem[-15:] for log in folder.glob(f'*_{"[0-9]" * 8}_{"[0-9]" * 6}.log')), default='')
