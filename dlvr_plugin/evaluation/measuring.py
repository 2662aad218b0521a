"""Computation of per-frame and per-clip metrics, shared by evaluation and validation.

Intermediate results that several metrics need, such as optical flow and features, are computed once per frame. See
``metrics.frames.Frame``.
"""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import partial

import numpy as np
import torch

from dlvr_plugin.core.choices import NanPolicy
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.evaluation.protocol import Protocol
from dlvr_plugin.metrics import METRICS, MetricSpec
from dlvr_plugin.metrics.frames import Frame, check_images
from dlvr_plugin.metrics.spec import How, NoValueError
from dlvr_plugin.metrics.weights import MetricNetwork

Named = Callable[[str], str]  # maps a metric name to a description of the value for error messages


@dataclass(frozen=True)
class Measurement:
    """A configured metric: its definition, its settings, and the name used for it in tables and logs."""

    name: str
    spec: MetricSpec
    how: How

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
    """Return a ``Measurement`` for each metric name, configured according to the protocol.

    ``networks`` is keyed by ``WeightsSpec`` name. Metrics with GPU support run on ``device``, while networks run on
    their own devices.
    """
    found = {}
    for name in metrics:
        spec = protocol.specify(METRICS[name])
        network = (networks or {}).get(spec.weights.name) if spec.weights else None
        how = How(protocol.settings_of(spec), network, device)
        found[name] = Measurement(name, spec, how)
    return found


def exact_convolutions() -> AbstractContextManager[None]:
    """Return a context manager that disables TF32 convolutions, which would change the last digits of LPIPS.

    The setting applies to all threads, so only use it in the main thread.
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
) -> dict[str, float]:
    """Return the value of each metric for one frame.

    Temporal metrics are omitted if there is no previous frame. Whole-clip metrics are computed by ``measure_clip``.
    ``nan`` controls whether NaN values raise an error or are returned. ``named`` is a callback that maps a metric name
    to the prefix of its error messages.

    Raises:
        DataError: If a metric cannot be computed, or its value is NaN and ``nan`` is 'error'.
    """
    values = {}
    for each in measurements:
        if each.spec.looks_at == 'clip' or (each.spec.looks_at == 'previous' and restored.previous is None):
            continue
        _check_truth(each, truth, named)
        try:
            value = float(each.spec.measure(restored, lq if each.spec.needs_input else truth, each.how))
        except NoValueError as error:
            if nan == 'error':
                raise DataError(f'{named(each.name)}: {error}') from error
            value = math.nan
        except DataError:
            raise
        except ValueError as error:
            raise DataError(f'{named(each.name)}: {error}') from error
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
    """Return the per-frame values of a whole-clip metric for a clip of images (h, w, 3), BGR, uint8.

    Raises:
        DataError: If the metric cannot be computed, or a value is NaN and ``nan`` is 'error'.
    """
    _check_truth(measurement, truth, named)
    try:
        values = measurement.spec.measure(restored, truth, measurement.how)
    except DataError:
        raise
    except ValueError as error:
        raise DataError(f'{named(measurement.name)}: {error}') from error
    return [_apply_nan_policy(float(value), measurement.name, nan, named) for value in values]


def _check_truth(measurement: Measurement, truth: object, named: Named) -> None:
    if truth is None and measurement.spec.needs_ground_truth:
        name = measurement.name
        raise DataError(f'{named(name)}: {name} requires ground truth, but the dataset does not provide it.')


def _apply_nan_policy(value: float, name: str, nan: NanPolicy, named: Named) -> float:
    if math.isnan(value) and nan == 'error':
        raise DataError(f'{named(name)}: the metric returned NaN.')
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
    """Compute metrics on consecutive images (h, w, 3), BGR, uint8, for several methods, with optional ground truth.

    The first ``num_before`` images only provide context for the temporal metrics and are not evaluated.

    Yields:
        For each evaluated frame, its index (counted from ``first``) and the values by method and metric.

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
    """Check that an image has the same shape as its ground truth, or as the first frame if ``truth`` is None."""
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
