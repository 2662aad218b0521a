"""Reverses 3:2 pulldown: field matching, followed by the removal of one repeated frame per cycle."""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from fractions import Fraction
from itertools import groupby, tee
from typing import Literal, NamedTuple

import cv2
import numpy as np
from av.video.frame import VideoFrame

from dlvr_plugin.video.decoder import FieldOrder
from dlvr_plugin.video.field_filters import Timed, deinterlace_fields, match_fields

CYCLE_FIELDS, CYCLE_FRAMES = 10, 4  # pulldown spreads four film frames over ten fields

_FILM_FIELDS = (2.25, 3.5)  # the range of frame durations, in fields, that indicates repeat-field flags or film timing
_SHRINK, _BLOCK = 4, 8  # frames are downscaled to suppress noise, then compared in blocks to detect local motion
_MOTION = 3.0  # the difference, in 8-bit code values, above which a block has moved
_REPEAT = 0.4  # a repeated frame differs from its predecessor by less than this fraction of the cycle's median
_RECENT_CYCLES, _MOST_LOSSES = 20, 2  # an edit can cost one frame, but more frequent losses mean that there is no film


class Cycle(NamedTuple):
    """The film frames that were recovered from ten fields."""

    number: int
    frames: list[Timed]  # with the timestamps of the source
    kind: Literal['film', 'video', 'unknown']  # 'video' if a unique frame was dropped; 'unknown' if nothing moves


def find_cycles(frames: Iterable[Timed], *, origin: int, field: Fraction, order: FieldOrder | None) -> Iterator[Cycle]:
    """Recover up to four film frames from every ten fields.

    Cycles are defined by timestamps, whereas FFmpeg's ``decimate`` filter counts frames from the start of its input.
    They are therefore the same after a seek. Soft telecine (repeat-field flags) has only four coded frames per cycle
    and loses none, even if it alternates with hard telecine. A cycle depends on the three frames before it.

    Args:
        frames: Consecutive decoded frames.
        origin: The timestamp at which cycle 0 starts.
        field: The duration of a field in ticks.
        order: The field order, or None to follow the frame flags.
    """
    previous: np.ndarray | None = None
    phase: int | None = None  # the position of the most similar frame in the previous cycle
    matched = _progressive(frames, order)
    for number, group in groupby(matched, lambda pair: round((pair[0].pts - origin) / field) // CYCLE_FIELDS):
        pairs = list(group)
        is_soft = any(_FILM_FIELDS[0] < coded.duration / field < _FILM_FIELDS[1] for coded, _ in pairs)
        kept = [
            coded if is_soft and not coded.frame.interlaced_frame else coded._replace(frame=frame)
            for coded, frame in pairs
        ]
        changes = []
        for _, frame in pairs:
            view = _view(frame)
            changes.append(np.inf if previous is None else _change(previous, view))
            previous = view
        if is_soft and len(kept) <= CYCLE_FRAMES:
            yield Cycle(number, kept, 'film')
            continue
        usual = sorted(changes)[len(changes) // 2]
        has_repeat = _MOTION < usual < np.inf and min(changes) < _REPEAT * usual
        surplus = max(len(kept) - CYCLE_FRAMES, int(has_repeat))  # the last cycle can be short and still have a repeat
        dropped = np.argsort(changes, kind='stable')[:surplus]
        kept = [each for index, each in enumerate(kept) if index not in dropped]
        # Noise makes a repeat differ from its original, but unlike uneven motion, it recurs at the same position.
        last_phase, phase = phase, int(np.argmin(changes))
        is_film = has_repeat and (min(changes) <= _MOTION or phase == last_phase)
        is_loss = surplus > 0 and min(changes) > _MOTION and last_phase is not None
        yield Cycle(number, kept, 'film' if is_film else 'video' if is_loss else 'unknown')


def film_frames(
    cycles: Iterable[Cycle], *, origin: int, field: Fraction, on_loss: Callable[[int], None]
) -> Iterator[tuple[VideoFrame, int]]:
    """Yield each film frame with its index at the film rate. Gaps in the source leave gaps in the indices.

    ``on_loss`` is called with the index of a frame near which unique frames are dropped repeatedly.
    """
    losses: deque[bool] = deque(maxlen=_RECENT_CYCLES)
    for cycle in cycles:
        losses.append(cycle.kind == 'video')
        index, stop = CYCLE_FRAMES * cycle.number - 1, CYCLE_FRAMES * (cycle.number + 1)
        if sum(losses) > _MOST_LOSSES:
            on_loss(index + 1)
        for remaining, each in zip(range(len(cycle.frames), 0, -1), cycle.frames, strict=True):
            due = (each.pts - origin) * CYCLE_FRAMES // (field * CYCLE_FIELDS)
            index = min(max(index + 1, due), stop - remaining)
            yield each.frame, index


def _progressive(frames: Iterable[Timed], order: FieldOrder | None) -> Iterator[tuple[Timed, VideoFrame]]:
    """Yield each frame with its field-matched version. A field without a partner, as at an edit, is interpolated."""
    first, second = tee(frames)
    for (coded, woven), (_, fields) in zip(match_fields(first, order), deinterlace_fields(second, order), strict=True):
        yield coded, fields[0] if woven is None else woven


def _view(frame: VideoFrame) -> np.ndarray:
    return _shrink(frame.to_ndarray(format='gray').astype(np.float32), _SHRINK)


def _change(first: np.ndarray, second: np.ndarray) -> float:
    """Return the mean absolute difference in the block that changes the most."""
    return float(_shrink(np.abs(first - second), _BLOCK).max())


def _shrink(image: np.ndarray, factor: int) -> np.ndarray:
    height, width = (max(1, side // factor) for side in image.shape)
    return cv2.resize(image, (width, height), interpolation=cv2.INTER_AREA)
