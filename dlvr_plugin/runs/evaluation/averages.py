"""Averages metric values over frames and clips."""

import math
from collections.abc import Sequence

import numpy as np

from dlvr_plugin.core.choices import Average


def mean_over_clips(values: Sequence[Sequence[float]], average: Average) -> float:
    """Average per-frame metric values over a set of clips.

    Infinite values, such as the PSNR of identical frames, are ignored unless all values are infinite. NaN values and
    clips without values are ignored, and the mean is NaN if no value remains. ``values`` has one sequence per clip.
    ``average`` selects whether all clips or all frames have equal weight.
    """
    if average == 'frame':
        return _mean(np.concatenate([np.asarray(clip) for clip in values]))
    return _mean(np.array([_mean(np.asarray(clip)) for clip in values]))


def _mean(values: np.ndarray) -> float:
    for kept in (np.isfinite(values), np.isinf(values)):
        if kept.any():
            return float(values[kept].mean())
    return math.nan
