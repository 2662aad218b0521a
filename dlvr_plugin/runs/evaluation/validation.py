"""The validation and test loop for BasicSR models: metrics, saved images and the best checkpoint.

Validation does not affect the training state.
"""

import inspect
import math
import os
from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import torch.distributed as dist
from basicsr.models.base_model import BaseModel
from basicsr.utils.dist_util import get_dist_info
from torch import nn
from torch.utils.data import DataLoader

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError, StopRequested
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.core.stop_request import StopRequest
from dlvr_plugin.core.wrappers import Function
from dlvr_plugin.data.clips.images import write_image
from dlvr_plugin.metrics.frames import Frame
from dlvr_plugin.options.set_names import repeats_earlier_set
from dlvr_plugin.options.validation_options import ValidationOptions
from dlvr_plugin.runs.evaluation.measuring import exact_convolutions, measure_clip, measure_frame
from dlvr_plugin.runs.evaluation.own_loops import ValidationCall, has_stock_loop, keeps_own_loop, restore_with_own_loop
from dlvr_plugin.runs.evaluation.unchanged_generator import SavedFrames, measure_once
from dlvr_plugin.runs.evaluation.validation_frames import (
    RestoredFrame,
    ShortClips,
    has_independent_frames,
    list_frames,
    restore_frames,
    share_samples,
)
from dlvr_plugin.runs.evaluation.validation_metrics import check_clip_lengths, load_metrics
from dlvr_plugin.runs.evaluation.validation_pictures import ClipPictures
from dlvr_plugin.runs.evaluation.validation_results import Values, log_results, metric_to_keep

_NUM_THREADS = min(4, os.cpu_count() or 1)
_FEW_FRAMES = 2  # frames needed to check a whole-clip model: one evaluated frame and its predecessor
_UPDATED = ('running_mean', 'running_var', 'num_batches_tracked', 'weight_u', 'weight_v')  # by batch and spectral norm


def validate(
    model: BaseModel,
    dataloader: DataLoader,
    current_iter: int | str,
    tb_logger: Any,
    save_img: bool = False,
    stop_request: StopRequest | None = None,
) -> Any:
    """Run validation on a dataset, log the metrics and save the best checkpoint.

    Metrics are computed in the same way as in ``dlvr evaluate``. The ``val`` config section accepts BasicSR's options
    and the fields of ``ValidationOptions``. During testing, ``current_iter`` is the run name. ``stop_request`` is
    polled after each frame, or after each clip for whole-clip models.

    Returns:
        The result of the model's own ``validation`` method if it keeps its own loop, and otherwise None.

    Raises:
        DataError: If a frame cannot be read or a metric cannot be computed. The message names the frame or metric.
        StopRequested: If a stop was requested. No results are logged in that case.
    """
    call = ValidationCall(type(model).validation.__get__(model), (dataloader, current_iter, tb_logger, save_img), {})
    return _validate(model, call, dataloader, current_iter, tb_logger, save_img, stop_request or StopRequest())


def validate_in_place_of(model: BaseModel, method: Function, /, *args: Any, **kwargs: Any) -> Any:
    """Like ``validate``, but with the arguments that a script passes to ``method``, the model's ``validation``."""
    call = ValidationCall(method, args, kwargs)
    if has_stock_loop(type(model)):
        inspect.signature(method).bind(*args, **kwargs)  # no argument is dropped silently
    if not hasattr(loader := call.get('dataloader'), 'dataset'):  # a fork's own kind of loader
        return call.run()
    others = call.get('current_iter'), call.get('tb_logger'), bool(call.get('save_img'))
    return _validate(model, call, loader, *others, StopRequest())


def _validate(
    model: BaseModel,
    call: ValidationCall,
    dataloader: DataLoader,
    current_iter: int | str,
    tb_logger: Any,
    save_img: bool,
    stop_request: StopRequest,
) -> Any:
    if isinstance(current_iter, int) and model.opt['is_train']:
        last = int(model.opt['train'].get('total_iter', current_iter))
        current_iter = min(current_iter, last)  # BasicSR numbers the final validation past the last iteration
    if keeps_own_loop(model, dataloader.dataset):
        model.opt['val'].setdefault('suffix', None)  # optional in the plugin's files, but such loops index it
        return call.run(current_iter=current_iter)
    with _training_unchanged(model), getattr(model, 'explaining_validation', nullcontext)(dataloader):
        run = _Run(model, dataloader.dataset, current_iter, save_img, stop_request, call)
        values, images = measure_once(
            model, run.dataset, current_iter, save_img=save_img, measure=run.measure, path_of=run.path_of
        )
        if get_dist_info()[0] == 0:
            log_results(
                model, run.set_name, run.lengths, run.measurements, values, current_iter, tb_logger, run.options
            )
            if tb_logger:
                images.log(tb_logger, current_iter)
    repeat_start_warning(model)
    return None


def repeat_start_warning(model: BaseModel) -> None:
    """Point from the scores of a test to the warnings of the start check, which may be far above them."""
    if not model.opt['is_train'] and getattr(model, 'start_warnings', None):
        get_logger().warning('These scores may be misleading. See the warning from the start of the test.')


def try_validation(model: BaseModel, dataloader: DataLoader, *, may_run_anything: bool = False) -> None:
    """Run a validation sanity check on a single frame, without logging or saving anything.

    Datasets that return whole clips are truncated to a few frames. The check skips whole-clip metrics and models that
    have a custom validation loop. If the model, a generator or the dataset is a user's code, which may keep a state,
    only the options are checked, and a user's metric is never computed, unless ``may_run_anything`` is set.

    Raises:
        DataError: If a frame cannot be read or a metric cannot be computed.
    """
    if not keeps_own_loop(model, dataloader.dataset):
        with _training_unchanged(model):
            run = _Run(model, dataloader.dataset, 0, save_img=False, stop_request=StopRequest())
            if run.omitted:
                get_logger().warning(
                    f'{run.set_name} has one frame of each sequence, so all frames are scored, and '
                    f'{", ".join(run.omitted)} cannot be applied. To evaluate whole sequences, use ClipTestDataset.'
                )
            if may_run_anything or _runs_known_code(model, dataloader.dataset):
                run.measure_one(may_run_anything=may_run_anything)


def _runs_known_code(model: BaseModel, dataset: Any) -> bool:
    generators = [each for name, each in vars(model).items() if name in ('net_g', 'net_g_ema')]
    return all(map(is_known_code, (model, dataset, *generators)))


@contextmanager
def _training_unchanged(model: BaseModel) -> Iterator[None]:
    """Context manager that preserves the training state during validation.

    The RNG states, the train/eval modes and the running statistics are restored on exit. ``net_g`` is temporarily
    unwrapped from DDP to avoid a deadlock when ranks process different numbers of samples.
    """
    is_train, model.is_train = model.is_train, False
    wrapped, model.net_g = model.net_g, model.get_bare_model(model.net_g)
    networks = [value for value in vars(model).values() if isinstance(value, nn.Module)]
    modes = [(module, module.training) for network in networks for module in network.modules()]
    # A custom test() may run the generator in training mode.
    buffers = (each for network in networks for name, each in network.named_buffers() if name.endswith(_UPDATED))
    statistics = [(each, each.clone()) for each in buffers if is_train and not nn.parameter.is_lazy(each)]
    try:
        with random_states_kept():
            yield
    finally:
        model.is_train, model.net_g = is_train, wrapped
        for module, mode in modes:
            module.training = mode
        for buffer, saved in statistics:
            buffer.data.copy_(saved)


class _Pair(NamedTuple):
    """A restored frame to evaluate, and its ground truth."""

    clip: str
    restored: Frame
    truth: Frame | None


class _Run:
    """A single validation pass over one dataset."""

    def __init__(
        self,
        model: BaseModel,
        dataset: Any,
        current_iter: int | str,
        save_img: bool,
        stop_request: StopRequest,
        call: ValidationCall | None = None,
    ) -> None:
        self.model, self.dataset, self.current_iter, self.save_img = model, dataset, current_iter, save_img
        self.stop_request = stop_request
        self.opt, self.set_name = model.opt, dataset.opt['name']
        self.options = ValidationOptions.from_section(self.opt['val'])
        self.samples = list_frames(dataset)
        own_loop = partial(restore_with_own_loop, model, dataset, call=call)
        self._run_sample = None if has_stock_loop(type(model)) else own_loop
        self.lengths = {clip: length for clip, _, length in self.samples}
        if not (is_independent := has_independent_frames(dataset)):
            check_clip_lengths(self.lengths, self.set_name, self.opt['val'])
        self.measurements = load_metrics(self.opt['val'])
        self.omitted = self._omit_temporal_options() if is_independent else []
        self._saved: SavedFrames = {}
        for name, each in self.measurements.items():
            if each.spec.looks_at != 'frame' and not self.samples[0][0]:
                raise DataError(f'val.metrics.{name} requires video clips, but {self.set_name} contains single images.')
        if self.options.steady and not self.samples[0][0]:
            raise DataError(f'val.steady requires video clips, but {self.set_name} contains single images.')
        self._is_temporal = any(each.spec.looks_at == 'previous' for each in self.measurements.values())
        self._clip_metrics = [each for each in self.measurements.values() if each.spec.looks_at == 'clip']
        self._on_device = [each for each in self.measurements.values() if each.is_on_device]
        self._on_cpu = [each for each in self.measurements.values() if not each.is_on_device]

    def _omit_temporal_options(self) -> list[str]:
        """Remove the options that relate a frame to its neighbors in the dataset, and return their keys."""
        temporal = [name for name, each in self.measurements.items() if each.spec.looks_at != 'frame']
        if self.opt['is_train'] and (best := metric_to_keep(self.opt, self.set_name)) in temporal:
            raise DataError(
                f'val.keep_best: {best} compares consecutive frames, but {self.set_name} has one frame of each '
                'sequence. Choose another metric, or use ClipTestDataset.'
            )
        omitted = [f'val.{name}' for name in ('skip_frames', 'steady') if getattr(self.options, name)]
        self.options = replace(self.options, skip_frames=0, steady=False)
        self.measurements = {name: each for name, each in self.measurements.items() if name not in temporal}
        return omitted + [f'val.metrics.{name}' for name in temporal]

    def measure(self) -> tuple[Values, ClipPictures, SavedFrames]:
        """Return the metric values and TensorBoard images from all processes, and the frames that this one saved."""
        rank, world_size = get_dist_info()
        # Within a clip, a temporal metric would restore the frame before a process's first one a second time.
        must_not_repeat = world_size > 1 and self._is_temporal and not _runs_known_code(self.model, self.dataset)
        by_clip = bool(self._clip_metrics or self.options.steady or must_not_repeat)
        indices = share_samples(self.samples, rank, world_size, by_clip=by_clip)
        values: Values = {}
        images = ClipPictures(self.set_name, self.options.picture_clips, self.samples[0][0])
        clip_frames: list[RestoredFrame] = []
        pending: deque[tuple[RestoredFrame, Future[dict[str, float]]]] = deque()
        last: _Pair | None = None
        with (
            ThreadPoolExecutor(_NUM_THREADS) as pool,
            progress_bar(
                total=sum(self.lengths.values()), unit='frame', disable=rank != 0 or not self.options.pbar
            ) as progress,
        ):
            for frame in self._restore(indices):
                last = self._pair(frame, last)
                if frame.is_needed:
                    progress.set_description(f'Test {frame.clip or frame.name}', refresh=False)
                    progress.update(world_size)
                    self._save(frame)
                    images.add(frame)
                    if last is not None:
                        pending.append((frame, self._measure_frame(frame, last, pool)))
                    if self._clip_metrics:
                        clip_frames.append(frame)
                        if frame.index == frame.num_frames - 1:
                            self._measure_clip(clip_frames, values)
                            clip_frames = []
                while len(pending) > 2 * _NUM_THREADS:  # limits memory use
                    _collect(pending, values)
            while pending:
                _collect(pending, values)
        if signal_number := self.stop_request.agreed(self.model.device):
            raise StopRequested(signal_number)
        if self.opt['dist']:
            values, images = _gather(values, images)
        return values, images, self._saved

    def measure_one(self, *, may_run_anything: bool) -> None:
        """Evaluate the first non-skipped frame (or frame pair, for temporal metrics) as a sanity check."""
        if not may_run_anything:  # a user's metric may accumulate its frames, and always runs on the CPU's threads
            self._on_cpu = [each for each in self._on_cpu if is_known_code(each.spec.measure)]
        skipped = self.options.skip_frames
        spec = spec_of(self.opt.get('network_g'))
        clips: Any = self.dataset
        if spec is None or spec.takes == 'clip':
            clips = ShortClips(self.dataset, max(skipped + _FEW_FRAMES, spec.min_frames if spec else 1))
        first = next((index for index, (_, number, _) in enumerate(self.samples) if number == skipped), 0)
        last: _Pair | None = None
        with ThreadPoolExecutor(1) as pool:
            for frame in restore_frames(
                self.model, clips, [first, first + 1][: len(clips) - first], with_previous=False, run=self._run_sample
            ):
                last = self._pair(frame, last)
                if last is not None and (last.restored.previous is not None or not self._is_temporal):
                    self._measure_frame(frame, last, pool).result()
                    return

    def _restore(self, indices: list[int]) -> Iterator[RestoredFrame]:
        """Run the model on the given samples and yield the restored frames. Stop early if a stop is requested."""
        for frame in restore_frames(
            self.model,
            self.dataset,
            indices,
            with_previous=self._is_temporal,
            run=self._run_sample,
            steady=self.options.steady_strength,
        ):
            yield frame
            if self.stop_request.is_seen:
                return

    def path_of(self, clip: str, name: str) -> Path:
        """Return the file for a restored frame."""
        return _image_path(self.opt, self.set_name, clip, name, self.current_iter)

    def _save(self, frame: RestoredFrame) -> None:
        if self.save_img:
            path = self._saved[frame.clip, frame.name] = self.path_of(frame.clip, frame.name)
            path.parent.mkdir(parents=True, exist_ok=True)
            write_image(path, frame.result)

    def _is_kept(self, frame: RestoredFrame) -> bool:
        skipped = self.options.skip_frames
        return not frame.clip or skipped <= frame.index < frame.num_frames - skipped

    def _pair(self, frame: RestoredFrame, last: _Pair | None) -> _Pair | None:
        """Pair a restored frame with its ground truth, or return None if the frame is excluded from evaluation."""
        if not self._is_kept(frame):
            return None
        before = last if self._is_temporal and last is not None and last.clip == frame.clip else None
        restored = Frame(frame.result, before.restored if before else None)
        truth = None if frame.truth is None else Frame(frame.truth, before.truth if before else None)
        return _Pair(frame.clip, restored, truth)

    def _measure_frame(self, frame: RestoredFrame, pair: _Pair, pool: ThreadPoolExecutor) -> Future[dict[str, float]]:
        """Compute a frame's GPU metrics in the current thread, and submit its CPU metrics to the thread pool."""
        named, nan = partial(self._name_value, frame), self.options.nan
        # A crop that leaves nothing of a validation frame is an error in the option file.
        measure = partial(measure_frame, nan=nan, named=named, require_size=True)
        found: dict[str, float] = {}
        if self._on_device:
            with exact_convolutions():
                found = measure(self._on_device, pair.restored, pair.truth)

        def measure_rest() -> dict[str, float]:
            found.update(measure(self._on_cpu, pair.restored, pair.truth))
            for each in (pair.restored, pair.truth):
                if each is not None:
                    each.forget_previous()
            return found

        return pool.submit(measure_rest)

    def _measure_clip(self, frames: list[RestoredFrame], values: Values) -> None:
        kept = [frame for frame in frames if self._is_kept(frame)]
        truths = [frame.truth for frame in kept if frame.truth is not None]
        for each in self._clip_metrics if kept else ():
            named, nan = partial(self._name_value, kept[0]), self.options.nan
            images = [frame.result for frame in kept]
            found = measure_clip(each, images, truths if len(truths) == len(kept) else None, nan=nan, named=named)
            for frame, value in zip(kept, found or [math.nan] * len(kept), strict=True):
                values.setdefault(frame.clip, {}).setdefault(frame.index, {})[each.name] = value

    def _name_value(self, frame: RestoredFrame, metric: str) -> str:
        place = f'clip {frame.clip}, frame {frame.index}' if frame.clip else f'image {frame.name}'
        return f'val.metrics.{metric}, {self.set_name}, {place}'


def _collect(pending: deque[tuple[RestoredFrame, Future[dict[str, float]]]], values: Values) -> None:
    """Wait for the metrics of the oldest pending frame and add them to ``values``."""
    frame, future = pending.popleft()
    values.setdefault(frame.clip, {}).setdefault(frame.index, {}).update(future.result())


def _gather(values: Values, images: ClipPictures) -> tuple[Values, ClipPictures]:
    """Gather and merge the metric values and TensorBoard images from all distributed processes."""
    everything: list[Any] = [None] * dist.get_world_size()
    dist.all_gather_object(everything, (values, images))
    merged: Values = {}
    for part, part_images in everything:
        for clip, frames in part.items():
            merged.setdefault(clip, {}).update(frames)
        images.merge(part_images)
    return merged, images


def _image_path(opt: dict[str, Any], set_name: str, clip: str, name: str, current_iter: int | str) -> Path:
    """Return the path for saving a restored frame, following BasicSR's naming scheme.

    During training, video clips are saved in a separate folder for each iteration. Single images get a folder for
    their set only if they would replace the images of another set.

    Raises:
        DataError: If the clip name would place the file outside the visualization folder.
    """
    if Path(clip).is_absolute() or '..' in Path(clip).parts:
        raise DataError(
            f'{set_name}: cannot save clip {clip}, because its name points outside the visualization folder.'
        )
    root, suffix = Path(opt['path']['visualization']), opt['val'].get('suffix') or opt['name']
    if opt['is_train']:
        if not clip:
            root /= set_name * repeats_earlier_set(opt.get('datasets') or {}, set_name)
            return root / name / f'{name}_{current_iter}.png'
        return root / str(current_iter) / set_name / clip / f'{name}_{opt["name"]}_{current_iter}.png'
    return root / set_name / clip / f'{name}_{suffix}.png'
