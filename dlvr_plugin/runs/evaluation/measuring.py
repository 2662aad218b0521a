"""Computation of per-frame and per-clip metrics, shared by evaluation and validation.

Intermediate results that several metrics need, such as optical flow and features, are computed once per frame. See
``metrics.frames.Frame``.
"""

import math
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor, Future
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

import numpy as np
import torch

from dlvr_plugin.core.choices import NanPolicy
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.metrics import METRICS, MetricSpec
from dlvr_plugin.metrics.frames import Frame
from dlvr_plugin.metrics.spec import MetricContext, NoValueError, TooSmallError
from dlvr_plugin.metrics.weights import MetricNetwork
from dlvr_plugin.runs.evaluation.protocol import Protocol

Named = Callable[[str], str]  # maps a metric name to a description of the value for error messages
Scores = dict[str, dict[str, float]]  # the values of one frame, by method and metric

_MOST_PENDING = 8  # frames that wait for a thread, which limits memory use
_LEAVE_OUT = 'To exclude such frames from the mean, pass --nan leave-out, or set nan: leave-out in an option file.'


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
            with torch.backends.cudnn.flags(enabled=True, allow_tf32=False):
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


def _apply_nan_policy(value: float, nan: NanPolicy, label: str) -> float:
    if math.isnan(value) and nan == 'error':
        raise DataError(f'{label}: the metric returned NaN. {_LEAVE_OUT}')
    return value
