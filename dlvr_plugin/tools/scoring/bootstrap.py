"""Bootstrap confidence intervals of metric values, over frames and over clips."""

from collections.abc import Iterator, Sequence

import numpy as np

from dlvr_plugin.core.choices import Average
from dlvr_plugin.tools.scoring.evaluation_file import Interval

MIN_CLIPS = 3
"""Minimum number of clips for a confidence interval over clips. With two, the bounds would just be their values."""

DRAWS, SEED = 2000, 0

_LEVEL = 0.95
_BLOCK = 2**17  # frames sampled per block; all resamples of a long clip would not fit in the cache, or even in memory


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
