"""Samples the parameters of each degradation stage for a clip."""

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Protocol, TypeGuard, TypeVar

import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.data.realistic.options import (
    BlurOptions,
    LastOptions,
    NoiseOptions,
    OrderOptions,
    RealisticOptions,
    ResizeOptions,
    ShakeOptions,
    VideoOptions,
)
from dlvr_plugin.data.realistic.stages import (
    Blur,
    Jpeg,
    KernelShape,
    Noise,
    Place,
    Resize,
    ResizeToResult,
    Sinc,
    Stage,
    Strengths,
    Video,
    blur,
)
from dlvr_plugin.data.realistic.video_codecs import VideoCompression

Limits = tuple[float, float]
_NUM_WAVES = 2
_MAX_TURN = math.pi / 2  # largest deviation from the main direction of a clip
_SAMPLES_PER_PIXEL = 8
Waves = tuple[tuple[float, float], ...]
"""The frequency in cycles per frame and the phase of each sine wave."""
# Maximum per-frame change of each strength in RealBasicVSR (configuration realbasicvsr_wogan).
_SIGMA_STEP = 0.02
_ANGLE_STEP = math.pi / 10
_GENERALIZED_BETA_STEP = 0.05
_PLATEAU_BETA_STEP = 0.1
_CUTOFF_STEP = 0.02
_NOISE_STEP = 0.1
_POISSON_STEP = 0.005
_QUALITY_STEP = 3
_SMALL_KERNEL = 13  # for smaller kernels, Real-ESRGAN uses a sinc cutoff of at least 1/3 of the Nyquist frequency
_Options = TypeVar('_Options')


class RandomSource(Protocol):
    """A random number generator, either a ``random.Random`` instance or the ``random`` module."""

    def random(self) -> float:
        """Return a random float in [0, 1)."""

    def getrandbits(self, k: int, /) -> int:
        """Return an integer with k random bits."""


@dataclass(frozen=True)
class Draw:
    """Samples the random degradation parameters for one clip."""

    rng: RandomSource
    num_frames: int
    change: float  # multiplier for the per-frame step of slowly varying strengths

    def chance(self, probability: float) -> bool:
        """Return True with the given probability."""
        return self.rng.random() < probability

    def number(self, limits: Limits) -> float:
        """Sample a float uniformly from the given range."""
        return limits[0] + (limits[1] - limits[0]) * self.rng.random()

    def whole(self, limits: tuple[int, int], *, step: int = 1) -> int:
        """Sample an integer uniformly from the given inclusive range, in increments of ``step``."""
        low, high = limits
        return low + step * int(self.rng.random() * ((high - low) // step + 1))

    def kind(self, weights: Mapping[str, float]) -> Any:
        """Randomly choose a name from a mapping of names to sampling weights.

        The return type is ``Any`` so that callers can use the result as a ``Literal``.
        """
        left = self.rng.random() * sum(weights.values())
        for name, weight in weights.items():
            left -= weight
            if left < 0:
                return name
        return name  # reached only through rounding errors

    def seed(self) -> int:
        """Return a random integer for seeding another random number generator."""
        return self.rng.getrandbits(63)

    def walk(self, limits: Limits, *, step: float, start: float | None = None) -> tuple[float, ...]:
        """Sample a parameter value for each frame using a bounded random walk.

        Consecutive values differ by at most ``step`` times ``self.change``. If ``start`` is None, the first value is
        sampled uniformly from ``limits``.
        """
        place = self.number(limits) if start is None else start
        reach = step * self.change
        places = [place]
        for _ in range(self.num_frames - 1):
            if reach:
                place = min(max(place + self.number((-reach, reach)), limits[0]), limits[1])
            places.append(place)
        return tuple(places)


# Motion blur from camera shake.
# The direction and the speed of the camera are smooth functions of time. Each frame is exposed along one section of the
# resulting path, so the blur kernels of consecutive frames are similar.


@dataclass(frozen=True, kw_only=True)
class Shake:
    """A degradation stage that blurs each frame along the path of the camera during its exposure."""

    length: Limits
    direction: float  # in radians
    turn: Waves
    speed: Waves
    change: float  # the time between two exposures; 0 gives the same kernel for all frames

    def __call__(self, frames: Tensor, place: Place) -> Tensor:
        """Blur each frame with its own kernel."""
        kernels = [self.kernel(place.first + index) for index in range(len(frames))]
        return blur(frames, torch.from_numpy(np.stack(kernels)))

    def path(self, frame: int) -> np.ndarray:
        """Return equally spaced points (N, 2) on the path as (y, x). Their mean is 0, so the frame is not shifted."""
        time, (shortest, longest) = self.change * frame, self.length
        length = shortest + (longest - shortest) * (1 + _oscillate(self.speed, np.array(time))) / 2
        count = math.ceil(_SAMPLES_PER_PIXEL * longest) + 1
        angle = self.direction + _MAX_TURN * _oscillate(self.turn, time + np.linspace(-0.5, 0.5, count))
        points = np.stack((np.sin(angle), np.cos(angle)), axis=1).cumsum(axis=0) * length / count
        return np.asarray(points - points.mean(axis=0))

    def kernel(self, frame: int) -> np.ndarray:
        """Return the float32 blur kernel (K, K) of a frame. K is the same for all frames."""
        # No point of a path is further from its mean than half its length.
        reach, points = math.ceil(self.length[1] / 2) + 1, self.path(frame)
        rows, columns = (np.maximum(1 - abs(np.arange(-reach, reach + 1) - each[:, None]), 0) for each in points.T)
        return np.asarray(rows.T @ columns / len(points), np.float32)  # bilinear weights, summed over the points


def draw_shake(options: ShakeOptions, draw: Draw) -> Shake:
    """Sample the camera movement for a clip."""
    turn, speed = (
        tuple((draw.number(options.frequency), draw.number((0, math.tau))) for _ in range(_NUM_WAVES)) for _ in range(2)
    )
    direction = draw.number((0, math.tau))
    return Shake(length=options.length, direction=direction, turn=turn, speed=speed, change=draw.change)


def _oscillate(waves: Waves, time: np.ndarray) -> np.ndarray:
    """Return the mean of the waves, which is in [-1, 1]."""
    return np.asarray(np.mean([np.sin(math.tau * frequency * time + phase) for frequency, phase in waves], axis=0))


def draw_stages(options: RealisticOptions, draw: Draw) -> tuple[Stage, ...]:
    """Sample the degradation stages for a clip and return them in the order they are applied."""
    rounds = (each for each in (options.first, options.second) if each is not None)
    shake = [draw_shake(options.shake, draw)] if _happens(options.shake, draw) else []
    stages = [stage for each in rounds if draw.chance(each.probability) for stage in _round(each, draw)]
    return (*shake, *stages, *_last(options.last, draw))


def _round(options: OrderOptions, draw: Draw) -> Iterator[Stage]:
    if _happens(options.blur, draw):
        yield _blur(options.blur, draw)
    if _happens(options.resize, draw):
        yield _resize(options.resize, draw)
    if _happens(options.noise, draw):
        yield _noise(options.noise, draw)
    yield from _compression(options, draw)


def _last(options: LastOptions, draw: Draw) -> list[Stage]:
    compression = list(_compression(options, draw))
    to_size: list[Stage] = [ResizeToResult(mode=draw.kind(options.modes.as_mapping()))]
    if _happens(options.sinc, draw):
        to_size.append(_sinc(options.sinc.size, options.sinc.cutoff, draw))
    return compression + to_size if draw.chance(options.resize_last) else to_size + compression


def _compression(options: OrderOptions | LastOptions, draw: Draw) -> Iterator[Stage]:
    if _happens(options.jpeg, draw):
        yield Jpeg(quality=draw.walk(options.jpeg.quality, step=_QUALITY_STEP))
    if _happens(options.video, draw):
        yield Video(compression=_video(options.video, draw))


def _happens(options: _Options | None, draw: Draw) -> TypeGuard[_Options]:
    """Return True with the configured probability of a degradation stage, or False if the stage is disabled."""
    section: Any = options
    return section is not None and draw.chance(section.probability)


def _blur(options: BlurOptions, draw: Draw) -> Stage:
    kind = draw.kind(options.kinds.as_mapping())
    size = draw.whole(options.size, step=2)
    if kind == 'sinc':
        low, high = options.sinc_cutoff
        return _sinc((size, size), (max(low, min(1 / 3, high)) if size < _SMALL_KERNEL else low, high), draw)
    sigma_x = sigma_y = draw.walk(options.sigma, step=_SIGMA_STEP)
    angle = (0.0,) * draw.num_frames
    if 'aniso' in kind:
        sigma_y = draw.walk(options.sigma, step=_SIGMA_STEP)
        start = draw.number((-math.pi, math.pi))
        angle = draw.walk((-math.inf, math.inf), step=_ANGLE_STEP, start=start)  # the rotation is unbounded
    beta = (1.0,) * draw.num_frames
    if kind.startswith('generalized'):
        beta = _shape(options.generalized_beta, _GENERALIZED_BETA_STEP, draw)
    elif kind.startswith('plateau'):
        beta = _shape(options.plateau_beta, _PLATEAU_BETA_STEP, draw)
    shape: KernelShape = 'plateau' if kind.startswith('plateau') else 'gaussian'
    return Blur(shape=shape, size=size, sigma_x=sigma_x, sigma_y=sigma_y, angle=angle, beta=beta)


def _shape(limits: Limits, step: float, draw: Draw) -> Strengths:
    """Sample the blur kernel's shape parameter (beta) for each frame.

    As in BasicSR, if the range includes 1, the initial value is equally likely to be below or above 1.
    """
    low, high = limits
    start = draw.number((low, 1) if draw.chance(0.5) else (1, high)) if low < 1 < high else None
    return draw.walk(limits, step=step, start=start)


def _sinc(sizes: tuple[int, int], cutoff: Limits, draw: Draw) -> Sinc:
    return Sinc(size=draw.whole(sizes, step=2), cutoff=draw.walk(cutoff, step=_CUTOFF_STEP))


def _resize(options: ResizeOptions, draw: Draw) -> Resize:
    low, high = options.factor
    limits = {'up': (max(low, 1.0), high), 'down': (low, min(high, 1.0)), 'keep': (1.0, 1.0)}
    factor = draw.number(limits[draw.kind(options.directions.as_mapping())])
    return Resize(factor=factor, factor_of=options.factor_of, mode=draw.kind(options.modes.as_mapping()))


def _noise(options: NoiseOptions, draw: Draw) -> Noise:
    kind = draw.kind(options.kinds.as_mapping())
    is_grey = draw.chance(options.grey)
    if kind == 'gaussian':
        strength = draw.walk(options.sigma, step=_NOISE_STEP)
    else:
        strength = draw.walk(options.poisson_scale, step=_POISSON_STEP)
    return Noise(kind=kind, strength=strength, is_grey=is_grey, seed=draw.seed())


def _video(options: VideoOptions, draw: Draw) -> VideoCompression:
    """Sample the video compression settings for a clip. All frames share the same codec and quality setting."""
    codec = draw.kind(options.codecs.as_mapping())
    bits_per_pixel, quality = None, None
    if draw.chance(options.by_bit_rate):
        bits_per_pixel = draw.number(options.bits_per_pixel)
    else:
        qualities = {'h264': options.h264_crf, 'h265': options.h265_crf, 'vp9': options.vp9_crf}
        quality = draw.whole(qualities.get(codec, options.mpeg_quantizer))
    gop, b_frames = draw.whole(options.gop), draw.whole(options.b_frames)
    if codec == 'vp9':
        b_frames = 0
    return VideoCompression(codec=codec, quality=quality, bits_per_pixel=bits_per_pixel, gop=gop, b_frames=b_frames)
