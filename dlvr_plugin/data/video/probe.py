"""Reads video metadata: frame size, time base, color space and display orientation."""

import re
import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import cache
from pathlib import Path
from typing import Any

import av
import av.logging
import numpy as np
from av.codec.context import Flags
from av.container import InputContainer
from av.packet import Packet
from av.sidedata.sidedata import Type as SideDataType
from av.video.codeccontext import VideoCodecContext
from av.video.frame import VideoFrame
from av.video.stream import VideoStream

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import check_regular
from dlvr_plugin.data.video.color import LUMA_WEIGHTS, find_chroma_location, may_be_transparent
from dlvr_plugin.data.video.timestamps import FrameTimes, can_seek, read_packets

_HD_LINES = 720
# FFmpeg's names for the code points of ITU-T H.273.
_MATRICES = {
    0: 'gbr', 1: 'bt709', 4: 'fcc', 5: 'bt470bg', 6: 'smpte170m', 7: 'smpte240m', 8: 'ycgco', 9: 'bt2020nc',
    10: 'bt2020c', 11: 'smpte2085', 12: 'chroma-derived-nc', 13: 'chroma-derived-c', 14: 'ictcp', 15: 'ipt-c2',
    16: 'ycgco-re', 17: 'ycgco-ro',
}  # fmt: skip
_TRANSFERS = {
    1: 'bt709', 4: 'gamma22', 5: 'gamma28', 6: 'smpte170m', 7: 'smpte240m', 8: 'linear', 9: 'log100', 10: 'log316',
    11: 'iec61966-2-4', 12: 'bt1361e', 13: 'iec61966-2-1', 14: 'bt2020-10', 15: 'bt2020-12', 16: 'smpte2084',
    17: 'smpte428', 18: 'arib-std-b67',
}  # fmt: skip
_PRIMARIES = {
    1: 'bt709', 4: 'bt470m', 5: 'bt470bg', 6: 'smpte170m', 7: 'smpte240m', 8: 'film', 9: 'bt2020', 10: 'smpte428',
    11: 'smpte431', 12: 'smpte432', 22: 'ebu3213',
}  # fmt: skip
UNKNOWN = 'unknown'
"""The value for a transfer function or primaries that the file does not specify."""

_HDR_TRANSFERS = ('smpte2084', 'arib-std-b67')
_UNSPECIFIED = 2  # as a matrix, transfer or primaries
_LIMITED_RANGE, _FULL_RANGE = 1, 2
_IDENTITY = (65536, 0, 0, 0, 65536, 0, 0, 0, 1 << 30)
_NO_CROP = (0, 0, 0, 0)
_ALPHA_DECODERS = {'vp8': 'libvpx', 'vp9': 'libvpx-vp9'}
_DEEPEST = 16
_PQ_PEAK = 10_000  # cd/m2

# Playlist formats are excluded regardless of the file extension, because they refer to other files or URLs.
_FORMATS = (
    'mov,matroska,avi,mpeg,mpegvideo,mpegts,asf,flv,yuv4mpegpipe,nut,ogg,ivf,obu,mxf,dv,h264,hevc,m4v,rm,wtv,gif,apng'
)
_MOST_FRAMES = 2**28  # about half a year of video; a larger declared count is a placeholder


@dataclass(frozen=True)
class VideoInfo:
    """The metadata of a video stream. Properties that the file does not specify are filled in with defaults."""

    path: Path
    size: tuple[int, int]  # the visible height and width, before rotation
    time_base: Fraction  # seconds per tick, the unit of timestamps
    start: int  # the timestamp of the first frame in ticks
    frame_rate: Fraction | None  # the average frames per second, None if unknown
    num_frames: int  # the declared frame count, which can be slightly off; 0 if unknown
    codec: str  # FFmpeg's name of the codec
    pixel_format: str  # FFmpeg's name of the pixel format
    bit_depth: int
    matrix: str  # FFmpeg's name of the matrix between Y'CbCr and R'G'B'; 'gbr' if the file stores R'G'B'
    transfer: str  # FFmpeg's name of the transfer characteristic, or 'unknown'
    primaries: str  # FFmpeg's name of the primaries, or 'unknown'
    is_full_range: bool
    chroma_location: str  # the chroma siting: 'left', 'center', 'topleft', 'top', 'bottomleft' or 'bottom'
    sample_aspect_ratio: Fraction  # the displayed width of a pixel divided by its height; 0 if unknown
    display_matrix: tuple[int, ...] | None  # FFmpeg's 3x3 display transformation; None for the identity
    crop: tuple[int, ...] = _NO_CROP  # the pixels that the container hides on the left, right, top and bottom
    has_alpha: bool = False  # whether the video has an alpha channel, or may have one
    can_seek: bool = True  # whether exact seeking is possible; otherwise, decoding always starts from the beginning
    peak_luminance: float = 0  # cd/m2 according to the HDR10 metadata, 0 if there is none

    @property
    def coded_size(self) -> tuple[int, int]:
        """The height and width of the decoded frames, including the edges that the container hides."""
        left, right, top, bottom = self.crop
        return self.size[0] + top + bottom, self.size[1] + left + right

    @property
    def is_hdr(self) -> bool:
        """Whether the video has an HDR transfer characteristic (PQ or HLG)."""
        return self.transfer in _HDR_TRANSFERS

    @property
    def color_numbers(self) -> dict[str, int]:
        """The ITU-T H.273 color tags for the restored video, by PyAV attribute name. RGB sources are tagged BT.709."""
        matrix = 'bt709' if self.matrix == 'gbr' else self.matrix
        is_full_range = self.is_full_range and self.matrix != 'gbr'
        return {
            'colorspace': _number_of(matrix, _MATRICES),
            'color_range': _FULL_RANGE if is_full_range else _LIMITED_RANGE,
            'color_primaries': _number_of(self.primaries, _PRIMARIES),
            'color_trc': _number_of(self.transfer, _TRANSFERS),
        }

    @property
    def frame_ticks(self) -> int:
        """The average duration of a frame in ticks, assuming 25 frames per second if the rate is unknown."""
        return max(1, round(1 / ((self.frame_rate or 25) * self.time_base)))

    @property
    def upright_size(self) -> tuple[int, int]:
        """The frame height and width after rotation, ignoring the pixel aspect ratio."""
        return self.size[::-1] if self.rotation % 180 else self.size

    @property
    def rotation(self) -> int:
        """The counterclockwise display rotation in degrees: 0, 90, 180 or 270."""
        if self.display_matrix is None:
            return 0
        angle = np.degrees(np.arctan2(-self.display_matrix[1], self.display_matrix[0]))
        return round(float(angle) / 90) * 90 % 360


def probe_video(path: str | Path, *, untagged: str | None = None) -> VideoInfo:
    """Read the metadata of a video file, decoding only its first frame.

    ``untagged`` is FFmpeg's name of the color matrix to assume if the file does not specify one. The default is BT.709
    for 720 or more lines, and BT.601 otherwise.

    Raises:
        DataError: The file cannot be opened, has no decodable frame, or uses an unsupported color format.
    """
    with open_video(path) as (container, stream):
        stream.thread_type = 'SLICE'  # one frame is enough
        crop = _read_crop(container, stream)
        packets, times = read_packets(container, stream)
        frame, start = _first_frame(Path(path), packets, times)
        info = _describe(Path(path), container, stream, frame, start, untagged)
        size = frame.height - crop[2] - crop[3], frame.width - crop[0] - crop[1]
        if min(size) < 1:
            raise DataError(f'{path} is corrupt: the crop in its container hides the whole frame.')
        return replace(info, size=size, crop=crop, can_seek=can_seek(container, stream, times))


@contextmanager
def open_video(path: str | Path) -> Iterator[tuple[InputContainer, VideoStream]]:
    """Open a video file and yield the container and its video stream. Cover art does not count as a video stream.

    Raises:
        DataError: The path is not a regular file, has an unknown format, or has no video stream.
    """
    check_regular(path)
    try:
        # The 'file:' prefix prevents FFmpeg from interpreting the name as a URL.
        container = av.open(
            f'file:{path}', container_options={'format_whitelist': _FORMATS}, metadata_errors='backslashreplace'
        )
    except (av.FFmpegError, OSError, ValueError) as error:
        raise DataError(
            f'{path} cannot be opened as a video: the file is corrupt or has an unknown format ({error_text(error)}).'
        ) from error
    with container:
        streams = [each for each in container.streams.video if not each.disposition & _COVER]
        stream = container.streams.best('video')
        stream = stream if stream in streams else next(iter(streams), None)
        if not isinstance(stream, VideoStream) or stream.codec_context is None:
            raise DataError(f'{path} cannot be opened as a video: no decodable video stream was found.')
        # Older versions of torchvision enable PyAV's log. A decoder thread that logs needs the GIL, which PyAV holds
        # while it frees the decoder and waits for that thread.
        av.logging.set_level(None)
        stream.thread_type = 'AUTO'
        # Otherwise, the decoder shows hidden columns on the left, to keep the rows aligned in memory.
        stream.codec_context.flags |= Flags.unaligned
        yield container, stream


_COVER = av.stream.Disposition.attached_pic


@contextmanager
def ffmpeg_log_level(level: int) -> Iterator[None]:
    """Enable FFmpeg's log temporarily, so that PyAV can capture it."""
    previous = av.logging.get_level()
    av.logging.set_level(level)
    av.logging.set_skip_repeated(False)  # an earlier call may have logged the same line
    try:
        yield
    finally:
        av.logging.set_level(previous)


def _read_crop(container: InputContainer, stream: VideoStream) -> tuple[int, ...]:
    """Return Matroska's pixel crop or the clean aperture of MP4 and MOV. PyAV exposes them only in a description."""
    with ffmpeg_log_level(av.logging.INFO):
        text = container.dumps_format()  # type: ignore[attr-defined]
    section = rf'^ +Stream #\d+:{stream.index}\b.*\n(?:(?! +Stream #).*\n)*?'
    found = re.search(section + r' +Frame [Cc]ropping: (\d+)/(\d+)/(\d+)/(\d+)', text, re.MULTILINE)
    return tuple(map(int, found.groups())) if found else _NO_CROP


def decoder_of(stream: VideoStream) -> VideoCodecContext:
    """Return a decoder for a stream. FFmpeg's own decoders for VP8 and VP9 ignore the alpha channel."""
    name = _ALPHA_DECODERS.get(stream.codec_context.codec.canonical_name) if _has_separate_alpha(stream) else None
    return stream.codec_context if name is None else av.Codec(name, 'r').create('video')


def announced_frames(container: InputContainer, stream: VideoStream) -> int:
    """Return the frame count from the file header, or 0 if the count is missing or implausible.

    Recordings that were not finalized can have a missing or placeholder count.
    """
    number = stream.frames
    if number <= 0:
        rate = announced_rate(stream)
        seconds = Fraction(container.duration or 0, av.time_base)
        if not seconds and stream.duration and stream.time_base:
            seconds = stream.duration * stream.time_base
        number = int(seconds * rate + Fraction(1, 2)) if rate and seconds > 0 else 0
    return number if 0 < number < _MOST_FRAMES else 0


def _average_rate(stream: VideoStream) -> Fraction | None:
    """Return the average frame rate, or None if it is unknown. Raw DV reports the inverse of its time base instead."""
    return None if stream.container.format.name == 'dv' else stream.average_rate


def announced_rate(stream: VideoStream) -> Fraction | None:
    """Return the frame rate that a file declares, or None if it is unknown."""
    return stream.guessed_rate or stream.average_rate or None


def error_text(error: Exception) -> str:
    """Return the message of an FFmpeg error, without the error number and file name."""
    return str(getattr(error, 'strerror', None) or error)


def _describe(
    path: Path, container: InputContainer, stream: VideoStream, frame: VideoFrame, start: int, untagged: str | None
) -> VideoInfo:
    """Build the ``VideoInfo`` from a stream and its first frame. Raise DataError for unsupported color formats."""
    depth = max(component.bits for component in frame.format.components)
    matrix, is_full_range = _matrix(path, frame, untagged), _is_full_range(stream, frame)
    has_alpha = _has_alpha(stream, frame)
    if depth > _DEEPEST or 'f' in frame.format.name.removesuffix('le').removeprefix('bayer')[-3:]:
        raise DataError(
            f'{path} uses the unsupported pixel format {frame.format.name}. Convert the video with ffmpeg first.'
        )
    location = find_chroma_location(frame)
    if location == 'center' and not _is_center_explicit(stream.codec_context.codec.canonical_name, frame.format.name):
        location = 'left'
    assert stream.time_base is not None
    return VideoInfo(
        path=path,
        size=(frame.height, frame.width),
        time_base=stream.time_base,
        start=start,
        frame_rate=_average_rate(stream) or announced_rate(stream),
        num_frames=announced_frames(container, stream),
        codec=stream.codec_context.codec.canonical_name,
        pixel_format=frame.format.name.replace('yuvj', 'yuv'),  # the range is stored separately
        bit_depth=depth,
        matrix=matrix,
        transfer=_TRANSFERS.get(frame.color_trc, UNKNOWN),
        primaries=_PRIMARIES.get(frame.color_primaries, UNKNOWN),
        is_full_range=is_full_range,
        chroma_location=location,
        sample_aspect_ratio=stream.sample_aspect_ratio or Fraction(0),
        display_matrix=_display_matrix(frame),
        has_alpha=has_alpha,
        peak_luminance=_peak_luminance(frame),
    )


def _first_frame(path: Path, packets: Iterator[Packet], times: FrameTimes) -> tuple[VideoFrame, int]:
    """Return the first decodable frame and its timestamp."""
    with suppress(av.FFmpegError, OSError):
        for packet in packets:
            times.mark(packet)
            try:
                frames = packet.decode()
            except av.FFmpegError:
                continue
            if frames:
                return frames[0], times.next(frames[0])
    raise no_frame(path)


def no_frame(path: Path) -> DataError:
    """Create the exception to raise for a video file that has no decodable frames."""
    return DataError(f'{path} has no decodable frames. The file may be truncated or corrupt, or use an unknown codec.')


def _matrix(path: Path, frame: VideoFrame, untagged: str | None) -> str:
    if frame.format.is_rgb or frame.format.name == 'pal8':
        return 'gbr'
    matrix = _MATRICES.get(frame.colorspace)
    if matrix is None or matrix == 'gbr':  # 'gbr' is not a valid tag for Y'CbCr
        return untagged or _assume_matrix(path, frame.height)
    if matrix not in LUMA_WEIGHTS:
        raise DataError(
            f'{path} uses the unsupported color matrix {matrix}. Use ffmpeg to convert the video to one of: '
            f'{", ".join(LUMA_WEIGHTS)}.'
        )
    return matrix


def _is_full_range(stream: VideoStream, frame: VideoFrame) -> bool:
    if frame.format.is_rgb or frame.format.name.startswith('yuvj') or frame.format.name == 'pal8':
        return True
    return (frame.color_range or stream.color_range) == _FULL_RANGE


def _has_separate_alpha(stream: VideoStream) -> bool:
    return any((key.lower(), value) == ('alpha_mode', '1') for key, value in stream.metadata.items())


def _has_alpha(stream: VideoStream, frame: VideoFrame) -> bool:
    return _has_separate_alpha(stream) or may_be_transparent(frame)


def _is_center_explicit(codec: str, pixel_format: str) -> bool:
    """Return True if a 'center' chroma location can be trusted for this codec, rather than being FFmpeg's default."""
    return codec in ('mjpeg', 'mpeg1video') or (codec in ('h264', 'hevc', 'vvc') and '420' in pixel_format)


def _display_matrix(frame: VideoFrame) -> tuple[int, ...] | None:
    all_side_data: Any = frame.side_data  # its type stubs are incomplete
    side_data = all_side_data.get(SideDataType.DISPLAYMATRIX)
    if side_data is None:
        return None
    matrix = tuple(int(number) for number in np.frombuffer(bytes(side_data), np.int32))
    return None if matrix == _IDENTITY else matrix


def _peak_luminance(frame: VideoFrame) -> float:
    """Return the peak luminance in cd/m2 from MaxCLL or the mastering display metadata, or 0 if both are missing.

    Source: ``ff_determine_signal_peak`` in libavfilter; the layouts are in libavutil/mastering_display_metadata.h.
    """
    side_data: Any = frame.side_data
    peak = 0.0
    if (light := side_data.get(SideDataType.CONTENT_LIGHT_LEVEL)) is not None:
        peak = struct.unpack_from('I', bytes(light))[0]
    if not peak and (display := side_data.get(SideDataType.MASTERING_DISPLAY_METADATA)) is not None:
        numerator, denominator, _, has_luminance = struct.unpack_from('4i', bytes(display), offset=72)
        peak = numerator / denominator if has_luminance and denominator else 0
    return min(peak, _PQ_PEAK)


@cache  # a file is probed many times, and the message is logged once
def _assume_matrix(path: Path, height: int) -> str:
    name, matrix = ('BT.709', 'bt709') if height >= _HD_LINES else ('BT.601', 'smpte170m')
    get_logger().info(
        f'{path} does not specify a color matrix. Assuming {name} based on its frame height of {height} pixels.'
    )
    return matrix


def _number_of(name: str, names: dict[int, str]) -> int:
    return next((number for number, each in names.items() if each == name), _UNSPECIFIED)
