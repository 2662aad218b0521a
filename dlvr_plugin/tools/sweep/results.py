"""Utilities for loading the evaluation results of a sweep and checking that they are comparable."""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation, MethodEntry, MetricEntry, read_evaluation
from dlvr_plugin.tools.sweep.fingerprints import Fingerprints
from dlvr_plugin.tools.sweep.run_state import has_current_scores
from dlvr_plugin.tools.sweep.statistics import Scores
from dlvr_plugin.tools.sweep.sweep_folder import Case, Sweep

_RERUN_HINT = (
    'Run dlvr sweep run again to re-evaluate runs with outdated settings. If it finds nothing to do, first delete the '
    'evaluation folder of the outdated run.'
)


@dataclass(frozen=True)
class CaseResults:
    """The evaluation results of a single sweep configuration, across its seeds."""

    case: Case
    evaluations: Mapping[str, Evaluation]  # evaluated runs by name; several seeds may share one run

    @property
    def num_wanted(self) -> int:
        """Total number of runs for this sweep configuration, including unfinished runs."""
        return len(self.case.distinct_runs)

    @property
    def is_whole(self) -> bool:
        """Whether all runs of this sweep configuration have been evaluated."""
        return len(self.evaluations) == self.num_wanted

    def of_seed(self, seed: int) -> Evaluation | None:
        """Return the evaluation results for a seed, or None if that seed has not been evaluated yet."""
        run = self.case.runs.get(seed)
        return self.evaluations.get(run.name) if run else None


@dataclass(frozen=True)
class SweepResults:
    """The evaluation results of a sweep, all computed with the same settings."""

    sweep: Sweep
    cases: Mapping[str, CaseResults]  # all cases by title, in sweep order
    protocol: Mapping[str, Any]
    metrics: Mapping[str, MetricEntry]
    clips: Sequence[str]


def read_results(sweep: Sweep) -> SweepResults:
    """Read the results for the final checkpoint of every evaluated run. Outdated results are skipped.

    Raises:
        DataError: If no run has been evaluated, an evaluation is invalid, or two evaluations used different settings.
            The message names the affected files.
    """
    cases, seen = {}, Fingerprints()
    for case in sweep.cases:
        measured = {
            run.name: read_measured(sweep.metrics_file(run))
            for run in case.distinct_runs
            if has_current_scores(sweep, case, run, None, seen)
        }
        cases[case.title] = CaseResults(case, measured)
    evaluations = {run: each for case in cases.values() for run, each in case.evaluations.items()}
    if not evaluations:
        raise DataError(
            f'Sweep {sweep.name} in {sweep.folder} has no results yet. Run dlvr sweep run again to train and '
            'evaluate the remaining runs.'
        )
    check_alike(sweep, evaluations)
    first = next(iter(evaluations.values()))
    return SweepResults(sweep, cases, first['protocol'], first['metrics'], list(first['clips']))


def read_measured(file: Path) -> Evaluation:
    """Load a run's evaluation results from its metrics file."""
    try:
        return read_evaluation(file)
    except DataError as error:
        raise DataError(f'{error} Delete the file and run dlvr sweep run again to regenerate it.') from error


def check_alike(sweep: Sweep, evaluations: Mapping[str, Evaluation], *, versions: bool = False) -> None:
    """Check that the evaluation results of different runs are comparable.

    Each result must cover exactly one model, and all results must use the same clips, metrics and settings.

    Raises:
        DataError: If the results are not comparable, or if ``versions`` is True and they were computed with different
            package versions.
    """
    first_run, first = next(iter(evaluations.items()))
    for run, evaluation in evaluations.items():
        folder = sweep.folder / 'measured' / run
        if len(evaluation['methods']) != 1:
            raise DataError(
                f'{folder}: expected results for exactly one method, found {len(evaluation["methods"])}. {_RERUN_HINT}'
            )
        for what, found, expected in (
            ('protocols', _settings(evaluation), _settings(first)),
            ('metrics', evaluation['metrics'], first['metrics']),
            ('ground truth', _gt_signature(evaluation), _gt_signature(first)),
            *([('versions', evaluation['versions'], first['versions'])] if versions else []),
        ):
            if found != expected:
                raise DataError(
                    f'Runs {first_run} and {run} were evaluated with different {what} '
                    f'({_difference(expected, found)}). {_RERUN_HINT} The evaluations are in {folder.parent}.'
                )


def different_versions(evaluations: Iterable[Evaluation]) -> list[str]:
    """Return the packages whose versions differ between the evaluations."""
    found: dict[str, set[str]] = {}
    for evaluation in evaluations:
        for package, version in evaluation['versions'].items():
            found.setdefault(package, set()).add(version)
    return [f'{package} ({", ".join(sorted(versions))})' for package, versions in found.items() if len(versions) > 1]


def _settings(evaluation: Evaluation) -> Mapping[str, Any]:
    """Return the evaluation settings to compare between runs.

    Warnings about truncated videos are excluded, because ``_gt_signature`` compares the frames themselves.
    """
    return {name: value for name, value in evaluation['protocol'].items() if name != 'cut_videos'}


def _gt_signature(evaluation: Evaluation) -> dict[str, Any]:
    """Return the size, frame names and checksum of each ground-truth clip.

    The frame rate is excluded, because it may have been read from the restored videos instead of the ground truth.
    """
    return {clip: (entry['size'], entry['frames'], entry['sha256']) for clip, entry in evaluation['clips'].items()}


def _difference(expected: Mapping[str, Any], found: Mapping[str, Any]) -> str:
    """Describe the first key that differs between two mappings, including both values if they are short."""
    key = next((key for key in (*expected, *found) if expected.get(key) != found.get(key)), None)
    if key is None:
        return 'the order differs'
    if (key in expected) != (key in found):
        return f'only the {"first" if key in expected else "second"} has {key}'
    values = [repr(each[key]) for each in (expected, found)]
    return f'{key} is {values[0]} vs. {values[1]}' if len(''.join(values)) < 100 else f'{key} differs'


def result_of(evaluation: Evaluation) -> MethodEntry:
    """Return the metric values from a sweep run's evaluation results, which always cover exactly one model."""
    return next(iter(evaluation['methods'].values()))


def choose_metrics(
    results: SweepResults, wanted: Sequence[str] | None, *, argument: str = '--metrics'
) -> dict[str, MetricEntry]:
    """Return the ``wanted`` metrics in that order, or all if None. Errors name the command-line flag ``argument``."""
    for name in wanted or ():
        if name not in results.metrics:
            raise InvalidValueError(
                f'{argument}: {name} was not computed. Available metrics: {", ".join(results.metrics)}.'
                f'{nearest(name, results.metrics)}'
            )
    return {name: results.metrics[name] for name in wanted or results.metrics}


def scores_of(results: SweepResults, metric: str, evaluations: Sequence[Evaluation], clips: Sequence[str]) -> Scores:
    """Return the per-clip scores of a metric, with one row per evaluation."""
    values, weights = np.empty((2, len(evaluations), len(clips)))
    for row, evaluation in enumerate(evaluations):
        for column, clip in enumerate(clips):
            result = result_of(evaluation)['clips'][clip]
            values[row, column] = result['mean'][metric]
            num_frames = sum(value is not None and math.isfinite(value) for value in result['frames'][metric])
            weights[row, column] = max(num_frames, 1) if results.protocol.get('average') == 'frame' else 1
    return Scores(values, weights)
