"""Changes the frame rate of tapes and DVDs: one frame per field, or inverse telecine."""

import math
from collections import Counter, deque
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from fractions import Fraction
from itertools import chain, groupby, islice, pairwise, starmap, takewhile, tee
from statistics import median, median_high
from typing import Literal, NamedTuple

import cv2
import numpy as np
from av.video.frame import VideoFrame

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import FieldMode
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.video.color import in_format
from dlvr_plugin.data.video.field_filters import Timed, deinterlace_fields, match_fields
from dlvr_plugin.data.video.interlacing import sample_frames
from dlvr_plugin.data.video.probe import VideoInfo, announced_rate, open_video
from dlvr_plugin.data.video.reading import FieldOrder

CYCLE_FIELDS, CYCLE_FRAMES = 10, 4  # pulldown spreads four film frames over ten fields
REACH = 2  # cycles on each side that help to find the phase of the cadence
_FILM_FIELDS = (2.25, 3.5)  # the range of frame durations, in fields, that indicates repeat-field flags or film timing
_SHRINK, _BLOCK = 4, 8  # frames are downscaled to suppress noise, then compared in blocks to detect local motion
_MOTION = 3.0  # the difference, in 8-bit code values, above which a block has moved
_REPEAT = 0.4  # a repeated frame differs from its predecessor by less than this fraction of the cycle's median
_STILL = 0.25  # a possible repeat differs by less than this fraction of a typical step in the nearby cycles
_RECENT_CYCLES, _MOST_LOSSES = 20, 2  # an edit can cost one frame, but more frequent losses mean that there is no film
Decode = Callable[[int | None], Generator[tuple[VideoFrame, int], None, None]]
"""Yields the source frames and their timestamps, starting at a timestamp."""
_NTSC, _FILM = Fraction(30000, 1001), Fraction(24000, 1001)
_TOLERANCE = 0.025  # for frame rates that are measured from rounded timestamps; 24 and 25 fps differ by 4%
_PLACES, _FRAMES = (0.0, 0.2, 0.4, 0.6, 0.8), 20  # positions in the video that are sampled, and frames per position
_LEAST_SIDE = 16
_LEAST_TICKS = 24000  # per second, so that rounding the first timestamp does not shift the video against the audio
_CONTEXT = 4  # frames that are decoded before the first required frame, because the filters depend on them
_SNAP = Fraction(1, 8)  # a timestamp within this fraction of a field from the regular grid was only rounded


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
    return _shrink(in_format(frame, 'gray').to_ndarray().astype(np.float32), _SHRINK)


def _change(first: np.ndarray, second: np.ndarray) -> float:
    """Return the mean absolute difference in the block that changes the most."""
    return float(_shrink(np.abs(first - second), _BLOCK).max())


def _shrink(image: np.ndarray, factor: int) -> np.ndarray:
    height, width = (max(1, side // factor) for side in image.shape)
    return cv2.resize(image, (width, height), interpolation=cv2.INTER_AREA)


@dataclass(frozen=True)
class FieldConversion:
    """Converts the frames of ``source`` to the frames that ``info`` describes. See ``plan_conversion``."""

    mode: FieldMode
    source: VideoInfo
    info: VideoInfo
    field: Fraction  # the duration of a field in source ticks
    step: int  # the duration of an output frame in output ticks

    def frames(
        self, decode: Decode, start: int | None, *, order: FieldOrder | None, on_loss: Callable[[float], None]
    ) -> Generator[tuple[VideoFrame, int], None, None]:
        """Yield frames, with their duration set, and their timestamps. Neither depends on ``start``.

        Args:
            decode: The source of frames.
            start: The first timestamp to yield, in output ticks. None starts at the beginning.
            order: The field order of all frames, or None to follow the frame flags.
            on_loss: Called with the time in seconds if inverse telecine keeps dropping frames that are not repeats.
        """
        with closing(self._with_context(decode, start)) as coded:
            made = self._double(coded, order) if self.mode == 'double' else self._film(coded, order, on_loss)
            for (frame, pts), following in pairwise(chain(made, [None])):  # type: ignore[misc]
                if start is None or pts >= start:
                    frame.duration = self.step if following is None else following[1] - pts
                    yield frame, pts

    def _with_context(self, decode: Decode, start: int | None) -> Generator[Timed, None, None]:
        """Yield source frames, starting early enough for the output to be exact from ``start`` onward."""
        origin, tick = self.source.start, self.source.time_base
        needed = origin
        if start is not None:
            fields = CYCLE_FIELDS * (1 + REACH * (self.mode == 'telecine'))
            needed += math.floor((start - self.info.start) * self.info.time_base / tick - fields * self.field)
        lead = math.ceil(4 * _CONTEXT * self.field)
        while True:
            is_whole = needed - lead <= origin
            with closing(decode(None if is_whole else needed - lead)) as decoded:
                frames = (Timed(frame, pts, frame.duration or 0) for frame, pts in decoded)
                context = list(islice(frames, _CONTEXT))
                if is_whole or (len(context) == _CONTEXT and context[-1].pts < needed):
                    yield from chain(context, frames)
                    return
            lead *= 8  # the source has a gap here

    def _double(self, frames: Iterable[Timed], order: FieldOrder | None) -> Iterator[tuple[VideoFrame, int]]:
        for coded, fields in deinterlace_fields(frames, None if order == 'progressive' else order):
            if order == 'progressive' or (order is None and not coded.frame.interlaced_frame):
                fields = [coded.frame] * 2
            if round(coded.duration / self.field) == 3:  # a repeat-field flag
                fields = [*fields, fields[1]]
            begin, end = self._time(coded.pts), self._time(coded.pts + (coded.duration or 2 * self.field))
            step = max(1, min(self.step, (end - begin) // len(fields)))
            yield from zip(fields, range(begin, end, step), strict=False)

    def _time(self, pts: int | Fraction) -> int:
        """Convert a source timestamp to output ticks, and undo the rounding to a coarse time base."""
        place = (pts - self.source.start) / self.field
        return self.info.start + round(self.step * (round(place) if abs(place - round(place)) < _SNAP else place))

    def _film(
        self, frames: Iterable[Timed], order: FieldOrder | None, on_loss: Callable[[float], None]
    ) -> Iterator[tuple[VideoFrame, int]]:
        origin, seconds = self.source.start, float(self.step * self.info.time_base)
        cycles = find_cycles(frames, origin=origin, field=self.field, order=order)
        film = film_frames(cycles, origin=origin, field=self.field, on_loss=lambda index: on_loss(index * seconds))
        return ((frame, self.info.start + index * self.step) for frame, index in film)


def plan_conversion(source: VideoInfo, mode: FieldMode, order: FieldOrder | None) -> FieldConversion:
    """Determine the frame rate, time base and frame count of a converted video from a few sampled frames.

    Raises:
        DataError: The frames are too small, or inverse telecine is requested for a video that is not telecined.
    """
    if min(source.size) < _LEAST_SIDE:
        raise DataError(
            f'{source.path} is {source.size[1]}x{source.size[0]} pixels, but --double-rate and --inverse-telecine '
            f'require at least {_LEAST_SIDE}x{_LEAST_SIDE}. Remove the flag.'
        )
    with open_video(source.path) as (_, stream):
        counted_at = (source.frame_rate if stream.frames else None) or announced_rate(stream) or Fraction(25)
    declared = _declared_rate(source)
    rates = _measure_rates(source) or [declared]
    if mode == 'double':
        # Headers can contain the field rate, or an average over gaps or over soft and hard telecine.
        known = (declared, declared / 2, source.frame_rate or declared, _NTSC, Fraction(25))
        measured = _NTSC if _is_near(median(rates), _FILM) and not _is_near(declared, _FILM) else median(rates)
        field_rate = rate = 2 * next((each for each in known if _is_near(each, measured)), measured)
    else:
        _check_telecined(source, rates, order)
        field_rate = _ntsc_field_rate(source)
        rate = field_rate * CYCLE_FRAMES / CYCLE_FIELDS
    rate = rate.limit_denominator(1001)
    tick = Fraction(1, rate.numerator * math.ceil(_LEAST_TICKS / rate.numerator))
    info = replace(
        source,
        time_base=tick,
        start=round(source.start * source.time_base / tick),
        frame_rate=rate,
        num_frames=round(source.num_frames * rate / counted_at),
    )
    field = 1 / ((rate if mode == 'double' else field_rate) * source.time_base)
    return FieldConversion(mode, source, info, field, int(1 / (rate * tick)))


def looks_telecined(source: VideoInfo, order: FieldOrder | None) -> bool:
    """Return True if most of the sampled motion has a 3:2 cadence, and the frames are not evenly spaced film."""
    is_ntsc = _is_near(_declared_rate(source), _NTSC) or _is_near(source.frame_rate or 0, _NTSC)
    if min(source.size) < _LEAST_SIDE or not is_ntsc:
        return False
    kinds = _count_cycles(source, order)
    return kinds['film'] > kinds['video']


def _check_telecined(source: VideoInfo, rates: list[Fraction], order: FieldOrder | None) -> None:
    is_supported = any(_is_near(rate, _NTSC) or _is_near(rate, _FILM) for rate in rates)
    if not is_supported and _is_near(median(rates), 2 * _NTSC):
        raise DataError(
            f'{source.path} has {float(median(rates)):.4g} frames per second, but --inverse-telecine only supports '
            '29.97, and not film in a cadence of whole frames. Remove the flag to keep all frames.'
        )
    if not is_supported:
        problem = f'it has {float(median(rates)):.4g} frames per second instead of 29.97'
    elif (kinds := _count_cycles(source, order))['video'] > 8 * kinds['film']:
        problem = 'the sampled frames have no 3:2 cadence'
    else:
        if not kinds['film']:
            get_logger().warning(
                f'{source.path}: no 3:2 cadence was found in the sampled frames, but --inverse-telecine drops every '
                'fifth frame. If the video is not film or animation, use --double-rate instead.'
            )
        return
    raise DataError(
        f'{source.path} is not telecined: {problem}, so --inverse-telecine would drop real frames. Replace the flag '
        'with --double-rate or --deinterlace if the video is interlaced, or with --field-order progressive otherwise.'
    )


def _count_cycles(source: VideoInfo, order: FieldOrder | None) -> Counter[str]:
    field = 1 / (_ntsc_field_rate(source) * source.time_base)
    kinds: Counter[str] = Counter()
    for sample in sample_frames(source, _PLACES, _FRAMES, nearby=True):
        frames = [Timed(frame, pts, frame.duration or 0) for frame, pts in sample]
        cycles = list(find_cycles(frames, origin=frames[0].pts if frames else 0, field=field, order=order))
        kinds.update(cycle.kind for cycle in cycles[1:])  # the first cycle has no previous frame to compare with
    return kinds


def _measure_rates(source: VideoInfo) -> list[Fraction]:
    """Return the rate of coded frames in each sample, measured over pairs because soft telecine alternates."""
    rates = []
    for sample in sample_frames(source, _PLACES, _FRAMES, nearby=True):
        spans = [Fraction(last - first) for (_, first), (_, last) in zip(sample, sample[2:], strict=False)]
        if spans:
            rates.append(2 / (median(spans) * source.time_base))
    return rates


def _ntsc_field_rate(source: VideoInfo) -> Fraction:
    return Fraction(60) if _declared_rate(source) in (24, 30) else 2 * _NTSC


def _declared_rate(source: VideoInfo) -> Fraction:
    """Return the nominal frame rate. For MPEG-2, FFmpeg's estimates vary with the repeat-field flags."""
    with open_video(source.path) as (_, stream):
        coded = stream.codec_context.framerate if source.codec == 'mpeg2video' else None
        return coded or announced_rate(stream) or Fraction(25)


def _is_near(rate: Fraction | int, other: Fraction) -> bool:
    return abs(rate / other - 1) < _TOLERANCE
