import math

import numpy as np
import pytest
from scipy import stats

from dlvr_plugin.runs.evaluation.measuring import mean_over_clips
from dlvr_plugin.tools.scoring.intervals import (
    Scores,
    estimate_at_equal,
    estimate_difference,
    estimate_mean,
    estimate_method,
)
from dlvr_plugin.tools.survey.tally import bradley_terry, estimate_rate
from tests.tools.sweep.made_sweeps import make_evaluation


def test_mean_supports_per_clip_and_per_frame_averaging():
    values = [[1.0, 2.0, 3.0], [10.0]]
    assert mean_over_clips(values, 'clip') == 6  # (2 + 10) / 2
    assert mean_over_clips(values, 'frame') == 4  # 16 / 4


@pytest.mark.parametrize('average', ['clip', 'frame'])
def test_infinite_values_are_excluded_unless_all_are_infinite(average):
    """Frames that equal the ground truth have an infinite PSNR."""
    equal, some, clips = [math.inf, math.inf], [1.0, math.inf, 3.0], [[4.0, 6.0], [5.0, 8.0]]
    finite = [[1.0, 3.0], *clips]
    assert mean_over_clips([equal, some, *clips], average) == mean_over_clips(finite, average)
    assert mean_over_clips([equal, equal], average) == math.inf


def evaluation_of(average='clip', **methods):
    """Return an evaluation from the per-frame PSNR values of each method's clips."""
    made = {
        name: make_evaluation({str(index): {'psnr': clip} for index, clip in enumerate(clips)})
        for name, clips in methods.items()
    }
    entries = {name: each['methods']['any'] for name, each in made.items()}
    return next(iter(made.values())) | {'methods': entries, 'protocol': {'average': average}}


def test_intervals_of_an_evaluation_match_scipy_and_exclude_infinite_clips():
    ours, other = [25.0, 28.0, 31.5], [24.0, 27.5, 30.0]
    evaluation = evaluation_of(ours=[[each] for each in (*ours, math.inf)], other=[[each] for each in (*other, 9)])
    mean, difference = stats.ttest_1samp(ours, 0), stats.ttest_rel(ours, other)
    assert estimate_method(evaluation, 'psnr', 'ours').interval == pytest.approx(mean.confidence_interval())
    found = estimate_method(evaluation, 'psnr', 'ours', 'other')
    assert (found.value, *found.interval) == pytest.approx((1, *difference.confidence_interval()))
    assert estimate_method(evaluation_of(ours=[[1.0, 2.0]]), 'psnr', 'ours') == (1.5, None)


# Each simulation returns an interval for a true value of 0. ``size`` is the number of clips, seeds or participants.


def noise(rng, seeds, clips, of_seeds=1.0, of_clips=1.0):
    values = of_seeds * (seeds > 1) * rng.normal(size=(seeds, 1)) + of_clips * rng.normal(size=(1, clips))
    return values + 0.1 * rng.normal(size=values.shape)


def equal_weights(values):
    return Scores(values, np.ones_like(values))


def method_mean(rng, size, average='clip'):
    clips = [rng.normal() + 0.3 * rng.normal(size=3 * index + 2) for index in range(size)]
    return estimate_method(evaluation_of(average, ours=clips), 'psnr', 'ours').interval


def method_difference(rng, size):
    hard = 10 * rng.normal(size=(size, 1))
    evaluation = evaluation_of(**{name: hard + rng.normal(size=(size, 1)) for name in 'ab'})
    return estimate_method(evaluation, 'psnr', 'a', 'b').interval


def sweep_difference(rng, size):
    shared = 10 * noise(rng, size, 4)
    return estimate_difference(*(equal_weights(shared + noise(rng, size, 4)) for _ in range(2))).interval


def sweep_at_equal(rng, size):
    def case(level):
        return equal_weights(level + noise(rng, size, 4)), equal_weights(2 * level + noise(rng, size, 4))

    return estimate_at_equal([case(-10), case(20)], case(0)).interval


def survey_rate(rng, size):
    answers = [(each, bool(vote)) for each in range(size) for vote in rng.random(24) < rng.beta(3, 3)]
    return np.array(estimate_rate(answers).interval) - 0.5


def survey_scores(rng, size):
    tastes = 0.7 * rng.normal(size=(size, 3, 1))
    wins = np.triu(rng.binomial(24, 1 / (1 + np.exp(tastes.swapaxes(1, 2) - tastes))), 1)
    return bradley_terry(wins + np.tril(24 - wins.swapaxes(1, 2), -1))[0].interval


SIMULATIONS = {
    'evaluate': method_mean,
    'evaluate, frame average': lambda rng, size: method_mean(rng, size, 'frame'),
    'evaluate, difference': method_difference,
    'sweep, one seed': lambda rng, size: estimate_mean(equal_weights(noise(rng, 1, size))).interval,
    'sweep': lambda rng, size: estimate_mean(equal_weights(noise(rng, size, size))).interval,
    'sweep, mostly seeds': lambda rng, size: estimate_mean(equal_weights(noise(rng, size, 4, 1, 0.3))).interval,
    'sweep, difference': sweep_difference,
    'sweep, at equal': sweep_at_equal,
    'survey, rate': survey_rate,
    'survey, Bradley-Terry': survey_scores,
}


@pytest.mark.extended
@pytest.mark.parametrize('size', [2, 3, 4])
@pytest.mark.parametrize('name', SIMULATIONS)
def test_every_interval_covers_the_true_value(name, size):
    rng = np.random.default_rng(size)
    intervals = np.array([SIMULATIONS[name](rng, size) for _ in range(400)])
    coverage = np.mean((intervals[:, 0] <= 0) & (intervals[:, 1] >= 0))
    assert 0.92 <= coverage < 1  # the standard error is 0.011
