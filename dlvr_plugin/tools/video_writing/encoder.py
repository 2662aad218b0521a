"""Encodes restored frames into video segments, which are later muxed with the source's other streams."""

import math
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from fractions import Fraction
from io import BytesIO
from pathlib import Path

import av
import av.logging
import numpy as np
from av.container import OutputContainer
from av.video.frame import PictureType, VideoFrame
from av.video.stream import VideoStream

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import naming, partial_path
from dlvr_plugin.core.filesystem.removal import remove_own
from dlvr_plugin.core.platforms import keeping_priority, rename
from dlvr_plugin.data.video.color import FrameEncoder
from dlvr_plugin.data.video.probe import VideoInfo, error_text, ffmpeg_log_level
from dlvr_plugin.tools.video_writing.encoder_settings import (
    SHORT_NAMES,
    Quality,
    check_quality,
    encoder_options,
    find_encoder,
    is_hardware,
    short_name,
)

VideoCodec = str
"""A short name (x264, x265, av1, ffv1) or the FFmpeg name of a video encoder."""

SEGMENT_SUFFIX = '.nut'
"""The file extension of segments. NUT preserves any time base exactly, and a partly written file is still readable."""

_NOT_IN_NUT = ('prores', 'dnxhd', 'qtrle')  # segments with these codecs are QuickTime files with the same extension
# These encoders reject fine time bases. They get numbered frames, and their packets get the exact timestamps back.
_NUMBERED = ('mpeg1video', 'mpeg2video', 'mpeg4')
_MAX_TICKS = 65535  # per second, in MPEG-4
_MAX_HARDWARE_H264_SIDE = 4096


@dataclass(frozen=True)
class _Format:
    """A pixel format."""

    chroma: int  # the chroma subsampling: 0 for 4:2:0, 1 for 4:2:2, 2 for 4:4:4
    depth: int

    def fits(self, size: tuple[int, int]) -> bool:
        """Return True if a frame size (H, W) is compatible with the chroma subsampling."""
        return size[1] % (1 if self.chroma == 2 else 2) == 0 and size[0] % (2 if self.chroma == 0 else 1) == 0


_FORMATS = {
    f'{base}{"" if depth == 8 else f"{depth}le"}': _Format(chroma, depth)
    for chroma, base in enumerate(('yuv420p', 'yuv422p', 'yuv444p'))
    for depth in (8, 10, 12)
}
# Hardware encoders often accept only these layouts of the same samples. PyAV repacks the frames without loss.
_SEMI_PLANAR = {'nv12': 'yuv420p', 'p010le': 'yuv420p10le', 'nv16': 'yuv422p', 'p210le': 'yuv422p10le'}
_RGB_FORMATS = {  # used only for encoders without Y'CbCr support
    **dict.fromkeys(('rgb24', 'bgr24', 'gbrp', 'bgr0', 'rgba', 'bgra'), _Format(2, 8)),
    'gbrp10le': _Format(2, 10),
    **dict.fromkeys(('rgb48le', 'rgb48be'), _Format(2, 16)),
}
_ALL_FORMATS = _FORMATS | {name: _FORMATS[planar] for name, planar in _SEMI_PLANAR.items()} | _RGB_FORMATS


@dataclass(frozen=True)
class Encoding:
    """The codec, quality and pixel format of the output video."""

    codec: VideoCodec
    quality: Quality | None  # on the encoder's scale (lower is better); None for a bit rate or a profile
    pixel_format: str  # FFmpeg's name of the pixel format
    saves_memory: bool = False  # x264 looks ahead by 4 frames instead of 40, which would need 5 GiB at 8K

    @property
    def bit_depth(self) -> int:
        """The number of bits per sample."""
        return _ALL_FORMATS[self.pixel_format].depth


def choose_encoding(
    info: VideoInfo,
    *,
    size: tuple[int, int],
    codec: VideoCodec | None = None,
    quality: Quality | None = None,
    pixel_format: str | None = None,
) -> Encoding:
    """Fill in unspecified encoding settings with quality-preserving defaults for frames of size (H, W).

    The defaults are x264 for 8-bit sources and x265 for higher bit depths, a visually lossless quality, and the
    source's chroma subsampling and bit depth if the encoder supports them.

    Raises:
        InvalidValueError: The encoder is not available, or does not support the quality or the pixel format.
    """
    encoder = find_encoder(('x264' if info.bit_depth <= 8 else 'x265') if codec is None else codec)
    chosen = short_name(encoder)
    possible = {name: each for name, each in _formats_of(encoder).items() if each.fits(size) or chosen == 'ffv1'}
    wanted = pixel_format or _nearest_format(info, _widely_supported(encoder, possible) or possible)
    if wanted not in possible:
        raise InvalidValueError(
            f'The pixel format {wanted or "of the source"} is not supported for {size[1]}x{size[0]} frames with this '
            f'build of {chosen}. Use {" or ".join(possible) or "a different codec"}.'
        )
    return Encoding(chosen, check_quality(encoder, quality), wanted)


def _formats_of(encoder: av.Codec) -> dict[str, _Format]:
    """Return the pixel formats that both an encoder and ``VideoWriter`` support."""
    offered = {each.name for each in encoder.video_formats or ()} or {'yuv420p'}  # some encoders do not list any
    planar = [name for name in _FORMATS if name in offered]
    packed = [name for name, same in _SEMI_PLANAR.items() if name in offered and same not in offered]
    names = planar + packed or [name for name in _RGB_FORMATS if name in offered]
    if not names:
        raise InvalidValueError(
            f'The encoder {encoder.name} only accepts unsupported pixel formats ({", ".join(sorted(offered))}). Use a '
            'different --codec.'
        )
    return {name: _ALL_FORMATS[name] for name in names}


def _widely_supported(encoder: av.Codec, formats: Mapping[str, _Format]) -> dict[str, _Format]:
    """Return the formats that most devices support. A hardware encoder also lists formats that few devices have."""
    if not is_hardware(encoder):
        return dict(formats)
    depth = 8 if encoder.canonical_name == 'h264' else 10
    return {name: each for name, each in formats.items() if each.chroma == 0 and each.depth <= depth}


def info_for_encoding(info: VideoInfo, encoding: Encoding) -> VideoInfo:
    """Return the source's properties, with the color space changed if the codec prescribes one."""
    if find_encoder(encoding.codec).canonical_name == 'mjpeg':
        return replace(info, matrix='bt470bg', is_full_range=True, chroma_location='center')
    return replace(info, matrix='bt709', is_full_range=True) if encoding.pixel_format in _RGB_FORMATS else info


def _nearest_format(info: VideoInfo, possible: Mapping[str, _Format]) -> str | None:
    """Return the pixel format closest to the source's chroma subsampling and bit depth, rounding up if possible."""
    wanted = chroma_of_source(info)

    def loss(name: str) -> tuple[bool, bool, int, int]:
        chroma, depth = possible[name].chroma - wanted, possible[name].depth - info.bit_depth
        return chroma < 0, depth < 0, abs(chroma), abs(depth)

    return min(possible, key=loss, default=None)


def chroma_of_source(info: VideoInfo) -> int:
    """Return the chroma subsampling needed to avoid losing source detail: 0 for 4:2:0, 1 for 4:2:2, 2 for 4:4:4."""
    source = av.VideoFormat(info.pixel_format)
    if source.name.startswith(('gray', 'ya', 'mono')):  # there is no chroma to preserve
        return 0
    if info.matrix == 'gbr' or source.chroma_width(64) == 64:
        return 2
    return 1 if source.chroma_height(64) == 64 else 0


def describe_losses(info: VideoInfo, encoding: Encoding) -> list[str]:
    """Describe the bit depth and chroma resolution of a source that an encoding does not preserve."""
    names, before, after = ('4:2:0', '4:2:2', '4:4:4'), chroma_of_source(info), chroma_of_encoding(encoding)
    losses = []
    if encoding.bit_depth < info.bit_depth:
        losses.append(f'the bit depth is reduced from {info.bit_depth} to {encoding.bit_depth}')
    if after < before:
        losses.append(f'the chroma resolution is reduced from {names[before]} to {names[after]}')
    return losses


def chroma_of_encoding(encoding: Encoding) -> int:
    """Return the chroma subsampling of an encoding: 0 for 4:2:0, 1 for 4:2:2, 2 for 4:4:4."""
    return _ALL_FORMATS[encoding.pixel_format].chroma


class VideoWriter:
    """Encodes frames of size (H, W) into a video segment.

    The segment is written to a temporary file and moved to its final path on ``close``. It inherits the source's time
    base and color tags, including the defaults used for missing tags. Each segment starts with a keyframe, so segments
    with the same source, size and encoding can be concatenated.

    Raises:
        InvalidValueError: The encoder does not support the frame size or pixel format.
    """

    def __init__(self, path: Path, info: VideoInfo, *, size: tuple[int, int], encoding: Encoding) -> None:
        self.path, self.info, self.size, self.encoding = path, info, size, encoding
        self._encoder = find_encoder(encoding.codec)
        self._convert = (
            _rgb_frame
            if encoding.pixel_format in _RGB_FORMATS
            else FrameEncoder(
                pixel_format=_SEMI_PLANAR.get(encoding.pixel_format, encoding.pixel_format),
                matrix='bt709' if info.matrix == 'gbr' else info.matrix,
                is_full_range=info.is_full_range and info.matrix != 'gbr',
                chroma_location=info.chroma_location,
            )
        )
        self._is_numbered = self._encoder.name in _NUMBERED
        self._exact_times: list[int] = []
        self._last: int | None = None
        self._num_frames = 0
        remove_own(partial_path(path))
        with naming(path):
            self._container = self._open(f'file:{partial_path(path)}')
        try:
            self._stream = self._add_stream(self._container)
        except (av.FFmpegError, ValueError) as error:
            self.discard()
            raise self._failure(self._logged_reason() or error_text(error)) from error

    def write(self, rgb: np.ndarray, pts: int, duration: int = 0, *, is_last: bool = False) -> None:
        """Encode an RGB frame (h, w, 3) of type uint8, uint16, or float in [0, 1].

        ``pts`` and ``duration`` are in units of the source's time base. Set ``is_last`` for the final frame of the
        video. If that frame has an unusually long duration, it is encoded as a keyframe, because MP4 only preserves the
        final duration if the frame is also last in decoding order.

        Raises:
            InvalidValueError: The frame has the wrong size, or its timestamp is not after the previous frame's.
            OSError: The file cannot be written.
        """
        if rgb.shape != (*self.size, 3):
            raise InvalidValueError(f'{self.path}: the frame shape must be {(*self.size, 3)}, got {rgb.shape}.')
        if self._last is not None and pts <= self._last:
            raise InvalidValueError(f'{self.path}: non-increasing timestamp: got {pts} ticks after {self._last} ticks.')
        is_long = is_last and self._last is not None and duration >= 2 * (pts - self._last)
        self._last, self._num_frames = pts, self._num_frames + 1
        frame = self._convert(rgb)
        if self.encoding.pixel_format not in _RGB_FORMATS:  # ProRes takes its tags from the frames
            for name, number in self.info.color_numbers.items():
                setattr(frame, name, number)
        # Segment timestamps are relative to the first source frame, because NUT does not allow negative timestamps.
        frame.pts, frame.time_base, frame.duration = pts - self.info.start, self.info.time_base, duration
        if is_long:
            frame.pict_type = PictureType.I
        self._encode(frame)

    def close(self) -> None:
        """Flush the encoder and rename the segment to its final path."""
        try:
            self._encode(None)
            with naming(self.path):
                self._container.close()
            rename(partial_path(self.path), self.path)
        except BaseException:
            self.discard()
            raise

    def discard(self) -> None:
        """Delete the partly written segment."""
        with suppress(av.FFmpegError, OSError):
            self._container.close()
        remove_own(partial_path(self.path))

    def _open(self, file: str | BytesIO) -> OutputContainer:
        options = {'avoid_negative_ts': 'disabled'}
        if self._encoder.canonical_name not in _NOT_IN_NUT:
            return av.open(file, 'w', format='nut', container_options=options)
        # With the default timescale, the start of a segment would be rounded to milliseconds.
        options |= dict.fromkeys(('movie_timescale', 'video_track_timescale'), str(self.info.time_base.denominator))
        return av.open(file, 'w', format='mov', container_options=options)

    def _encode(self, frame: VideoFrame | None) -> None:
        if self._is_numbered and frame is not None and frame.pts is not None:
            self._exact_times.append(frame.pts)
            frame.time_base = self._stream.codec_context.time_base
            frame.pts, frame.duration = len(self._exact_times) - 1, 1
        try:
            packets = self._stream.encode(frame)
        except av.FFmpegError as error:
            if isinstance(error, MemoryError):
                raise
            raise self._failure(error_text(error)) from error
        if self._is_numbered:
            for packet in packets:  # in presentation order, because these encoders do not use B-frames by default
                assert packet.pts is not None
                packet.pts = packet.dts = self._exact_times[packet.pts]
                packet.time_base, packet.duration = self.info.time_base, 0
        elif frame is None and self._num_frames < 3:
            # x265 computes these from uninitialized memory. So few frames are never reordered.
            for packet in packets:
                packet.dts = packet.pts
        with naming(self.path):
            self._container.mux(packets)

    def _failure(self, reason: str) -> InvalidValueError:
        advice = 'Reduce the size with --height or --outscale, or write image files with --write frames.'
        is_h264 = self._encoder.canonical_name == 'h264'
        if is_hardware(self._encoder) and is_h264 and max(self.size) > _MAX_HARDWARE_H264_SIDE:
            advice = (
                f'Most GPUs encode H.264 only up to {_MAX_HARDWARE_H264_SIDE} pixels per side. Use --codec '
                f'{self._encoder.name.replace("h264", "hevc")}, or reduce the size with --height.'
            )
        elif is_hardware(self._encoder):
            advice = (
                'This encoder requires a matching GPU and driver that support this size, pixel format and quality. '
                'Omit --codec to encode on the CPU.'
            )
        elif self.encoding.codec not in SHORT_NAMES:
            advice = 'Choose a different --codec, or a size that this encoder supports.'
        return InvalidValueError(
            f'Failed to encode frames of {self.size[1]}x{self.size[0]} pixels with {self.encoding.codec} '
            f'({self.encoding.pixel_format}): {reason}. {advice}'
        )

    def _logged_reason(self) -> str:
        """Open the encoder again with FFmpeg's log enabled, because the error code does not identify the cause."""
        with (
            ffmpeg_log_level(av.logging.WARNING),  # NVENC logs its actual reason as a warning
            av.logging.Capture() as lines,
            suppress(av.FFmpegError, ValueError),
            self._open(BytesIO()) as container,
        ):
            self._add_stream(container)
        reasons = dict.fromkeys(' '.join(text.split()).rstrip('.') for _, _, text in lines)
        return '; '.join(list(reasons)[:3])

    def _add_stream(self, container: OutputContainer) -> VideoStream:
        rate = self.info.frame_rate or Fraction(25)
        options = encoder_options(
            self._encoder,
            self.encoding.quality,
            pixel_format=self.encoding.pixel_format,
            pixels_per_second=math.prod(self.size) * float(rate),
        )
        if self.encoding.codec == 'x264' and self.encoding.saves_memory:
            options['rc-lookahead'] = '4'
        if self.encoding.codec == 'av1':
            os.environ.setdefault('SVT_LOG', '1')  # log only errors, instead of a long banner per segment
        options |= {name: str(number) for name, number in self.info.color_numbers.items()}
        if self.encoding.pixel_format in _RGB_FORMATS:
            options |= {'colorspace': 'rgb', 'color_range': 'pc'}
        else:
            options['chroma_sample_location'] = self.info.chroma_location
        stream = container.add_stream(self._encoder.name, rate=rate, options=options)
        assert isinstance(stream, VideoStream)
        stream.height, stream.width = self.size
        stream.pix_fmt = self.encoding.pixel_format
        stream.time_base = self.info.time_base
        tick = (1 / rate).limit_denominator(_MAX_TICKS) if self._is_numbered else self.info.time_base
        stream.codec_context.time_base = tick
        stream.codec_context.thread_count = 0  # automatic
        if self.info.sample_aspect_ratio:
            stream.codec_context.sample_aspect_ratio = self.info.sample_aspect_ratio
        with keeping_priority():  # as root, SVT-AV1 switches to real-time priority, which starves other programs
            stream.codec_context.open()
        return stream


def _rgb_frame(rgb: np.ndarray) -> VideoFrame:
    """Wrap an RGB array (h, w, 3) in a video frame, which PyAV repacks for the encoder."""
    if np.issubdtype(rgb.dtype, np.floating):
        rgb = np.rint(rgb.clip(0, 1) * 65535).astype(np.uint16)
    return VideoFrame.from_ndarray(np.ascontiguousarray(rgb), format='rgb24' if rgb.dtype == np.uint8 else 'rgb48le')
