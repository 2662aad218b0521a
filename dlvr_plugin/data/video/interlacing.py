"""Detects interlacing from the content of frames, because interlace flags are often missing or wrong."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from itertools import islice, pairwise
from typing import Literal, NamedTuple

import cv2
import numpy as np
from av.video.frame import VideoFrame

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.video.color import in_format
from dlvr_plugin.data.video.decoder import decode_video
from dlvr_plugin.data.video.field_filters import Timed, deinterlace_fields
from dlvr_plugin.data.video.probe import VideoInfo, open_video
from dlvr_plugin.data.video.reading import FieldOrder

_PLACES, _FRAMES = (0.0, 0.3, 0.6), 10  # positions in the video that are sampled, and frames per position
_MORE_PLACES = (0.0, 0.15, 0.3, 0.45, 0.6, 0.75, 0.9)  # overruling a flag needs more evidence
_SHORT = 40  # frames up to which a video is examined completely
_MOST_COLUMNS = 480
_GRID = (3, 12)  # columns and rows of regions, so that a small object or an interlaced ticker is not overlooked
# A narrow filter for alternating rows, which responds much less to thin lines and texture than a second difference.
_MARGIN = 5
_ACROSS = cv2.getGaussianKernel(2 * _MARGIN + 1, 2)[:, 0] * (-1) ** np.arange(2 * _MARGIN + 1)
_ACROSS, _ALONG = 4 * (_ACROSS - _ACROSS.mean()), cv2.getGaussianKernel(2 * _MARGIN + 1, 2)
_ASYMMETRY = 1.1  # ratio between the combing of the two field orders above which a pair of frames is interlaced
_VISIBLE = 2.5  # the combing of fields that differ by about one code value; compression can erase weaker combing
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
        votes.update(order_of(*pair) for pair in pairwise(map(luma_of, frames)))
    with open_video(info.path) as (_, stream):
        declared = _CONTAINER_ORDERS.get(getattr(stream.codec_context, 'field_order', None))  # missing in PyAV 17
    if declared is not None:
        return Interlacing('container', declared)
    order: FieldOrder = 'bff' if votes['bff'] > votes['tff'] else 'tff'
    return Interlacing('combing' if _is_clear(votes, order) else None, order)


def looks_combed(images: Iterable[np.ndarray]) -> bool:
    """Return True if consecutive color frames (h, w, 3) show combing, as ``find_interlacing`` judges a video."""
    votes = Counter(order_of(*pair) for pair in pairwise(map(luma_of, images)))
    return _is_clear(votes, 'tff') or _is_clear(votes, 'bff')


def _is_clear(votes: Counter[FieldOrder | None], order: FieldOrder) -> bool:
    return votes[order] >= max(2, votes.total() / 4, 4 * votes['tff' if order == 'bff' else 'bff'])


def contradicting_order(info: VideoInfo, flags: Interlacing) -> FieldOrder | None:
    """Return the field order that sampled frames clearly show, if it differs from the flags. Otherwise return None."""
    if flags.evidence not in ('frame flags', 'container'):
        return None
    votes: Counter[FieldOrder | None] = Counter()
    num_wrong, most_combed = 0, 0
    for sample in sample_frames(info, _MORE_PLACES, _FRAMES, nearby=True):
        frames = [frame for frame, _ in sample]
        orders = [_examine(*pair) for pair in pairwise(map(luma_of, frames))]
        votes.update(orders)
        most_combed = max(most_combed, orders.count('tff'), orders.count('bff'))
        for pair, order in zip(pairwise(frames), orders, strict=True):
            if order in ('tff', 'bff'):
                num_wrong += order != (flags.order if flags.evidence == 'container' else _flagged_order(pair))
    # Fine detail can cause a stray vote, but several in one sample mean that this part is interlaced.
    if votes['progressive'] >= max(3, 4 * (votes['tff'] + votes['bff'])) and most_combed < 3:
        return 'progressive'
    del votes[None]  # still scenes are no evidence against an order
    order = 'bff' if votes['bff'] > votes['tff'] else 'tff'
    return order if _is_clear(votes, order) and num_wrong >= max(3, 0.8 * votes[order]) else None


def _flagged_order(pair: Sequence[VideoFrame]) -> FieldOrder:
    """Return the order in which the deinterlacer reads two frames with motion. PyAV does not expose this flag."""
    frames = [Timed(frame, 0, 1) for frame in pair]
    flagged, top = (next(deinterlace_fields(frames, order))[1][0] for order in (None, 'tff'))
    return 'tff' if np.array_equal(luma_of(flagged), luma_of(top)) else 'bff'


def sample_frames(
    info: VideoInfo, places: Sequence[float], count: int, *, nearby: bool
) -> Iterator[list[tuple[VideoFrame, int]]]:
    """Yield up to ``count`` consecutive frames and their timestamps for each relative position in ``places``.

    Short videos are yielded completely, in consecutive samples, as is the start of a video of unknown length. Without
    ``nearby``, only the first position is used for a long video that cannot seek exactly.
    """
    if info.num_frames <= _SHORT or not info.frame_rate:
        frames = _decode_some(info, None, max(_SHORT, len(places) * count), nearby=nearby)
        yield from (frames[first : first + count] for first in range(0, len(frames), count))
        return
    for place in places if info.can_seek or nearby else places[:1]:
        ticks = int(place * info.num_frames / info.frame_rate / info.time_base)
        yield _decode_some(info, info.start + ticks if ticks else None, count, nearby=nearby)


def _decode_some(info: VideoInfo, start: int | None, count: int, *, nearby: bool) -> list[tuple[VideoFrame, int]]:
    frames: list[tuple[VideoFrame, int]] = []
    with suppress(DataError), closing(decode_video(info.path, start=start, keep_fields=True, nearby=nearby)) as decoded:
        frames.extend(islice(decoded, count))
    return [(frame, pts) for frame, pts in frames if (frame.height, frame.width) == info.coded_size]


def luma_of(frame: VideoFrame | np.ndarray) -> np.ndarray:
    """Return all rows and some columns of a frame's luma, or of the green channel of an RGB image."""
    luma = frame[..., 1] if isinstance(frame, np.ndarray) else in_format(frame, 'gray').to_ndarray()
    return luma[:, :: -(-luma.shape[1] // _MOST_COLUMNS)].astype(np.float32)


def order_of(first: np.ndarray, second: np.ndarray) -> FieldOrder | None:
    """Detect the field order from the luma of two consecutive frames. Return None if they are progressive or still.

    In top-field-first video, the bottom field of the first frame and the top field of the second frame are adjacent in
    time, so weaving them produces fewer combing artifacts than weaving the other two fields. In progressive video, both
    combinations produce the same amount of combing.
    """
    if len(first) < 4:
        return None
    return _less_combed(*(np.abs(np.diff(_weave(*pair), n=2, axis=0)) for pair in ((second, first), (first, second))))


def _examine(first: np.ndarray, second: np.ndarray) -> FieldOrder | None:
    """Like ``order_of``, but one combed region is enough, and progressive motion is told apart from a still scene.

    Two fields of an interlaced frame are as far apart in time as the adjacent fields of two frames, and equally combed.
    """
    if len(first) <= 2 * _MARGIN:
        return None
    own = (_combing(first) + _combing(second)) / 2
    tff, bff = _combing(_weave(second, first)), _combing(_weave(first, second))
    less, more = np.minimum(tff, bff), np.maximum(tff, bff)
    is_combed = (more > 1.5 * less + _VISIBLE / 2) & (np.abs(less - own) < 0.25 * (more - less))
    if is_combed.any():
        return _less_combed(tff[is_combed], bff[is_combed])
    is_whole = np.minimum(np.abs(less - own), np.abs(more - own)) > np.maximum(2 * (more - less), 0.3 * own + _VISIBLE)
    return 'progressive' if is_whole.any() else _less_combed(tff, bff)


def _less_combed(tff: np.ndarray, bff: np.ndarray) -> FieldOrder | None:
    return 'tff' if bff.sum() > _ASYMMETRY * tff.sum() else 'bff' if tff.sum() > _ASYMMETRY * bff.sum() else None


def _weave(top: np.ndarray, bottom: np.ndarray) -> np.ndarray:
    woven = top.copy()
    woven[1::2] = bottom[1::2]
    return woven


def _combing(luma: np.ndarray) -> np.ndarray:
    """Return the strength of alternating rows in each region."""
    comb = np.abs(cv2.sepFilter2D(luma, -1, _ALONG, _ACROSS)[_MARGIN:-_MARGIN])
    return cv2.resize(comb, _GRID, interpolation=cv2.INTER_AREA)
