"""Adds measures of colored patterns and casts, which Mosaic ignores, to a comparison on whole clips."""

from collections.abc import Iterable, Sequence
from statistics import fmean

import numpy as np
from artifacts import chroma_noise, color_drift
from fine_tuning import Model
from tables import Row
from whole_clips import WholeClips
from whole_clips_edvr import WholeNetworks

from dlvr_plugin.data.clips.clip_reader import ClipReader


def color_scores(frames: Iterable[np.ndarray], truth: Iterable[np.ndarray]) -> dict[str, float]:
    """Return the mean color noise and cast of BGR uint8 frames, and the color noise of their ground truth."""
    values = ((chroma_noise(x), color_drift(x, y), chroma_noise(y)) for x, y in zip(frames, truth, strict=True))
    means = map(fmean, zip(*values, strict=True))
    return dict(zip(('chroma_noise', 'color_drift', 'chroma_noise_gt'), means, strict=True))


class ColorScores(WholeClips):
    """A comparison whose rows also contain ``color_scores``."""

    def score(self, models: Sequence[Model]) -> list[Row]:
        """Return one row per set, model and clip."""
        folders = {name: self.restore(name, models) for name in self.sets}
        methods, rows = [model.method for model in models], []
        for row in super().score(models):
            gt, restored = folders[row['set']]
            clips = (ClipReader(each).read_frames(row['clip']) for each in (restored[methods.index(row['method'])], gt))
            rows.append({**row, **color_scores(*clips)})
        return rows


class ColorScoresOfNetworks(ColorScores, WholeNetworks):
    """The same for models that share no layers."""
