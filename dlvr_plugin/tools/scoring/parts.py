"""Splits clips into chunks of frames that are evaluated in parallel, and caches their metric values."""

import contextlib
import hashlib
import importlib.metadata
import json
import math
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch
from torch import Tensor
from torch.utils.data import Dataset

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import append_line
from dlvr_plugin.core.filesystem.regular_files import read_regular
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.metrics import METRICS, MetricSpec
from dlvr_plugin.metrics.frames import check_images
from dlvr_plugin.runs.evaluation.measuring import ClipFrame, Measurement, measure_clip, score_clip
from dlvr_plugin.runs.evaluation.protocol import NanPolicy
from dlvr_plugin.tools.scoring.clip_matching import mod_crop

_PART_FRAMES = 10  # maximum number of frames per part; the frame preceding a part is read a second time
PartValues = dict[str, dict[str, list[float | None]]]  # by method, metric and position in the part
Images = Mapping[str, Iterable[np.ndarray]]  # from ``Part.read_from`` on, by method, ``_TRUTH`` or ``_INPUT``
_TRUTH, _INPUT = '\0truth', '\0input'  # no method has such a name


class Journal:
    """A key-value cache of metric values, stored in an append-only JSON Lines file.

    One line is appended each time a chunk of frames has been evaluated. If ``path`` is None, the values are kept only
    in memory.
    """

    def __init__(self, path: Path | None) -> None:
        self.path = path
        self._values: dict[str, list[float | None]] = {}
        for line in read_regular(path).splitlines() if path and path.exists() else ():
            with contextlib.suppress(ValueError, RecursionError):  # a killed run can leave a truncated last line
                values = json.loads(line)
                if isinstance(values, dict):
                    self._values.update({key: found for key, found in values.items() if _are_values(found)})

    def find(self, key: str) -> list[float | None] | None:
        """Return the metric values cached under ``key``, or None if the key is not in the cache."""
        return self._values.get(key)

    def add(self, values: Mapping[str, list[float | None]]) -> None:
        """Add metric values to the cache and append them to the cache file."""
        self._values.update(values)
        if self.path:
            try:
                append_line(self.path, json.dumps(dict(values)))
            except OSError as error:
                raise OSError(f'Failed to write the metric cache {self.path}: {error.strerror}.') from error


def _are_values(found: Any) -> bool:
    """Return True if an object loaded from the cache file is a list whose items are all numbers or None."""
    return isinstance(found, list) and all(value is None or type(value) in (int, float) for value in found)


def value_key(method: str, metric: str, frames: range, *inputs: Any) -> str:
    """Build the cache key for a metric on a range of frames. ``inputs`` is any other data that the values depend on."""
    return f'{method} {metric} {digest_of([frames.start, frames.stop, *inputs])}'


def digest_of(content: Any) -> str:
    """Return a hash of JSON-serializable data. The hash does not depend on the order of dictionary keys."""
    return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:32]


def versions_of_metric(spec: MetricSpec) -> dict[str, str | int]:
    """Return the versions of a metric's implementation and of the packages and programs that it depends on."""
    tools = {name: version() for name, version in spec.tool_versions.items()}
    return {'metric': spec.version, **versions_of_packages(spec.packages), **tools}


def versions_of_packages(packages: Iterable[str]) -> dict[str, str]:
    """Return the installed version of each package, or 'unknown' for packages that are not found."""
    versions = {}
    for package in packages:
        try:
            versions[package] = importlib.metadata.version(package)
        except importlib.metadata.PackageNotFoundError:
            # OpenCV is distributed under several package names.
            versions[package] = cv2.__version__ if package == 'opencv-python' else 'unknown'
    return versions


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
    frames: Mapping[str, Tensor]  # ``Images`` as tensors (T, h, w, 3), for the metrics that still have to run on a GPU


@dataclass(eq=False)
class PartMeasures(Dataset[MeasuredPart]):
    """Dataset that computes the metrics for one chunk of frames per item, so DataLoader workers can run in parallel.

    The GPU metrics listed in ``device_metrics`` are left to the main process.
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
        sources = {**{method: self.results[method] for method in part.metrics}, _TRUTH: self.gt}
        images: dict[str, Any] = {name: self._read(source, part) for name, source in sources.items() if source}
        frames = {}
        if part.metrics_that(self.device_metrics.__contains__):
            images = {name: np.stack(list(each)) for name, each in images.items()}
            frames = {name: torch.from_numpy(array) for name, array in images.items()}
        if self.lq and part.metrics_that(lambda metric: METRICS[metric].needs_input):
            images[_INPUT] = self._read(self.lq, part)
        if here:
            measure_frames(self.measurements, part, here, images, values, self.nan)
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
            label=f'{method}: {metric} of clip {part.clip}',
        )
        return [_none_for_nan(value) for value in found] or [None] * (part.stop - part.start)

    def _read(self, clips: ClipReader, part: Part, start: int | None = None) -> Iterator[np.ndarray]:
        for image in clips.read_frames(part.clip, part.read_from if start is None else start, part.stop):
            cropped = image if clips is self.lq else mod_crop(image, part.mod_crop)
            yield np.require(cropped, requirements=['C', 'W'])  # PyTorch warns about read-only LMDB views


def measure_frames(
    measurements: Mapping[str, Measurement],
    part: Part,
    metrics: Mapping[str, Sequence[str]],
    images: Images,
    values: PartValues,
    nan: NanPolicy,
) -> None:
    """Compute the named ``metrics`` of each method for a chunk of frames, and write the results to ``values``.

    Raises:
        DataError: If a frame is invalid, or a value is NaN and ``nan`` is 'error'.
    """
    wanted = {method: [measurements[name] for name in names] for method, names in metrics.items()}
    frames = _line_up(part, {name: images[name] for name in (_TRUTH, _INPUT, *metrics) if name in images})
    for index, scores in score_clip(frames, wanted, nan=nan, label='{method}: {metric} of {place}'):
        for method, found in scores.items():
            for metric, value in found.items():
                values[method][metric][index - part.start] = _none_for_nan(value)


def _line_up(part: Part, images: Images) -> Iterator[ClipFrame]:
    """Yield the frames of a chunk. A result must have the size of its ground truth, or else of its first frame."""
    for index, row in enumerate(zip(*images.values(), strict=True), part.read_from):
        restored = dict(zip(images, row, strict=True))
        truth, lq = restored.pop(_TRUTH, None), restored.pop(_INPUT, None)
        for method, image in restored.items():
            named = f'Clip {part.clip}, frame {index}: {method}'
            if truth is None and image.shape[:2] != part.size:
                raise DataError(f'{named} has size {image.shape[:2]} (h, w), but the first frame has size {part.size}.')
            try:
                check_images(image, image if truth is None else truth)
            except InvalidValueError as error:
                raise DataError(f'{named} does not match its ground truth: {error}') from error
        yield ClipFrame(index, f'clip {part.clip}, frame {index}', restored, truth, lq, index >= part.start)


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
