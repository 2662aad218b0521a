"""Encodes restored frames into video segments, which are later muxed with the source's other streams."""

import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from fractions import Fraction
from pathlib import Path
from typing import Literal

import av
import numpy as np
from av.container import OutputContainer
from av.video.frame import PictureType
from av.video.stream import VideoStream

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.files import naming, partial_path
from dlvr_plugin.core.platforms import rename
from dlvr_plugin.core.removal import remove_own
from dlvr_plugin.video.color import FrameEncoder
from dlvr_plugin.video.probe import VideoInfo, error_text

VideoCodec = Literal['x264', 'x265', 'av1', 'ffv1']
Quality = float | Literal['lossless']

SEGMENT_SUFFIX = '.nut'
"""The file extension of segments. NUT preserves any time base exactly, and a partly written file is still readable."""


@dataclass(frozen=True)
class _Encoder:
    """The settings of an FFmpeg encoder."""

    name: str  # FFmpeg's name
    quality: int | None  # the visually lossless CRF; None if the encoder is always lossless
    worst: int
    options: dict[str, str]  # additional encoder options
    lossless: dict[str, str] | None  # the options for lossless encoding; None if it is not supported


REPRODUCIBLE_X264 = {'x264-params': 'cpu-independent=1'}
"""The x264 options for bit-exact output. Without them, the output varies between runs on CPUs with AVX-512."""

_ENCODERS: dict[VideoCodec, _Encoder] = {
    'x264': _Encoder('libx264', 12, 51, {'preset': 'medium', **REPRODUCIBLE_X264}, {'qp': '0'}),
    'x265': _Encoder('libx265', 12, 51, {'preset': 'medium', 'forced-idr': '1'}, {'x265-params': 'lossless=1'}),
    'av1': _Encoder('libsvtav1', 16, 63, {'preset': '6'}, None),
    'ffv1': _Encoder('ffv1', None, 0, {'level': '3', 'slicecrc': '1'}, {}),
}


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


@dataclass(frozen=True)
class Encoding:
    """The codec, quality and pixel format of the output video."""

    codec: VideoCodec
    quality: Quality  # the constant rate factor (lower is better), or 'lossless'
    pixel_format: str  # FFmpeg's name of the pixel format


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
    chosen = codec or ('x264' if info.bit_depth <= 8 else 'x265')
    encoder = _ENCODERS[chosen]
    try:
        formats = [each.name for each in av.Codec(encoder.name, 'w').video_formats or ()]
    except av.codec.codec.UnknownCodecError as error:
        available = [name for name, each in _ENCODERS.items() if each.name in av.codecs_available]
        raise InvalidValueError(
            f'The codec {chosen} is not available, because the FFmpeg bundled with PyAV has no {encoder.name} encoder. '
            f'Use one of {", ".join(available)}.'
        ) from error
    possible = {
        name: each for name, each in _FORMATS.items() if name in formats and (each.fits(size) or chosen == 'ffv1')
    }
    wanted = pixel_format or _nearest_format(info, possible)
    if wanted not in possible:
        raise InvalidValueError(
            f'The pixel format {wanted or "of the source"} is not supported for {size[1]}x{size[0]} frames with this '
            f'build of {chosen}. Use {" or ".join(possible) or "a different codec"}.'
        )
    return Encoding(chosen, _check_quality(quality, chosen, encoder), wanted)


def _check_quality(quality: Quality | None, chosen: VideoCodec, encoder: _Encoder) -> Quality:
    if quality is None:
        quality = 'lossless' if encoder.quality is None else encoder.quality
    if quality == 'lossless':
        if encoder.lossless is None:
            raise InvalidValueError(
                f'Lossless quality is not supported by {chosen}. Use x264, x265 or ffv1, or set a numeric quality.'
            )
    elif encoder.quality is None:
        raise InvalidValueError(
            f'{chosen} is a lossless codec and does not accept a numeric quality, got {quality}. Omit this option.'
        )
    elif not 0 <= quality <= encoder.worst:
        raise InvalidValueError(f'quality must be between 0 (best) and {encoder.worst} for {chosen}, got {quality}.')
    return quality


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


def chroma_of_encoding(encoding: Encoding) -> int:
    """Return the chroma subsampling of an encoding: 0 for 4:2:0, 1 for 4:2:2, 2 for 4:4:4."""
    return _FORMATS[encoding.pixel_format].chroma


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
        matrix = 'bt709' if info.matrix == 'gbr' else info.matrix
        is_full_range = info.is_full_range and info.matrix != 'gbr'
        self._convert = FrameEncoder(
            pixel_format=encoding.pixel_format,
            matrix=matrix,
            is_full_range=is_full_range,
            chroma_location=info.chroma_location,
        )
        self._last: int | None = None
        remove_own(partial_path(path))
        with naming(path):
            self._container: OutputContainer = av.open(
                f'file:{partial_path(path)}', 'w', format='nut', container_options={'avoid_negative_ts': 'disabled'}
            )
        try:
            self._stream = self._add_stream()
        except (av.FFmpegError, ValueError) as error:
            self.discard()
            raise InvalidValueError(
                f'Failed to encode frames of {size[1]}x{size[0]} pixels with {encoding.codec} '
                f'({encoding.pixel_format}): {error_text(error)}. Reduce the size with --outscale, or write image '
                'files with --write frames.'
            ) from error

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
        self._last = pts
        frame = self._convert(rgb)
        # Segment timestamps are relative to the first source frame, because NUT does not allow negative timestamps.
        frame.pts, frame.time_base, frame.duration = pts - self.info.start, self.info.time_base, duration
        if is_long:
            frame.pict_type = PictureType.I
        with naming(self.path):
            self._container.mux(self._stream.encode(frame))

    def close(self) -> None:
        """Flush the encoder and rename the segment to its final path."""
        try:
            with naming(self.path):
                self._container.mux(self._stream.encode(None))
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

    def _add_stream(self) -> VideoStream:
        encoder = _ENCODERS[self.encoding.codec]
        quality = self.encoding.quality
        options = dict(encoder.options)
        if quality == 'lossless':
            options |= encoder.lossless or {}
        elif self.encoding.codec == 'av1':  # FFmpeg's crf option treats 0 as unset and accepts only integers
            options['svtav1-params'] = f'crf={quality}'
            os.environ.setdefault('SVT_LOG', '1')  # log only errors, instead of a long banner per segment
        else:
            options['crf'] = str(quality)
        options |= {
            'chroma_sample_location': self.info.chroma_location,
            **{name: str(number) for name, number in self.info.color_numbers.items()},
        }
        if self.encoding.codec == 'x265':
            options['x265-params'] = ':'.join(['log-level=error', *filter(None, [options.get('x265-params', '')])])
        rate = self.info.frame_rate or Fraction(25)
        stream = self._container.add_stream(encoder.name, rate=rate, options=options)
        assert isinstance(stream, VideoStream)
        stream.height, stream.width = self.size
        stream.pix_fmt = self.encoding.pixel_format
        stream.time_base = stream.codec_context.time_base = self.info.time_base
        stream.codec_context.thread_count = 0  # automatic
        if self.info.sample_aspect_ratio:
            stream.codec_context.sample_aspect_ratio = self.info.sample_aspect_ratio
        stream.codec_context.open()
        return stream
