"""Splits a video into segments, so that a job can be checkpointed, resumed and distributed across workers."""

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import NamedTuple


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
