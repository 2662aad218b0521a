"""Inference on validation and test datasets of any type, optionally split across processes."""

from collections import deque
from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass
from functools import partial
from itertools import groupby
from pathlib import Path
from typing import Any

import numpy as np
import torch
from basicsr.models.base_model import BaseModel
from basicsr.utils import get_root_logger, tensor2img
from torch import Tensor
from torch.utils.data import Dataset, default_collate

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.data.clip_test_dataset import read_clip_frames
from dlvr_plugin.data.samples import (
    flatten_strings,
    has_whole_clips,
    is_normalized,
    list_frames,
    name_output,
    undo_normalization,
)
from dlvr_plugin.ops.steady import FilterState, steady_step
from dlvr_plugin.options.run_options import ValidationOptions
from dlvr_plugin.runs.inference.strategies import OverlappingChunks, ScenePart, cached_windows, crop_result, fit_frames

RunSample = Callable[[dict[str, Any]], dict[str, Tensor]]
"""A function that restores a single-sample batch and returns the result of ``get_current_visuals``."""
_Output = tuple[str, Tensor, Tensor | None, Tensor]  # a name or '', the result, the ground truth and the input


@dataclass(frozen=True)
class RestoredFrame:
    """A restored frame with its input, its ground truth and its position in the dataset."""

    clip: str  # clip name; empty for a single-image dataset
    index: int  # index in the clip, or in the single-image dataset
    num_frames: int  # length of the clip, or of the single-image dataset
    name: str  # file name without the extension, or the frame number if the dataset provides no file name
    result: np.ndarray  # restored image (h, w, 3), BGR, uint8
    truth: np.ndarray | None  # None if the dataset has no ground truth
    lq: np.ndarray
    is_needed: bool = True  # False if the frame only provides context for the next frame's temporal metrics


class ShortClips(Dataset[Any]):
    """Dataset wrapper that truncates each clip to its first ``num_frames`` frames.

    Datasets that return single frames or sliding windows are not affected.
    """

    def __init__(self, dataset: Dataset[Any], num_frames: int) -> None:
        self.dataset, self.num_frames = dataset, num_frames
        self._has_clips = has_whole_clips(dataset)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.dataset, name)

    def __len__(self) -> int:
        return len(self.dataset)  # type: ignore[arg-type]

    def __getitem__(self, index: int) -> dict[str, Any]:
        sample = self.dataset[index]
        if not self._has_clips:
            return sample
        return {name: value[: self.num_frames] if name in ('lq', 'gt') else value for name, value in sample.items()}


def share_samples(samples: list[tuple[str, int, int]], rank: int, world_size: int, *, by_clip: bool) -> list[int]:
    """Return the indices of the samples assigned to process ``rank`` in distributed validation.

    If ``by_clip`` is True, whole clips are assigned in round-robin order. Otherwise, each process gets a contiguous
    range of samples, because temporal metrics need consecutive frames.
    """
    if by_clip:
        clips = [list(group) for _, group in groupby(range(len(samples)), key=lambda index: samples[index][0])]
        return [index for number, clip in enumerate(clips) if number % world_size == rank for index in clip]
    total = len(samples)
    return list(range(total * rank // world_size, total * (rank + 1) // world_size))


def restore_frames(
    model: BaseModel,
    dataset: Dataset[Any],
    indices: list[int],
    *,
    with_previous: bool,
    run: RunSample | None = None,
    steady: float = 0,
) -> Generator[RestoredFrame, None, None]:
    """Run a BasicSR image or video model on dataset samples, and yield the restored frames in temporal order.

    Set ``with_previous`` to also restore the frame before each sample, as temporal metrics require. That frame is not
    restored again if it was just processed. Pass a ``run`` callback to replace the default inference step
    (``feed_data``, ``test`` and ``get_current_visuals``). A ``steady`` strength above 0 removes flicker, and requires
    ``indices`` to cover whole clips in order.
    """
    samples, last, smooth = list_frames(dataset), None, _FlickerFilter(steady)
    with cached_windows(model, spec_of(model.opt.get('network_g'))):
        for index in indices:
            clip, number, _ = samples[index]
            if with_previous and clip and number > 0 and last != index - 1:
                yield from _restore(model, dataset, index - 1, samples[index - 1], run, smooth, is_needed=False)
            yield from _restore(model, dataset, index, samples[index], run, smooth, is_needed=True)
            last = index


class _FlickerFilter:
    """Applies ``steady_step`` to the restored frames of consecutive clips."""

    def __init__(self, strength: float) -> None:
        self._strength = strength
        self._state: FilterState | None = None

    def __call__(self, lq: Tensor, result: Tensor, *, is_first: bool) -> Tensor:
        if self._strength:
            state = None if is_first else self._state
            result, self._state = steady_step(lambda _: result.float(), lq.float(), state, strength=self._strength)
        return result


def _restore(
    model: BaseModel,
    dataset: Dataset[Any],
    index: int,
    place: tuple[str, int, int],
    run: RunSample | None,
    smooth: _FlickerFilter,
    *,
    is_needed: bool,
) -> Iterator[RestoredFrame]:
    clip, first, num_frames = place
    where = f'Clip {clip}' if clip else f'Image {index}'
    if _uses_chunks(model.opt, dataset):
        whole, limit = (
            (dataset.dataset, dataset.num_frames) if isinstance(dataset, ShortClips) else (dataset, num_frames)
        )
        outputs = _restore_chunks(model, read_clip_frames(whole, index), min(num_frames, limit), run, where)
    else:
        outputs = _restore_sample(model, dataset, index, run, where)
    for offset, (name, result, gt, lq) in enumerate(outputs):
        name = name or f'{first + offset:08d}'
        if not result.sum().isfinite():
            problem = f'network_g returned NaN or infinity for frame {name}{f" of clip {clip}" if clip else ""}.'
            if not model.opt['is_train']:
                raise CheckpointError(f'{problem} Check the weights in path.pretrain_network_g and the input range.')
            get_root_logger().warning(f'{problem} The metrics from this validation run are unreliable.')
        result = smooth(lq, result, is_first=first + offset == 0)
        truth = None if gt is None else tensor2img(gt)
        number = first + offset if clip else index
        shown = lq[:, : 3 if lq.shape[1] >= 3 else 1]  # an input can have more channels, such as a noise map
        yield RestoredFrame(clip, number, num_frames, name, tensor2img(result), truth, tensor2img(shown), is_needed)


def _restore_sample(model: BaseModel, dataset: Any, index: int, run: RunSample | None, where: str) -> Iterator[_Output]:
    batch = default_collate([dataset[index]])
    results, truths, inputs = _run_model(model, batch, run, where=where)
    if truths is not None and len(truths) != len(results):
        raise InvalidValueError(
            f'num_frame does not match network_g: the network restores {len(results)} frame(s) per sample, but the '
            f'sample has {len(truths)} ground-truth frame(s). Set num_frame to -1 for a whole-clip network, or to 1 '
            'for a single-image network.'
        )
    paths = flatten_strings(batch.get('lq_path'))
    if len(results) == 1:  # a sliding-window model, or a recurrent model that returns only the center frame
        paths = paths[len(paths) // 2 :][:1]
    # A custom model may have undone the normalization, which its ground truth would show.
    if is_normalized(dataset) and (has_stock_frames(model) or (truths and torch.equal(truths[0].cpu(), batch['gt']))):
        undo = partial(undo_normalization, dataset)
        results, truths, inputs = [*map(undo, results)], truths and [*map(undo, truths)], [*map(undo, inputs)]
    name_of = partial(name_output, dataset, is_center_only=getattr(model, 'center_frame_only', False))
    for offset, result in enumerate(results):
        name = name_of(Path(paths[offset])) if len(paths) == len(results) else ''
        lq = inputs[offset] if len(inputs) == len(results) else inputs[len(inputs) // 2]
        yield name, result, None if truths is None else truths[offset], lq


def has_stock_frames(model: BaseModel) -> bool:
    """Return True if known code passes a model's frames to its generator and back, so that their range is known."""
    return all(is_known_code(getattr(type(model), name, None)) for name in ('feed_data', 'test', 'get_current_visuals'))


def _uses_chunks(opt: dict[str, Any], dataset: Any) -> bool:
    """Return True if ``val.chunk_frames`` is set and the dataset returns whole clips."""
    has_clips = hasattr(dataset, 'folders') and not getattr(dataset, 'is_windowed', False)
    return has_clips and bool((opt.get('val') or {}).get('chunk_frames')) and len(dataset) == len(dataset.folders)


def _restore_chunks(
    model: BaseModel, frames: Iterator[dict[str, Any]], length: int, run: RunSample | None, where: str
) -> Iterator[_Output]:
    options, spec = ValidationOptions.from_section(model.opt['val']), spec_of(model.opt.get('network_g'))
    waiting: deque[dict[str, Any]] = deque()

    def read() -> Iterator[Tensor]:
        for frame in frames:
            waiting.append(frame)
            yield frame['lq'][None]

    def restore(clip: Tensor) -> Tensor:
        if len(results := _run_model(model, {'lq': clip}, run, where=where)[0]) != clip.shape[1]:
            raise InvalidValueError(
                f'val.chunk_frames requires a model that restores all frames, got {len(results)} of {clip.shape[1]}. '
                'Remove the option.'
            )
        return torch.stack(results, dim=1)

    chunks = OverlappingChunks(
        restore,
        length=options.chunk_frames or length,
        overlap=options.chunk_overlap,
        min_frames=spec.min_frames if spec else 1,
    )
    for result in chunks.restore(read(), ScenePart(0, length, 0, length)):
        frame = waiting.popleft()
        yield Path(frame.get('lq_path', '')).stem, result, frame.get('gt'), frame['lq'][None]


def _run_model(
    model: BaseModel, batch: dict[str, Any], run: RunSample | None, *, where: str
) -> tuple[list[Tensor], list[Tensor] | None, list[Tensor]]:
    """Run the model on one sample, and return the restored frames, the ground-truth frames and the input frames."""
    original = batch['lq'].shape[-2:]
    spec = spec_of(model.opt.get('network_g'))
    if spec is not None:
        spec.check_frames(batch['lq'].shape, 'num_frame' if spec.takes == 'window' else f'{where}: num_frame')
        batch = {**batch, 'lq': fit_frames(batch['lq'], spec, where=where)}
    padded = batch['lq'].shape[-2:]
    if run is None:
        model.feed_data(batch)
        model.test()
    visuals = model.get_current_visuals() if run is None else run(batch)
    for name in ('lq', 'output', 'gt'):  # keeps validation tensors from leaking into the next training step
        if hasattr(model, name):
            delattr(model, name)
    result = crop_result(visuals['result'], padded=padded, original=original)
    inputs = visuals['lq'][..., : original[0], : original[1]]
    return _to_frames(result), _to_frames(visuals['gt']) if 'gt' in visuals else None, _to_frames(inputs)


def _to_frames(visual: Tensor) -> list[Tensor]:
    """Split a tensor (1, C, h, w) or (1, T, C, h, w) into a list of frames (1, C, h, w)."""
    return [visual] if visual.dim() == 4 else list(visual.transpose(0, 1))
