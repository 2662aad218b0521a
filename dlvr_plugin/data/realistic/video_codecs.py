"""In-memory encoding and decoding of clips with real video codecs.

PyAV is imported on first use, so that the datasets work without it.
"""

import functools
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import TYPE_CHECKING, Annotated, Literal, get_args

import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.core.choices import RealisticCodec
from dlvr_plugin.core.declarations import Range, check_fields
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.video.reading import REPRODUCIBLE_X264

if TYPE_CHECKING:
    from av import VideoCodecContext
    from av.packet import Packet

FRAME_RATE = 25
"""Frame rate passed to the encoders, in frames per second. Bit rates are computed from it."""

_MIN_SIDE = 16  # x265 does not accept smaller frames
_MATRIX, _CHROMA = 'smpte170m', 'left'


@dataclass(frozen=True, kw_only=True)
class _Format:
    """FFmpeg encoder and decoder settings for a codec."""

    encoder: str
    decoder: str
    worst: int
    best: int = 0
    constant: tuple[str, ...] = ('crf',)  # options that are set to the quality value
    bit_rate: tuple[str, ...] = ()  # additional options that are set to the bit rate
    frame_bits: tuple[str, ...] = ()  # options that are set to the bits per frame when a bit rate is requested
    has_b_frames: bool = True
    options: Mapping[str, str] = field(default_factory=dict)  # other encoder options


# The quantizer is fixed with equal bounds, because PyAV does not pass on the per-frame value that FFmpeg's -qscale
# sets. The rate control of FFmpeg's MPEG encoders misses its target for seconds unless the tolerance is small.
# 'bitexact' selects transforms that give identical results on all processors.
_MPEG2 = _Format(
    encoder='mpeg2video',
    decoder='mpeg2video',
    best=2,
    worst=31,
    constant=('qmin', 'qmax'),
    frame_bits=('bt',),
    options={'flags': '+bitexact'},
)
_FORMATS: dict[RealisticCodec, _Format] = {
    # The fastest preset with all features that shape typical H.264 artifacts: deblocking, CABAC, B-frames and weighted
    # prediction. 'ultrafast' has none of these.
    'h264': _Format(encoder='libx264', decoder='h264', worst=51, options={'preset': 'veryfast'}),
    # 'superfast' with sample-adaptive offset (SAO) re-enabled, which is cheap and gives H.265 its typical smoothing.
    # 'cutree' must be off, because it makes x265 overrun its buffers and crash on frames up to 48 pixels wide.
    'h265': _Format(
        encoder='libx265',
        decoder='hevc',
        worst=51,
        options={
            'preset': 'superfast',
            'x265-params': 'log-level=none:pools=none:frame-threads=1:info=0:sao=1:cutree=0',
        },
    ),
    'mpeg2': _MPEG2,
    'mpeg4': replace(_MPEG2, encoder='mpeg4', decoder='mpeg4'),
    # Real-time settings, as used for video calls and live streams. 'good' takes three times as long.
    'vp9': _Format(
        encoder='libvpx-vp9',
        decoder='vp9',
        worst=63,
        bit_rate=('minrate', 'maxrate'),
        has_b_frames=False,
        options={'deadline': 'realtime', 'cpu-used': '8'},
    ),
}


@dataclass(frozen=True, kw_only=True)
class VideoCompression:
    """Deterministic, single-threaded video compression (8-bit, 4:2:0, BT.601, limited range).

    Attributes:
        codec: Name of the codec.
        quality: Constant rate factor for H.264 and H.265 (0 to 51) and VP9 (0 to 63), or quantizer for MPEG-2 and
            MPEG-4 (2 to 31). Lower is better.
        bits_per_pixel: Target average bit rate, as an alternative to ``quality``. Encoders round to whole kbit/s and
            start from an estimate, so very short clips may miss the target by a factor of two.
        gop: Maximum key frame interval, in frames.
        b_frames: Maximum number of consecutive B-frames. VP9 has no B-frames.

    Raises:
        InvalidValueError: A value is out of range, both or neither of ``quality`` and ``bits_per_pixel`` are set, or
            the codec is missing from this FFmpeg build.
        InvalidTypeError: A value has the wrong type.
    """

    codec: RealisticCodec
    quality: Annotated[int, Range(minimum=0, maximum=63)] | None = None
    bits_per_pixel: Annotated[float, Range(above=0, maximum=24)] | None = None
    gop: Annotated[int, Range(minimum=1, maximum=600)] = 12
    b_frames: Annotated[int, Range(minimum=0, maximum=8)] = 0

    def __post_init__(self) -> None:
        check_fields(self)
        check_codec(self.codec, 'codec')
        if (self.quality is None) == (self.bits_per_pixel is None):
            raise InvalidValueError(
                f'Video compression requires exactly one of quality and bits_per_pixel, got quality={self.quality} '
                f'and bits_per_pixel={self.bits_per_pixel}.'
            )
        best, worst = quality_range(self.codec)
        if self.quality is not None and not best <= self.quality <= worst:
            raise InvalidValueError(f'quality must be between {best} and {worst} for {self.codec}, got {self.quality}.')

    def __call__(self, frames: Tensor) -> Tensor:
        """Compress and decompress RGB frames (T, 3, H, W), clamping to [0, 1] and quantizing the output to 8 bits."""
        height, width = frames.shape[-2:]
        images = self.decode(self.encode(frames))
        if len(images) != len(frames):
            raise RuntimeError(f'Expected {len(frames)} decoded frames from {self}, got {len(images)}.')
        clip = torch.from_numpy(np.stack(images)[:, :height, :width])  # (T, H, W, 3)
        return clip.permute(0, 3, 1, 2).contiguous().float().div_(255)

    def encode(self, frames: Tensor) -> list['Packet']:
        """Encode frames (T, 3, H, W), RGB in [0, 1].

        The last row and column are repeated to reach an even height and width of at least 16 pixels, as codecs require.
        """
        from dlvr_plugin.data.video.color import FrameEncoder

        height, width = frames.shape[-2:]
        rows, columns = (max(side + side % 2, _MIN_SIDE) for side in (height, width))
        images = frames.detach().permute(0, 2, 3, 1).numpy()
        images = np.pad(images, ((0, 0), (0, rows - height), (0, columns - width), (0, 0)), mode='edge')
        convert = FrameEncoder(pixel_format='yuv420p', matrix=_MATRIX, is_full_range=False, chroma_location=_CHROMA)
        encoder = self._open_encoder(rows, columns)
        packets: list[Packet] = []
        for index, image in enumerate(images):
            frame = convert(image)
            frame.pts, frame.time_base = index, Fraction(1, FRAME_RATE)
            packets += encoder.encode(frame)
        return packets + encoder.encode(None)

    def decode(self, packets: Sequence['Packet']) -> list[np.ndarray]:
        """Decode packets to uint8 RGB images (H, W, 3) in display order."""
        from dlvr_plugin.data.video.color import FrameDecoder

        decoder = _make_context(_FORMATS[self.codec].decoder, 'r')
        decoder.options = {'flags': '+bitexact'}
        convert = FrameDecoder(matrix=_MATRIX, is_full_range=False, chroma_location=_CHROMA, num_bits=8)
        return [convert(frame) for packet in (*packets, None) for frame in decoder.decode(packet)]

    def _open_encoder(self, height: int, width: int) -> 'VideoCodecContext':
        form = _FORMATS[self.codec]
        encoder = _make_context(form.encoder, 'w')
        encoder.height, encoder.width, encoder.pix_fmt = height, width, 'yuv420p'
        encoder.time_base, encoder.framerate = Fraction(1, FRAME_RATE), Fraction(FRAME_RATE)
        encoder.gop_size = self.gop
        if form.has_b_frames:
            encoder.max_b_frames = self.b_frames
        options = {**form.options, **(REPRODUCIBLE_X264 if self.codec == 'h264' else {})}
        if self.bits_per_pixel is None:
            encoder.bit_rate = 0
            options |= dict.fromkeys(form.constant, str(self.quality))
        else:
            frame_bits = self.bits_per_pixel * height * width
            encoder.bit_rate = max(round(frame_bits * FRAME_RATE / 1000), 1) * 1000
            options |= dict.fromkeys(form.bit_rate, str(encoder.bit_rate))
            options |= dict.fromkeys(form.frame_bits, str(encoder.bit_rate // FRAME_RATE))
        encoder.options = options
        encoder.open()
        return encoder


def _make_context(name: str, mode: Literal['r', 'w']) -> 'VideoCodecContext':
    import av

    context = av.CodecContext.create(name, mode)
    assert isinstance(context, av.VideoCodecContext)
    context.thread_count = 1  # data loaders already run one process per core
    return context


def quality_range(codec: RealisticCodec) -> tuple[int, int]:
    """Return a codec's best and worst quality settings. Lower values mean better quality."""
    return _FORMATS[codec].best, _FORMATS[codec].worst


def check_codec(codec: str, name: str) -> None:
    """Raise InvalidValueError for the option ``name`` unless PyAV's FFmpeg build can encode and decode the codec."""
    available = [each for each in get_args(RealisticCodec) if _is_available(each)]
    if codec not in available:
        problem = "is not supported by PyAV's FFmpeg build" if codec in _FORMATS else 'is not a known codec'
        raise InvalidValueError(f'{name}: {codec} {problem}. Use one of {", ".join(available)}.')


@functools.cache
def _is_available(codec: RealisticCodec) -> bool:
    import av

    try:
        av.Codec(_FORMATS[codec].encoder, 'w')
        av.Codec(_FORMATS[codec].decoder, 'r')
    except av.codec.codec.UnknownCodecError:
        return False
    return True
