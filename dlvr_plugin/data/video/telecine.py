"""Reverses 3:2 pulldown: field matching, followed by the removal of one repeated frame per cycle."""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from fractions import Fraction
from itertools import chain, groupby, islice, pairwise, starmap, takewhile, tee
from statistics import median_high
from typing import Literal, NamedTuple

import cv2
import numpy as np
from av.video.frame import VideoFrame

from dlvr_plugin.data.video.field_filters import Timed, deinterlace_fields, match_fields
from dlvr_plugin.data.video.reading import FieldOrder

CYCLE_FIELDS, CYCLE_FRAMES = 10, 4  # pulldown spreads four film frames over ten fields
REACH = 2  # cycles on each side that help to find the phase of the cadence

_FILM_FIELDS = (2.25, 3.5)  # the range of frame durations, in fields, that indicates repeat-field flags or film timing
_SHRINK, _BLOCK = 4, 8  # frames are downscaled to suppress noise, then compared in blocks to detect local motion
_MOTION = 3.0  # the difference, in 8-bit code values, above which a block has moved
_REPEAT = 0.4  # a repeated frame differs from its predecessor by less than this fraction of the cycle's median
_STILL = 0.25  # a possible repeat differs by less than this fraction of a typical step in the nearby cycles
_RECENT_CYCLES, _MOST_LOSSES = 20, 2  # an edit can cost one frame, but more frequent losses mean that there is no film


class Cycle(NamedTuple):
    """The film frames that were recovered from ten fields."""

    number: int
    frames: list[Timed]  # with the timestamps of the source
    kind: Literal['film', 'video', 'unknown']  # 'video' if a unique frame was dropped; 'unknown' if nothing moves


class _Matched(NamedTuple):
    """The field-matched frames of one cycle, before the repeated frame is removed."""

    number: int
    frames: list[Timed]
    changes: list[float]  # the difference between each frame and the previous frame
    places: list[int]  # the position of each frame in the cycle, in fields
    drift: float  # the difference between the first and the last frame
    is_soft: bool


def find_cycles(frames: Iterable[Timed], *, origin: int, field: Fraction, order: FieldOrder | None) -> Iterator[Cycle]:
    """Recover up to four film frames from every ten fields.

    Cycles are defined by timestamps, whereas FFmpeg's ``decimate`` filter counts frames from the start of its input.
    They are therefore the same after a seek. Soft telecine (repeat-field flags) has only four coded frames per cycle
    and loses none, even if it alternates with hard telecine. A cycle depends on ``REACH`` cycles on each side, and on
    the three frames before those.

    Args:
        frames: Consecutive decoded frames.
        origin: The timestamp at which cycle 0 starts.
        field: The duration of a field in ticks.
        order: The field order, or None to follow the frame flags.
    """
    matched = chain(_match_cycles(frames, origin, field, order), [None] * REACH)
    window = deque([None] * REACH + list(islice(matched, REACH)), maxlen=2 * REACH + 1)
    for following in matched:
        window.append(following)
        if (cycle := window[REACH]) is not None:
            yield _decimate(cycle, [each for each in window if each and abs(each.number - cycle.number) <= REACH])


def _match_cycles(
    frames: Iterable[Timed], origin: int, field: Fraction, order: FieldOrder | None
) -> Iterator[_Matched]:
    previous: np.ndarray | None = None
    matched = _progressive(frames, order)
    for number, group in groupby(matched, lambda pair: round((pair[0].pts - origin) / field) // CYCLE_FIELDS):
        pairs = list(group)
        is_soft = any(_FILM_FIELDS[0] < coded.duration / field < _FILM_FIELDS[1] for coded, _ in pairs)
        kept = [
            coded if is_soft and not coded.frame.interlaced_frame else coded._replace(frame=frame)
            for coded, frame in pairs
        ]
        views = [_view(frame) for _, frame in pairs]
        changes = [np.inf if previous is None else _change(previous, views[0]), *starmap(_change, pairwise(views))]
        places = [round((each.pts - origin) / field) % CYCLE_FIELDS for each in kept]
        previous = views[-1]
        yield _Matched(number, kept, changes, places, _change(views[0], views[-1]), is_soft)


def _decimate(cycle: _Matched, nearby: list[_Matched]) -> Cycle:
    """Drop the repeated frame of a cycle. ``nearby`` lists the cycle and its neighbors in order."""
    if cycle.is_soft and len(cycle.frames) <= CYCLE_FRAMES:
        return Cycle(cycle.number, cycle.frames, 'film')
    least, usual = min(cycle.changes), median_high(cycle.changes)
    is_steady = cycle.drift > 2 * max(cycle.changes)  # unlike noise, slow or faint motion adds up
    has_repeat = _MOTION < usual < np.inf and least < _REPEAT * usual
    surplus = max(len(cycle.frames) - CYCLE_FRAMES, int(has_repeat))  # the last cycle can be short and have a repeat
    ranking, is_in_phase = _rank_repeats(cycle, nearby)
    kept = [each for index, each in enumerate(cycle.frames) if index not in ranking[:surplus]]
    # Noise makes a repeat differ from its original, but unlike uneven motion, it recurs at the same position.
    phases = [int(np.argmin(each.changes)) for each in nearby if each.number <= cycle.number and not each.is_soft]
    has_previous = len(phases) > 1
    recurs = has_previous and phases[-1] == phases[-2]
    if (
        is_in_phase
        or (has_repeat and (least <= _MOTION or recurs))
        or (is_steady and recurs and least < _REPEAT * usual)
    ):
        return Cycle(cycle.number, kept, 'film')
    is_unique = least > _MOTION or (is_steady and not recurs and least > _REPEAT * usual)
    return Cycle(cycle.number, kept, 'video' if surplus and is_unique and has_previous else 'unknown')


def _rank_repeats(cycle: _Matched, nearby: list[_Matched]) -> tuple[list[int], bool]:
    """Sort the frames of a cycle, starting with the likeliest pulldown repeat. Also return whether it fits a cadence.

    In animation, several frames repeat their predecessor, and only noise tells them apart. The pulldown repeat is at
    the position that never changes in the nearby cycles, or else in the longest run of repeats (as in TDecimate).
    """
    step = median_high(max((change for change in each.changes if change < np.inf), default=0) for each in nearby)
    changes, places = (np.concatenate([getattr(each, name) for each in nearby]) for name in ('changes', 'places'))
    is_still = changes < _STILL * step
    first = sum(len(each.frames) for each in nearby if each.number < cycle.number)

    def rank(index: int) -> tuple[float, int]:
        change, here = cycle.changes[index], first + index
        if not is_still[here] or change > max(_MOTION, 3 * min(cycle.changes)):
            return len(changes) + change, 0
        run = sum(len(list(takewhile(bool, side))) for side in (is_still[here:], is_still[here::-1]))
        return int(((places == places[here]) & ~is_still & (changes < np.inf)).sum()), -run

    # A run can span two cycles. Preferring the last frame in a tie shortens each run exactly once.
    ranking = sorted(reversed(range(len(cycle.frames))), key=rank)
    return ranking, step > _MOTION and len(nearby) > REACH and rank(ranking[0])[0] == 0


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
    if order == 'progressive':
        yield from ((each, each.frame) for each in frames)
        return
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
