"""Computes continuous packet and frame timestamps, even for files with timestamp discontinuities."""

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
_LONGEST_GAP = 10  # in seconds; a larger gap, or a backward step above the limit below, is a discontinuity
_LONGEST_STEP_BACK = Fraction(1, 10)

_DURATION = re.compile(r'(?P<hours>\d+):(?P<minutes>\d+):(?P<seconds>\d+(\.\d+)?)', re.ASCII)
_LOOK = 300  # if a file has real presentation timestamps, reordering shows within this many packets


def demux(container: InputContainer, streams: Sequence[Stream]) -> Iterator[Packet]:
    """Demux streams from the start of a file, removing timestamp discontinuities.

    In concatenated recordings (TS, VOB, MPG), the timestamps jump at each file boundary. This function removes the
    jumps, as ffmpeg does. Use it instead of ``container.demux`` when copying audio or subtitles, so that their
    timestamps stay in sync with the decoded video. Each stream ends with an empty flush packet.
    """
    if not is_joinable(container):
        yield from container.demux(streams)
        return
    clock, wanted = _Clock(), {stream.index for stream in streams}
    for packet in container.demux():  # all streams, because they share one timeline
        clock.set(packet)
        if packet.stream.index in wanted:  # packet.stream_index is 0 for flush packets
            yield packet


def is_joinable(container: InputContainer) -> bool:
    """Return True if the container format allows joining files by concatenating their bytes."""
    return container.format.name in _JOINABLE


class _Place(NamedTuple):
    """The timeline position of one stream during demuxing."""

    part: int
    last: Fraction | float  # the start time of the last packet in seconds; minus infinity before the first packet
    following: Fraction  # the expected start time of the next packet


class _Clock:
    """Removes discontinuities from packet timestamps in files made by concatenating recordings.

    Detection follows ffmpeg's ``ts_discontinuity_detect`` (fftools/ffmpeg_demux.c). Each stream is tracked separately,
    because packets from two consecutive recordings are interleaved near their boundary.
    """

    def __init__(self) -> None:
        self._shifts = [Fraction(0)]  # the timestamp offset in seconds for each part of the recording
        self._places: dict[int, _Place] = {}
        self._last: Fraction | None = None  # the start time of the last audio or video packet

    def set(self, packet: Packet) -> None:
        """Adjust a packet's timestamps in place to remove discontinuities. Packets must be passed in order."""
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
        """Return the index of the recording that contains a packet, for files made by concatenating recordings."""
        parts = range(place.part, len(self._shifts))
        part = min(parts, key=lambda each: abs(read - self._shifts[each] - place.following))
        time = read - self._shifts[part]
        if packet.stream.type not in ('video', 'audio'):
            return part
        if time + _LONGEST_STEP_BACK < place.last or abs(time - place.following) > _LONGEST_GAP:
            self._shifts.append(read - place.following)
            return len(self._shifts) - 1
        if part != place.part and packet.stream.type == 'video' and time < place.following:
            self._shifts[part] = read - place.following  # a frame must not start before the previous frame ends
        return part


class GivenTimes:
    """Reads frame timestamps from the file, and repairs missing or non-increasing values.

    Args:
        is_exact: Whether every frame has a stored timestamp, so that none has to be inferred from earlier frames.
        last: The timestamp of the previous frame, or None at the start of the video.
    """

    def __init__(self, *, is_exact: bool = True, last: int | None = None) -> None:
        self.is_exact = is_exact
        self._last = last

    def mark(self, packet: Packet) -> None:
        """Do nothing. This method exists for compatibility with ``PacketTimes``."""

    def next(self, frame: VideoFrame) -> int:
        """Return the timestamp in ticks of the next decoded frame. Timestamps are strictly increasing."""
        if self._last is None:
            self._last = frame.pts or 0
        elif frame.pts is None:
            self._last += max(frame.duration or 0, 1)
        else:
            self._last = max(frame.pts, self._last + 1)
        return self._last


class PacketTimes:
    """Reconstructs frame timestamps for formats that store only decoding timestamps, such as AVI.

    Packet timestamps are assigned to the decoded frames in presentation order. The decoder tags each frame with the
    timestamp of its most recent input packet, so the decoder delay (in packets) is measured on the first frame and
    compensated for.

    Args:
        by_pts: Whether the packet timestamps are stored in PTS instead of DTS.
    """

    is_exact = False

    def __init__(self, *, by_pts: bool) -> None:
        self._by_pts = by_pts
        self._given: GivenTimes | None = None
        self._places: list[int] = []
        self._late = self._index = -1
        self._last: int | None = None

    def mark(self, packet: Packet) -> None:
        """Record the timestamp of a packet before it is decoded."""
        if not packet.size or self._given is not None:
            return
        place, least = packet.pts if self._by_pts else packet.dts, self._places[-1] + 1 if self._places else None
        if place is None:
            place = least or 0
        elif least is not None and place < least:
            if self._by_pts:  # the file has real presentation timestamps, which its first packets did not reveal
                self._given = GivenTimes(last=self._last)
                return
            place = least
        self._places.append(place)
        packet.pts = packet.dts = place

    def next(self, frame: VideoFrame) -> int:
        """Return the timestamp in ticks of the next decoded frame."""
        if self._given is not None:
            return self._given.next(frame)
        if self._late < 0:
            self._late = self._find(frame.dts) - self._find(frame.pts)
        # While the decoder is flushed at the end, there are no more input packets.
        index = self._index + 1 if frame.dts is None else self._find(frame.dts) - self._late
        self._index = max(index, self._index + 1)
        beyond = max(self._index - len(self._places) + 1, 0)
        self._last = self._places[self._index - beyond] + beyond
        return self._last

    def _find(self, place: int | None) -> int:
        return len(self._places) - 1 if place is None else bisect_left(self._places, place)


FrameTimes = GivenTimes | PacketTimes


def read_packets(container: InputContainer, stream: VideoStream) -> tuple[Iterator[Packet], FrameTimes]:
    """Return an iterator over all packets of a video stream, and an object that computes their frame timestamps.

    ``container`` must be positioned before its first packet. A file may store presentation or decoding timestamps.
    """
    packets = demux(container, [stream])
    if container.format.name in ('avi', 'asf'):
        return packets, PacketTimes(by_pts=False)
    if not stream.codec_context.has_b_frames:
        return packets, GivenTimes()
    if 'matroska' in container.format.name and stream.codec_tag.strip('\0'):  # stored in AVI compatibility mode
        return packets, PacketTimes(by_pts=False)
    seen: list[Packet] = []
    with suppress(av.FFmpegError):  # raised at the end of a corrupt file
        for packet in islice(packets, _LOOK):
            seen.append(packet)
            last = seen[-2] if len(seen) > 1 else packet
            if packet.size and (packet.pts is None or (last.pts is not None and packet.pts < last.pts)):
                return chain(seen, packets), GivenTimes(is_exact=packet.pts is not None)
    return chain(seen, packets), PacketTimes(by_pts=True)


def can_seek(container: InputContainer, stream: VideoStream, times: FrameTimes, *, nearby: bool = False) -> bool:
    """Return True if seeking yields the same frames and timestamps as decoding from the beginning.

    This is not the case for files that seek by byte offset or decoding time, have timestamp discontinuities, or store
    their palette only once. With ``nearby``, the timestamps do not have to match.
    """
    is_exact = times.is_exact and any(name in container.format.name for name in ('mp4', 'matroska'))
    return (is_exact or nearby) and stream.codec_context.pix_fmt != 'pal8'


def last_duration(container: InputContainer, stream: VideoStream, frame: VideoFrame, pts: int) -> int:
    """Return the duration of the last frame of a video in ticks, or 0 if the file does not specify it.

    Packet durations are unreliable here: in MP4 they refer to decoding order, and in Matroska they are often missing.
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
