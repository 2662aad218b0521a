"""The first pass over a video, which finds its scenes and the timestamps of the requested frames."""

import re
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from fractions import Fraction
from itertools import chain, islice, pairwise

import numpy as np

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.inference.strategies import ScenePart
from dlvr_plugin.restoration.sources import FrameSource, TimedImage
from dlvr_plugin.restoration.threads import made_ahead
from dlvr_plugin.video.reader import split_scenes

_READ_AHEAD = 8
_PART_SECONDS = 30.0  # after which it is told how far a look has come
_SEEN = 2  # frames before a cut that decide on it
_TIME = re.compile(r'(?:(?:(?P<hours>\d+):)?(?P<minutes>\d+):)?(?P<seconds>\d+(?:\.\d+)?)s?')


def find_scenes(images: Iterable[np.ndarray], *, threshold: float) -> list[int]:
    """Return the frames at which scenes begin, and the number of all frames at the end.

    Images are (h, w, 3), RGB, uint8 or uint16; the threshold is that of ``split_scenes``.
    """
    borders: list[int] = []
    count = 0
    for _, index, _ in split_scenes(map(_to_bgr, images), threshold=threshold):
        if index == 0:
            borders.append(count)
        count += 1
    return [*borders, count]


def _to_bgr(image: np.ndarray) -> np.ndarray:
    """Return an image of 8 bits in the order of channels that the measure of cuts expects."""
    image = image if image.dtype == np.uint8 else (image >> 8).astype(np.uint8)
    return np.ascontiguousarray(image[..., ::-1])


def parts_of(scenes: list[int], start: int, stop: int) -> Iterator[ScenePart]:
    """Divide the frames from ``start`` to ``stop - 1`` by scenes, as ``find_scenes`` returns them.

    >>> list(parts_of([0, 4, 10], 2, 6))
    [ScenePart(scene_start=0, scene_stop=4, start=2, stop=4), ScenePart(scene_start=4, scene_stop=10, start=4, stop=6)]
    """
    for begin, end in pairwise(scenes):
        if begin < stop and end > start:
            yield ScenePart(begin, end, max(begin, start), min(end, stop))


@dataclass(frozen=True)
class Position:
    """A place in a video."""

    frame: int | None = None  # number of a frame, from 0
    seconds: Fraction | None = None  # time since the first frame, instead


def parse_position(text: str) -> Position:
    """Return the position that a text names: a number of a frame, or a time.

    Raises:
        InvalidValueError: It is none.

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
            f'{text!r} is no position in a video; expected the number of a frame (1200), or a time (90s, 1:30, '
            '0:01:30.5).'
        )
    hours, minutes = (int(match[name] or 0) for name in ('hours', 'minutes'))
    return Position(seconds=Fraction(match['seconds']) + 60 * minutes + 3600 * hours)


@dataclass(frozen=True)
class Scan:
    """What a look through a video has found of the frames that are wanted."""

    size: tuple[int, int]  # h and w
    # The frames at which scenes begin, and the number of all frames; numbers count from the first one wanted.
    scenes: list[int]
    times: list[int]  # when each frame is shown, in ticks
    last_duration: int  # how long the last one is, in ticks; 0 if unknown


@dataclass(frozen=True)
class PartOfScan:
    """How far a look through a video has come."""

    scan: Scan
    first: int  # when the first frame of the video is shown, in ticks
    num_frames: int  # frames that were read


def scan_video(
    source: FrameSource,
    *,
    start: Position | None = None,
    end: Position | None = None,
    threshold: float = 27.0,
    on_frame: Callable[[], object] = lambda: None,
    begun: PartOfScan | None = None,
    on_part: Callable[[PartOfScan], object] = lambda part: None,
) -> Scan:
    """Look through a video, from the first frame that is wanted to the one before ``end``.

    A look that was stopped goes on from where it had come, ``begun``; this is told to ``on_part`` from time to time.

    Raises:
        DataError: A frame cannot be read. InvalidValueError: No frame is left.
    """
    looked = _Look(source, start, end, on_frame, begun)
    scenes = begun.scan.scenes[:-1] if begun else []
    with made_ahead(source.read(looked.place), _READ_AHEAD) as frames:
        images = looked.wanted(frames)
        seen = deque(islice(images, looked.num_again), _SEEN)
        while True:
            before, offset = len(looked.times), len(looked.times) - len(seen)
            deadline = time.monotonic() + _PART_SECONDS
            part = _until(deadline, images, seen)
            found = find_scenes(chain(tuple(seen), part), threshold=threshold)
            scenes += [offset + each for each in found[:-1] if offset + each >= before]
            if len(looked.times) == before:
                break
            if time.monotonic() > deadline:
                on_part(looked.part([*scenes, len(looked.times)]))
    if not looked.times:
        if start is None and end is None:
            raise DataError(f'{source.path} holds no frames.')
        raise InvalidValueError(
            f'{source.path} has no frame between --start and --end'
            + ('.' if end is not None else f': it has {looked.num_frames} frames.')
        )
    return looked.part([*scenes, len(looked.times)]).scan


def _until(deadline: float, images: Iterator[np.ndarray], seen: deque[np.ndarray]) -> Iterator[np.ndarray]:
    """Return images until a time; the last ones are put into ``seen``."""
    for image in images:
        seen.append(image)
        yield image
        if time.monotonic() > deadline:
            return


class _Look:
    """Reads the frames that are wanted, and remembers their times."""

    def __init__(
        self,
        source: FrameSource,
        start: Position | None,
        end: Position | None,
        on_frame: Callable[[], object],
        begun: PartOfScan | None,
    ) -> None:
        self._clock, self._start, self._end, self._on_frame = source.time_base, start, end, on_frame
        self.times: list[int] = []
        self._size, self._last_duration, self.num_frames = (0, 0), 0, 0
        self._first: int | None = None
        self.place: int | None = None
        self.num_again = 0  # frames that are read again, by which a cut at the next one is told
        if begun is not None:
            times = begun.scan.times
            self.num_again, self._first = min(_SEEN, len(times)), begun.first
            self.times, self.place = times[: -self.num_again], times[-self.num_again]
            self.num_frames = begun.num_frames - self.num_again

    def wanted(self, frames: Iterator[TimedImage]) -> Iterator[np.ndarray]:
        """Return the images that are wanted."""
        for frame in frames:
            self._first = frame.pts if self._first is None else self._first
            number, seconds = self.num_frames, (frame.pts - self._first) * self._clock
            self.num_frames += 1
            self._on_frame()
            if self._end is not None and _is_at(self._end, number, seconds):
                return
            if self._start is None or _is_at(self._start, number, seconds):
                self.times.append(frame.pts)
                self._last_duration, self._size = frame.duration, (frame.image.shape[0], frame.image.shape[1])
                yield frame.image

    def part(self, scenes: list[int]) -> PartOfScan:
        """Return what was found so far."""
        scan = Scan(self._size, scenes, list(self.times), self._last_duration)
        return PartOfScan(scan, self._first or 0, self.num_frames)


def _is_at(position: Position, number: int, seconds: Fraction) -> bool:
    """Tell whether a frame is at a position or after it."""
    if position.frame is not None:
        return number >= position.frame
    assert position.seconds is not None
    return seconds >= position.seconds
