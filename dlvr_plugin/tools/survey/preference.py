"""Statistics for pairwise preferences, implemented as pure functions of vote counts."""

import math
from bisect import bisect_left
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import optimize, stats
from scipy.sparse.csgraph import connected_components

LEVEL = 0.95
"""Confidence level of all intervals."""


class Interval(NamedTuple):
    """Lower and upper bounds of a confidence interval."""

    low: float
    high: float


def exact_interval(num_for: int, num_answers: int) -> Interval:
    """Return the exact (Clopper-Pearson) confidence interval for the proportion ``num_for / num_answers``.

    The coverage is at least ``LEVEL`` for any true proportion and sample size. With no answers, the interval is (0, 1).

    Source: Clopper and Pearson, The use of confidence or fiducial limits illustrated in the case of the binomial, 1934.

    >>> [round(bound, 4) for bound in exact_interval(0, 10)]
    [0.0, 0.3085]
    """
    if num_answers == 0:
        return Interval(0.0, 1.0)
    found = stats.binomtest(num_for, num_answers).proportion_ci(confidence_level=LEVEL, method='exact')
    return Interval(float(found.low), float(found.high))


def binomial_p_value(num_for: int, num_answers: int) -> float:
    """Return the two-sided binomial p-value for the null hypothesis that neither method is preferred.

    >>> binomial_p_value(8, 10)
    0.109375
    """
    return float(stats.binomtest(num_for, num_answers).pvalue) if num_answers else 1.0


def answers_needed(half_width: float) -> int:
    """Return the minimum sample size for which the Clopper-Pearson interval has at most the given half-width.

    This assumes a proportion of 0.5, where the interval is widest.

    >>> answers_needed(0.1)
    104
    """
    low, high = 1, 2
    while widest_half(high) > half_width:
        low, high = high, 2 * high
    # The width decreases with the count, apart from small steps between odd and even counts.
    return bisect_left(range(high), True, lo=low, key=lambda count: widest_half(count) <= half_width)


def widest_half(num_answers: int) -> float:
    """Return the worst-case half-width of the Clopper-Pearson interval for a sample size of ``num_answers``.

    The interval is widest at a proportion of 0.5.
    """
    bounds = exact_interval(num_answers // 2, num_answers)
    return (bounds.high - bounds.low) / 2


class Agreement(NamedTuple):
    """Inter-rater agreement between participants."""

    observed: float  # fraction of answer pairs for the same question that agree
    kappa: float | None  # Fleiss' kappa: 0 for chance agreement, 1 for perfect agreement, None if undefined


def agreement(counts: Sequence[Sequence[int]]) -> Agreement | None:
    """Compute the observed inter-rater agreement and Fleiss' kappa.

    ``counts[i][j]`` is the number of participants who chose option j for question i. Questions with fewer than two
    answers are skipped, and the remaining questions are weighted equally. Returns None if all questions are skipped.

    Source: Fleiss, Measuring nominal scale agreement among many raters, 1971.
    """
    table = np.array([row for row in counts if sum(row) >= 2], float)
    if not len(table):
        return None
    totals = table.sum(1)
    observed = float(((table**2).sum(1) - totals).dot(1 / (totals * (totals - 1))) / len(table))
    by_chance = float(((table.sum(0) / table.sum()) ** 2).sum())
    kappa = None if math.isclose(by_chance, 1) else (observed - by_chance) / (1 - by_chance)
    return Agreement(observed, kappa)


class Score(NamedTuple):
    """A method's Bradley-Terry score and its confidence interval. Scores use a natural log scale and have mean 0."""

    score: float
    interval: Interval


def bradley_terry(wins: np.ndarray) -> list[Score] | None:
    """Fit Bradley-Terry scores to an (M, M) matrix in which ``wins[i, j]`` counts the votes for method i over method j.

    Return None if the scores are undetermined, which happens if a method or a group of methods never won or never lost
    against the rest. The confidence intervals are derived from the observed Fisher information.

    Source: Bradley and Terry, Rank analysis of incomplete block designs, 1952.
    """
    num_strong, _ = connected_components(wins > 0, directed=True, connection='strong')
    if num_strong > 1:
        return None
    scores = _most_likely(wins)
    probability = 1 / (1 + np.exp(scores[None] - scores[:, None]))
    weight = (wins + wins.T) * probability * probability.T
    information = np.diag(weight.sum(1)) - weight
    # Scores are defined only up to a constant. The pseudo-inverse gives the covariance of the zero-mean scores.
    deviation = np.sqrt(np.diag(np.linalg.pinv(information)))
    half_widths = float(stats.norm.ppf((1 + LEVEL) / 2)) * deviation
    return [
        Score(float(score), Interval(float(score - each), float(score + each)))
        for score, each in zip(scores, half_widths, strict=True)
    ]


def _most_likely(wins: np.ndarray) -> np.ndarray:
    """Return the maximum likelihood Bradley-Terry scores as a zero-mean array of shape (M,)."""

    def loss(scores: np.ndarray) -> tuple[float, np.ndarray]:
        difference = scores[:, None] - scores[None]
        # logaddexp computes log(1 + exp(-d)) without overflow. The derivative is -1 / (1 + exp(d)).
        unexplained = wins / (1 + np.exp(difference))
        return float((wins * np.logaddexp(0, -difference)).sum()), unexplained.sum(0) - unexplained.sum(1)

    found = optimize.minimize(loss, np.zeros(len(wins)), jac=True, method='BFGS', options={'gtol': 1e-8 * wins.sum()})
    return found.x - found.x.mean()
