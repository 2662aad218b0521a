"""Utilities for splitting clips into chunks of frames that are evaluated in parallel and cached separately."""

import math
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from itertools import pairwise

import numpy as np
import torch
from torch import Tensor
from torch.utils.data import Dataset

from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.metrics import METRICS
from dlvr_plugin.runs.evaluation.measuring import Measurement, measure_clip, measure_methods
from dlvr_plugin.runs.evaluation.protocol import NanPolicy
from dlvr_plugin.tools.scoring.frame_sizes import mod_crop

_PART_FRAMES = 10  # maximum number of frames per part; the frame preceding a part is read a second time

PartValues = dict[str, dict[str, list[float | None]]]


@dataclass(frozen=True)
class Part:
    """A range of consecutive frames in a clip, and the metrics to compute for them."""

    clip: str
    start: int
    stop: int
    first: int  # the first frame of the clip that the protocol does not skip
    metrics: Mapping[str, Sequence[str]]  # metrics to compute for each method
    size: tuple[int, ...]  # size (h, w) of the restored frames
    mod_crop: int = 1  # frames are cropped to a multiple of this number

    @property
    def read_from(self) -> int:
        """The index of the first frame to read. Temporal metrics may also need the frame before the evaluated range."""
        wanted = {metric for metrics in self.metrics.values() for metric in metrics}
        is_temporal = any(METRICS[metric].looks_at == 'previous' for metric in wanted)
        return max(self.start - is_temporal, self.first)

    def metrics_that(self, applies: Callable[[str], bool]) -> dict[str, list[str]]:
        """Filter the metric names of each restoration method with the predicate ``applies``.

        Restoration methods with no remaining metrics are omitted from the result.
        """
        found = {method: [metric for metric in metrics if applies(metric)] for method, metrics in self.metrics.items()}
        return {method: metrics for method, metrics in found.items() if metrics}

    @property
    def num_values(self) -> int:
        """The number of frames in this chunk, multiplied by the number of restoration methods being compared."""
        return (self.stop - self.start) * len(self.metrics)


@dataclass(frozen=True)
class MeasuredPart:
    """A chunk of consecutive frames and the metric values computed for it."""

    part: Part
    values: PartValues
    # Frames (T, h, w, 3), BGR, uint8, for the metrics that still have to run on another device, keyed by method. The
    # ground truth, if any, has the key None. The frames start at ``part.read_from``.
    frames: Mapping[str | None, Tensor]


@dataclass(eq=False)
class PartMeasures(Dataset[MeasuredPart]):
    """Dataset that computes the metrics for one chunk of frames per item, so DataLoader workers can run in parallel.

    The GPU metrics listed in ``device_metrics`` are deferred to ``measure_on_device``.
    """

    gt: ClipReader | None
    results: Mapping[str, ClipReader]
    parts: Sequence[Part]
    measurements: Mapping[str, Measurement]
    _: KW_ONLY
    lq: ClipReader | None = None
    device_metrics: Container[str] = ()
    nan: NanPolicy = 'error'

    def __len__(self) -> int:
        return len(self.parts)

    def __getitem__(self, index: int) -> MeasuredPart:
        """Compute the metrics for the chunk of frames at ``index``.

        Raises:
            DataError: If a frame is invalid or a value is NaN. The message names the frame.
        """
        part = self.parts[index]
        values: PartValues = {
            method: {metric: [None] * (part.stop - part.start) for metric in metrics}
            for method, metrics in part.metrics.items()
        }
        here = part.metrics_that(lambda metric: not _looks_at_clip(metric) and metric not in self.device_metrics)
        elsewhere = part.metrics_that(lambda metric: metric in self.device_metrics)
        if elsewhere:
            sources: dict[str | None, ClipReader] = {method: self.results[method] for method in part.metrics}
            if self.gt:
                sources[None] = self.gt
            arrays = {name: np.stack(list(self._read(source, part))) for name, source in sources.items()}
            frames = {name: torch.from_numpy(array) for name, array in arrays.items()}
            truth: Iterable[np.ndarray] | None = arrays.get(None)
            restored: Mapping[str, Iterable[np.ndarray]] = {method: arrays[method] for method in here}
        else:
            frames = {}
            truth = self._read(self.gt, part) if self.gt else None
            restored = {method: self._read(self.results[method], part) for method in here}
        if here:
            needs_input = any(METRICS[metric].needs_input for metrics in here.values() for metric in metrics)
            lq = self._read(self.lq, part) if self.lq and needs_input else None
            measure_frames(self.measurements, part, here, (truth, lq), restored, values, self.nan)
        for method, metrics in part.metrics_that(_looks_at_clip).items():
            for metric in metrics:
                values[method][metric] = self._measure_clip(method, metric, part)
        return MeasuredPart(part, values, frames)

    def _measure_clip(self, method: str, metric: str, part: Part) -> list[float | None]:
        found = measure_clip(
            self.measurements[metric],
            self._read(self.results[method], part, part.start),
            self._read(self.gt, part, part.start) if self.gt else None,
            nan=self.nan,
            named=lambda name: f'{method}: {name} of clip {part.clip}',
        )
        return [_none_for_nan(value) for value in found] or [None] * (part.stop - part.start)

    def _read(self, clips: ClipReader, part: Part, start: int | None = None) -> Iterator[np.ndarray]:
        for image in clips.read_frames(part.clip, part.read_from if start is None else start, part.stop):
            cropped = image if clips is self.lq else mod_crop(image, part.mod_crop)
            yield np.require(cropped, requirements=['C', 'W'])  # PyTorch warns about read-only LMDB views


def measure_on_device(
    measured: MeasuredPart,
    measurements: Mapping[str, Measurement],
    device_metrics: Container[str],
    nan: NanPolicy = 'error',
) -> None:
    """Compute the GPU metrics for a chunk of frames, and add the results to ``measured.values``.

    Raises:
        DataError: If a frame is invalid or a value is NaN.
    """
    part = measured.part
    metrics = part.metrics_that(lambda metric: metric in device_metrics)
    if metrics:
        restored = {method: measured.frames[method].numpy() for method in metrics}
        truth = measured.frames[None].numpy() if None in measured.frames else None
        measure_frames(measurements, part, metrics, (truth, None), restored, measured.values, nan)


def measure_frames(
    measurements: Mapping[str, Measurement],
    part: Part,
    metrics: Mapping[str, Sequence[str]],
    references: tuple[Iterable[np.ndarray] | None, Iterable[np.ndarray] | None],
    restored: Mapping[str, Iterable[np.ndarray]],
    values: PartValues,
    nan: NanPolicy,
) -> None:
    """Compute metrics for a chunk of frames and write the results to ``values`` in place.

    Args:
        measurements: Configured metrics by name.
        part: Chunk to evaluate. All frame sequences must start at index ``part.read_from``.
        metrics: Names of the metrics to compute for each restoration method.
        references: Ground-truth frames and low-quality input frames. Either can be None.
        restored: Output frames of each restoration method.
        values: Per-frame results, indexed by restoration method, metric and position in the chunk.
        nan: Whether to raise an error on NaN values or store them as None.

    Raises:
        DataError: If a frame is invalid or a value is NaN.
    """
    wanted = {method: [measurements[name] for name in names] for method, names in metrics.items()}
    truth, lq = references
    first, num_before = part.read_from, part.start - part.read_from
    for index, found in measure_methods(
        truth, restored, wanted, lq=lq, clip=part.clip, size=part.size, first=first, num_before=num_before, nan=nan
    ):
        for method, method_values in found.items():
            for metric, value in method_values.items():
                values[method][metric][index - part.start] = _none_for_nan(value)


def _none_for_nan(value: float) -> float | None:
    return None if math.isnan(value) else value


def _looks_at_clip(metric: str) -> bool:
    return METRICS[metric].looks_at == 'clip'


def plan_parts(kept: range, *, whole: bool) -> Iterator[range]:
    """Split a range of frame indices into chunks for parallel evaluation. If ``whole`` is True, yield one chunk."""
    if whole:
        yield kept
        return
    # Use equal parts, and a multiple of four unless they get too short, because the workers take them in turn.
    num_parts = min(4 * math.ceil(len(kept) / (4 * _PART_FRAMES)), math.ceil(2 * len(kept) / _PART_FRAMES))
    bounds = np.linspace(kept.start, kept.stop, num_parts + 1).round().astype(int).tolist()
    for start, stop in pairwise(bounds):
        yield range(start, stop)
