"""Runs FFmpeg's field filters such that each result depends only on the neighboring frames, which allows seeking."""

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from fractions import Fraction
from itertools import chain
from typing import NamedTuple

import av
import numpy as np
from av.filter import Graph
from av.video.frame import VideoFrame
from av.video.plane import VideoPlane

from dlvr_plugin.data.video.color import in_format
from dlvr_plugin.data.video.reading import FieldOrder

_MATCHABLE = ('yuv420p', 'yuv422p', 'yuv444p', 'yuv411p', 'yuv410p')  # the pixel formats that fieldmatch can analyze


class Timed(NamedTuple):
    """A frame with its timestamp and duration, in ticks."""

    frame: VideoFrame
    pts: int
    duration: int


def deinterlace_fields(frames: Iterable[Timed], order: FieldOrder | None) -> Iterator[tuple[Timed, list[VideoFrame]]]:
    """Yield each frame with two full frames, which are interpolated from its first and its second field.

    Without ``order``, the field order comes from the frame flags.
    """
    # With deint=interlaced, bwdif treats the first flagged frame differently, however long ago the graph started.
    return run_filter(frames, 'bwdif', f'mode=send_field:deint=all:parity={order or "auto"}', outputs=2)


def match_fields(frames: Iterable[Timed], order: FieldOrder | None) -> Iterator[tuple[Timed, VideoFrame | None]]:
    """Yield each frame with a frame that is woven from matching fields, or with None if every match is combed."""
    originals: deque[tuple[VideoFrame, VideoFrame]] = deque(maxlen=3)  # the latest frames, each with its 8-bit version

    def analyzed() -> Iterator[Timed]:
        for each in frames:
            is_matchable = each.frame.format.name in _MATCHABLE
            originals.append((each.frame, each.frame if is_matchable else in_format(each.frame, 'yuv422p')))
            yield each._replace(frame=originals[-1][1])

    for each, (woven,) in run_filter(analyzed(), 'fieldmatch', f'order={order or "auto"}:combmatch=full', outputs=1):
        candidates = sorted(originals, key=lambda pair: pair[1] is not each.frame)  # the current frame wins a tie
        coded = each._replace(frame=candidates[0][0])
        if woven.interlaced_frame:
            yield coded, None
        else:
            yield coded, woven if coded.frame is each.frame else _weave_like(woven, candidates)


def _weave_like(woven: VideoFrame, candidates: Sequence[tuple[VideoFrame, VideoFrame]]) -> VideoFrame:
    """Repeat a match of 8-bit copies on the original frames, to preserve their bit depth and color format."""
    first = candidates[0][0].format
    name = 'gbrap' if first.name == 'pal8' or (first.is_rgb and first.components[0].bits <= 8) else first.name
    result = VideoFrame(woven.width, woven.height, name)  # gbrap avoids palettes and bottom-up rows
    luma = _rows(woven.planes[0])[:, : woven.width]
    for rows in (slice(0, None, 2), slice(1, None, 2)):
        frame, _ = min(
            candidates, key=lambda pair: np.count_nonzero(_rows(pair[1].planes[0])[rows, : woven.width] != luma[rows])
        )
        for target, source in zip(result.planes, in_format(frame, name).planes, strict=True):
            length = min(target.line_size, source.line_size)
            _rows(target)[rows, :length] = _rows(source)[rows, :length]
    return result


def _rows(plane: VideoPlane) -> np.ndarray:
    return np.frombuffer(memoryview(plane), np.uint8).reshape(-1, plane.line_size)


def run_filter(
    frames: Iterable[Timed], name: str, options: str, *, outputs: int
) -> Iterator[tuple[Timed, list[VideoFrame]]]:
    """Apply a filter to frames of one size, and yield each input with its ``outputs`` results."""
    frames = iter(frames)
    first = next(frames, None)
    if first is None:
        return
    graph, tick, form = Graph(), Fraction(1, 25), first.frame.format
    graph.threads = 1
    source = graph.add_buffer(width=first.frame.width, height=first.frame.height, format=form, time_base=tick)
    graph.link_nodes(source, graph.add(name, options), graph.add('buffersink')).configure()
    waiting: deque[Timed] = deque()
    made: list[VideoFrame] = []
    for number, each in enumerate(chain([first], frames, [None])):
        frame = None
        if each is not None:
            waiting.append(each)
            frame = in_format(each.frame, form.name)
            frame.pts, frame.time_base = number, tick
        graph.vpush(frame)
        while True:
            try:
                made.append(graph.vpull())
            except (av.BlockingIOError, av.EOFError):
                break
            if len(made) == outputs:
                yield waiting.popleft(), made
                made = []
    assert not waiting
