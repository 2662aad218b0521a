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
from dlvr_plugin.data.video.reader import split_scenes
from dlvr_plugin.data.video.source import FrameSource, TimedImage
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.restoration.threads import made_ahead

_READ_AHEAD = 8
_PART_SECONDS = 30.0  # interval at which scan progress is saved
_SEEN = 2  # number of preceding frames that cut detection uses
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


@dataclass(frozen=True)
class PartOfScan:
    """The saved state of a partially completed video scan, used to resume it."""

    scan: Scan
    first: int  # the timestamp of the first frame of the video, in time base units
    num_frames: int  # the number of frames read so far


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
    """Scan a video for scene cuts and frame timestamps between ``start`` (inclusive) and ``end`` (exclusive).

    The ``on_part`` callback periodically receives a snapshot of the scan state. Pass a snapshot as ``begun`` to resume
    an interrupted scan.

    Raises:
        DataError: A frame cannot be read.
        InvalidValueError: There are no frames between ``start`` and ``end``.
    """
    scanner = _Scanner(source, start, end, on_frame, begun)
    scenes = begun.scan.scenes[:-1] if begun else []
    with made_ahead(source.read(scanner.place), _READ_AHEAD) as frames:
        images = scanner.wanted(frames)
        seen = deque(islice(images, scanner.num_again), _SEEN)
        while True:
            before, offset = len(scanner.times), len(scanner.times) - len(seen)
            deadline = time.monotonic() + _PART_SECONDS
            part = _until(deadline, images, seen)
            found = find_scenes(chain(tuple(seen), part), threshold=threshold)
            scenes += [offset + each for each in found[:-1] if offset + each >= before]
            if len(scanner.times) == before:
                break
            if time.monotonic() > deadline:
                on_part(scanner.part([*scenes, len(scanner.times)]))
    if not scanner.times:
        if start is None and end is None:
            raise DataError(f'{source.path} contains no frames.')
        raise InvalidValueError(
            f'{source.path} has no frames between --start and --end'
            + ('.' if end is not None else f': it has {scanner.num_frames} frames.')
        )
    return scanner.part([*scenes, len(scanner.times)]).scan


def _until(deadline: float, images: Iterator[np.ndarray], seen: deque[np.ndarray]) -> Iterator[np.ndarray]:
    """Yield images until the deadline is reached, and keep the most recent images in ``seen``."""
    for image in images:
        seen.append(image)
        yield image
        if time.monotonic() > deadline:
            return


class _Scanner:
    """Selects the requested frames and records their timestamps."""

    def __init__(
        self,
        source: FrameSource,
        start: Position | None,
        end: Position | None,
        on_frame: Callable[[], object],
        resumed: PartOfScan | None,
    ) -> None:
        self._clock, self._start, self._end, self._on_frame = source.time_base, start, end, on_frame
        self.times: list[int] = []
        self._size, self._last_duration, self.num_frames = (0, 0), 0, 0
        self._first: int | None = None
        self.place: int | None = None
        self.num_again = 0  # frames that are re-read on resume, so that a cut at the next frame can be detected
        if resumed is not None:
            times = resumed.scan.times
            self.num_again, self._first = min(_SEEN, len(times)), resumed.first
            self.times, self.place = times[: -self.num_again], times[-self.num_again]
            self.num_frames = resumed.num_frames - self.num_again

    def wanted(self, frames: Iterator[TimedImage]) -> Iterator[np.ndarray]:
        """Yield the frames between the requested start and end positions."""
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
        """Return the progress of the scan so far."""
        scan = Scan(self._size, scenes, list(self.times), self._last_duration)
        return PartOfScan(scan, self._first or 0, self.num_frames)


def _is_at(position: Position, number: int, seconds: Fraction) -> bool:
    """Return True if the frame with the given index and time is at or after ``position``."""
    if position.frame is not None:
        return number >= position.frame
    assert position.seconds is not None
    return seconds >= position.seconds
