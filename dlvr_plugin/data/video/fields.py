"""Changes the frame rate of tapes and DVDs: one frame per field, or inverse telecine."""

import math
from collections import Counter
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from fractions import Fraction
from itertools import chain, islice, pairwise
from statistics import median

from av.video.frame import VideoFrame

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import FieldMode
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.video.field_filters import Timed, deinterlace_fields
from dlvr_plugin.data.video.interlacing import sample_frames
from dlvr_plugin.data.video.probe import VideoInfo, announced_rate, open_video
from dlvr_plugin.data.video.reading import FieldOrder
from dlvr_plugin.data.video.telecine import CYCLE_FIELDS, CYCLE_FRAMES, REACH, film_frames, find_cycles

Decode = Callable[[int | None], Generator[tuple[VideoFrame, int], None, None]]
"""Yields the source frames and their timestamps, starting at a timestamp."""

_NTSC, _FILM = Fraction(30000, 1001), Fraction(24000, 1001)
_TOLERANCE = 0.025  # for frame rates that are measured from rounded timestamps; 24 and 25 fps differ by 4%
_PLACES, _FRAMES = (0.0, 0.2, 0.4, 0.6, 0.8), 20  # positions in the video that are sampled, and frames per position
_LEAST_SIDE = 16
_LEAST_TICKS = 24000  # per second, so that rounding the first timestamp does not shift the video against the audio
_CONTEXT = 4  # frames that are decoded before the first required frame, because the filters depend on them
_SNAP = Fraction(1, 8)  # a timestamp within this fraction of a field from the regular grid was only rounded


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
