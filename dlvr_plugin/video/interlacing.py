"""Detects interlacing in videos whose frames are not flagged as interlaced, such as most tape captures."""

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from itertools import islice, pairwise
from typing import Literal, NamedTuple

import numpy as np
from av.video.frame import VideoFrame

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.video.decoder import FieldOrder, decode_video
from dlvr_plugin.video.probe import VideoInfo, open_video

_PLACES, _FRAMES = (0.0, 0.3, 0.6), 10  # positions in the video that are sampled, and frames per position
_MOST_COLUMNS = 480
_ASYMMETRY = 1.1  # ratio between the combing of the two field orders above which a pair of frames is interlaced
_CONTAINER_ORDERS: dict[int | None, FieldOrder] = {2: 'tff', 3: 'bff', 4: 'tff', 5: 'bff'}  # FFmpeg's AVFieldOrder


class Interlacing(NamedTuple):
    """Evidence of interlacing in a video."""

    evidence: Literal['frame flags', 'container', 'combing'] | None  # None if it looks progressive
    order: FieldOrder = 'tff'  # not determined for 'frame flags', which specify it per frame


def find_interlacing(info: VideoInfo, *, nearby: bool = False) -> Interlacing:
    """Detect interlacing from a few sampled frames. Decoding errors are ignored here and reported during reading.

    See ``sample_frames`` for ``nearby``.
    """
    votes: Counter[FieldOrder | None] = Counter()
    for sample in sample_frames(info, _PLACES, _FRAMES, nearby=nearby):
        frames = [frame for frame, _ in sample]
        if any(frame.interlaced_frame for frame in frames):
            return Interlacing('frame flags')
        votes.update(_order_of(*pair) for pair in pairwise(map(_luma, frames)))
    with open_video(info.path) as (_, stream):
        declared = _CONTAINER_ORDERS.get(getattr(stream.codec_context, 'field_order', None))  # missing in PyAV 17
    if declared is not None:
        return Interlacing('container', declared)
    order: FieldOrder = 'bff' if votes['bff'] > votes['tff'] else 'tff'
    is_clear = votes[order] >= max(2, votes.total() / 4, 4 * min(votes['tff'], votes['bff']))
    return Interlacing('combing' if is_clear else None, order)


def sample_frames(
    info: VideoInfo, places: Sequence[float], count: int, *, nearby: bool
) -> Iterator[list[tuple[VideoFrame, int]]]:
    """Yield up to ``count`` consecutive frames and their timestamps for each relative position in ``places``.

    Only the first position is used for short videos and, without ``nearby``, for videos that cannot seek exactly.
    """
    is_long = (info.can_seek or nearby) and info.frame_rate and info.num_frames > 4 * _FRAMES
    for place in places if is_long else places[:1]:
        ticks = int(place * info.num_frames / (info.frame_rate or 1) / info.time_base)
        frames: list[tuple[VideoFrame, int]] = []
        decoded = decode_video(info.path, start=info.start + ticks if ticks else None, keep_fields=True, nearby=nearby)
        with suppress(DataError), closing(decoded):
            frames.extend(islice(decoded, count))
        yield [(frame, pts) for frame, pts in frames if (frame.height, frame.width) == info.size]


def _luma(frame: VideoFrame) -> np.ndarray:
    return frame.to_ndarray(format='gray')[:, :: -(-frame.width // _MOST_COLUMNS)].astype(np.int16)


def _order_of(first: np.ndarray, second: np.ndarray) -> FieldOrder | None:
    """Detect the field order from two consecutive frames. Return None if they are progressive or show no motion.

    In top-field-first video, the bottom field of the first frame and the top field of the second frame are adjacent in
    time, so weaving them produces fewer combing artifacts than weaving the other two fields. In progressive video, both
    combinations produce the same amount of combing.
    """
    if len(first) < 4:
        return None
    tff, bff = _combing(top=second, bottom=first), _combing(top=first, bottom=second)
    if bff > _ASYMMETRY * tff:
        return 'tff'
    return 'bff' if tff > _ASYMMETRY * bff else None


def _combing(*, top: np.ndarray, bottom: np.ndarray) -> float:
    woven = top.copy()
    woven[1::2] = bottom[1::2]
    return float(np.abs(np.diff(woven, n=2, axis=0)).mean())
