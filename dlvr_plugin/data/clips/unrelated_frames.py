"""A heuristic for detecting folders of unrelated images that would be mistaken for video clips."""

from itertools import pairwise

import cv2
import numpy as np

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_store import Clip, ClipStore

_NUM_FRAMES = 6
_LEAST_CORRELATION = 0.4  # of the thumbnails of consecutive frames


def describe_unrelated(store: ClipStore, clip: Clip) -> str | None:
    """Return a warning message if the first frames of a clip look like unrelated images, or None otherwise."""
    try:
        frames = [store.read(clip, index) for index in range(min(len(clip.frames), _NUM_FRAMES))]
    except DataError:  # reported by the code that reads all frames
        return None
    thumbnails = [cv2.resize(each, (8, 8), interpolation=cv2.INTER_AREA).mean(2).ravel() for each in frames]
    correlations = [np.corrcoef(a, b)[0, 1] for a, b in pairwise(thumbnails) if min(a.std(), b.std()) > 2]
    is_one_size = len({each.shape for each in frames}) == 1
    if is_one_size and (len(correlations) < 3 or np.median(correlations) >= _LEAST_CORRELATION):
        return None
    return (
        'seems to contain unrelated images, but is used as a video. To use them as single images, pass the folder that '
        'directly contains them.'
    )
