"""The first pass over a video, which finds its scenes and timestamps, and its split into segments."""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from fractions import Fraction
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.data.video.reader import split_scenes
from dlvr_plugin.data.video.source import FrameSource, TimedImage
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.restoration.threads import made_ahead

_READ_AHEAD = 8
_TIME = re.compile(r'(?:(?:(?P<hours>\d+):)?(?P<minutes>\d+):)?(?P<seconds>\d+(?:\.\d+)?)s?')


def find_scenes(images: Iterable[np.ndarray], *, threshold: float) -> list[int]:
    """Return the index of the first frame of each scene, followed by the total number of frames.

    Images are RGB (h, w, 3), uint8 or uint16. The threshold is passed to ``split_scenes``.
    """
    is_first = [index == 0 for _, index, _ in split_scenes(map(_to_bgr, images), threshold=threshold)]
    return [*np.flatnonzero(is_first).tolist(), len(is_first)]


def _to_bgr(image: np.ndarray) -> np.ndarray:
    """Convert an RGB image to the 8-bit BGR format that scene cut detection expects."""
    image = image if image.dtype == np.uint8 else (image >> 8).astype(np.uint8)
    return np.ascontiguousarray(image[..., ::-1])


def parts_of(scenes: list[int], start: int, stop: int) -> Iterator[ScenePart]:
    """Split the frame range [start, stop) at the scene boundaries returned by ``find_scenes``.

    >>> list(parts_of([0, 4, 10], 2, 6))
    [ScenePart(scene_start=0, scene_stop=4, start=2, stop=4), ScenePart(scene_start=4, scene_stop=10, start=4, stop=6)]
    """
    for begin, end in pairwise(scenes):
        if begin < stop and end > start:
            yield ScenePart(begin, end, max(begin, start), min(end, stop))


@dataclass(frozen=True)
class Position:
    """A position in a video, given as either a frame number or a time."""

    frame: int | None = None  # zero-based frame number
    seconds: Fraction | None = None  # time since the first frame


def parse_position(text: str) -> Position:
    """Parse a frame number or a time, and raise InvalidValueError for any other text.

    >>> parse_position('1200')
    Position(frame=1200, seconds=None)
    >>> parse_position('1:02.5')
    Position(frame=None, seconds=Fraction(125, 2))
    >>> parse_position('90s').seconds
    Fraction(90, 1)
    """
    if text.isascii() and text.isdigit():
        return Position(frame=int(text))
    match = _TIME.fullmatch(text)
    if match is None or not text.isascii():
        raise InvalidValueError(
            f'{text!r} is not a valid position. Pass a frame number (1200) or a time (90s, 1:30, 0:01:30.5).'
        )
    hours, minutes = (int(match[name] or 0) for name in ('hours', 'minutes'))
    return Position(seconds=Fraction(match['seconds']) + 60 * minutes + 3600 * hours)


@dataclass(frozen=True)
class Scan:
    """The size, scene boundaries and timestamps of the requested frames of a video."""

    size: tuple[int, int]  # (h, w)
    # The first frame of each scene, followed by the total number of frames. Indices start at the first requested frame.
    scenes: list[int]
    times: list[int]  # the presentation timestamp of each frame, in time base units
    last_duration: int  # the duration of the last frame, in time base units; 0 if unknown


def scan_video(
    source: FrameSource,
    *,
    start: Position | None = None,
    end: Position | None = None,
    threshold: float = 27.0,
    on_frame: Callable[[], object] = lambda: None,
) -> Scan:
    """Scan a video for scene cuts and frame timestamps between ``start`` (inclusive) and ``end`` (exclusive).

    Raises:
        DataError: A frame cannot be read.
        InvalidValueError: There are no frames between ``start`` and ``end``.
    """
    times: list[int] = []
    size, last_duration, num_read = (0, 0), 0, 0

    def wanted(frames: Iterator[TimedImage]) -> Iterator[np.ndarray]:
        nonlocal size, last_duration, num_read
        first: int | None = None
        for number, frame in enumerate(frames):
            first = frame.pts if first is None else first
            seconds, num_read = (frame.pts - first) * source.time_base, number + 1
            on_frame()
            if end is not None and _is_at(end, number, seconds):
                return
            if start is None or _is_at(start, number, seconds):
                times.append(frame.pts)
                size, last_duration = (frame.image.shape[0], frame.image.shape[1]), frame.duration
                yield frame.image

    with made_ahead(source.read(), _READ_AHEAD) as frames:
        scenes = find_scenes(wanted(frames), threshold=threshold)
    if not times:
        if start is None and end is None:
            raise DataError(f'{source.path} contains no frames.')
        raise InvalidValueError(
            f'{source.path} has no frames between --start and --end'
            + ('.' if end is not None else f': it has {num_read} frames.')
        )
    return Scan(size, scenes, times, last_duration)


def _is_at(position: Position, number: int, seconds: Fraction) -> bool:
    """Return True if the frame with the given index and time is at or after ``position``."""
    if position.frame is not None:
        return number >= position.frame
    assert position.seconds is not None
    return seconds >= position.seconds


class Segment(NamedTuple):
    """A contiguous range of video frames [start, stop) that is restored and saved together."""

    number: int  # zero-based
    start: int
    stop: int  # exclusive
    # Segments of the same chain must be restored in order, because each needs the previous segment's hidden state.
    chain: int


def plan_segments(
    scenes: Sequence[int],
    *,
    length: int,
    starts: Callable[[range], range],
    has_state: bool,
) -> list[Segment]:
    """Split a video into segments of roughly ``length`` frames.

    A segment ends at a scene cut if there is one between 0.5 and 1.5 times the length. Otherwise it ends inside the
    scene, at the nearest frame that ``starts`` allows.

    Args:
        scenes: The first frame of each scene, followed by the total number of frames.
        length: The target number of frames per segment.
        starts: Returns the frames of a scene at which a segment may start.
        has_state: Whether a segment that starts inside a scene needs the hidden state of the previous segment.

    >>> plan_segments([0, 8, 20], length=10, starts=lambda scene: scene, has_state=True)
    [Segment(number=0, start=0, stop=8, chain=0), Segment(number=1, start=8, stop=20, chain=1)]
    """
    cuts, stop = scenes[1:-1], scenes[-1]
    borders = [0]
    while borders[-1] + 1.5 * length < stop:
        if (border := _next_border(borders[-1], scenes, cuts, length, starts)) >= stop:
            break
        borders.append(border)
    segments: list[Segment] = []
    for begin, end in pairwise([*borders, stop]):
        is_new = not has_state or begin == 0 or begin in cuts
        chain = 0 if not segments else segments[-1].chain + int(is_new)
        segments.append(Segment(len(segments), begin, end, chain))
    return segments


def _next_border(
    last: int, scenes: Sequence[int], cuts: Sequence[int], length: int, starts: Callable[[range], range]
) -> int:
    near = [cut for cut in cuts if last + 0.5 * length <= cut <= last + 1.5 * length]
    if near:
        return min(near, key=lambda cut: abs(cut - last - length))
    wanted = last + length
    begin, end = next((begin, end) for begin, end in pairwise(scenes) if begin <= wanted < end)
    allowed = [each for each in starts(range(begin, end)) if each > last]
    return min(allowed, key=lambda each: abs(each - wanted), default=end)


def share_of(segments: Sequence[Segment], number: int, count: int) -> list[Segment]:
    """Return the segments assigned to worker ``number`` out of ``count`` workers.

    Segments that depend on each other's hidden state go to the same worker. The load is balanced by frame count.
    """
    frames: dict[int, int] = {}
    for segment in segments:
        frames[segment.chain] = frames.get(segment.chain, 0) + segment.stop - segment.start
    loads, owner = [0] * count, {}
    for chain in sorted(frames, key=lambda chain: (-frames[chain], chain)):  # the longest first
        worker = loads.index(min(loads))
        owner[chain] = worker
        loads[worker] += frames[chain]
    return [segment for segment in segments if owner[segment.chain] == number]
