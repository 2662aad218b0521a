"""Means and bootstrap confidence intervals over frames, clips and seeds."""

import math
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np

from dlvr_plugin.core.choices import Average
from dlvr_plugin.tools.scoring.evaluation_file import Interval

MIN_CLIPS = 3
"""Minimum number of clips for a confidence interval over clips. With two, the bounds would just be their values."""
DRAWS, SEED = 2000, 0
_LEVEL = 0.95
_BLOCK = 2**17  # frames sampled per block; all resamples of a long clip would not fit in the cache, or even in memory
MIN_VALUES = 3  # minimum number of scores (seeds x clips) for an interval; with two, the bounds would equal the scores


def bootstrap_intervals(values: Sequence[Sequence[float]], average: Average) -> Interval:
    """Return 95% confidence intervals of the mean, using the percentile bootstrap.

    Infinite values are excluded, as in ``mean_over_clips``.

    Returns:
        A dict with two intervals:

        - 'frames' is computed by resampling the frames within each clip, and reflects the uncertainty on these
          specific clips. It tends to be too narrow, because neighboring frames are correlated. None if no clip has
          more than one frame.
        - 'clips' is computed by resampling whole clips, and reflects the uncertainty on other, similar clips. None if
          there are fewer than ``MIN_CLIPS`` clips.

    Source: Efron, Bootstrap methods: another look at the jackknife; 2000 resamples, seed 0.
    """
    clips = [np.asarray(clip, np.float64) for clip in values]
    clips = [clip[np.isfinite(clip)] for clip in clips if np.isfinite(clip).any()]
    rng = np.random.default_rng(SEED)
    weights = np.array([len(clip) if average == 'frame' else 1 for clip in clips], np.float64)
    frames = clips_interval = None
    if any(len(clip) > 1 for clip in clips):
        # (clips, resamples): the mean of each clip's resampled frames
        means = np.stack([np.concatenate(list(_draw_means(clip, rng))) for clip in clips])
        frames = interval_of(weights @ means / weights.sum())
    if len(clips) >= MIN_CLIPS:
        drawn = rng.integers(0, len(clips), (DRAWS, len(clips)))
        clip_means = np.array([clip.mean() for clip in clips])
        clips_interval = interval_of((clip_means * weights)[drawn].sum(axis=1) / weights[drawn].sum(axis=1))
    return {'frames': frames, 'clips': clips_interval}


def _draw_means(frames: np.ndarray, rng: np.random.Generator) -> Iterator[np.ndarray]:
    """Resample a clip's per-frame values with replacement, and yield the mean of each bootstrap sample.

    The means are yielded in batches to limit memory use. The results do not depend on the batch size.
    """
    at_once = max(_BLOCK // len(frames), 1)
    for start in range(0, DRAWS, at_once):
        num_draws = min(at_once, DRAWS - start)
        yield frames[rng.integers(0, len(frames), (num_draws, len(frames)))].mean(axis=1)


def interval_of(means: np.ndarray) -> list[float]:
    """Return the 95% confidence interval [lower, upper] from the percentiles of the bootstrap means."""
    tail = (1 - _LEVEL) / 2
    return [float(bound) for bound in np.quantile(means, (tail, 1 - tail))]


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
