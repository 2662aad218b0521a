"""Decodes video files from any timestamp, and reports truncated or corrupt data."""

from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass, field
from fractions import Fraction
from itertools import groupby
from os import SEEK_END
from pathlib import Path

import av
from av.container import InputContainer
from av.packet import Packet
from av.video.frame import VideoFrame
from av.video.stream import VideoStream

from dlvr_plugin.core.errors import DataError, InterlacedError
from dlvr_plugin.core.filesystem.regular_files import open_regular
from dlvr_plugin.data.video.field_filters import Timed, run_filter
from dlvr_plugin.data.video.probe import announced_frames, announced_rate, decoder_of, no_frame, open_video
from dlvr_plugin.data.video.reading import FieldOrder
from dlvr_plugin.data.video.timestamps import FrameTimes, GivenTimes, can_seek, is_joinable, last_duration, read_packets

_ROUNDING_SECONDS = Fraction(1, 5)  # audio can make the container duration exceed the video duration by this much
_LARGEST_REPEAT = 19  # the maximum bytes in an MPEG-4 packet that repeats a frame (MAX_NVOP_SIZE in libavcodec)

OnCut = Callable[[str], None]

_RUN_UPS = (1, 10)  # seconds to seek before the target, so that the target frame's reference frames are decoded
ALLOW_CUT = (
    'Use a complete copy of the file, or pass --allow-cut-videos to use the readable part (for a test dataset, set '
    'allow_cut_videos: true).'
)


@dataclass
class Progress:
    """The decoding progress of a video file."""

    is_whole: bool = True  # whether decoding started at the first frame, so that frame counts are meaningful
    num_read: int = 0
    num_early: int = 0  # frames that are displayed before the first packet's frame, left over from trimming
    last: int | None = None
    end: int = 0  # the end time of the last frame, according to its packet
    is_torn: bool = False  # whether the file ends in the middle of a packet
    # The timestamps of partially decoded frames and of packets that could not be decoded.
    damaged: list[int] = field(default_factory=list)


def find_end(path: Path, container: InputContainer, stream: VideoStream, done: Progress) -> str | None:
    """Check a decoded video for truncation. Return an error message if it is shorter than its header declares."""
    announced = announced_frames(container, stream)
    if not announced or (done.is_whole and done.num_read >= announced):
        return None
    if done.is_whole and stream.frames and 'mp4' in container.format.name:
        announced = _listed_frames(stream)
        is_short = done.num_read + done.num_early < announced
    else:
        is_short = _ends_early(path, container, stream, announced, done)
    if not is_short:
        return None
    assert done.last is not None
    found = f'{done.num_read} can be read' if done.is_whole else f'it ends at {seconds(stream, done.last)}'
    return f'{path} is truncated or corrupt: it declares {announced} frames, but {found}'


def _listed_frames(stream: VideoStream) -> int:
    """Return the number of displayed frames in an MP4 index, excluding frames that the edit list hides."""
    least = _LARGEST_REPEAT + 1 if stream.codec_context.name == 'mpeg4' else 1
    return sum(entry.size >= least and not entry.is_discard for entry in stream.index_entries)


def _ends_early(path: Path, container: InputContainer, stream: VideoStream, announced: int, done: Progress) -> bool:
    """Return True if the last decoded timestamp falls short of the duration in the file header.

    Timestamps are more reliable than frame counts for detecting truncation. Most containers store only a duration, so
    the expected frame count is wrong if the frame rate varies or the audio outlasts the video.
    """
    rate = announced_rate(stream)
    if not rate or done.is_torn:
        return True
    assert stream.time_base is not None
    is_avi = container.format.name == 'avi'  # an AVI header contains the frame count
    if is_avi and _has_index(path):
        return False
    duration = announced / rate if is_avi else Fraction(container.duration or 0, av.time_base)
    start = (stream.start_time or 0) * stream.time_base
    # In other formats, the duration starts either at 0 or at the first frame, and the file does not specify which.
    end = duration + (start if is_joinable(container) or start > duration else 0)
    end -= Fraction(1, 2) / rate if is_avi else max(Fraction(3, 2) / rate, _ROUNDING_SECONDS)
    return done.end * stream.time_base < end and not _has_packets_until(path, end)


def _has_index(path: Path) -> bool:
    """Return True if a single-part AVI file has an index chunk after its video data.

    The index is written last, so its presence means that any missing frames were dropped during capture rather than
    lost to truncation.
    """
    with open_regular(path) as file:
        length = file.seek(0, SEEK_END)
        file.seek(4)
        position, end = 12, 8 + int.from_bytes(file.read(4), 'little')
        while position < end <= length <= end + 1:
            file.seek(position)
            head = file.read(12)
            position += 8 + (int.from_bytes(head[4:8], 'little') + 1) // 2 * 2
            if head[8:] == b'movi':
                file.seek(position)
                return file.read(4) == b'idx1'
    return False


def _has_packets_until(path: Path, end: Fraction) -> bool:
    """Return True if any stream, such as audio or subtitles, lasts until ``end`` seconds."""
    with open_video(path) as (container, _):
        for packet in container.demux():
            time = packet.dts if packet.pts is None else packet.pts
            if time is not None and (time + (packet.duration or 0)) * packet.time_base >= end:
                return True
    return False


def describe_damage(path: Path, stream: VideoStream, done: Progress) -> str:
    """Return an error message describing the corrupt frames of a video. ``done.damaged`` must not be empty."""
    number = len(done.damaged)
    first = f'at {seconds(stream, done.damaged[0])}'
    if number == 1:
        return f'{path} is corrupt: the frame {first} cannot be fully decoded'
    return f'{path} is corrupt: {number} frames cannot be fully decoded, starting {first}'


def seconds(stream: VideoStream, pts: int) -> str:
    """Format a timestamp as seconds for use in log and error messages."""
    return f'{float(pts * (stream.time_base or 0)):.3f} s'


def decode_video(
    path: Path,
    *,
    start: int | None = None,
    deinterlace: bool = False,
    on_cut: OnCut | None = None,
    nearby: bool = False,
    field_order: FieldOrder | None = None,
    keep_fields: bool = False,
) -> Generator[tuple[VideoFrame, int], None, None]:
    """Decode a video file.

    Args:
        path: The video file.
        start: The timestamp of the first frame to yield, in ticks. None starts at the beginning of the file.
        deinterlace: Deinterlace interlaced frames instead of raising an error.
        on_cut: Called once after the last frame with a message about missing or corrupt frames. If None, such frames
            raise an error.
        nearby: Accept frames near ``start`` if an exact seek would require decoding from the beginning.
        field_order: With ``deinterlace``, deinterlace all frames in this order instead of following their flags.
            With 'progressive', all frames are yielded unchanged.
        keep_fields: Yield interlaced frames unchanged.

    Yields:
        Each frame, with its display duration set, and its timestamp. Timestamps are strictly increasing. Frames and
        timestamps do not depend on ``start``.

    Raises:
        DataError: The file cannot be opened or decoded, or is interlaced, corrupt or truncated.
    """
    with open_video(path) as (container, stream):
        done = Progress()
        decoded = _decode_from(path, container, stream, start, done, nearby=nearby)
        if field_order == 'progressive':
            whole = decoded
        elif deinterlace:
            whole = _deinterlace(decoded, field_order)
        else:
            whole = decoded if keep_fields else _progressive(path, stream, decoded)
        frames = _wanted_frames(path, container, stream, whole, start, done, on_cut)
        last: tuple[VideoFrame, int] | None = None
        try:
            for frame, pts in frames:
                if last is not None:
                    last[0].duration = pts - last[1]
                    yield last
                last = frame, pts
        except DataError:
            if last is not None:
                yield last
            raise
        if last is not None:
            last[0].duration = last_duration(container, stream, *last)
            yield last


def _wanted_frames(
    path: Path,
    container: InputContainer,
    stream: VideoStream,
    frames: Iterator[tuple[VideoFrame, int]],
    start: int | None,
    done: Progress,
    on_cut: OnCut | None,
) -> Iterator[tuple[VideoFrame, int]]:
    """Yield the frames from ``start`` onward, and report missing or corrupt frames."""
    for frame, pts in frames:
        if start is not None and pts < start:
            done.damaged.clear()  # skipped frames can depend on frames before the seek point
            continue
        if on_cut is None and done.damaged:
            raise DataError(f'{describe_damage(path, stream, done)}. {ALLOW_CUT}')
        yield frame, pts
    if done.last is None:
        raise no_frame(path)
    problem = find_end(path, container, stream, done)
    if not problem and done.damaged:
        problem = describe_damage(path, stream, done)
    if problem:
        if on_cut is None:
            raise DataError(f'{problem}. {ALLOW_CUT}')
        on_cut(problem)


def _decode_from(
    path: Path,
    container: InputContainer,
    stream: VideoStream,
    start: int | None,
    done: Progress,
    *,
    nearby: bool,
) -> Iterator[tuple[VideoFrame, int]]:
    """Yield frames from the beginning of the video, or from shortly before ``start`` if seeking is possible."""
    packets, times = read_packets(container, stream)
    if start is None or not can_seek(container, stream, times, nearby=nearby):
        done.is_whole = True
        yield from _decode(stream, packets, times, done)
        return
    assert stream.time_base is not None
    done.is_whole = False
    for run_up in _RUN_UPS:
        try:
            container.seek(start - int(run_up / stream.time_base), stream=stream)
        except av.FFmpegError:
            break
        frames = _decode(stream, container.demux(stream), GivenTimes(), done)
        first = next(frames, None)
        if first is not None and first[1] < start:
            yield first
            yield from frames
            return
    with open_video(path) as (again, same):
        yield from _decode_from(path, again, same, None, done, nearby=nearby)


def _decode(
    stream: VideoStream, packets: Iterator[Packet], times: FrameTimes, done: Progress
) -> Iterator[tuple[VideoFrame, int]]:
    decoder = decoder_of(stream)
    done.num_read, done.num_early, done.last, done.is_torn = 0, 0, None, False
    done.damaged.clear()
    first: int | None = None
    while True:
        try:
            packet = next(packets)
        except (StopIteration, av.FFmpegError):  # missing frames are detected later from the count and the timestamps
            return
        times.mark(packet)
        first = packet.pts if first is None else first
        if first is not None and packet.pts is not None and not packet.is_discard:
            done.num_early += int(packet.pts < first)
        done.is_torn = packet.is_corrupt or (done.is_torn and not packet.size)
        try:
            frames = decoder.decode(packet)
        except av.FFmpegError:
            if done.last is not None:  # a recording can start with frames whose reference frames are missing
                done.damaged.append(done.last if packet.pts is None else packet.pts)
            continue
        for frame in frames:
            done.num_read, done.last = done.num_read + 1, times.next(frame)
            done.end = done.last + (frame.duration or 0)
            if frame.is_corrupt:
                done.damaged.append(done.last)
            yield frame, done.last


def _progressive(
    path: Path, stream: VideoStream, frames: Iterator[tuple[VideoFrame, int]]
) -> Iterator[tuple[VideoFrame, int]]:
    """Yield the frames, and raise DataError at the first interlaced one."""
    for frame, pts in frames:
        if frame.interlaced_frame:
            raise interlaced_error(path, f'the frame at {seconds(stream, pts)} is flagged as two fields')
        yield frame, pts


def interlaced_error(path: Path, evidence: str) -> InterlacedError:
    """Create the exception to raise for interlaced video that would be read as whole frames."""
    return InterlacedError(
        f'{path} is interlaced: {evidence}. Pass --double-rate (one frame per field), --deinterlace (same frame rate), '
        '--inverse-telecine (film on NTSC DVDs), or --field-order progressive if moving edges show no combing. For a '
        'dataset in an option file, convert the video with dlvr data prepare and one of these flags.'
    )


def _deinterlace(
    frames: Iterator[tuple[VideoFrame, int]], order: FieldOrder | None
) -> Iterator[tuple[VideoFrame, int]]:
    """Deinterlace frames by interpolating the lines of the later field. Timestamps are unchanged."""
    selection = 'deint=interlaced' if order is None else f'deint=all:parity={order}'
    timed = (Timed(frame, pts, frame.duration or 0) for frame, pts in frames)
    # A filter would scale all frames to the size of its first, which would hide a change of the size from the reader.
    for _, part in groupby(timed, lambda each: (each.frame.height, each.frame.width)):
        for coded, (whole,) in run_filter(part, 'bwdif', f'mode=send_frame:{selection}', outputs=1):
            whole.duration = coded.duration
            yield whole, coded.pts
