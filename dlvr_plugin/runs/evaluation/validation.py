"""The validation and test loop for BasicSR models.

Validation does not affect the training state.
"""

import inspect
import math
import os
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, nullcontext
from dataclasses import replace
from functools import cached_property, partial
from itertools import groupby, islice, tee
from pathlib import Path
from typing import Any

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
from dlvr_plugin.core.workers import StopRequest, gather
from dlvr_plugin.core.wrappers import Function
from dlvr_plugin.data.clips.images import write_image
from dlvr_plugin.data.samples import (
    has_independent_frames,
    list_frames,
    name_outputs,
    name_sample,
)
from dlvr_plugin.options.run_options import ValidationOptions
from dlvr_plugin.runs.evaluation.measuring import (
    ClipFrame,
    Measurement,
    check_clip_lengths,
    load_metrics,
    measure_clip,
    nan_policy,
    score_clip,
)
from dlvr_plugin.runs.evaluation.own_loops import ValidationCall, has_stock_loop, keeps_own_loop, restore_with_own_loop
from dlvr_plugin.runs.evaluation.validation_frames import (
    RestoredFrame,
    ShortClips,
    restore_frames,
    share_samples,
)
from dlvr_plugin.runs.evaluation.validation_hazards import needs_own_folder, warn_of_own_loop
from dlvr_plugin.runs.evaluation.validation_results import ClipPictures, Values, log_results, metric_to_keep
from dlvr_plugin.runs.evaluation.validation_reuse import SavedFrames, measure_once

_NUM_THREADS = min(4, os.cpu_count() or 1)
_LABEL = 'val.metrics.{metric}, {place}'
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
        warn_of_own_loop(model, dataloader.dataset)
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
    """Repeat the warnings of the start check below the scores of a test, because they may be far above them."""
    if not model.opt['is_train'] and (warnings := getattr(model, 'start_warnings', None)):
        get_logger().warning(f'From the start of the test: {" ".join(warnings)}')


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
        self._is_apart, self._is_independent = save_img and needs_own_folder(model, dataset), is_independent
        for name, each in self.measurements.items():
            if each.spec.looks_at != 'frame' and not self.samples[0][0]:
                raise DataError(f'val.metrics.{name} requires video clips, but {self.set_name} contains single images.')
        if self.options.steady and not self.samples[0][0]:
            raise DataError(f'val.steady requires video clips, but {self.set_name} contains single images.')
        self._is_temporal = any(each.spec.looks_at == 'previous' for each in self.measurements.values())

    @cached_property
    def _names(self) -> dict[tuple[str, int], str]:
        """The output names. BasicSR's recurrent model sets ``center_frame_only`` when it restores its first sample."""
        return name_outputs(self.dataset, is_center_only=getattr(self.model, 'center_frame_only', False))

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
        has_clip_metric = any(each.spec.looks_at == 'clip' for each in self.measurements.values())
        by_clip = bool(has_clip_metric or self.options.steady or must_not_repeat)
        indices = share_samples(self.samples, rank, world_size, by_clip=by_clip)
        values: Values = {}
        images = ClipPictures(self.set_name, self.options.picture_clips, self.samples[0][0])
        restored = restore_frames(
            self.model,
            self.dataset,
            indices,
            with_previous=self._is_temporal,
            run=self._run_sample,
            steady=self.options.steady_strength,
        )
        is_hidden = rank != 0 or not self.options.pbar

        def save_and_select(progress: Any) -> Iterator[RestoredFrame]:
            for frame in restored:
                if frame.is_needed:
                    progress.set_description(f'Test {frame.clip or frame.name}', refresh=False)
                    progress.update(world_size)
                    self._save(frame)
                    images.add(frame)
                if self._is_kept(frame):
                    yield frame
                if self.stop_request.is_seen:
                    return

        with (
            closing(restored),
            ThreadPoolExecutor(_NUM_THREADS) as pool,
            progress_bar(total=sum(self.lengths.values()), unit='frame', disable=is_hidden) as progress,
        ):
            for clip, frames in groupby(save_and_select(progress), lambda frame: frame.clip):
                values.setdefault(clip, {}).update(self._score(frames, [*self.measurements.values()], pool))
        if signal_number := self.stop_request.agreed(self.model.device):
            raise StopRequested(signal_number)
        if self.opt['dist']:
            values, images = _gather(values, images)
        return values, images, self._saved

    def measure_one(self, *, may_run_anything: bool) -> None:
        """Evaluate the first non-skipped frame (or frame pair, for temporal metrics) as a sanity check."""
        skipped = self.options.skip_frames
        spec = spec_of(self.opt.get('network_g'))
        clips: Any = self.dataset
        if spec is None or spec.takes == 'clip':
            clips = ShortClips(self.dataset, max(skipped + _FEW_FRAMES, spec.min_frames if spec else 1))
        first = next((index for index, (_, number, _) in enumerate(self.samples) if number == skipped), 0)
        chosen = [  # a user's metric may accumulate its frames
            each
            for each in self.measurements.values()
            if each.spec.looks_at != 'clip' and (may_run_anything or is_known_code(each.spec.measure))
        ]
        indices = [first, first + 1][: len(clips) - first]
        with closing(restore_frames(self.model, clips, indices, with_previous=False, run=self._run_sample)) as frames:
            kept = enumerate(islice(filter(self._is_kept, frames), 1 + self._is_temporal))
            self._score((replace(frame, is_needed=number == self._is_temporal) for number, frame in kept), chosen)

    def path_of(self, clip: str, name: str) -> Path:
        """Return the file for a restored frame."""
        return _image_path(self.opt, self.set_name, clip, name, self.current_iter, is_apart=self._is_apart)

    def _save(self, frame: RestoredFrame) -> None:
        if self.save_img:
            name = self._names.get((frame.clip, frame.index), frame.name)
            while (frame.clip, name) in self._saved:  # the names of a custom dataset are not known in advance
                name = f'{name}_{frame.index}'
            path = self._saved[frame.clip, name] = self.path_of(frame.clip, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            write_image(path, frame.result)

    def _is_kept(self, frame: RestoredFrame) -> bool:
        skipped = self.options.skip_frames
        return not frame.clip or skipped <= frame.index < frame.num_frames - skipped

    def _score(
        self, frames: Iterable[RestoredFrame], measurements: list[Measurement], pool: ThreadPoolExecutor | None = None
    ) -> dict[int, dict[str, float]]:
        """Return the metric values of consecutive frames of one clip, by frame index."""
        nan, of_clip = nan_policy(self.opt), [each for each in measurements if each.spec.looks_at == 'clip']
        clip: Iterator[ClipFrame] = map(self._to_score, frames)
        copies: Iterator[ClipFrame] = iter(())
        if of_clip:  # only these metrics keep the clip in memory
            clip, copies = tee(clip)
        # A crop that leaves nothing of a validation frame is an error in the option file.
        scores = score_clip(clip, {'': measurements}, nan=nan, label=_LABEL, require_size=True, pool=pool)
        values = {index: found[''] for index, found in scores}
        if (kept := list(copies)) and not self.stop_request.is_seen:
            images = [each.restored[''] for each in kept]
            truths = [each.truth for each in kept if each.truth is not None]
            for each in of_clip:
                name = _LABEL.format(metric=each.name, place=kept[0].place)
                found = measure_clip(each, images, truths if len(truths) == len(kept) else None, nan=nan, label=name)
                for index, value in zip(values, found or [math.nan] * len(kept), strict=True):
                    values[index][each.name] = value
        return values

    def _to_score(self, frame: RestoredFrame) -> ClipFrame:
        place = f'clip {frame.clip}, frame {frame.index}' if frame.clip else f'image {frame.name}'
        has_own_files = self._names and (self._is_independent or not frame.clip)
        place = f'{self.set_name}, {place}' + (f' ({name_sample(self.dataset, frame.index)})' if has_own_files else '')
        return ClipFrame(frame.index, place, {'': frame.result}, frame.truth, is_scored=frame.is_needed)


def _gather(values: Values, images: ClipPictures) -> tuple[Values, ClipPictures]:
    """Gather and merge the metric values and TensorBoard images from all distributed processes."""
    merged: Values = {}
    for part, part_images in gather((values, images)):
        for clip, frames in part.items():
            merged.setdefault(clip, {}).update(frames)
        images.merge(part_images)
    return merged, images


def _image_path(
    opt: dict[str, Any], set_name: str, clip: str, name: str, current_iter: int | str, *, is_apart: bool
) -> Path:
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
            root /= set_name * is_apart
            return root / name / f'{name}_{current_iter}.png'
        return root / str(current_iter) / set_name / clip / f'{name}_{opt["name"]}_{current_iter}.png'
    return root / set_name / clip / f'{name}_{suffix}.png'
