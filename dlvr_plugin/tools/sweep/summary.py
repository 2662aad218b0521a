"""Summary statistics for the sweep table: means and differences from the reference, with confidence intervals."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.tools.report.checkpoint_names import parse_checkpoint
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation
from dlvr_plugin.tools.sweep.results import CaseResults, SweepResults, scores_of
from dlvr_plugin.tools.sweep.statistics import Estimate, estimate_at_equal, estimate_difference, estimate_mean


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
            means={metric: estimate_mean(scores_of(results, metric, runs, chosen)) for metric in names if runs},
            differences={
                metric: estimate_difference(
                    *(scores_of(results, metric, each, chosen) for each in zip(*pairs, strict=True))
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
        levels = [scores_of(results, equal, each, results.clips) for each in columns]
        compared[name] = {}
        for metric in (each for each in metrics if each != equal):
            values = [scores_of(results, metric, each, results.clips) for each in columns]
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
