"""The presets of the realistic degradation, and their combination with the user's options."""

import dataclasses
from collections.abc import Mapping
from typing import Any, TypeVar, get_args, get_origin

from dlvr_plugin.core.choices import RealisticPreset
from dlvr_plugin.core.declarations import annotations_of, check_value
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.data.realistic.options import (
    SECOND_BLUR,
    SECOND_NOISE,
    BlurOptions,
    CodecWeights,
    DirectionWeights,
    JpegOptions,
    KernelWeights,
    LastOptions,
    ModeWeights,
    NoiseOptions,
    NoiseWeights,
    OrderOptions,
    RealisticOptions,
    ResizeOptions,
    ShakeOptions,
    SincOptions,
    VideoOptions,
    Weights,
)
from dlvr_plugin.data.realistic.video_codecs import check_codec

# Sensors and good scalers average over each pixel's area. The other modes cause aliasing on diagonal edges.
_MOSTLY_AREA = ModeWeights(area=0.7, bilinear=0.15, bicubic=0.15)
_Options = TypeVar('_Options')


def _real_basicvsr() -> RealisticOptions:
    """Return the preset for videos of unknown origin: Real-ESRGAN's ranges with video compression after each round.

    Source: RealBasicVSR, section 4.1; configuration realbasicvsr_wogan.
    """
    return RealisticOptions(
        preset='real_basicvsr',
        first=OrderOptions(video=VideoOptions()),
        second=OrderOptions(
            blur=SECOND_BLUR,
            resize=ResizeOptions(directions=DirectionWeights(up=0.3, down=0.4, keep=0.3), factor=(0.3, 1.2)),
            noise=SECOND_NOISE,
        ),
        last=LastOptions(jpeg=None, video=VideoOptions()),
    )


def _recorded(
    preset: RealisticPreset,
    first: OrderOptions,
    video: VideoOptions,
    *,
    blur: BlurOptions | None = None,
    resize: ResizeOptions | None = None,
) -> RealisticOptions:
    """Build a two-round degradation preset whose second round applies optional blur, resizing and video compression."""
    second = OrderOptions(blur=blur, resize=resize, noise=None, jpeg=None, video=video)
    return RealisticOptions(preset=preset, first=first, second=second, last=LastOptions(sinc=None, jpeg=None))


def _phone() -> RealisticOptions:
    """Return the degradation preset that simulates smartphone video.

    - Blur is mild, because the lens and the sensor have similar resolving power. A third of the clips get directional
      blur to simulate camera shake.
    - Sensor noise is mostly Poisson and independent per channel.
    - In-camera denoising, which removes detail and some of the noise, is modeled as a subpixel blur after the noise.
    - Clips are compressed with H.264 or H.265. The CRF ranges include x264's default of 23 and its x265 equivalent,
      and cover both original recordings and videos compressed for sharing.
    - A quarter of the clips are encoded at a higher resolution and then downscaled.
    """
    video = VideoOptions(
        codecs=CodecWeights(h264=0.6, h265=0.4),
        by_bit_rate=0.0,
        h264_crf=(17, 28),
        h265_crf=(19, 31),
        gop=(15, 60),
        b_frames=(0, 2),
    )
    return _recorded(
        'phone',
        OrderOptions(
            blur=BlurOptions(kinds=KernelWeights(iso=0.65, aniso=0.35), sigma=(0.3, 1.8)),
            resize=ResizeOptions(
                directions=DirectionWeights(up=0.25, keep=0.75),
                factor=(1.0, 1.5),
                factor_of='result',
                modes=_MOSTLY_AREA,
            ),
            noise=NoiseOptions(
                probability=0.9,
                kinds=NoiseWeights(gaussian=0.3, poisson=0.7),
                grey=0.1,
                sigma=(1.0, 12.0),
                poisson_scale=(0.1, 1.2),
            ),
            jpeg=None,
        ),
        video,
        blur=BlurOptions(probability=0.7, kinds=KernelWeights(iso=1.0), size=(7, 13), sigma=(0.2, 0.65)),
    )


def _dvd() -> RealisticOptions:
    """Return the degradation preset that simulates movies and TV shows on DVD.

    - Blur is stronger than for modern cameras, because DVD-era film transfers are soft for their resolution.
    - A third of the clips get a sinc filter to simulate halos from sharpening or low-pass filtering.
    - Film grain is weak and mostly monochrome.
    - MPEG-2 compression uses a constant quantizer of 2 to 10, or 0.3 to 0.8 bits per pixel. This corresponds to 3 to
      8 Mbit/s for 720 x 576 at 25 fps or 720 x 480 at 30 fps (10.4 million pixels per second).
    - As on DVDs, the GOP size is 12 to 18 frames, with two consecutive B-frames.

    Interlacing is not simulated.
    """
    video = VideoOptions(
        codecs=CodecWeights(mpeg2=1.0),
        by_bit_rate=0.5,
        bits_per_pixel=(0.3, 0.8),
        mpeg_quantizer=(2, 10),
        gop=(12, 18),
        b_frames=(2, 2),
    )
    return _recorded(
        'dvd',
        OrderOptions(
            blur=BlurOptions(kinds=KernelWeights(iso=0.7, aniso=0.1, plateau_iso=0.2), sigma=(1.0, 2.8)),
            resize=ResizeOptions(directions=DirectionWeights(keep=1.0), factor_of='result', modes=_MOSTLY_AREA),
            noise=NoiseOptions(
                probability=0.8,
                kinds=NoiseWeights(gaussian=0.8, poisson=0.2),
                grey=0.7,
                sigma=(0.5, 6.0),
                poisson_scale=(0.05, 0.5),
            ),
            jpeg=None,
        ),
        video,
        blur=BlurOptions(probability=0.35, kinds=KernelWeights(sinc=1.0), sinc_cutoff=(0.4, 0.9)),
    )


def _web() -> RealisticOptions:
    """Return the degradation preset that simulates videos re-encoded by a streaming site.

    The first encoding simulates the upload, with moderate quality and often a higher resolution. The video is then
    downscaled and re-encoded at a typical streaming CRF, which causes visible blocking and loss of detail. Most clips
    are re-encoded at the playback resolution. The rest are re-encoded at 50% to 100% of that resolution and upscaled.
    Some clips also get JPEG artifacts, as seen in slideshows and screenshots.
    """
    upload = VideoOptions(
        probability=0.9, codecs=CodecWeights(h264=1.0), by_bit_rate=0.0, h264_crf=(17, 26), gop=(30, 250)
    )
    stored = VideoOptions(
        codecs=CodecWeights(h264=0.6, vp9=0.4),
        by_bit_rate=0.0,
        h264_crf=(23, 33),
        vp9_crf=(28, 42),
        gop=(60, 250),
    )
    return _recorded(
        'web',
        OrderOptions(
            blur=BlurOptions(probability=0.8, kinds=KernelWeights(iso=0.8, aniso=0.2), sigma=(0.3, 1.8)),
            resize=ResizeOptions(
                directions=DirectionWeights(up=0.6, keep=0.4), factor=(1.0, 2.0), factor_of='result', modes=_MOSTLY_AREA
            ),
            noise=NoiseOptions(probability=0.4, grey=0.3, sigma=(1.0, 6.0), poisson_scale=(0.05, 0.7)),
            jpeg=JpegOptions(probability=0.1, quality=(50, 95)),
            video=upload,
        ),
        stored,
        resize=ResizeOptions(directions=DirectionWeights(down=0.4, keep=0.6), factor=(0.6, 1.0), factor_of='result'),
    )


def _camera_shake() -> RealisticOptions:
    """Return the degradation preset for deblurring: motion blur from camera shake, followed by weak sensor noise."""
    noise = NoiseOptions(kinds=NoiseWeights(gaussian=1.0), grey=0.0, sigma=(0.5, 2.0))
    return RealisticOptions(
        preset='camera_shake',
        shake=ShakeOptions(),
        first=OrderOptions(blur=None, resize=None, noise=noise, jpeg=None),
        second=None,
        last=LastOptions(modes=ModeWeights(area=1.0), sinc=None, jpeg=None),
    )


PRESETS: Mapping[RealisticPreset, RealisticOptions] = {
    'real_esrgan': RealisticOptions(),
    'real_basicvsr': _real_basicvsr(),
    'phone': _phone(),
    'dvd': _dvd(),
    'web': _web(),
    'camera_shake': _camera_shake(),
}
"""All presets, keyed by name.

Source: 'real_esrgan', for images of unknown origin, follows Real-ESRGAN, section 4.1, and its option file
train_realesrgan_x4plus. The other presets are documented in the functions that build them.
"""


def read_options(section: Mapping[str, Any], name: str) -> RealisticOptions:
    """Return the options of the selected preset, overridden by the user's degradation options.

    Nested options are merged key by key, except for sampling weights, which are replaced as a whole.

    Raises:
        InvalidValueError: A key or preset is unknown, a value is out of range, a range is reversed, or a codec is
            unavailable.
        InvalidTypeError: A value has the wrong type.

    >>> options = read_options({'preset': 'dvd', 'first': {'noise': None, 'blur': {'sigma': [1, 2]}}}, 'degradation')
    >>> options.first.noise, options.first.blur.sigma, str(options.first.blur.kinds)
    (None, (1, 2), '{iso: 0.7, aniso: 0.1, plateau_iso: 0.2}')
    """
    preset = section.get('preset', RealisticOptions.preset)
    check_value(f'{name}.preset', preset, annotations_of(RealisticOptions)['preset'])
    return _merged(PRESETS[preset], section, name)


def _merged(options: _Options, given: Any, name: str) -> _Options:
    """Return a copy of ``options`` updated with the values in ``given``, and validate it recursively."""
    declaring: Any = type(options)
    declared = annotations_of(declaring)
    if not isinstance(given, Mapping):
        raise InvalidTypeError(f'{name} must be a section, got {given!r}.')
    for key in given:
        if key not in declared:
            hint = nearest(key, declared) or f' Valid options are {", ".join(declared)}.'
            raise InvalidValueError(f'{name}.{key}: unknown option.{hint}')
    values = {**vars(options), **given}
    for key, value in values.items():
        where, old, section = f'{name}.{key}', getattr(options, key), _section_in(declared[key])
        if section is None:
            values[key] = _checked(where, value, declared[key])
        elif isinstance(value, section):
            values[key] = _merged(value, {}, where)
        elif value is not None:
            values[key] = _merged(section() if old is None or issubclass(section, Weights) else old, value, where)
        elif section is LastOptions:  # the resize to the output size cannot be disabled
            values[key] = dataclasses.replace(old, sinc=None, jpeg=None, video=None)
        elif type(None) not in get_args(declared[key]):  # the section is required, so ~ means the preset's value
            values[key] = _merged(old, {}, where)
    _check(merged := declaring(**values), name)
    return merged


def _section_in(annotation: Any) -> type[Any] | None:
    """Return the dataclass in an annotation of the form ``X`` or ``X | None``, or None if there is no dataclass."""
    classes = (each for each in (annotation, *get_args(annotation)) if isinstance(each, type))
    return next((each for each in classes if dataclasses.is_dataclass(each)), None)


def _checked(name: str, value: Any, annotation: Any) -> Any:
    """Validate an option value and return it. A [low, high] range must be in order and is returned as a tuple."""
    check_value(name, value, annotation)
    if get_origin(annotation) is not tuple:
        return value
    low, high = value
    if low > high:
        raise InvalidValueError(f'{name} must be in ascending order, got [{low}, {high}]. Use [{high}, {low}].')
    return low, high


def _check(options: Any, name: str) -> None:
    """Check that the options in a section are consistent with each other."""
    if isinstance(options, Weights) and not options.as_mapping():
        known = ', '.join(field.name for field in dataclasses.fields(options))
        raise InvalidValueError(f'{name} must have a positive weight for at least one of {known}.')
    if isinstance(options, (BlurOptions, SincOptions)) and not all(side % 2 for side in options.size):
        raise InvalidValueError(f'{name}.size must be a range of odd numbers, got {list(options.size)}.')
    if isinstance(options, ResizeOptions):
        low, high = options.factor
        for direction, fits in (('up', high >= 1), ('down', low <= 1)):
            if getattr(options.directions, direction) and not fits:
                raise InvalidValueError(
                    f'{name}.directions.{direction} must be 0, because the factor range {list(options.factor)} does '
                    f'not allow {direction}scaling.'
                )
    if isinstance(options, VideoOptions):
        for codec in options.codecs.as_mapping():
            check_codec(codec, f'{name}.codecs.{codec}')
