"""Means and bootstrap confidence intervals over the seeds and clips of a sweep."""

import math
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from dlvr_plugin.tools.scoring.bootstrap import DRAWS, SEED, interval_of

MIN_VALUES = 3  # minimum number of scores (seeds x clips) for an interval; with two, the bounds would equal the scores


class Scores(NamedTuple):
    """The per-seed, per-clip values of one metric for one sweep configuration."""

    values: np.ndarray  # per-clip means, shape (seeds, clips)
    weights: np.ndarray  # positive clip weights: 1, or the number of frames when averaging over frames


class Estimate(NamedTuple):
    """A mean or a difference of means, with its 95% confidence interval (None if unavailable).

    The value is NaN if it is undefined, for example the difference of two infinite means.
    """

    value: float
    interval: tuple[float, float] | None


def estimate_mean(scores: Scores) -> Estimate:
    """Return the mean score of a sweep configuration with its 95% bootstrap confidence interval.

    The mean is the average of the per-seed evaluation results. For the interval, the S seeds and the C clips are
    resampled 2000 times, independently and with replacement. Each resample combines every sampled seed with every
    sampled clip. The bounds are the 2.5% and 97.5% quantiles of the resampled means, so the interval reflects the
    variation across both seeds and clips. With a single seed, it reflects only the variation across clips, and vice
    versa. No interval is computed for fewer than ``MIN_VALUES`` scores or if a score is infinite. With few seeds and
    clips, the actual coverage is below 95%.

    Source: Owen, The pigeonhole bootstrap, Annals of Applied Statistics 1 (2007); percentile interval, seed 0.

    >>> estimate_mean(Scores(np.array([[25.0, 27.0], [24.0, 26.0]]), np.ones((2, 2))))
    Estimate(value=25.5, interval=(24.0, 27.0))
    """
    value = float(_means(scores, *_all_of(scores))[0])
    if not _has_interval(scores):
        return Estimate(value, None)
    return Estimate(value, _bounds(_means(scores, *_resample(scores))))


def estimate_difference(scores: Scores, reference: Scores) -> Estimate:
    """Return the difference in mean score from a reference, with a paired bootstrap confidence interval.

    Both inputs must cover the same seeds and clips in the same order. Resampling works as in ``estimate_mean`` and uses
    the same seeds and clips for both, so shared effects, such as a clip that is hard for every case, cancel out.

    >>> easy_and_hard = np.array([[25.0, 20.0], [25.5, 20.5]])
    >>> estimate_difference(Scores(easy_and_hard + 1, np.ones((2, 2))), Scores(easy_and_hard, np.ones((2, 2))))
    Estimate(value=1.0, interval=(1.0, 1.0))
    """
    assert scores.values.shape == reference.values.shape
    everything = _all_of(scores)
    with np.errstate(invalid='ignore'):  # the difference of two infinite means is NaN
        value = float((_means(scores, *everything) - _means(reference, *everything))[0])
    if not (_has_interval(scores) and _has_interval(reference)):
        return Estimate(value, None)
    counts = _resample(scores)
    return Estimate(value, _bounds(_means(scores, *counts) - _means(reference, *counts)))


def estimate_at_equal(members: Sequence[tuple[Scores, Scores]], reference: tuple[Scores, Scores]) -> Estimate:
    """Estimate the difference from a reference in one metric, at the same value of a second metric.

    For example, compare LPIPS at equal PSNR. The configurations in ``members`` are sorted by the matched metric (PSNR)
    and linearly interpolated at the reference's value. Bootstrap resampling works as in ``estimate_mean`` and uses the
    same seeds and clips for all inputs. If the reference is out of range in a resample, the nearest segment is
    extrapolated.

    Args:
        members: Scores of the matched metric and the compared metric for each of at least two configurations.
        reference: The same pair of scores for the reference, over the same seeds and clips.

    Returns:
        The interpolated value minus the reference value. If the reference is outside the range of ``members``, the
        value is NaN and there is no interval.
    """

    def differ(seeds: np.ndarray, clips: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        equal, compared = (np.stack([_means(each[of], seeds, clips) for each in members]) for of in (0, 1))
        order = equal.argsort(axis=0)
        equal, compared = (np.take_along_axis(each, order, axis=0) for each in (equal, compared))
        wanted, own = (_means(each, seeds, clips) for each in reference)
        start = np.clip((equal < wanted).sum(axis=0) - 1, 0, len(members) - 2)[None]
        (left,), (right,) = (np.take_along_axis(equal, index, axis=0) for index in (start, start + 1))
        (low,), (high,) = (np.take_along_axis(compared, index, axis=0) for index in (start, start + 1))
        with np.errstate(divide='ignore', invalid='ignore'):
            found = low + (wanted - left) / (right - left) * (high - low)
        return found - own, (equal[0] <= wanted) & (wanted <= equal[-1])

    scores = [each for pair in (*members, reference) for each in pair]
    (value,), (is_reached,) = differ(*_all_of(scores[0]))
    if not (is_reached and np.isfinite(value)):
        return Estimate(math.nan, None)
    differences, _ = differ(*_resample(scores[0]))
    has_interval = all(map(_has_interval, scores)) and bool(np.isfinite(differences).all())
    return Estimate(float(value), _bounds(differences) if has_interval else None)


def _has_interval(scores: Scores) -> bool:
    return scores.values.size >= MIN_VALUES and bool(np.isfinite(scores.values).all())


def _all_of(scores: Scores) -> tuple[np.ndarray, np.ndarray]:
    """Return all-ones sample counts, so that each seed and clip is used exactly once (no resampling)."""
    num_seeds, num_clips = scores.values.shape
    return np.ones((1, num_seeds)), np.ones((1, num_clips))


def _resample(scores: Scores) -> tuple[np.ndarray, np.ndarray]:
    """Draw bootstrap resamples and return how often each seed and each clip was sampled.

    The two arrays have shapes (resamples, seeds) and (resamples, clips).
    """
    rng = np.random.default_rng(SEED)
    seeds, clips = (rng.multinomial(size, np.full(size, 1 / size), DRAWS) for size in scores.values.shape)
    return seeds, clips


def _means(scores: Scores, seeds: np.ndarray, clips: np.ndarray) -> np.ndarray:
    """Return the mean score of each bootstrap resample, computed as a weighted mean over clips and then over seeds.

    ``seeds`` and ``clips`` contain the number of times each seed and clip was sampled, with shapes (resamples, seeds)
    and (resamples, clips).
    """
    per_seed = clips @ (scores.values * scores.weights).T / (clips @ scores.weights.T)  # (resamples, seeds)
    return (per_seed * seeds).sum(axis=1) / seeds.sum(axis=1)


def _bounds(means: np.ndarray) -> tuple[float, float]:
    low, high = interval_of(means)
    return low, high
