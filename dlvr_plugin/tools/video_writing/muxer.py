"""Muxes restored video with the source's other streams, and verifies the output file."""

import heapq
import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from fractions import Fraction
from itertools import chain, islice, pairwise
from pathlib import Path
from statistics import median_high
from typing import IO, TYPE_CHECKING, NamedTuple

import av
from av.container import InputContainer, OutputContainer
from av.packet import Packet
from av.stream import Stream
from av.video.stream import VideoStream

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.video.probe import VideoInfo, open_video
from dlvr_plugin.data.video.timestamps import demux
from dlvr_plugin.tools.video_writing.streams import KeptStream, Way, copy_metadata, copy_stream_facts, is_picture

if TYPE_CHECKING:
    from av.container.core import Chapter

MUXERS = {'.mp4': 'mp4', '.m4v': 'mp4', '.mov': 'mov', '.mkv': 'matroska', '.webm': 'webm'}
_FILL = {1: (1, 1), 5: (5, 6), 6: (6, 6), 7: (7, 7), 9: (9, 1)}  # the default primaries and transfer per color matrix
_UNSPECIFIED = 2
_TS_DISCONT = 0x0200  # AVFMT_TS_DISCONT, set for broadcast formats whose timestamps can start anywhere
_LATE = Fraction(1)  # a file that starts this many seconds after 0 or later has an arbitrary time origin
_ROUNDING = Fraction(1, 500)  # the tolerance in seconds for containers with millisecond timestamps
_PRIMING = Fraction(1, 10)  # seconds of audio before the start that a decoder can need
_SAMPLE_PACKETS, _SAMPLE_LOOK = 8, 3000  # the packet limits for a test file: per stream, and in total


class Cut(NamedTuple):
    """The time range of the source to include in the output, in seconds on the source's timeline."""

    # Earlier content is dropped, and this time becomes 0. With None, everything is included and timestamps are
    # preserved, except for sources with an arbitrary time origin, such as TV recordings and DVDs.
    begin: Fraction | None = None
    end: Fraction | None = None  # content that starts at or after this time is dropped; None means no limit

    @property
    def shift(self) -> Fraction:
        """The offset in seconds that is subtracted from all timestamps."""
        return self.begin or Fraction(0)

    def keeps(self, time: Fraction) -> bool:
        """Return True if a timestamp in seconds is inside the range."""
        return (self.begin is None or time >= self.begin) and (self.end is None or time < self.end)


@dataclass(frozen=True)
class Contents:
    """The inputs from which an output file is assembled."""

    segments: Sequence[Path]  # in frame order, written by ``VideoWriter`` with the same source, size and encoding
    info: VideoInfo
    cut: Cut
    last_duration: int = 0  # the duration of the last frame in source ticks; 0 uses the median frame duration
    mark: str = ''  # the encoder tag of the video stream


class Written(NamedTuple):
    """The properties that an output file is expected to have when it is read back for verification."""

    streams: Counter[str]  # the number of non-empty streams by type and name; attachments and covers count as 'extra'
    frames: int  # the number of video packets
    seconds: Fraction  # the time from the first frame to the last frame


def write_file(
    file: IO[bytes] | Path, suffix: str, contents: Contents, ways: Mapping[int, Way], *, is_sample: bool = False
) -> Written:
    """Mux the video segments and the selected source streams into an empty file. ``suffix`` selects the container.

    With ``is_sample``, only the first few packets of each stream are written.

    Raises:
        DataError: A segment is empty, or segments overlap.
        OSError: The file cannot be written.
        FFmpegError: The container does not support a stream.
        ValueError: PyAV rejects a stream for this container.
    """
    info, cut, most = contents.info, contents.cut, _SAMPLE_PACKETS if is_sample else None
    with ExitStack() as stack:
        source, source_video = stack.enter_context(open_video(info.path))
        # The default millisecond timescale of the container would shift the start of a stream.
        options = {'movie_timescale': '90000'} if MUXERS[suffix] in ('mp4', 'mov') else {}
        if options and isinstance(file, Path):  # FFmpeg reopens the file by name to move the index to the front
            options['movflags'] = '+faststart'
        name = f'file:{file}' if isinstance(file, Path) else file
        target = stack.enter_context(av.open(name, 'w', format=MUXERS[suffix], container_options=options))
        template = stack.enter_context(av.open(f'file:{contents.segments[0]}'))
        video = _add_video(target, template.streams.video[0], source_video, info)
        if contents.mark:
            video.metadata['encoder'] = contents.mark
        kept = {index: KeptStream(target, source, source.streams[index], way) for index, way in ways.items()}
        copy_metadata(source, target)
        shift = cut.begin if cut.begin is not None else _begin(source, info)
        target.set_chapters(list(_chapters_in(source, cut, shift)))
        times = _Times(contents, most)
        found = Counter('extra' for each in kept.values() if not each.has_packets)
        packets = heapq.merge(
            _video_packets(contents, video, times, shift, most),
            _kept_packets(source, kept, cut, shift, is_sample=is_sample),
            key=lambda pair: pair[0],
        )
        with_packets: set[int] = set()
        for _, packet in packets:
            with_packets.add(packet.stream.index)
            target.mux_one(packet)
        found.update(_name(target.streams[index]) for index in with_packets)
        return Written(found, times.number, times.seconds)


def check_file(file: IO[bytes] | Path, written: Written) -> None:
    """Verify a written file by reading all its packets and decoding its first and last frames.

    Raises:
        ValueError: The contents differ from ``written``. The message describes the difference.
        FFmpegError: The file cannot be read.
    """
    name = f'file:{file}' if isinstance(file, Path) else file
    if not isinstance(file, Path):
        file.seek(0)
    with av.open(name, container_options={'ignore_editlist': '1'}) as container:
        video = container.streams.video[0]
        found: Counter[int] = Counter()
        shown: list[int] = []
        for packet in container.demux():
            if packet.size and packet.stream.index == video.index and packet.pts is not None:
                shown.append(packet.pts)
            found[packet.stream.index] += packet.size > 0
        streams = Counter(_name(each) for each in container.streams if found[each.index] or each.type == 'attachment')
        if missing := written.streams - streams:
            raise ValueError(f'missing streams ({", ".join(missing)})')
        if len(shown) != written.frames:
            raise ValueError(f'expected {written.frames} frames, found {len(shown)}')
        assert video.time_base is not None
        if abs((max(shown) - min(shown)) * video.time_base - written.seconds) > _ROUNDING:
            raise ValueError('the frame timestamps do not match the expected duration')
        for time in (min(shown), max(shown)):
            container.seek(time, stream=video)
            if not any(frame.pts == time for frame in container.decode(video)):
                raise ValueError(f'failed to decode the frame at {float(time * video.time_base):.3f} s')


def _name(stream: Stream) -> str:
    """Return a stream type label for matching streams when an output file is verified."""
    if stream.type == 'attachment' or is_picture(stream):
        return 'extra'
    return f'{stream.type} {getattr(stream, "name", None)}' if stream.type == 'data' else stream.type


def _begin(source: InputContainer, info: VideoInfo) -> Fraction:
    """Return the offset, in seconds, to subtract from source timestamps so that the output starts at zero.

    The offset is 0 for sources that already start near zero. For other sources, it is the timestamp of the first video
    frame, because MP4 players skip audio that starts slightly before the video. If another stream starts well before
    the video, the container's start time is used instead, so that no content is lost.
    """
    begin, picture = Fraction(source.start_time or 0, av.time_base), info.start * info.time_base
    if not source.format.flags & _TS_DISCONT and begin < _LATE:
        return Fraction(0)
    return picture if picture - begin < _LATE else begin


def _add_video(target: OutputContainer, template: Stream, source: VideoStream, info: VideoInfo) -> VideoStream:
    assert isinstance(template, VideoStream)
    stream = target.add_stream_from_template(template, opaque=True)
    stream.time_base = info.time_base
    stream.codec_context.framerate = info.frame_rate or Fraction(25)
    if info.sample_aspect_ratio:
        stream.codec_context.sample_aspect_ratio = info.sample_aspect_ratio
    colors = info.color_numbers
    if target.format.name in ('mp4', 'mov'):  # these containers write color tags only if all three are specified
        for name, number in zip(('color_primaries', 'color_trc'), _FILL.get(colors['colorspace'], ()), strict=False):
            colors[name] = number if colors[name] == _UNSPECIFIED else colors[name]
        if template.codec_context.codec.canonical_name == 'hevc':
            stream.codec_context.codec_tag = 'hvc1'  # Apple's players require this tag
    for name, number in colors.items():
        setattr(stream.codec_context, name, number)
    stream.set_display_matrix(info.display_matrix)
    copy_stream_facts(source, stream)
    for key in [key for key in stream.metadata if key.lower() == 'alpha_mode']:  # the restored frames are opaque
        del stream.metadata[key]
    return stream


def _chapters_in(source: InputContainer, cut: Cut, shift: Fraction) -> Iterator['Chapter']:
    """Yield the chapters that overlap a time range, clipped to that range."""
    for chapter in source.chapters():
        clock = chapter['time_base'] or Fraction(1)
        start, end = chapter['start'] * clock, chapter['end'] * clock
        start = start if cut.begin is None else max(start, cut.begin)
        end = end if cut.end is None else min(end, cut.end)
        if start < end:
            chapter['start'], chapter['end'] = (round((time - shift) / clock) for time in (start, end))
            yield chapter


class _Times:
    """The timestamps of all packets in the segments, in presentation order.

    Each segment was encoded separately, so the decoding timestamps (DTS) would not increase across segment boundaries.
    They are recomputed as the sorted presentation timestamps, shifted earlier by the maximum reordering delay.
    """

    def __init__(self, contents: Contents, most: int | None) -> None:
        coded: list[int] = []
        for path in contents.segments:
            own = [_pts(packet, contents.info) for packet in _segment_packets(path, most)]
            if not own:
                raise DataError(f'{path} contains no frames. Restore this segment again.')
            if coded and min(own) <= max(coded):
                raise DataError(f'{path} overlaps the previous segment. Restore this segment again.')
            coded += own
        self._shown = sorted(coded)
        self._places = {pts: index for index, pts in enumerate(self._shown)}
        self._early = max(index - self._places[pts] for index, pts in enumerate(coded))
        self._usual = median_high([after - before for before, after in pairwise(self._shown)] or [1])
        self._last = contents.last_duration or self._usual
        self._coded_last = coded[-1]
        self.number = len(coded)
        self.seconds = (self._shown[-1] - self._shown[0]) * contents.info.time_base

    def dts(self, index: int) -> int:
        """Return the decoding timestamp of the packet with the given index."""
        if index >= self._early:
            return self._shown[index - self._early]
        return self._shown[0] - (self._early - index) * self._usual

    def duration(self, pts: int) -> int:
        """Return the duration of the frame with presentation timestamp ``pts``.

        MP4 computes the total duration by summing packet durations in decoding order. If frame reordering means that
        the last decoded frame is not the last one displayed, its duration is extended to keep the total correct.
        """
        if pts == self._coded_last != self._shown[-1]:
            return max(1, self._shown[-1] + self._last - self._shown[0] - (self.dts(self.number - 1) - self.dts(0)))
        place = self._places[pts] + 1
        return self._shown[place] - pts if place < len(self._shown) else self._last


def _segment_packets(path: Path, most: int | None) -> Iterator[Packet]:
    with av.open(f'file:{path}') as container:
        packets = (packet for packet in container.demux(video=0) if packet.size and packet.pts is not None)
        yield from islice(packets, most)


def _pts(packet: Packet, info: VideoInfo) -> int:
    """Return the timestamp of a segment's packet on the source's timeline."""
    assert packet.pts is not None
    return info.start + int(packet.pts * packet.time_base / info.time_base)


def _video_packets(
    contents: Contents, video: VideoStream, times: _Times, shift: Fraction, most: int | None
) -> Iterator[tuple[float, Packet]]:
    info = contents.info
    ticks = round(shift / info.time_base)
    for index, packet in enumerate(chain.from_iterable(_segment_packets(path, most) for path in contents.segments)):
        pts = _pts(packet, info)
        packet.pts, packet.dts, packet.time_base = pts - ticks, times.dts(index) - ticks, info.time_base
        packet.duration = times.duration(pts)
        packet.stream = video
        yield float(packet.dts * info.time_base), packet


def _delay_subtitle(packet: Packet, cut: Cut) -> None:
    """Move a subtitle that is already on screen at the start of the cut to that start. Its end does not change."""
    if packet.stream.type == 'subtitle' and cut.begin is not None and packet.pts is not None and packet.duration:
        delay = math.ceil(cut.begin / packet.time_base) - packet.pts
        if 0 < delay < packet.duration:
            packet.pts = packet.dts = packet.pts + delay
            packet.duration -= delay


def _kept_packets(
    source: InputContainer, kept: Mapping[int, KeptStream], cut: Cut, shift: Fraction, *, is_sample: bool
) -> Iterator[tuple[float, Packet]]:
    last = float('-inf')
    counts: Counter[int] = Counter()  # packets per stream, counted from its first keyframe inside the cut
    streams = [source.streams[index] for index, each in kept.items() if each.has_packets]
    for number, packet in enumerate(demux(source, streams) if streams else ()):
        if is_sample and (number > _SAMPLE_LOOK or all(counts[each.index] >= _SAMPLE_PACKETS for each in streams)):
            break
        index, clock = packet.stream.index, packet.time_base
        if is_picture(packet.stream) and packet.size:
            packet.pts = packet.dts = 0
            counts[index] = _SAMPLE_PACKETS
        else:
            _delay_subtitle(packet, cut)
            time = packet.dts if packet.pts is None else packet.pts
            if time is None:  # the end of a stream
                continue
            if not cut.keeps(time * clock) or not (packet.is_keyframe or counts[index]):
                continue
            if packet.stream.type == 'audio' and packet.is_discard and not -_PRIMING <= time * clock < 0:
                continue  # an edit list hides it, but it would play in the new file
            counts[index] += 1
            ticks = round(shift / clock)
            packet.pts = None if packet.pts is None else packet.pts - ticks
            packet.dts = None if packet.dts is None else packet.dts - ticks
        for made in kept[index].packets(packet):
            time = made.pts if made.dts is None else made.dts
            last = last if time is None else max(last, float(time * made.time_base))
            yield last, made
    for each in kept.values():
        for made in each.end():
            yield last, made
