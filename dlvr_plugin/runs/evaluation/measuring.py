"""Computation of per-frame and per-clip metrics, shared by evaluation and validation.

Intermediate results that several metrics need, such as optical flow and features, are computed once per frame. See
``metrics.frames.Frame``.
"""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from functools import partial

import numpy as np
import torch

from dlvr_plugin.core.choices import NanPolicy
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.metrics import METRICS, MetricSpec
from dlvr_plugin.metrics.frames import Frame, check_images
from dlvr_plugin.metrics.spec import MetricContext, NoValueError, TooSmallError
from dlvr_plugin.metrics.weights import MetricNetwork
from dlvr_plugin.runs.evaluation.protocol import Protocol

Named = Callable[[str], str]  # maps a metric name to a description of the value for error messages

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


def exact_convolutions() -> AbstractContextManager[None]:
    """Return a context manager that disables TF32 in cuDNN convolutions, so that LPIPS is computed at full precision.

    This changes a process-wide setting, so it must only be used from the main thread.
    """
    return torch.backends.cudnn.flags(enabled=True, allow_tf32=False)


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
        with _computing(each, truth, nan, named, require_size=require_size):
            value = float(each.spec.measure(restored, lq if each.spec.needs_input else truth, each.how))
        values[each.name] = _apply_nan_policy(value, each.name, nan, named)
    return values


def measure_clip(
    measurement: Measurement,
    restored: Iterable[np.ndarray],
    truth: Iterable[np.ndarray] | None,
    *,
    nan: NanPolicy,
    named: Named,
) -> list[float]:
    """Compute a whole-clip metric, such as VMAF, on BGR uint8 images (h, w, 3) and return one value per frame.

    The list is empty if the metric is undefined for the clip and ``nan`` is 'leave-out'.

    Raises:
        DataError: If the metric cannot be computed, or a value is NaN and ``nan`` is 'error'.
    """
    values: Iterable[float] = ()
    with _computing(measurement, truth, nan, named):
        values = measurement.spec.measure(restored, truth, measurement.how)
    return [_apply_nan_policy(float(value), measurement.name, nan, named) for value in values]


@contextmanager
def _computing(
    measurement: Measurement, truth: object, nan: NanPolicy, named: Named, *, require_size: bool = False
) -> Iterator[None]:
    """Check the ground truth, and name the metric in its errors. ``nan='leave-out'`` suppresses a NoValueError."""
    name = measurement.name
    if truth is None and measurement.spec.needs_ground_truth:
        raise DataError(f'{named(name)}: {name} requires ground truth, but the dataset does not provide it.')
    try:
        yield
    except NoValueError as error:
        if require_size and isinstance(error, TooSmallError):
            raise DataError(f'{named(name)}: {error}') from error
        if nan == 'error':
            raise DataError(f'{named(name)}: {error} {_LEAVE_OUT}') from error
    except DataError:
        raise
    except ValueError as error:
        raise DataError(f'{named(name)}: {error}') from error


def _apply_nan_policy(value: float, name: str, nan: NanPolicy, named: Named) -> float:
    if math.isnan(value) and nan == 'error':
        raise DataError(f'{named(name)}: the metric returned NaN. {_LEAVE_OUT}')
    return value


def measure_methods(
    truth: Iterable[np.ndarray] | None,
    restored: Mapping[str, Iterable[np.ndarray]],
    measurements: Mapping[str, Sequence[Measurement]],
    *,
    lq: Iterable[np.ndarray] | None = None,
    clip: str,
    size: tuple[int, ...],
    first: int,
    num_before: int = 0,
    nan: NanPolicy = 'error',
) -> Iterator[tuple[int, dict[str, dict[str, float]]]]:
    """Compute per-frame metrics for several restored versions of the same clip.

    All frames are BGR uint8 images (h, w, 3). Ground truth is optional. The first ``num_before`` frames are not scored
    and only serve as context for temporal metrics.

    Yields:
        Tuples ``(index, values)``, where ``index`` is the frame index, offset by ``first``, and
        ``values[method][metric]`` is the score.

    Raises:
        DataError: If ``measure_frame`` fails, or a restored frame differs in size from its ground truth or from the
            first frame of its clip.
    """
    last_truth: Frame | None = None
    last: dict[str, Frame] = {}
    references = [images for images in (truth, lq) if images is not None]
    all_images = zip(*references, *(restored[method] for method in measurements), strict=True)
    for index, images in enumerate(all_images, first):
        found, values = iter(images), {}
        truth_frame = None if truth is None else Frame(next(found), last_truth)
        lq_frame = None if lq is None else Frame(next(found))
        for method, image in zip(measurements, found, strict=True):
            _check_fit(image, truth_frame, size, f'Clip {clip}, frame {index}: {method}')
            frame = Frame(image, last.get(method))
            if index >= first + num_before:
                named = partial(_name_value, method, clip, index)
                values[method] = measure_frame(measurements[method], frame, truth_frame, lq_frame, nan=nan, named=named)
            frame.forget_previous()
            last[method] = frame
        if truth_frame:
            truth_frame.forget_previous()
        last_truth = truth_frame
        if index >= first + num_before:
            yield index, values


def _check_fit(image: np.ndarray, truth: Frame | None, size: tuple[int, ...], named: str) -> None:
    """Check that an image matches the size of its ground truth or, without ground truth, the clip's first frame."""
    if truth is None:
        if image.shape[:2] != size:
            raise DataError(f'{named} has size {image.shape[:2]} (h, w), but the first frame has size {size}.')
        return
    try:
        check_images(image, truth.image)
    except InvalidValueError as error:
        raise DataError(f'{named} does not match its ground truth: {error}') from error


def _name_value(method: str, clip: str, index: int, metric: str) -> str:
    return f'{method}: {metric} of clip {clip}, frame {index}'
