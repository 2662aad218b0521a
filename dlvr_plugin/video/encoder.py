"""Writing of restored frames: segments of video that are joined, with all else that the source holds, at the end."""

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
from dlvr_plugin.core.removal import remove_own
from dlvr_plugin.video.color import FrameEncoder
from dlvr_plugin.video.probe import VideoInfo, error_text

VideoCodec = Literal['x264', 'x265', 'av1', 'ffv1']
Quality = float | Literal['lossless']

SEGMENT_SUFFIX = '.nut'
"""Of the files of segments: a container that keeps any clock exactly, and can be read as far as it was written."""


@dataclass(frozen=True)
class _Encoder:
    """An encoder of FFmpeg."""

    name: str  # FFmpeg's name
    quality: int | None  # what looks lossless; None where everything is lossless
    worst: int
    options: dict[str, str]  # what it is told besides
    lossless: dict[str, str] | None  # what it is told for losslessness, None where it cannot be


REPRODUCIBLE_X264 = {'x264-params': 'cpu-independent=1'}
"""Options of x264 for the same bytes each time: without it, runs differ on processors with AVX-512."""

_ENCODERS: dict[VideoCodec, _Encoder] = {
    'x264': _Encoder('libx264', 12, 51, {'preset': 'medium', **REPRODUCIBLE_X264}, {'qp': '0'}),
    'x265': _Encoder('libx265', 12, 51, {'preset': 'medium', 'forced-idr': '1'}, {'x265-params': 'lossless=1'}),
    'av1': _Encoder('libsvtav1', 16, 63, {'preset': '6'}, None),
    'ffv1': _Encoder('ffv1', None, 0, {'level': '3', 'slicecrc': '1'}, {}),
}


@dataclass(frozen=True)
class _Format:
    """A pixel format."""

    chroma: int  # 0 for half the width and height, 1 for half the width, 2 for all of both
    depth: int

    def fits(self, size: tuple[int, int]) -> bool:
        """Tell whether encoders take frames of a height and width."""
        return size[1] % (1 if self.chroma == 2 else 2) == 0 and size[0] % (2 if self.chroma == 0 else 1) == 0


_FORMATS = {
    f'{base}{"" if depth == 8 else f"{depth}le"}': _Format(chroma, depth)
    for chroma, base in enumerate(('yuv420p', 'yuv422p', 'yuv444p'))
    for depth in (8, 10, 12)
}


@dataclass(frozen=True)
class Encoding:
    """How frames are encoded."""

    codec: VideoCodec
    quality: Quality  # its constant rate factor, lower is better; or 'lossless'
    pixel_format: str  # FFmpeg's name of the pixel format


def choose_encoding(
    info: VideoInfo,
    *,
    size: tuple[int, int],
    codec: VideoCodec | None = None,
    quality: Quality | None = None,
    pixel_format: str | None = None,
) -> Encoding:
    """Fill in what is not given, so that frames of size (H, W) look as they were restored.

    That is x264 for 8 bits and x265 for more, the quality that looks lossless, and the source's subsampling of chroma
    and depth, as far as the encoder has them.

    Raises:
        InvalidValueError: The encoder is missing, or has no such quality or pixel format.
    """
    chosen = codec or ('x264' if info.bit_depth <= 8 else 'x265')
    encoder = _ENCODERS[chosen]
    try:
        formats = [each.name for each in av.Codec(encoder.name, 'w').video_formats or ()]
    except av.codec.codec.UnknownCodecError as error:
        there = [name for name, each in _ENCODERS.items() if each.name in av.codecs_available]
        raise InvalidValueError(
            f'codec {chosen}: the FFmpeg that PyAV comes with has no {encoder.name}. Take one of {", ".join(there)}.'
        ) from error
    possible = {
        name: each for name, each in _FORMATS.items() if name in formats and (each.fits(size) or chosen == 'ffv1')
    }
    wanted = pixel_format or _nearest_format(info, possible)
    if wanted not in possible:
        raise InvalidValueError(
            f'pixel format {wanted or "of the source"}: for frames of {size[1]}x{size[0]} pixels, {chosen} of this '
            f'build takes {", ".join(possible) or "none; take another codec"}.'
        )
    return Encoding(chosen, _check_quality(quality, chosen, encoder), wanted)


def _check_quality(quality: Quality | None, chosen: VideoCodec, encoder: _Encoder) -> Quality:
    if quality is None:
        quality = 'lossless' if encoder.quality is None else encoder.quality
    if quality == 'lossless':
        if encoder.lossless is None:
            raise InvalidValueError(f'quality lossless: {chosen} cannot do that. Take x264, x265 or ffv1, or a number.')
    elif encoder.quality is None:
        raise InvalidValueError(f'quality {quality}: {chosen} is lossless always. Leave the quality out.')
    elif not 0 <= quality <= encoder.worst:
        raise InvalidValueError(f'quality {quality}: expected 0 (best) to {encoder.worst} for {chosen}.')
    return quality


def _nearest_format(info: VideoInfo, possible: Mapping[str, _Format]) -> str | None:
    """Return the format that keeps chroma and depth of the source, or else the next one above, or else below."""
    wanted = chroma_of_source(info)

    def loss(name: str) -> tuple[bool, bool, int, int]:
        chroma, depth = possible[name].chroma - wanted, possible[name].depth - info.bit_depth
        return chroma < 0, depth < 0, abs(chroma), abs(depth)

    return min(possible, key=loss, default=None)


def chroma_of_source(info: VideoInfo) -> int:
    """Return the chroma subsampling that preserves a source: 0 for 4:2:0, 1 for 4:2:2, 2 for 4:4:4."""
    source = av.VideoFormat(info.pixel_format)
    if source.name.startswith(('gray', 'ya', 'mono')):  # there is no chroma to preserve
        return 0
    if info.matrix == 'gbr' or source.chroma_width(64) == 64:
        return 2
    return 1 if source.chroma_height(64) == 64 else 0


def chroma_of_encoding(encoding: Encoding) -> int:
    """Return the chroma subsampling of an encoding, as ``chroma_of_source`` does."""
    return _FORMATS[encoding.pixel_format].chroma


class VideoWriter:
    """Encodes frames of size (H, W) into a segment of video, which gets its name when it is closed.

    It has the clock of the source. Its colours are tagged as those of the source, with what was assumed of that. It
    begins with a key frame, so that segments of the same source, size and encoding can be joined.

    Raises:
        InvalidValueError: The encoder does not take such frames.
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
                f'{encoding.codec} does not take frames of {size[1]}x{size[0]} pixels in {encoding.pixel_format}: '
                f'{error_text(error)}. Make smaller ones (--outscale), or files of frames (--write frames).'
            ) from error

    def write(self, rgb: np.ndarray, pts: int, duration: int = 0, *, is_last: bool = False) -> None:
        """Encode a frame (h, w, 3), RGB: uint8, uint16, or float in [0, 1]; times are in ticks of the source.

        If the video ends with it, ``is_last``, and it is shown for long, it becomes a key frame, so that none is coded
        after it: MP4 can say only of the last one that is coded how long it is shown.

        Raises:
            InvalidValueError: It has another size, or does not come after the one before.
            OSError: The file cannot be written.
        """
        if rgb.shape != (*self.size, 3):
            raise InvalidValueError(f'{self.path}: a frame has the shape {rgb.shape}; expected {(*self.size, 3)}.')
        if self._last is not None and pts <= self._last:
            raise InvalidValueError(f'{self.path}: a frame at {pts} ticks comes after one at {self._last} ticks.')
        is_long = is_last and self._last is not None and duration >= 2 * (pts - self._last)
        self._last = pts
        frame = self._convert(rgb)
        # Segments count from the first frame of the source, as their container knows no time before 0.
        frame.pts, frame.time_base, frame.duration = pts - self.info.start, self.info.time_base, duration
        if is_long:
            frame.pict_type = PictureType.I
        with naming(self.path):
            self._container.mux(self._stream.encode(frame))

    def close(self) -> None:
        """Encode what is left, and give the segment its name."""
        try:
            with naming(self.path):
                self._container.mux(self._stream.encode(None))
                self._container.close()
            partial_path(self.path).replace(self.path)
        except BaseException:
            self.discard()
            raise

    def discard(self) -> None:
        """Remove the segment, as far as it was written."""
        with suppress(av.FFmpegError, OSError):
            self._container.close()
        remove_own(partial_path(self.path))

    def _add_stream(self) -> VideoStream:
        encoder = _ENCODERS[self.encoding.codec]
        quality = self.encoding.quality
        options = dict(encoder.options)
        if quality == 'lossless':
            options |= encoder.lossless or {}
        elif self.encoding.codec == 'av1':  # FFmpeg's own option takes 0 for none given, and no halves
            options['svtav1-params'] = f'crf={quality}'
            os.environ.setdefault('SVT_LOG', '1')  # errors only, not pages for each segment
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
        stream.codec_context.thread_count = 0  # as many as it likes
        if self.info.sample_aspect_ratio:
            stream.codec_context.sample_aspect_ratio = self.info.sample_aspect_ratio
        stream.codec_context.open()
        return stream
