"""Checks the sweep results whose fingerprints are missing, against the checksums in their ``metrics.json``."""

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.stored.results import has_newer_weights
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
