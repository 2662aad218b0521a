"""Cuts the few small, detailed pairs of input and ground truth on which the start check tries the generator."""

from collections.abc import Iterator, Mapping
from copy import deepcopy
from dataclasses import replace
from itertools import islice, product
from typing import Any, NamedTuple

import numpy as np
import torch
from basicsr.data import build_dataset
from torch import Tensor

from dlvr_plugin.archs import NetworkSpec, spec_of
from dlvr_plugin.core.log import muted
from dlvr_plugin.core.random_state import random_states_kept, seed_cpu
from dlvr_plugin.data.clip_dataset import ClipDataset
from dlvr_plugin.data.clip_test_dataset import read_clip_frames
from dlvr_plugin.data.samples import has_whole_clips, isolated, list_frames
from dlvr_plugin.data.stock_listing import build_listed

NUM_FRAMES = 5
_NUM_CANDIDATES, _NUM_PAIRS, _NUM_TEST_SAMPLES = 16, 5, 3
_LEAST_CONTRAST = 2  # gray levels
_TEST_SIDE = 128  # ground-truth pixels
# A flip or a reversal would give each sample another direction of shift.
_UNAUGMENTED: dict[str, Any] = {'use_hflip': False, 'use_rot': False, 'random_reverse': False}
_PLAIN_CLIPS: dict[str, Any] = {'interval_list': (1,), 'moving_first_frame': 0.0, 'palindrome': False}


class Pair(NamedTuple):
    """Input frames (T, C, h, w) with an odd T, and the ground truth (H, W) of the middle one in gray levels."""

    lq: Tensor
    truth: np.ndarray


def to_gray_levels(frame: Tensor) -> np.ndarray:
    """Convert a frame (C, H, W) in [0, 1] to (H, W) in [0, 255]."""
    return frame.float().nan_to_num().clamp(0, 1).mean(0).mul(255).cpu().numpy()


def training_pairs(opt: Mapping[str, Any], built: Any = None) -> list[Pair]:
    """Return samples from all parts of the training set, or none if it does not return pairs.

    ``built`` is the run's own dataset, if there is one. Building it again could make the other ranks time out.
    """
    length, pairs = _length_for(spec_of(opt.get('network_g'))), []
    with muted(), random_states_kept():
        seed_cpu(0)
        if built is None:
            options = {**deepcopy(opt['datasets']['train']), 'scale': opt.get('scale', 1), 'phase': 'train'}
            built = build_listed(build_dataset, options)
        dataset = _without_augmentation(isolated(built))
        for index in np.linspace(0, len(dataset) - 1, _NUM_CANDIDATES).astype(int).tolist():
            if (pair := _pair_in(dataset[index], length, is_centered=dataset is not built)) is None:
                return []
            pairs.append(pair)
    return _most_detailed(pairs)


def validation_pairs(opt: Mapping[str, Any], built: Any) -> list[Pair]:
    """Return crops from the first frames of a few clips of a test set, or none if it does not return pairs."""
    spec, samples, dataset = spec_of(opt.get('network_g')), list_frames(built), isolated(built)
    # The windows at the start of a clip are padded, and the rest of a video is slow to reach.
    indices = [index for index, (_, frame, count) in enumerate(samples) if frame in range(3, count - 2, 4)[:3]]
    if has_whole_clips(dataset) or not indices or not samples[0][0]:
        indices = list(range(len(samples)))
    crops: list[Pair] = []
    with muted(), random_states_kept():
        for place in sorted({*np.linspace(0, len(indices) - 1, _NUM_TEST_SAMPLES).astype(int).tolist()}):
            sample = read_short_sample(dataset, indices[place], _length_for(spec))
            if (pair := _pair_in(sample, None, is_centered=dataset is not built)) is None:
                return []
            crops += _most_detailed(list(_crops_of(pair, spec)))[: -(-_NUM_PAIRS // min(len(indices), 3))]
    return _most_detailed(crops)


def read_short_sample(dataset: Any, index: int, length: int) -> Any:
    """Return a sample of a test set. A whole clip is reduced to its first ``length`` frames."""
    if not has_whole_clips(dataset):
        return dataset[index]
    frames = list(islice(read_clip_frames(dataset, index), length))
    return {key: torch.stack([each[key] for each in frames]) for key in ('lq', 'gt') if key in frames[0]}


def _length_for(spec: NetworkSpec | None) -> int:
    return max(NUM_FRAMES, spec.min_frames, spec.num_frame or 1) | 1 if spec else NUM_FRAMES


def _without_augmentation(dataset: Any) -> Any:
    dataset.opt = {**dataset.opt, **_UNAUGMENTED}
    dataset.random_reverse = dataset.flip_sequence = False
    if type(dataset) is ClipDataset:
        dataset.options, dataset.gt_frames = replace(dataset.options, **_UNAUGMENTED, **_PLAIN_CLIPS), 'all'
        if all(len(clip.frames) >= NUM_FRAMES for clip in dataset.clips.values()):
            dataset.num_frame = max(dataset.num_frame, NUM_FRAMES)
    return dataset


def _pair_in(sample: Any, length: int | None, *, is_centered: bool) -> Pair | None:
    """Return at most ``length`` frames around the middle of a sample, or None if it has another format.

    Unless the dataset ``is_centered``, a single ground-truth frame may belong to any input frame.
    """
    if not isinstance(sample, Mapping) or not all(_is_frames(sample.get(key)) for key in ('lq', 'gt')):
        return None
    lq, gt = (sample[key].reshape(-1, *sample[key].shape[-3:]) for key in ('lq', 'gt'))
    if len(gt) != len(lq) and not (is_centered and len(gt) == 1):
        return None
    reach = min(length or len(lq), len(lq) - 1) // 2
    return Pair(lq[len(lq) // 2 - reach : len(lq) // 2 + reach + 1], to_gray_levels(gt[len(gt) // 2]))


def _is_frames(value: Any) -> bool:
    return torch.is_tensor(value) and value.dim() in (3, 4) and value.shape[-3] in (1, 3)


def _crops_of(pair: Pair, spec: NetworkSpec | None) -> Iterator[Pair]:
    """Yield a grid of crops of the same size that the network supports, or none if the scale is not an integer."""
    size = pair.lq.shape[-2:]
    scale = pair.truth.shape[1] // size[1]
    if not scale or pair.truth.shape[0] // size[0] != scale:
        return
    wanted = -(-_TEST_SIDE // scale // 16) * 16
    multiple, wanted = (spec.multiple, spec.padded(wanted)) if spec else (1, wanted)
    height, width = (min(wanted, each // multiple * multiple) for each in size)
    if min(height, width) < (spec.smallest if spec else 1):
        return
    starts = (np.linspace(0, room, min(4, room // 16 + 1)).astype(int) for room in (size[0] - height, size[1] - width))
    for top, left in product(*starts):
        truth = pair.truth[top * scale : (top + height) * scale, left * scale : (left + width) * scale]
        yield Pair(pair.lq[..., top : top + height, left : left + width].clone(), truth.copy())


def _most_detailed(pairs: list[Pair]) -> list[Pair]:
    pairs = [pair for pair in pairs if pair.truth.std() >= _LEAST_CONTRAST]
    return sorted(pairs, key=lambda pair: -np.abs(np.diff(pair.truth)).mean())[:_NUM_PAIRS]
