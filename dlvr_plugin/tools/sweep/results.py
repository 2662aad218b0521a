"""Loads the results of a sweep, checks that they are comparable, and combines and summarizes them."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.tools.report.tradeoff import parse_checkpoint
from dlvr_plugin.tools.scoring.evaluation_file import (
    GROUND_TRUTH,
    Evaluation,
    MethodEntry,
    MetricEntry,
    read_evaluation,
)
from dlvr_plugin.tools.scoring.intervals import (
    Estimate,
    Scores,
    estimate_at_equal,
    estimate_difference,
    estimate_mean,
    scores_of,
)
from dlvr_plugin.tools.sweep.run_state import Fingerprints, has_current_scores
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


def _scores(results: SweepResults, metric: str, evaluations: Sequence[Evaluation], clips: Sequence[str]) -> Scores:
    """Return the per-clip scores of a metric, with one row per evaluation."""
    return scores_of(list(map(result_of, evaluations)), metric, clips, results.protocol.get('average'))


def combine(results: SweepResults, seed: int) -> Evaluation:
    """Merge the sweep results for one seed into a single evaluation, treating each configuration (case) as a method.

    Cases whose run for this seed has not been evaluated are skipped with a warning.

    Raises:
        InvalidValueError: If the seed is not part of the sweep.
        DataError: If no run with this seed has been evaluated, if two runs were evaluated with different settings or
            package versions, or if a case uses the name reserved for the ground truth.
    """
    sweep = results.sweep
    if seed not in sweep.seeds:
        raise InvalidValueError(
            f'Unknown seed {seed} for sweep {sweep.name}. Available seeds: {", ".join(map(str, sweep.seeds))}.'
        )
    if GROUND_TRUTH in results.cases:
        raise DataError(f'The case name {GROUND_TRUTH} is reserved for the ground truth in reports. Rename the case.')
    of_cases: dict[str, Evaluation] = {}
    for name, case in results.cases.items():
        if (evaluation := case.of_seed(seed)) is None:
            get_root_logger().warning(f'Skipping case {name}: its run with seed {seed} has not been evaluated yet.')
        else:
            of_cases[name] = evaluation
    if not of_cases:
        raise DataError(f'Sweep {sweep.name} has no evaluated runs with seed {seed} yet. Choose another seed.')
    runs = {results.cases[name].case.runs[seed].name: evaluation for name, evaluation in of_cases.items()}
    check_alike(sweep, runs, versions=True)
    first = next(iter(of_cases.values()))
    return {**first, 'methods': {name: result_of(evaluation) for name, evaluation in of_cases.items()}}


@dataclass(frozen=True)
class CaseSummary:
    """Summary statistics of a single sweep configuration, keyed by metric."""

    num_runs: int  # number of distinct runs that have been evaluated
    num_wanted: int  # number of distinct runs planned
    means: Mapping[str, Estimate]  # empty if no run has been evaluated
    differences: Mapping[str, Estimate]  # relative to the reference; empty if they have no evaluated seed in common

    @property
    def is_whole(self) -> bool:
        """Whether all runs of this sweep configuration have been evaluated."""
        return self.num_runs == self.num_wanted


def summarise(
    results: SweepResults, metrics: Iterable[str], reference: str, clips: Sequence[str] | None = None
) -> dict[str, CaseSummary]:
    """Return the mean scores of each sweep configuration and their differences from the reference configuration.

    The scores are computed on ``clips``, or on all clips if ``clips`` is None.
    """
    chosen, names = list(results.clips if clips is None else clips), list(metrics)
    summaries = {}
    for name, case in results.cases.items():
        runs = list(case.evaluations.values())
        pairs = [] if name == reference else _paired_evaluations(results, [case, results.cases[reference]])
        summaries[name] = CaseSummary(
            num_runs=len(runs),
            num_wanted=case.num_wanted,
            means={metric: estimate_mean(_scores(results, metric, runs, chosen)) for metric in names if runs},
            differences={
                metric: estimate_difference(
                    *(_scores(results, metric, each, chosen) for each in zip(*pairs, strict=True))
                )
                for metric in names
                if pairs
            },
        )
    return summaries


def compare_series(
    results: SweepResults, equal: str, metrics: Iterable[str], reference: str
) -> dict[str, dict[str, Estimate]]:
    """Compare hyperparameter series with the baseline at a matched metric value, such as LPIPS at equal PSNR.

    A series is a group of two or more sweep configurations named ``NAME@NUMBER``, such as one loss trained with several
    loss weights. Each series is interpolated to the point where the metric ``equal`` matches the baseline configuration
    ``reference``. If the baseline belongs to a series, that series is skipped.

    Returns:
        A nested dict ``{series: {metric: difference}}`` of differences from the baseline.

    Raises:
        InvalidValueError: If no series has been evaluated with any of the same seeds as the baseline.
    """
    series: dict[str, list[CaseResults]] = {}
    for name, case in results.cases.items():
        run, number = parse_checkpoint(name)
        if number is not None and run != parse_checkpoint(reference).run and case.evaluations:
            series.setdefault(run, []).append(case)
    compared: dict[str, dict[str, Estimate]] = {}
    for name, cases in series.items():
        runs = _paired_evaluations(results, [results.cases[reference], *cases]) if len(cases) > 1 else []
        if not runs:
            continue
        columns = list(zip(*runs, strict=True))  # the reference first, then each member
        levels = [_scores(results, equal, each, results.clips) for each in columns]
        compared[name] = {}
        for metric in (each for each in metrics if each != equal):
            values = [_scores(results, metric, each, results.clips) for each in columns]
            own, *members = zip(levels, values, strict=True)
            compared[name][metric] = estimate_at_equal(members, own)
    if not compared:
        raise InvalidValueError(
            f'--at-equal: found no series to compare with {reference}. A series needs at least two cases named '
            'NAME@NUMBER, such as gan@0.1 and gan@0.5. The reference must not be part of the series, and at least '
            'one seed must have been evaluated for both the series and the reference.'
        )
    return compared


def _paired_evaluations(results: SweepResults, cases: Sequence[CaseResults]) -> list[tuple[Evaluation, ...]]:
    """Group evaluation results by seed for a paired comparison of sweep configurations.

    Returns:
        One tuple per seed, containing one result per configuration. A seed is skipped if any of its results are
        missing, or if it uses exactly the same runs as an earlier seed.
    """
    found = {}
    for seed in results.sweep.seeds:
        evaluations = tuple(each for case in cases if (each := case.of_seed(seed)) is not None)
        if len(evaluations) == len(cases):
            found[tuple(case.case.runs[seed].name for case in cases)] = evaluations
    return list(found.values())
