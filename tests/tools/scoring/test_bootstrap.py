import math

import numpy as np
import pytest
from scipy import stats

from dlvr_plugin.runs.evaluation.measuring import mean_over_clips
from dlvr_plugin.tools.scoring.bootstrap import bootstrap_intervals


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
    assert bootstrap_intervals([equal, some, *clips], average) == bootstrap_intervals(finite, average)
    assert mean_over_clips([equal, equal], average) == math.inf
    assert bootstrap_intervals([equal, equal], average) == {'frames': None, 'clips': None}


def test_frame_level_confidence_interval_matches_scipy():
    values = np.random.default_rng(1).normal(30, 2, 50)
    expected = stats.bootstrap((values,), np.mean, n_resamples=2000, method='percentile', rng=2).confidence_interval
    low, high = bootstrap_intervals([values], 'frame')['frames']
    assert low == pytest.approx(expected.low, abs=0.05)
    assert high == pytest.approx(expected.high, abs=0.05)


def test_clip_level_confidence_interval_requires_at_least_three_clips():
    # With two clips, the bounds would always be the two clip means.
    assert bootstrap_intervals([[1.0, 1.0], [3.0, 3.0]], 'clip') == {'frames': [2.0, 2.0], 'clips': None}
    # With three clips, 1 in 27 resamples repeats a given clip three times, which exceeds the 2.5% tail.
    found = bootstrap_intervals([[1.0, 1.0], [3.0, 3.0], [8.0, 8.0]], 'clip')
    assert found == {'frames': [4.0, 4.0], 'clips': [1.0, 8.0]}


def test_confidence_interval_is_none_for_a_single_frame():
    assert bootstrap_intervals([[1.0]], 'clip') == {'frames': None, 'clips': None}
