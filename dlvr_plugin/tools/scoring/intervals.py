"""Means and paired differences over clips and seeds, with Student's 95% confidence intervals."""

import math
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import stats

from dlvr_plugin.tools.scoring.evaluation_file import Evaluation, MethodEntry

LEVEL = 0.95
"""Confidence level of all intervals."""


class Scores(NamedTuple):
    """The per-seed, per-clip values of one metric for one method."""

    values: np.ndarray  # per-clip means, shape (seeds, clips)
    weights: np.ndarray  # positive clip weights: 1, or the number of frames when averaging over frames

    @property
    def mean(self) -> float:
        """The weighted mean over clips, averaged over the seeds."""
        return float(np.average(self.values, axis=1, weights=self.weights).mean())


class Estimate(NamedTuple):
    """A mean or a difference of means, with its 95% confidence interval (None if unavailable).

    The value is NaN if it is undefined, for example the difference of two infinite means.
    """

    value: float
    interval: tuple[float, float] | None


def scores_of(methods: Sequence[MethodEntry], metric: str, clips: Sequence[str], average: str | None) -> Scores:
    """Return the per-clip scores of a metric, with one row per entry of ``methods``."""
    values, weights = np.ones((2, len(methods), len(clips)))
    for row, method in enumerate(methods):
        for column, clip in enumerate(clips):
            result = method['clips'][clip]
            values[row, column] = result['mean'][metric]
            if average == 'frame':
                num_frames = sum(value is not None and math.isfinite(value) for value in result['frames'][metric])
                weights[row, column] = max(num_frames, 1)
    return Scores(values, weights)


def estimate_method(evaluation: Evaluation, metric: str, method: str, reference: str | None = None) -> Estimate:
    """Return a method's mean over the clips, or its paired difference from the method ``reference``.

    As in the means of an evaluation, clips without a finite score are excluded.
    """
    methods = [evaluation['methods'][name] for name in (method, reference) if name is not None]
    clips = [
        clip
        for clip in evaluation['clips']
        if all(math.isfinite(each['clips'][clip]['mean'][metric]) for each in methods)
    ]
    if not clips:
        return Estimate(math.nan, None)
    scores = [scores_of([each], metric, clips, evaluation['protocol'].get('average')) for each in methods]
    return estimate_mean(scores[0]) if reference is None else estimate_difference(scores[0], scores[1])


def estimate_mean(scores: Scores) -> Estimate:
    """Return the mean score with its confidence interval.

    The interval reflects the variation across both seeds and clips. With a single seed, it reflects only the variation
    across clips, and vice versa. There is no interval for a single score, or if a score is infinite.

    >>> [round(bound, 2) for bound in estimate_mean(Scores(np.array([[25.0, 26, 27]]), np.ones((1, 3)))).interval]
    [23.52, 28.48]
    """
    return _around(scores.mean, scores)


def estimate_difference(scores: Scores, reference: Scores) -> Estimate:
    """Return the difference in mean score from a reference, with the confidence interval of the paired differences.

    Both inputs must cover the same seeds and clips in the same order, so that shared effects, such as a clip that is
    hard for every method, cancel out.

    >>> easy_and_hard = np.array([[25.0, 20.0], [25.5, 20.5]])
    >>> estimate_difference(Scores(easy_and_hard + 1, np.ones((2, 2))), Scores(easy_and_hard, np.ones((2, 2))))
    Estimate(value=1.0, interval=(1.0, 1.0))
    """
    assert scores.values.shape == reference.values.shape
    with np.errstate(invalid='ignore'):  # the difference of two infinite scores is NaN
        return _around(scores.mean - reference.mean, Scores(scores.values - reference.values, scores.weights))


def estimate_at_equal(members: Sequence[tuple[Scores, Scores]], reference: tuple[Scores, Scores]) -> Estimate:
    """Estimate the difference from a reference in one metric, at the same value of a second metric.

    For example, compare LPIPS at equal PSNR. The configurations in ``members`` are sorted by the matched metric (PSNR)
    and linearly interpolated at the reference's value. The interval is that of the linearized differences (the delta
    method), so it includes the uncertainty of the matched metric.

    Args:
        members: Scores of the matched metric and the compared metric for each of at least two configurations.
        reference: The same pair of scores for the reference, over the same seeds and clips.

    Returns:
        The interpolated value minus the reference value. If the reference is outside the range of ``members``, the
        value is NaN and there is no interval.
    """
    ordered, (wanted, own) = sorted(members, key=lambda member: member[0].mean), reference
    start = max(sum(level.mean < wanted.mean for level, _ in ordered[:-1]) - 1, 0)
    (left, low), (right, high) = ordered[start : start + 2]
    width = right.mean - left.mean
    if not (left.mean <= wanted.mean <= right.mean and 0 < width < math.inf):
        return Estimate(math.nan, None)
    part, slope = (wanted.mean - left.mean) / width, (high.mean - low.mean) / width
    value = low.mean + part * (high.mean - low.mean) - own.mean
    if not math.isfinite(value):
        return Estimate(math.nan, None)
    mismatch = wanted.values - (left.values + part * (right.values - left.values))
    differences = low.values + part * (high.values - low.values) + slope * mismatch - own.values
    return _around(value, Scores(differences, own.weights))


def standard_error(values: np.ndarray, weights: np.ndarray | None = None) -> float:
    """Return the standard error of the weighted mean of at least two independent values (n,) with equal variance."""
    weights = np.ones(len(values)) if weights is None else weights
    return float(values.std(ddof=1) * np.linalg.norm(weights) / weights.sum())


def half_width(error: float, degrees_of_freedom: float) -> float:
    """Return the half-width of Student's confidence interval for a standard error."""
    return float(stats.t.ppf((1 + LEVEL) / 2, degrees_of_freedom)) * error


def _around(value: float, scores: Scores) -> Estimate:
    """Return ``value`` with the interval that the variation of ``scores`` implies.

    Source: Welch, The generalization of Student's problem when several population variances are involved (1947).
    """
    values, weights = scores
    if values.size < 2 or not np.isfinite(values).all():
        return Estimate(value, None)
    samples = (np.average(values, axis=1, weights=weights), None), (values.mean(axis=0), weights.mean(axis=0))
    errors = [(standard_error(means, shares), len(means) - 1.0) for means, shares in samples if len(means) > 1]
    if total := sum(error**2 for error, _ in errors):
        errors.append((math.sqrt(total), 1 / sum((error**2 / total) ** 2 / degrees for error, degrees in errors)))
    # With two seeds, Welch's interval alone covers as little as 89%, and is then narrower than that of the seeds.
    half = max(half_width(*each) for each in errors)
    return Estimate(value, (value - half, value + half))
