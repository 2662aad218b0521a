"""Utilities for merging the evaluation results of all sweep configurations into a single evaluation."""

from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.tools.scoring.evaluation_file import GROUND_TRUTH, Evaluation
from dlvr_plugin.tools.sweep.results import SweepResults, check_alike, result_of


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
