import math

import numpy as np
import pytest

from dlvr_plugin.tools.scoring.intervals import Scores, estimate_at_equal, estimate_difference, estimate_mean


def equal_weights(values):
    values = np.asarray(values, float)
    return Scores(values, np.ones_like(values))


def test_means_and_differences_match_hand_computed_values():
    # Seed 0: (25 + 27) / 2 = 26, seed 1: (24 + 29) / 2 = 26.5.
    case, reference = equal_weights([[25, 27], [24, 29]]), equal_weights([[24, 27], [24, 27]])
    assert estimate_mean(case).value == 26.25
    assert estimate_difference(case, reference).value == 0.75
    # Clips of 1 and 3 frames; seed 0: (25 + 3 x 27) / 4 = 26.5, seed 1: (24 + 3 x 29) / 4 = 27.75.
    weights = np.array([[1.0, 3], [1, 3]])
    assert estimate_mean(Scores(case.values, weights)).value == 27.125


def test_interval_is_welchs_for_many_seeds_and_clips():
    # Both standard errors are sqrt(77.5 / 30), which gives 58 degrees of freedom and a critical value of 2.0017.
    values = np.add.outer(np.arange(30), np.arange(30)) - 29
    assert estimate_mean(equal_weights(values)).interval[1] == pytest.approx(2.0017 * (2 * 77.5 / 30) ** 0.5, rel=1e-4)


def test_confidence_interval_of_difference_is_paired():
    rng = np.random.default_rng(4)
    clips = rng.normal(0, 10, (1, 8))  # large variation in clip difficulty, shared by both cases
    reference, case = clips + rng.normal(0, 0.1, (3, 8)), clips + 1 + rng.normal(0, 0.1, (3, 8))
    low, high = estimate_difference(equal_weights(case), equal_weights(reference)).interval
    assert 0.7 < low < 1 < high < 1.3
    # With equal weights, the paired interval equals the interval for the mean of the differences.
    assert estimate_mean(equal_weights(case - reference)).interval == pytest.approx((low, high))
    low, high = estimate_mean(equal_weights(case)).interval
    assert high - low > 5


def test_interval_is_none_if_scores_are_too_few_or_infinite():
    assert estimate_mean(equal_weights([[1]])) == (1, None)
    assert estimate_mean(equal_weights([[1, math.inf, 2]])) == (math.inf, None)
    case, reference = equal_weights([[1, math.inf, 2]]), equal_weights([[1, 1, 1]])
    assert estimate_difference(case, reference) == (math.inf, None)
    assert estimate_difference(reference, case) == (-math.inf, None)
    assert math.isnan(estimate_difference(case, case).value)


def test_estimate_at_equal_uses_linear_interpolation():
    # The member means are (1, 10), (3, 14) and (5, 20). Interpolation gives 12 at 2, and 18.5 at 4.5.
    members = [
        (equal_weights([[5, 5]]), equal_weights([[20, 20]])),
        (equal_weights([[0, 2]]), equal_weights([[10, 10]])),
        (equal_weights([[3, 3]]), equal_weights([[13, 15]])),
    ]

    def differ_at(level):
        return estimate_at_equal(members, (equal_weights([[level, level]]), equal_weights([[11, 11]]))).value

    assert (differ_at(2), differ_at(4.5), differ_at(1)) == (1, 7.5, -1)
    assert math.isnan(differ_at(0.9))  # no extrapolation outside the range of the series
    assert math.isnan(differ_at(5.1))
    equal = [(equal_weights([[1, 1]]), equal_weights([[value, value]])) for value in (1, 2)]
    assert math.isnan(estimate_at_equal(equal, equal[0]).value)
