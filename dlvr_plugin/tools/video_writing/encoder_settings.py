"""Looks up FFmpeg video encoders by name, and maps ``--quality`` to the options of each encoder family.

Source: ffmpeg.org/ffmpeg-codecs.html, the encoders' option tables, and libavcodec/videotoolboxenc.c.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Literal

import av
from av.codec.codec import UnknownCodecError

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.data.video.reading import REPRODUCIBLE_X264

Quality = float | Literal['lossless']

SHORT_NAMES = {'x264': 'libx264', 'x265': 'libx265', 'av1': 'libsvtav1', 'ffv1': 'ffv1'}
"""The FFmpeg names of the standard encoders."""

_HARDWARE = ('_nvenc', '_qsv', '_amf', '_videotoolbox', '_mf', '_v4l2m2m', '_vaapi', '_vulkan', '_d3d12va')
_SUGGESTED = ('h264_nvenc', 'h264_qsv', 'h264_amf', 'h264_videotoolbox', 'libvpx-vp9', 'prores_ks')
_BITS_PER_PIXEL = 0.4  # for encoders without a constant quality mode: 25 Mbit/s for 1080p at 30 fps
_MAX_BIT_RATE = 2 * 10**9  # several encoders store it in 32 bits
_QP_TO_LAMBDA = 118  # FF_QP2LAMBDA, the unit of global_quality with the qscale flag
_PROFILES = {
    'prores': {'yuv422p10le': '3', 'yuv444p10le': '4'},  # 422 HQ and 4444
    'dnxhd': {'yuv422p': 'dnxhr_hq', 'yuv422p10le': 'dnxhr_hqx', 'yuv444p10le': 'dnxhr_444'},
}


@dataclass(frozen=True)
class _Scale:
    """The numeric quality scale of an encoder. Lower is better."""

    best: int
    default: int | None  # visually lossless; None to use a bit rate unless a quality is given
    worst: int
    options: Callable[[float], dict[str, str]]


@dataclass(frozen=True)
class _Settings:
    """The options of an encoder."""

    scale: _Scale | None = None
    options: Mapping[str, str] = field(default_factory=dict)
    lossless: Mapping[str, str] | None = None  # the options for lossless encoding; None if it is not supported


def _setting(*names: str, **fixed: str) -> Callable[[float], dict[str, str]]:
    return lambda quality: {**fixed, **dict.fromkeys(names, str(quality))}


def _videotoolbox(quality: float) -> dict[str, str]:
    """Map 0 (best) to 51 onto VideoToolbox's scale of 100 (best) to 1."""
    return {'flags': '+qscale', 'global_quality': str(round((100 - quality * 99 / 51) * _QP_TO_LAMBDA))}


_CRF = _Scale(0, 12, 51, _setting('crf'))
_NVENC = _Settings(_Scale(1, 16, 51, _setting('cq', rc='vbr')), lossless={'tune': 'lossless'})  # cq=0 means automatic
_QSV = _Settings(_Scale(1, 16, 51, _setting('global_quality')))
_VIDEOTOOLBOX = _Settings(_Scale(0, None, 51, _videotoolbox))  # Intel Macs only support a bit rate
# The qscale flag reads the quantizer from each frame, where PyAV cannot set it, so its range is pinned instead.
_QUANTIZER = _Settings(_Scale(1, 2, 31, _setting('qmin', 'qmax', b=str(_MAX_BIT_RATE), bt=str(_MAX_BIT_RATE))))

_SETTINGS = {
    'libx264': _Settings(_CRF, {'preset': 'medium', **REPRODUCIBLE_X264}, {'qp': '0'}),
    'libx264rgb': _Settings(_CRF, {'preset': 'medium', **REPRODUCIBLE_X264}, {'qp': '0'}),
    'libx265': _Settings(
        _CRF,
        {'preset': 'medium', 'forced-idr': '1', 'x265-params': 'log-level=error'},
        {'x265-params': 'log-level=error:lossless=1'},
    ),
    # FFmpeg's crf option treats 0 as unset and accepts only integers.
    'libsvtav1': _Settings(_Scale(0, 16, 63, lambda quality: {'svtav1-params': f'crf={quality}'}), {'preset': '6'}),
    'ffv1': _Settings(None, {'level': '3', 'slicecrc': '1'}, {}),
    'libvpx-vp9': _Settings(_Scale(0, 16, 63, _setting('crf')), {'cpu-used': '2', 'row-mt': '1'}, {'lossless': '1'}),
    'libvpx': _Settings(_Scale(4, 6, 63, _setting('crf', 'qmin', 'qmax', b='200M'))),  # the bit rate is a limit
    'libaom-av1': _Settings(_Scale(0, 16, 63, _setting('crf')), {'cpu-used': '6', 'row-mt': '1'}),
    'h264_nvenc': _NVENC,
    'hevc_nvenc': _NVENC,
    'av1_nvenc': _Settings(_Scale(1, 20, 63, _setting('cq', rc='vbr'))),
    **dict.fromkeys(('h264_qsv', 'hevc_qsv', 'av1_qsv'), _QSV),
    'h264_amf': _Settings(_Scale(0, 16, 51, _setting('qp_i', 'qp_p', 'qp_b', rc='cqp'))),
    'hevc_amf': _Settings(_Scale(0, 16, 51, _setting('qp_i', 'qp_p', rc='cqp'))),
    'av1_amf': _Settings(_Scale(1, 60, 255, _setting('qp_i', 'qp_p', rc='cqp'))),
    **dict.fromkeys(('h264_videotoolbox', 'hevc_videotoolbox'), _VIDEOTOOLBOX),
    **dict.fromkeys(('mpeg4', 'mpeg2video', 'mpeg1video', 'mjpeg', 'msmpeg4'), _QUANTIZER),
}


def find_encoder(name: str) -> av.Codec:
    """Return the video encoder with a short name such as ``x264``, or with an FFmpeg name such as ``h264_nvenc``.

    Raises:
        InvalidValueError: The installed FFmpeg has no video encoder with this name.
    """
    codec = _encoder_named(SHORT_NAMES.get(name.lower(), name.lower()))
    if codec is not None and codec.type == 'video':
        return codec
    known = {each.name for each in map(_encoder_named, av.codecs_available) if each and each.type == 'video'}
    usual = [short for short, full in SHORT_NAMES.items() if full in known]
    advice = f'Common choices are {", ".join(usual + [each for each in _SUGGESTED if each in known])}.'
    if codec is not None:
        raise InvalidValueError(f'--codec must be a video encoder, got the {codec.type} encoder {name!r}. {advice}')
    raise InvalidValueError(
        f'--codec {name!r} is not a video encoder of the FFmpeg build that PyAV uses.'
        f'{nearest(name, sorted({*usual, *known}))} {advice}'
    )


def _encoder_named(name: str) -> av.Codec | None:
    with suppress(UnknownCodecError, UnicodeError):
        return av.Codec(name, 'w')
    return None


def short_name(codec: av.Codec) -> str:
    """Return the short name of a standard encoder, or the FFmpeg name of any other encoder."""
    return next((short for short, full in SHORT_NAMES.items() if full == codec.name), codec.name)


def is_hardware(codec: av.Codec) -> bool:
    """Return True if an encoder requires a GPU or another device."""
    return codec.name.endswith(_HARDWARE)


def _settings_of(codec: av.Codec) -> _Settings:
    return _SETTINGS.get(codec.name) or _Settings(lossless={} if codec.lossless and not codec.lossy else None)


def check_quality(codec: av.Codec, quality: Quality | None) -> Quality | None:
    """Validate a quality, or return the encoder's default. The default is None if it is a bit rate or a profile.

    Raises:
        InvalidValueError: The quality is out of range, or the encoder has no corresponding setting.
    """
    name, settings = short_name(codec), _settings_of(codec)
    scale, is_lossless = settings.scale, settings.scale is None and settings.lossless is not None
    if quality is None:
        return 'lossless' if is_lossless else scale.default if scale else None
    if quality == 'lossless':
        if settings.lossless is None:
            raise InvalidValueError(
                f'Lossless quality is not supported by {name}. Use x264, x265 or ffv1, or '
                f'{"set a numeric quality" if scale else "omit --quality"}.'
            )
    elif is_lossless:
        raise InvalidValueError(
            f'{name} is a lossless codec and does not accept a numeric quality, got {quality}. Omit this option.'
        )
    elif scale is None:
        raise InvalidValueError(
            f'--quality {quality:g} cannot be mapped to a setting of {name}. Omit it to use a high-quality default.'
        )
    elif not scale.best <= quality <= scale.worst:
        raise InvalidValueError(
            f'quality must be between {scale.best} (best) and {scale.worst} for {name}, got {quality}.'
        )
    return quality


def encoder_options(
    codec: av.Codec, quality: Quality | None, *, pixel_format: str, pixels_per_second: float
) -> dict[str, str]:
    """Return the FFmpeg options for a quality that ``check_quality`` returned."""
    settings = _settings_of(codec)
    if quality == 'lossless':
        return {**settings.options, **(settings.lossless or {})}
    if quality is not None and settings.scale is not None:
        return {**settings.options, **settings.scale.options(quality)}
    if profile := _PROFILES.get(codec.canonical_name, {}).get(pixel_format):
        return {'profile': profile}
    bit_rate = str(min(_MAX_BIT_RATE, round(_BITS_PER_PIXEL * pixels_per_second)))
    return {**settings.options, 'b': bit_rate, 'bt': bit_rate}
