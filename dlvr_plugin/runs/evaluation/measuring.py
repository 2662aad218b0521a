"""Configures metrics from a protocol or from ``val.metrics``, scores clips, and averages the values.

Intermediate results that several metrics need, such as optical flow and features, are computed once per frame. See
``metrics.frames.Frame``.
"""

import inspect
import math
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor, Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

import numpy as np
import torch

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import Average, NanPolicy
from dlvr_plugin.core.errors import DataError, UserError
from dlvr_plugin.core.registries import METRIC_REGISTRY
from dlvr_plugin.metrics import METRICS, MetricSpec
from dlvr_plugin.metrics.frames import Frame, crop_slices, resolve_crop
from dlvr_plugin.metrics.spec import (
    IMAGE_ARGUMENTS,
    Direction,
    MetricContext,
    MetricNetwork,
    NoValueError,
    TooSmallError,
)
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.run_options import ValidationOptions
from dlvr_plugin.runs.evaluation.protocol import Protocol, format_protocol

Named = Callable[[str], str]  # maps a metric name to a description of the value for error messages
Scores = dict[str, dict[str, float]]  # the values of one frame, by method and metric
OTHER_SHAPES = 'Image shapes are differ'  # how BasicSR's metrics reject a result and a ground truth of different sizes
_MOST_PENDING = 8  # frames that wait for a thread, which limits memory use
_LEAVE_OUT = 'To exclude such frames from the mean, pass --nan leave-out, or set nan: leave-out in an option file.'


def mean_over_clips(values: Sequence[Sequence[float]], average: Average) -> float:
    """Average per-frame metric values over a set of clips.

    Infinite values, such as the PSNR of identical frames, are ignored unless all values are infinite. NaN values and
    clips without values are ignored, and the mean is NaN if no value remains. ``values`` has one sequence per clip.
    ``average`` selects whether all clips or all frames have equal weight.
    """
    if average == 'frame':
        return _mean(np.concatenate([np.asarray(clip) for clip in values]))
    return _mean(np.array([_mean(np.asarray(clip)) for clip in values]))


def _mean(values: np.ndarray) -> float:
    for kept in (np.isfinite(values), np.isinf(values)):
        if kept.any():
            return float(values[kept].mean())
    return math.nan


@dataclass(frozen=True)
class Measurement:
    """A configured metric: its definition, its settings, and the name used for it in tables and logs."""

    name: str
    spec: MetricSpec
    how: MetricContext

    @property
    def is_on_device(self) -> bool:
        """Whether the metric is computed on a GPU."""
        network = self.how.network
        return self.how.device is not None or (network is not None and network.device.type != 'cpu')


def measurements_of(
    metrics: Iterable[str],
    protocol: Protocol,
    *,
    networks: Mapping[str, MetricNetwork] | None = None,
    device: torch.device | None = None,
) -> dict[str, Measurement]:
    """Configure metrics for an evaluation protocol, and return a ``Measurement`` for each metric name.

    ``networks`` is keyed by ``WeightsSpec`` name, and each network stays on its own device. ``device`` is for the other
    metrics that support GPUs.
    """
    found = {}
    for name in metrics:
        spec = protocol.specify(METRICS[name])
        network = (networks or {}).get(spec.weights.name) if spec.weights else None
        context = MetricContext(protocol.settings_of(spec), network, device)
        found[name] = Measurement(name, spec, context)
    return found


@dataclass(frozen=True)
class ClipFrame:
    """The images at one position of a clip. All are BGR uint8 arrays (h, w, 3)."""

    index: int
    place: str  # names the frame in error messages
    restored: Mapping[str, np.ndarray]  # by method
    truth: np.ndarray | None
    lq: np.ndarray | None = None
    is_scored: bool = True  # False if the frame only precedes the next one, for its temporal metrics


@contextmanager
def exact_convolutions() -> Iterator[None]:
    """Switch off TF32 and autotuning in cuDNN's convolutions, whichever API a script has used to configure TF32."""
    cudnn: Any = torch.backends.cudnn
    settings: list[tuple[Any, str, object]] = [(cudnn, 'benchmark', False)]
    with suppress(RuntimeError):  # since PyTorch 2.9, reading allow_tf32 fails if it disagrees with fp32_precision
        settings += [(cudnn, 'allow_tf32', False)] * cudnn.allow_tf32
    settings += [(getattr(cudnn, name), 'fp32_precision', 'ieee') for name in ('conv', 'rnn') if hasattr(cudnn, 'conv')]
    before = [(owner, name, getattr(owner, name)) for owner, name, _ in settings]
    try:
        for setting in settings:
            setattr(*setting)
        yield
    finally:
        for setting in before:
            setattr(*setting)


def score_clip(
    frames: Iterable[ClipFrame],
    measurements: Mapping[str, Sequence[Measurement]],
    *,
    nan: NanPolicy,
    label: str,
    require_size: bool = False,
    pool: Executor | None = None,
) -> Iterator[tuple[int, Scores]]:
    """Compute the per-frame metrics of a clip, and yield the index and the values of each scored frame in order.

    Args:
        frames: Consecutive frames of one clip.
        measurements: The metrics of each method. See ``measure_frame``, also for the exceptions.
        nan: Whether to raise an error on NaN values or return them.
        label: Names a value in error messages, with the placeholders ``{method}``, ``{metric}`` and ``{place}``.
        require_size: Whether a frame that is too small raises an error regardless of ``nan``.
        pool: Threads that compute the CPU metrics while the next frames are restored. GPU metrics stay in this thread.
    """

    def measure(frame: ClipFrame, restored: dict[str, Frame], truth: Frame | None, done: Scores | None) -> Scores:
        """Compute the GPU metrics if ``done`` is None, and otherwise add the CPU metrics to it."""
        values, lq = done or {}, None if frame.lq is None else Frame(frame.lq)
        for method, own in restored.items():
            chosen = [each for each in measurements[method] if each.is_on_device == (done is None)]
            named = partial(_name_value, label, method, frame.place)
            found = measure_frame(chosen, own, truth, lq, nan=nan, named=named, require_size=require_size)
            values.setdefault(method, {}).update(found)
            if done is not None:
                own.forget_previous()
        if truth and done is not None:
            truth.forget_previous()
        return values

    uses_device = any(each.is_on_device for chosen in measurements.values() for each in chosen)
    pending: deque[tuple[int, Future[Scores]]] = deque()
    restored: dict[str, Frame] = {}
    truth: Frame | None = None
    for frame in frames:
        restored = {method: Frame(frame.restored[method], restored.get(method)) for method in measurements}
        truth = None if frame.truth is None else Frame(frame.truth, truth)
        if not frame.is_scored:
            continue
        done: Scores = {}
        if uses_device:
            # TF32 would round LPIPS. The setting is process-wide, so the pool's threads must not change it.
            with exact_convolutions():
                done = measure(frame, restored, truth, None)
        if pool is None:
            yield frame.index, measure(frame, restored, truth, done)
            continue
        pending.append((frame.index, pool.submit(measure, frame, restored, truth, done)))
        if len(pending) > _MOST_PENDING:
            index, future = pending.popleft()
            yield index, future.result()
    yield from ((index, future.result()) for index, future in pending)


def _name_value(label: str, method: str, place: str, metric: str) -> str:
    return label.format(method=method, metric=metric, place=place)


def measure_frame(
    measurements: Iterable[Measurement],
    restored: Frame,
    truth: Frame | None,
    lq: Frame | None = None,
    *,
    nan: NanPolicy,
    named: Named,
    require_size: bool = False,
) -> dict[str, float]:
    """Compute metrics for a single frame and return the values by metric name.

    Args:
        measurements: Metrics to compute. Temporal metrics are skipped if there is no previous frame. Whole-clip metrics
            are always skipped (see ``measure_clip``).
        restored: Restored frame.
        truth: Ground-truth frame, if available.
        lq: Low-quality input frame, if available.
        nan: Whether to raise an error on NaN values or return them.
        named: Function that returns the error message prefix for a metric name.
        require_size: Whether a frame that is too small raises an error regardless of ``nan``.

    Raises:
        DataError: If a metric cannot be computed, or its value is NaN and ``nan`` is 'error'.
    """
    values = {}
    for each in measurements:
        if each.spec.looks_at == 'clip' or (each.spec.looks_at == 'previous' and restored.previous is None):
            continue
        value = math.nan
        with _computing(each, truth, nan, named(each.name), require_size=require_size):
            value = float(each.spec.measure(restored, lq if each.spec.needs_input else truth, each.how))
        values[each.name] = _apply_nan_policy(value, nan, named(each.name))
    return values


def measure_clip(
    measurement: Measurement,
    restored: Iterable[np.ndarray],
    truth: Iterable[np.ndarray] | None,
    *,
    nan: NanPolicy,
    label: str,
) -> list[float]:
    """Compute a whole-clip metric, such as VMAF, on BGR uint8 images (h, w, 3) and return one value per frame.

    The list is empty if the metric is undefined for the clip and ``nan`` is 'leave-out'. ``label`` names the values in
    error messages.

    Raises:
        DataError: If the metric cannot be computed, or a value is NaN and ``nan`` is 'error'.
    """
    values: Iterable[float] = ()
    with _computing(measurement, truth, nan, label):
        values = measurement.spec.measure(restored, truth, measurement.how)
    return [_apply_nan_policy(float(value), nan, label) for value in values]


@contextmanager
def _computing(
    measurement: Measurement, truth: object, nan: NanPolicy, label: str, *, require_size: bool = False
) -> Iterator[None]:
    """Check the ground truth, and name the metric in its errors. ``nan='leave-out'`` suppresses a NoValueError."""
    if truth is None and measurement.spec.needs_ground_truth:
        raise DataError(f'{label}: {measurement.name} requires ground truth, but the dataset does not provide it.')
    try:
        yield
    except NoValueError as error:
        if require_size and isinstance(error, TooSmallError):
            raise DataError(f'{label}: {error}') from error
        if nan == 'error':
            raise DataError(f'{label}: {error} {_LEAVE_OUT}') from error
    except DataError:
        raise
    except ValueError as error:
        raise DataError(f'{label}: {error}') from error
    except AssertionError as error:
        if OTHER_SHAPES not in str(error):
            raise
        raise DataError(f'{label}: {error} Check that the sizes of this pair fit the scale.') from error


def _apply_nan_policy(value: float, nan: NanPolicy, label: str) -> float:
    if math.isnan(value) and nan == 'error':
        raise DataError(f'{label}: the metric returned NaN. {_LEAVE_OUT}')
    return value


# Conversion of the val.metrics sections of an option file to Measurement objects.
# Each section names a function in BasicSR's metric registry. If the function belongs to a MetricSpec, the metric is
# computed exactly as in dlvr evaluate. Any other function is called with the images that its signature accepts: img and
# img2, plus previous_img and previous_img2 for a temporal metric. A function with the attribute takes_clip receives all
# frames of a clip.


def find_spec(options: Mapping[str, Any]) -> MetricSpec:
    """Return the ``MetricSpec`` of a metric that is configured under ``val.metrics``."""
    function = METRIC_REGISTRY.get(options['type'])
    found = next((spec for spec in METRICS.values() if spec.function is function), None)
    return found or _spec_of_function(options['type'], function)


def specify(options: Mapping[str, Any]) -> MetricSpec:
    """Return the ``MetricSpec`` for an entry in ``val.metrics``, omitting dependencies that its options do not need."""
    spec = find_spec(options)
    return spec.under(_settings(spec, _arguments(options))) if spec.needs_less else spec


def direction_of(options: Mapping[str, Any]) -> Direction:
    """Return 'higher' or 'lower' to indicate which values of a metric are better.

    The metric's ``better`` option takes precedence over its default direction.
    """
    return options.get('better') or find_spec(options).direction


def measurement_of(name: str, options: Mapping[str, Any]) -> Measurement:
    """Build a ``Measurement`` from a metric's config in ``val.metrics``, and load the metric's network if it has one.

    Raises:
        DataError: If the weights are missing, are corrupt or cannot be downloaded.
    """
    spec, arguments = find_spec(options), _arguments(options)
    if spec.function is None:
        return Measurement(name, spec, MetricContext(arguments))
    settings = _settings(spec, arguments)
    spec = spec.under(settings)
    network = spec.weights.load(**spec.weights.taken_of(_all_options(spec, arguments))) if spec.weights else None
    return Measurement(name, spec, MetricContext(settings, network))


def load_metrics(val: Mapping[str, Any] | None) -> dict[str, Measurement]:
    """Load all metrics of a ``val`` section and return them by name. Missing weights are downloaded up front.

    With ``missing: leave-out``, an unavailable metric is removed from the section, unless ``keep_best`` needs it.

    Raises:
        DataError: If a metric's weights or external program are unavailable.
    """
    found, val = {}, val or {}
    for name, options in list((val.get('metrics') or {}).items()):
        try:
            measurement = measurement_of(name, options)
            if (check_tools := measurement.spec.check_tools) is not None:
                check_tools()
            found[name] = measurement
        except UserError as error:
            is_needed = options.get('weights') or name == str(val.get('keep_best')).rpartition('/')[2]
            if val.get('missing') != 'leave-out' or is_needed or not isinstance(error, DataError):
                raise DataError(f'val.metrics.{name}: {error}') from error
            get_logger().warning(f'Skipping val.metrics.{name}. {error}')
            del val['metrics'][name]
    return found


def nan_policy(opt: Mapping[str, Any]) -> NanPolicy:
    """Return ``val.nan``. By default, a test reports no mean of a subset, and a training run is not interrupted."""
    is_strict = not opt.get('is_train') and capabilities_of(opt).uses_plugin
    return ValidationOptions.from_section(opt['val']).nan or ('error' if is_strict else 'leave-out')


def describe_protocol(protocol: Protocol, measurements: Iterable[Measurement]) -> str:
    """Return a one-line description of the validation protocol and the metric settings."""
    described: dict[str, Any] = protocol.describe(())
    for each in measurements:
        settings = each.spec.effective(each.how.settings)
        if each.how.network is not None:
            settings['weights'] = each.how.network.origin
        if settings:
            described[each.name] = '(' + ', '.join(f'{key} {value}' for key, value in settings.items()) + ')'
    return format_protocol(described)


def check_clip_lengths(lengths: Mapping[str, int], set_name: str, options: Mapping[str, Any]) -> None:
    """Raise DataError if a clip has too few frames left to evaluate after ``val.skip_frames`` is applied.

    Single images, which have an empty clip name, are ignored.
    """
    skipped = ValidationOptions.from_section(options).skip_frames
    specs = [find_spec(metric) for metric in (options.get('metrics') or {}).values()]
    needed = 2 * skipped + 1 + any(spec.looks_at != 'frame' for spec in specs)
    for clip, length in lengths.items():
        if clip and specs and length < needed:
            raise DataError(
                f'Clip {clip} in {set_name} is too short: got {length} frames, but at least {needed} are required for '
                f'val.metrics with val.skip_frames {skipped}. Reduce val.skip_frames or exclude the clip.'
            )


def _arguments(options: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in options.items() if name not in ('type', 'better')}


def _all_options(spec: MetricSpec, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return all options of a metric's function, with defaults filled in."""
    parameters = inspect.signature(spec.function).parameters if spec.function else {}
    options = {key: each.default for key, each in parameters.items() if key not in IMAGE_ARGUMENTS}
    defaults = {key: default for key, default in options.items() if default is not inspect.Parameter.empty}
    return {**defaults, **arguments}


def _settings(spec: MetricSpec, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Convert the keyword arguments of a metric function to the settings that ``MetricSpec.measure`` expects."""
    given = _all_options(spec, arguments)
    if spec.read_options is not None:
        return spec.read_options(given)
    if {'crop', 'crop_border'} <= spec.settings.keys() & given.keys():
        given['crop'], given['crop_border'] = resolve_crop(given['crop'], given['crop_border'])
    network_options = spec.weights.arguments if spec.weights else ()
    return {key: value for key, value in given.items() if key in spec.settings or key not in network_options}


def _spec_of_function(name: str, function: Callable[..., Any]) -> MetricSpec:
    """Build a ``MetricSpec`` for a third-party metric function by inspecting its signature."""
    parameters = inspect.signature(function).parameters
    takes_clip = getattr(function, 'takes_clip', False)
    return MetricSpec(
        name=name,
        label=name,
        summary='registered metric function',
        direction='higher',
        decimals=4,
        aspect='distortion',
        looks_at='clip' if takes_clip else 'previous' if 'previous_img' in parameters else 'frame',
        needs_ground_truth=bool({'img2', 'previous_img2'} & set(parameters)),
        measure=partial(_call_with_clips if takes_clip else _call_with_frames, function),
    )


def _call_with_frames(
    function: Callable[..., Any], restored: Frame, truth: Frame | None, context: MetricContext
) -> float:
    images = {'img': restored.image, 'img2': truth.image if truth else None}
    # Reject an empty crop here, because BasicSR's metrics do not check for it.
    crop_slices(restored.image.shape, 'border', context.settings.get('crop_border', 0))
    if restored.previous is not None:
        previous_truth = truth.previous if truth else None
        images['previous_img'] = restored.previous.image
        images['previous_img2'] = previous_truth.image if previous_truth else None
    return function(**_accepted_images(function, images), **context.settings)


def _call_with_clips(
    function: Callable[..., Any],
    restored: Iterable[np.ndarray],
    truth: Iterable[np.ndarray] | None,
    context: MetricContext,
) -> list[float]:
    images = {'img': list(restored), 'img2': None if truth is None else list(truth)}
    return function(**_accepted_images(function, images), **context.settings)


def _accepted_images(function: Callable[..., Any], images: Mapping[str, Any]) -> dict[str, Any]:
    """Return the names of the image arguments that a metric function accepts.

    A function with ``**kwargs`` is assumed to also accept ``img`` and ``img2``.
    """
    parameters = inspect.signature(function).parameters
    takes_all = any(each.kind is inspect.Parameter.VAR_KEYWORD for each in parameters.values())
    found = {name: image for name, image in images.items() if name in parameters}
    if takes_all:
        found.update({name: images[name] for name in ('img', 'img2') if images[name] is not None})
    return found
