"""Chooses a clip for validation that has detail and motion, unlike a black ending or a title card."""

import statistics
from collections.abc import Sequence

import cv2
import numpy as np

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_store import ClipStore

_NUM_CANDIDATES = 16
_SIDE = 160  # pixels; downscaling removes noise, which would count as both detail and motion
_FAINTEST = 0.1  # gray levels


def choose_clip(store: ClipStore, names: Sequence[str], num_frames: int) -> str:
    """Return the last candidate that has at least a third of the typical detail and motion in its first frames."""
    candidates = names[:: -(len(names) // _NUM_CANDIDATES + 1)]
    scores = {name: _detail_and_motion(store, name, num_frames) for name in candidates}
    if not (lively := {name: each for name, each in scores.items() if min(each) >= _FAINTEST}):
        return max(scores, key=lambda name: scores[name][0] >= _FAINTEST)
    typical = [statistics.median(values) for values in zip(*lively.values(), strict=True)]
    return max(lively, key=lambda name: min(*np.divide(lively[name], typical), 1 / 3))


def find_missing_quality(store: ClipStore, name: str, num_frames: int) -> str | None:
    """Return 'detail' or 'motion' if the first frames of a clip have almost none."""
    detail, motion = _detail_and_motion(store, name, num_frames)
    return 'detail' if detail < _FAINTEST else 'motion' if motion < _FAINTEST else None


def _detail_and_motion(store: ClipStore, name: str, num_frames: int) -> tuple[float, float]:
    clip = store.clips[name]
    length = min(len(clip.frames), num_frames)
    try:
        images = [store.read(clip, index) for index in (length // 4, 3 * length // 4)]
    except DataError:  # the dataset reports it if the clip is used
        return 0, 0
    size = [min(side, _SIDE) for side in images[0].shape[1::-1]]
    frames = np.stack([cv2.resize(each, size, interpolation=cv2.INTER_AREA).mean(2) for each in images])
    detail = np.quantile(np.abs(np.diff(frames)), 0.75, axis=(1, 2)).min()  # text on black covers too few pixels
    return float(detail), float(np.abs(frames[1] - frames[0]).mean())
