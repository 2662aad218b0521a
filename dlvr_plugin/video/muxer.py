"""One file of restored video and streams of its source: written packet by packet, and read back."""

import heapq
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from fractions import Fraction
from itertools import chain, islice
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO, NamedTuple

import av
from av.container import InputContainer, OutputContainer
from av.packet import Packet
from av.stream import Stream
from av.video.stream import VideoStream

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.video.probe import VideoInfo, open_video
from dlvr_plugin.video.streams import (
    KeptStream,
    Way,
    copy_metadata,
    copy_stream_facts,
    is_picture,
)
from dlvr_plugin.video.timestamps import demux

if TYPE_CHECKING:
    from av.container.core import Chapter

MUXERS = {'.mp4': 'mp4', '.m4v': 'mp4', '.mov': 'mov', '.mkv': 'matroska', '.webm': 'webm'}
_FILL = {1: (1, 1), 5: (5, 6), 6: (6, 6), 7: (7, 7), 9: (9, 1)}  # primaries and transfer that belong to a matrix
_UNSPECIFIED = 2
_TS_DISCONT = 0x0200  # AVFMT_TS_DISCONT, of formats that are cut out of what is broadcast
_LATE = Fraction(1)  # seconds after 0 at which no file begins whose clock is its own
_ROUNDING = Fraction(1, 500)  # seconds, of containers that count in milliseconds
_SAMPLE_PACKETS, _SAMPLE_LOOK = 8, 3000  # of each stream, and of all together, where a file is only tried


class Cut(NamedTuple):
    """What of a source is joined, in seconds of its clock."""

    # What lies before is left out, and this becomes the time 0. None: all is kept, and times stay, but for clocks that
    # begin anywhere, as those of television and DVDs do.
    begin: Fraction | None = None
    end: Fraction | None = None  # what begins then or later is left out; None: nothing is

    @property
    def shift(self) -> Fraction:
        """By how much all becomes earlier."""
        return self.begin or Fraction(0)

    def keeps(self, time: Fraction) -> bool:
        """Tell whether what begins at a time is kept."""
        return (self.begin is None or time >= self.begin) and (self.end is None or time < self.end)


@dataclass(frozen=True)
class Contents:
    """What a file is made of."""

    segments: Sequence[Path]  # of ``VideoWriter`` for the same source, size and encoding, in the order of frames
    info: VideoInfo
    cut: Cut
    last_duration: int = 0  # how long the last frame is shown, in ticks of the source; 0 for as long as most
    mark: str = ''  # what the file names as the encoder of its video


class Written(NamedTuple):
    """What a file must hold when it is read."""

    streams: Counter[str]  # how many streams with packets, by type and name; attachments and covers count as 'extra'
    frames: int  # packets of its video
    seconds: Fraction  # from the first frame to the last one


def write_file(
    file: BinaryIO | Path, suffix: str, contents: Contents, ways: Mapping[int, Way], *, is_sample: bool = False
) -> Written:
    """Write an empty file, whose suffix names the container, with streams of the source that go with the video.

    A sample has a few packets of each of them only.

    Raises:
        DataError: A segment is empty, or they overlap. OSError: The file cannot be written. FFmpegError, ValueError:
            The container cannot hold a stream.
    """
    info, cut, most = contents.info, contents.cut, _SAMPLE_PACKETS if is_sample else None
    with ExitStack() as stack:
        source, source_video = stack.enter_context(open_video(info.path))
        # A clock of the container in whole milliseconds would move the beginning of a stream.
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


def check_file(file: BinaryIO | Path, written: Written) -> None:
    """Read a file through, and demand what was written; its first and last frames are decoded.

    Raises:
        ValueError: It holds something else, with what lacks in words. FFmpegError: It cannot be read.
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
            raise ValueError(f'it lacks {", ".join(missing)}')
        if len(shown) != written.frames:
            raise ValueError(f'it has {len(shown)} frames instead of {written.frames}')
        assert video.time_base is not None
        if abs((max(shown) - min(shown)) * video.time_base - written.seconds) > _ROUNDING:
            raise ValueError('its frames have other times')
        for time in (min(shown), max(shown)):
            container.seek(time, stream=video)
            if not any(frame.pts == time for frame in container.decode(video)):
                raise ValueError(f'its frame at {float(time * video.time_base):.3f} s cannot be decoded')


def _name(stream: Stream) -> str:
    """Return by what a stream is known in the file that is written and in the one that is read."""
    if stream.type == 'attachment' or is_picture(stream):
        return 'extra'
    return f'{stream.type} {getattr(stream, "name", None)}' if stream.type == 'data' else stream.type


def _begin(source: InputContainer, info: VideoInfo) -> Fraction:
    """Return which time of a source becomes 0: its own 0, but for clocks that begin anywhere.

    There it is the first picture, as players of MP4 leave out what sounds a moment before; a longer beginning without
    pictures is kept.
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
    if target.format.name in ('mp4', 'mov'):  # which say nothing of colours unless they know all three
        for name, number in zip(('color_primaries', 'color_trc'), _FILL.get(colors['colorspace'], ()), strict=False):
            colors[name] = number if colors[name] == _UNSPECIFIED else colors[name]
        if template.codec_context.codec.canonical_name == 'hevc':
            stream.codec_context.codec_tag = 'hvc1'  # players of Apple take no other
    for name, number in colors.items():
        setattr(stream.codec_context, name, number)
    stream.set_display_matrix(info.display_matrix)
    copy_stream_facts(source, stream)
    return stream


def _chapters_in(source: InputContainer, cut: Cut, shift: Fraction) -> Iterator['Chapter']:
    """Return the chapters of a part, those at its ends shortened."""
    for chapter in source.chapters():
        clock = chapter['time_base'] or Fraction(1)
        start, end = chapter['start'] * clock, chapter['end'] * clock
        start = start if cut.begin is None else max(start, cut.begin)
        end = end if cut.end is None else min(end, cut.end)
        if start < end:
            chapter['start'], chapter['end'] = (round((time - shift) / clock) for time in (start, end))
            yield chapter


class _Times:
    """Timestamps of all packets of the segments, in the order of showing.

    Each encoder made times of decoding for its own segment. Where segments meet, those would not rise, so all are made
    anew: the times of showing in order, earlier by as many frames as a packet comes before its turn.
    """

    def __init__(self, contents: Contents, most: int | None) -> None:
        coded: list[int] = []
        for path in contents.segments:
            own = [_pts(packet, contents.info) for packet in _segment_packets(path, most)]
            if not own:
                raise DataError(f'{path} holds no frame. Restore this segment again.')
            if coded and min(own) <= max(coded):
                raise DataError(f'{path} begins before the segment in front of it has ended. Restore it again.')
            coded += own
        self._shown = sorted(coded)
        places = {pts: index for index, pts in enumerate(self._shown)}
        self._early = max(index - places[pts] for index, pts in enumerate(coded))
        self._places = places
        gaps = sorted(after - before for before, after in zip(self._shown, self._shown[1:], strict=False))
        self._usual = gaps[len(gaps) // 2] if gaps else 1
        self._last = contents.last_duration or self._usual
        self._coded_last = coded[-1]
        self.number = len(coded)
        self.seconds = (self._shown[-1] - self._shown[0]) * contents.info.time_base

    def dts(self, index: int) -> int:
        """Return when the packet of a number is decoded."""
        if index >= self._early:
            return self._shown[index - self._early]
        return self._shown[0] - (self._early - index) * self._usual

    def duration(self, pts: int) -> int:
        """Return how long the frame of a timestamp is shown.

        Where a frame is coded after the last one that is shown, it gets what lacks to the end: MP4 knows the end only
        by the sum of what it has in the order of decoding.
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
    """Return the timestamp of a segment's packet on the clock of the source."""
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


def _kept_packets(
    source: InputContainer, kept: Mapping[int, KeptStream], cut: Cut, shift: Fraction, *, is_sample: bool
) -> Iterator[tuple[float, Packet]]:
    last = float('-inf')
    begun: Counter[int] = Counter()  # packets of streams that can be decoded from their first packet of the part on
    streams = [source.streams[index] for index, each in kept.items() if each.has_packets]
    for number, packet in enumerate(demux(source, streams) if streams else ()):
        if is_sample and (number > _SAMPLE_LOOK or all(begun[each.index] >= _SAMPLE_PACKETS for each in streams)):
            break
        index, clock = packet.stream.index, packet.time_base
        if is_picture(packet.stream) and packet.size:
            packet.pts = packet.dts = 0
            begun[index] = _SAMPLE_PACKETS
        else:
            time = packet.dts if packet.pts is None else packet.pts
            if time is None:  # the end of a stream
                continue
            if not cut.keeps(time * clock) or not (packet.is_keyframe or begun[index]):
                continue
            begun[index] += 1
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
