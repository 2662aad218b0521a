"""The timestamps of packets and frames, on one time line even if the timestamps in the file jump."""

import re
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from contextlib import suppress
from fractions import Fraction
from itertools import chain, islice
from typing import NamedTuple

import av
from av.container import InputContainer
from av.packet import Packet
from av.stream import Stream
from av.video.frame import VideoFrame
from av.video.stream import VideoStream

_JOINABLE = ('mpegts', 'mpeg', 'ogg')
_LONGEST_GAP = 10  # seconds; a clock that goes further ahead, or back by more than the next, has jumped
_LONGEST_STEP_BACK = Fraction(1, 10)

_DURATION = re.compile(r'(?P<hours>\d+):(?P<minutes>\d+):(?P<seconds>\d+(\.\d+)?)', re.ASCII)
_LOOK = 300  # packets among which one has to come before its turn if the file says when frames are shown


def demux(container: InputContainer, streams: Sequence[Stream]) -> Iterator[Packet]:
    """Demux streams of a file from its beginning, on one clock, with an empty packet for each at the end.

    Where parts of a recording were joined (TS, VOB, MPG), the file's clock jumps; here it goes on as if it did not, as
    ffmpeg has it. Frames are read so. Whoever copies sound or subtitles beside them takes this in place of
    ``container.demux``: then pts and dts of all streams stay in time, whichever streams are asked for.
    """
    if not is_joinable(container):
        yield from container.demux(streams)
        return
    clock, wanted = _Clock(), {stream.index for stream in streams}
    for packet in container.demux():  # all, as the clock is that of all
        clock.set(packet)
        if packet.stream.index in wanted:  # that of the packet itself is 0 at the end
            yield packet


def is_joinable(container: InputContainer) -> bool:
    """Tell whether a file is of a format whose files can be joined by putting one behind the other."""
    return container.format.name in _JOINABLE


class _Place(NamedTuple):
    """Where a stream stands."""

    part: int
    last: Fraction | float  # when its last packet begins, in seconds; minus infinity for none
    following: Fraction  # when the next one should begin


class _Clock:
    """Takes jumps out of the times of packets.

    A jump is what it is for ffmpeg (``ts_discontinuity_detect`` in fftools/ffmpeg_demux.c). But as packets of two parts
    are interleaved where these meet, each stream goes from part to part by itself.
    """

    def __init__(self) -> None:
        self._shifts = [Fraction(0)]  # seconds by which the file's clock is late, for each part of the recording
        self._places: dict[int, _Place] = {}
        self._last: Fraction | None = None  # when the last packet of sound or video begins

    def set(self, packet: Packet) -> None:
        """Set the times of the next packet of the file."""
        ticks, tick = packet.pts if packet.dts is None else packet.dts, packet.time_base
        if ticks is None:
            return
        read, index = ticks * tick, packet.stream.index
        place = self._places.get(index) or _Place(0, float('-inf'), read if self._last is None else self._last)
        part = self._find_part(packet, read, place)
        time = read - self._shifts[part]
        if packet.stream.type == 'audio' and time <= place.last:  # parts may overlap a little, but packets must not
            time = Fraction(place.last) + tick
        if packet.stream.type in ('video', 'audio'):
            self._last, self._places[index] = time, _Place(part, time, time + (packet.duration or 0) * tick)
        late = round((read - time) / tick)
        packet.dts = None if packet.dts is None else packet.dts - late
        packet.pts = None if packet.pts is None else packet.pts - late

    def _find_part(self, packet: Packet, read: Fraction, place: _Place) -> int:
        """Return the part that a packet belongs to."""
        parts = range(place.part, len(self._shifts))
        part = min(parts, key=lambda each: abs(read - self._shifts[each] - place.following))
        time = read - self._shifts[part]
        if packet.stream.type not in ('video', 'audio'):
            return part
        if time + _LONGEST_STEP_BACK < place.last or abs(time - place.following) > _LONGEST_GAP:
            self._shifts.append(read - place.following)
            return len(self._shifts) - 1
        if part != place.part and packet.stream.type == 'video' and time < place.following:
            self._shifts[part] = read - place.following  # no frame begins before the one in front of it has ended
        return part


class GivenTimes:
    """The times that the file gives frames; without one, or not after the frame before, the next that there can be.

    Args:
        is_exact: Whether the file says it, so that the time of a frame does not depend on the frames before.
        last: When the last frame was shown, None for none.
    """

    def __init__(self, *, is_exact: bool = True, last: int | None = None) -> None:
        self.is_exact = is_exact
        self._last = last

    def mark(self, packet: Packet) -> None:
        """Take note of a packet before it is decoded: here of nothing."""

    def next(self, frame: VideoFrame) -> int:
        """Return in ticks when the next frame that comes out of the decoder is shown: after the one before."""
        if self._last is None:
            self._last = frame.pts or 0
        elif frame.pts is None:
            self._last += max(frame.duration or 0, 1)
        else:
            self._last = max(frame.pts, self._last + 1)
        return self._last


class PacketTimes:
    """The times of packets, which frames take in the order in which they are shown.

    For files that say when packets are decoded, not when frames are shown, such as AVI. A frame comes out of the
    decoder with the time of the packet that went in last; by how many packets it is late, the first one tells.

    Args:
        by_pts: Whether packets have their times in pts, not in dts.
    """

    is_exact = False

    def __init__(self, *, by_pts: bool) -> None:
        self._by_pts = by_pts
        self._given: GivenTimes | None = None
        self._places: list[int] = []
        self._late = self._index = -1
        self._last: int | None = None

    def mark(self, packet: Packet) -> None:
        """Take note of the time of a packet."""
        if not packet.size or self._given is not None:
            return
        place, least = packet.pts if self._by_pts else packet.dts, self._places[-1] + 1 if self._places else None
        if place is None:
            place = least or 0
        elif least is not None and place < least:
            if self._by_pts:  # the file does say when frames are shown, which its first packets did not tell
                self._given = GivenTimes(last=self._last)
                return
            place = least
        self._places.append(place)
        packet.pts = packet.dts = place

    def next(self, frame: VideoFrame) -> int:
        """Return when the next frame is shown, see ``GivenTimes``."""
        if self._given is not None:
            return self._given.next(frame)
        if self._late < 0:
            self._late = self._find(frame.dts) - self._find(frame.pts)
        # At the end, no packet goes in any more.
        index = self._index + 1 if frame.dts is None else self._find(frame.dts) - self._late
        self._index = max(index, self._index + 1)
        beyond = max(self._index - len(self._places) + 1, 0)
        self._last = self._places[self._index - beyond] + beyond
        return self._last

    def _find(self, place: int | None) -> int:
        return len(self._places) - 1 if place is None else bisect_left(self._places, place)


FrameTimes = GivenTimes | PacketTimes


def read_packets(
    container: InputContainer, stream: VideoStream, *, old_times: bool = False
) -> tuple[Iterator[Packet], FrameTimes]:
    """Return the packets of a video, from the first one on, and what tells when their frames are shown.

    Args:
        container: The file, of which nothing was demuxed yet.
        stream: Its video.
        old_times: Whether frames are to have the times that older versions found, to go on with what these began. They
            are others where a recording was joined, and where a file says when packets are decoded.
    """
    if old_times:
        packets, times = _find_times(container, stream, container.demux(stream))
        return packets, times if times.is_exact else GivenTimes(is_exact=False)
    return _find_times(container, stream, demux(container, [stream]))


def _find_times(
    container: InputContainer, stream: VideoStream, packets: Iterator[Packet]
) -> tuple[Iterator[Packet], FrameTimes]:
    """Find out what a file says of times; return all of the packets, too."""
    if container.format.name in ('avi', 'asf'):
        return packets, PacketTimes(by_pts=False)
    if not stream.codec_context.has_b_frames:
        return packets, GivenTimes()
    if 'matroska' in container.format.name and stream.codec_tag.strip('\0'):  # kept as in an AVI
        return packets, PacketTimes(by_pts=False)
    seen: list[Packet] = []
    with suppress(av.FFmpegError):  # where a file ends that is damaged
        for packet in islice(packets, _LOOK):
            seen.append(packet)
            last = seen[-2] if len(seen) > 1 else packet
            if packet.size and (packet.pts is None or (last.pts is not None and packet.pts < last.pts)):
                return chain(seen, packets), GivenTimes(is_exact=packet.pts is not None)
    return chain(seen, packets), PacketTimes(by_pts=True)


def can_seek(container: InputContainer, stream: VideoStream, times: FrameTimes, *, nearby: bool = False) -> bool:
    """Tell whether frames that follow a seek are those of a reading from the beginning, at the same times.

    Other files are sought by their size or by times of decoding, have a clock that jumps, or give palettes only once.
    With ``nearby``, frames need not be at the same times.
    """
    is_exact = times.is_exact and any(name in container.format.name for name in ('mp4', 'matroska'))
    return (is_exact or nearby) and stream.codec_context.pix_fmt != 'pal8'


def last_duration(container: InputContainer, stream: VideoStream, frame: VideoFrame, pts: int) -> int:
    """Return for how many ticks the last frame of a video is shown, 0 if the file does not say.

    Packets of MP4 say how long it takes until the next one is decoded, those of Matroska often nothing.
    """
    duration, tick = frame.duration or 0, stream.time_base
    assert tick is not None
    if 'mp4' in container.format.name and stream.duration:
        return max((stream.start_time or 0) + stream.duration - pts, 0) or duration
    if 'matroska' in container.format.name and (match := _DURATION.fullmatch(stream.metadata.get('DURATION', ''))):
        seconds = 3600 * int(match['hours']) + 60 * int(match['minutes']) + Fraction(match['seconds'])
        end = int(min(seconds, Fraction(container.duration or 0, av.time_base)) / tick)
        return max(duration, end - pts)
    return duration
