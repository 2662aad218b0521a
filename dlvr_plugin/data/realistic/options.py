"""Options that define the parameter ranges of realistic degradations.

The defaults follow Real-ESRGAN, and individual stages default to its first round. Video-specific defaults follow
RealBasicVSR.
"""

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Literal

from dlvr_plugin.core.choices import RealisticPreset, SizeReference
from dlvr_plugin.core.declarations import NOT_NEGATIVE, Range

Weight = Annotated[float, NOT_NEGATIVE]
Probability = Annotated[float, Range(minimum=0, maximum=1)]

_Positive = Annotated[float, Range(above=0)]
_NotNegative = Annotated[float, NOT_NEGATIVE]
_Side = Annotated[int, Range(minimum=1, maximum=101)]
_Length = Annotated[float, Range(minimum=0, maximum=200)]
_Frequency = Annotated[float, Range(minimum=0, maximum=1)]
_Cutoff = Annotated[float, Range(minimum=0.01, maximum=1)]
_Factor = Annotated[float, Range(above=0, maximum=8)]
_Percent = Annotated[int, Range(minimum=1, maximum=100)]
_Crf = Annotated[int, Range(minimum=0, maximum=51)]
_Vp9Crf = Annotated[int, Range(minimum=0, maximum=63)]
_Quantizer = Annotated[int, Range(minimum=2, maximum=31)]
_Bits = Annotated[float, Range(above=0, maximum=24)]
_Gop = Annotated[int, Range(minimum=1, maximum=600)]
_BFrames = Annotated[int, Range(minimum=0, maximum=3)]


@dataclass(frozen=True, kw_only=True)
class Weights:
    """Relative sampling weights for a set of choices. Choices that are not specified have a weight of 0."""

    def as_mapping(self) -> Mapping[str, float]:
        """Return a mapping from choice names to sampling weights, omitting choices with zero weight."""
        return {name: weight for name, weight in dataclasses.asdict(self).items() if weight}

    def __str__(self) -> str:
        return '{' + ', '.join(f'{name}: {weight}' for name, weight in self.as_mapping().items()) + '}'


@dataclass(frozen=True, kw_only=True)
class KernelWeights(Weights):
    """Sampling weights of the blur kernel types.

    Attributes:
        iso: Isotropic Gaussian.
        aniso: Anisotropic Gaussian with a random rotation.
        generalized_iso: Isotropic generalized Gaussian, which has a sharper peak or a flatter top.
        generalized_aniso: Anisotropic generalized Gaussian with a random rotation.
        plateau_iso: Isotropic plateau (flat-topped) kernel.
        plateau_aniso: Anisotropic plateau kernel with a random rotation.
        sinc: Sinc low-pass filter, which causes ringing and overshoot.
    """

    iso: Weight = 0.0
    aniso: Weight = 0.0
    generalized_iso: Weight = 0.0
    generalized_aniso: Weight = 0.0
    plateau_iso: Weight = 0.0
    plateau_aniso: Weight = 0.0
    sinc: Weight = 0.0


@dataclass(frozen=True, kw_only=True)
class DirectionWeights(Weights):
    """Sampling weights of the resize directions.

    Attributes:
        up: Upscale by a factor between 1 and the upper end of the range.
        down: Downscale by a factor between the lower end of the range and 1.
        keep: Use a factor of 1.
    """

    up: Weight = 0.0
    down: Weight = 0.0
    keep: Weight = 0.0


@dataclass(frozen=True, kw_only=True)
class ModeWeights(Weights):
    """Sampling weights of the interpolation modes.

    Attributes:
        area: Area interpolation, which averages the input pixels that an output pixel covers.
        bilinear: Bilinear interpolation over the nearest 2 x 2 pixels.
        bicubic: Bicubic interpolation over the nearest 4 x 4 pixels.
    """

    area: Weight = 0.0
    bilinear: Weight = 0.0
    bicubic: Weight = 0.0


@dataclass(frozen=True, kw_only=True)
class NoiseWeights(Weights):
    """Sampling weights of the noise types.

    Attributes:
        gaussian: Gaussian noise, which is independent of the signal.
        poisson: Poisson (shot) noise, which is stronger in bright regions.
    """

    gaussian: Weight = 0.0
    poisson: Weight = 0.0


@dataclass(frozen=True, kw_only=True)
class CodecWeights(Weights):
    """Sampling weights of the video codecs.

    Attributes:
        h264: H.264 (AVC).
        h265: H.265 (HEVC).
        mpeg2: MPEG-2, as used on DVDs.
        mpeg4: MPEG-4 Part 2.
        vp9: VP9, as used in WebM files.
    """

    h264: Weight = 0.0
    h265: Weight = 0.0
    mpeg2: Weight = 0.0
    mpeg4: Weight = 0.0
    vp9: Weight = 0.0


PUBLISHED_KERNELS = KernelWeights(
    iso=0.405,
    aniso=0.225,
    generalized_iso=0.108,
    generalized_aniso=0.027,
    plateau_iso=0.108,
    plateau_aniso=0.027,
    sinc=0.1,
)
"""Real-ESRGAN's kernel weights scaled by 0.9, plus a weight of 0.1 for sinc."""

ANY_MODE = ModeWeights(area=1.0, bilinear=1.0, bicubic=1.0)
_PUBLISHED_DIRECTIONS = DirectionWeights(up=0.2, down=0.7, keep=0.1)
_PUBLISHED_NOISES = NoiseWeights(gaussian=0.5, poisson=0.5)
_PUBLISHED_CODECS = CodecWeights(h264=2.0, mpeg4=1.0)


@dataclass(frozen=True, kw_only=True)
class BlurOptions:
    """Blur that simulates lenses, motion or image processing.

    Attributes:
        probability: Probability of blurring a clip.
        kinds: Sampling weights of the kernel types.
        size: Range of kernel sizes in pixels. Both ends must be odd.
        sigma: Range of standard deviations, in pixels at the resolution of this stage.
        generalized_beta: Range of the generalized Gaussian's shape parameter. If the range spans 1, half of the
            sampled values are below 1.
        plateau_beta: Range of the plateau kernel's shape parameter.
        sinc_cutoff: Range of sinc cutoffs as a fraction of the Nyquist frequency. Kernels smaller than 13 pixels use
            a cutoff of at least 1/3.

    Source: Real-ESRGAN, sections 3.1 and 4.1; option file train_realesrgan_x4plus.
    """

    probability: Probability = 1.0
    kinds: KernelWeights = PUBLISHED_KERNELS
    size: tuple[_Side, _Side] = (7, 21)
    sigma: tuple[_Positive, _Positive] = (0.2, 3.0)
    generalized_beta: tuple[_Positive, _Positive] = (0.5, 4.0)
    plateau_beta: tuple[_Positive, _Positive] = (1.0, 2.0)
    sinc_cutoff: tuple[_Cutoff, _Cutoff] = (0.2, 1.0)


@dataclass(frozen=True, kw_only=True)
class ShakeOptions:
    """Motion blur from a hand-held camera, along a curved path whose direction and length vary smoothly over time.

    Attributes:
        probability: Probability of blurring a clip.
        length: Range of path lengths during one exposure, in ground-truth pixels.
        frequency: Range of the frequencies of the hand movement, in cycles per frame. The default is 0.5 to 3 Hz at
            30 fps. Higher frequencies give more strongly curved paths that change faster.
    """

    probability: Probability = 1.0
    length: tuple[_Length, _Length] = (3.0, 14.0)
    frequency: tuple[_Frequency, _Frequency] = (0.017, 0.1)


@dataclass(frozen=True, kw_only=True)
class ResizeOptions:
    """Random resizing, with the same size for all frames of a clip.

    Attributes:
        probability: Probability of resizing a clip.
        directions: Sampling weights of upscaling, downscaling and keeping the size.
        factor: Range of resize factors. Frames are never downscaled below 16 pixels in height or width.
        factor_of: Reference size for the factor, either the current frame size (frames) or the final low-quality size
            (result).
        modes: Sampling weights of the interpolation modes.

    Source: Real-ESRGAN, sections 3.1 and 4.1; option file train_realesrgan_x4plus.
    """

    probability: Probability = 1.0
    directions: DirectionWeights = _PUBLISHED_DIRECTIONS
    factor: tuple[_Factor, _Factor] = (0.15, 1.5)
    factor_of: SizeReference = 'frames'
    modes: ModeWeights = ANY_MODE


@dataclass(frozen=True, kw_only=True)
class NoiseOptions:
    """Noise, sampled independently for each frame.

    Attributes:
        probability: Probability of adding noise to a clip.
        kinds: Sampling weights of the noise types.
        grey: Probability of gray noise, which is identical in all channels.
        sigma: Range of standard deviations for Gaussian noise, on the 0 to 255 scale.
        poisson_scale: Range of scale factors for Poisson noise. At 1, white corresponds to 256 photons and has a
            standard deviation of 16 on the 0 to 255 scale.

    Source: Real-ESRGAN, sections 3.1 and 4.1; option file train_realesrgan_x4plus.
    """

    probability: Probability = 1.0
    kinds: NoiseWeights = _PUBLISHED_NOISES
    grey: Probability = 0.4
    sigma: tuple[_NotNegative, _NotNegative] = (1.0, 30.0)
    poisson_scale: tuple[_NotNegative, _NotNegative] = (0.05, 3.0)


@dataclass(frozen=True, kw_only=True)
class JpegOptions:
    """Per-frame JPEG compression.

    Attributes:
        probability: Probability of applying JPEG compression to a clip.
        quality: Range of JPEG quality settings, from 1 to 100.

    Source: Real-ESRGAN, sections 3.1 and 4.1; option file train_realesrgan_x4plus.
    """

    probability: Probability = 1.0
    quality: tuple[_Percent, _Percent] = (30, 95)


@dataclass(frozen=True, kw_only=True)
class VideoOptions:
    """Compression of the clip with a video codec.

    Attributes:
        probability: Probability of applying video compression to a clip.
        codecs: Sampling weights of the codecs.
        by_bit_rate: Probability of encoding at a target bit rate instead of a constant quality.
        bits_per_pixel: Range of target bit rates, in bits per pixel per frame.
        h264_crf: Range of the H.264 constant rate factor (CRF), from 0 to 51. Higher values give lower quality.
        h265_crf: Range of the H.265 CRF, from 0 to 51.
        vp9_crf: Range of the VP9 CRF, from 0 to 63.
        mpeg_quantizer: Range of the MPEG-2 and MPEG-4 quantizer, from 2 to 31. Higher values give lower quality.
        gop: Range of key frame intervals (GOP sizes), in frames.
        b_frames: Range of the number of consecutive B-frames. VP9 has no B-frames.

    Source: RealBasicVSR, section 4.1, and its configuration, which uses 10000 to 100000 bits per frame with H.264
    (listed under two names) and MPEG-4. At the mean frame area after its first resize, 0.69 * 256 * 256 pixels, this is
    0.22 to 2.2 bits per pixel. The quality ranges are not from the paper and span barely visible to strong compression.
    """

    probability: Probability = 1.0
    codecs: CodecWeights = _PUBLISHED_CODECS
    by_bit_rate: Probability = 1.0
    bits_per_pixel: tuple[_Bits, _Bits] = (0.22, 2.2)
    h264_crf: tuple[_Crf, _Crf] = (18, 35)
    h265_crf: tuple[_Crf, _Crf] = (20, 38)
    vp9_crf: tuple[_Vp9Crf, _Vp9Crf] = (25, 50)
    mpeg_quantizer: tuple[_Quantizer, _Quantizer] = (2, 15)
    gop: tuple[_Gop, _Gop] = (12, 250)
    b_frames: tuple[_BFrames, _BFrames] = (0, 3)


@dataclass(frozen=True, kw_only=True)
class SincOptions:
    """A final sinc filter that adds ringing and overshoot artifacts.

    Attributes:
        probability: Probability of applying the filter to a clip.
        size: Range of kernel sizes in pixels. Both ends must be odd.
        cutoff: Range of cutoffs as a fraction of the Nyquist frequency.

    Source: Real-ESRGAN, section 3.3; option file train_realesrgan_x4plus.
    """

    probability: Probability = 0.8
    size: tuple[_Side, _Side] = (7, 21)
    cutoff: tuple[_Cutoff, _Cutoff] = (1 / 3, 1.0)


SECOND_BLUR = BlurOptions(probability=0.8, sigma=(0.2, 1.5))
"""The published blur settings for the second round."""

SECOND_NOISE = NoiseOptions(sigma=(1.0, 25.0), poisson_scale=(0.05, 2.5))
"""The published noise settings for the second round."""


@dataclass(frozen=True, kw_only=True)
class OrderOptions:
    """One round of degradations, applied in the order listed. Set a stage to None to disable it.

    Attributes:
        probability: Probability of applying this round to a clip.
        blur: Blur that simulates lenses, motion or image processing.
        resize: Random resizing.
        noise: Sensor noise or film grain.
        jpeg: Per-frame JPEG compression.
        video: Compression with a video codec.
    """

    probability: Probability = 1.0
    blur: BlurOptions | None = field(default_factory=BlurOptions)
    resize: ResizeOptions | None = field(default_factory=ResizeOptions)
    noise: NoiseOptions | None = field(default_factory=NoiseOptions)
    jpeg: JpegOptions | None = field(default_factory=JpegOptions)
    video: VideoOptions | None = None


def _second_round() -> OrderOptions:
    """Return Real-ESRGAN's defaults for the second degradation round. Its JPEG step is set in ``LastOptions``."""
    directions = DirectionWeights(up=0.3, down=0.4, keep=0.3)
    return OrderOptions(
        blur=SECOND_BLUR,
        resize=ResizeOptions(directions=directions, factor=(0.3, 1.2), factor_of='result'),
        noise=SECOND_NOISE,
        jpeg=None,
    )


@dataclass(frozen=True, kw_only=True)
class LastOptions:
    """Options for the final resize, sinc filter and compression of a clip. Set a stage to None to disable it.

    Attributes:
        modes: Sampling weights of the interpolation modes for the final resize.
        sinc: Sinc filter that adds ringing and overshoot, applied at the output size.
        jpeg: Per-frame JPEG compression.
        video: Compression with a video codec, applied after JPEG.
        resize_last: Probability of compressing a clip before the final resize instead of after it.

    Source: Real-ESRGAN, section 3.3; option file train_realesrgan_x4plus.
    """

    modes: ModeWeights = ANY_MODE
    sinc: SincOptions | None = field(default_factory=SincOptions)
    jpeg: JpegOptions | None = field(default_factory=JpegOptions)
    video: VideoOptions | None = None
    resize_last: Probability = 0.5


@dataclass(frozen=True, kw_only=True)
class RealisticOptions:
    """Options of a ``degradation`` section with type 'realistic'. Omitted keys take their values from the preset.

    Attributes:
        type: Must be 'realistic'.
        preset: Preset that provides the default parameter ranges.
        change: Rate at which degradation strengths vary within a clip. 0 keeps them constant, and 1 matches
            RealBasicVSR.
        shake: Motion blur from camera shake, applied before both rounds. None disables it.
        first: The first round of degradations. None disables it.
        second: The second round of degradations. None disables it.
        last: The final resize, sinc filter and compression. None keeps only the resize to the output size.
    """

    type: Literal['realistic'] = 'realistic'
    preset: RealisticPreset = 'real_esrgan'
    change: Probability = 1.0
    shake: ShakeOptions | None = None
    first: OrderOptions | None = field(default_factory=OrderOptions)
    second: OrderOptions | None = field(default_factory=_second_round)
    last: LastOptions = field(default_factory=LastOptions)
