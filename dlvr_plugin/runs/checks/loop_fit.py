"""Explains why a validation loop cannot process a dataset, before the first validation or when it has failed.

Each of BasicSR's model classes has its own loop, which accepts only one kind of sample: images, windows or whole clips.
"""

import inspect
from collections.abc import Callable, Mapping
from copy import deepcopy
from functools import partial
from typing import Any

import numpy as np

from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.core.registries import METRIC_REGISTRY
from dlvr_plugin.options.problems import dotted
from dlvr_plugin.runs.checks.network_fit import describe_output, explain_by_spec, trusted_spec
from dlvr_plugin.runs.checks.option_values import check_types
from dlvr_plugin.runs.checks.pairs import NUM_FRAMES, isolated, read_short_sample
from dlvr_plugin.runs.evaluation.own_loops import has_stock_loop
from dlvr_plugin.runs.evaluation.validation_frames import has_whole_clips

_LOOPS = {'clips': 'VideoRecurrentModel', 'windows': 'VideoBaseModel', 'images': 'SRModel'}
_DATASETS = {'clips': 'VideoRecurrentTestDataset', 'windows': 'VideoTestDataset', 'images': 'PairedImageDataset'}
_NAMES = {'clips': 'whole clips', 'windows': 'windows of frames', 'images': 'single images'}
_KINDS_OF_NETWORKS = {'clip': 'clips', 'window': 'windows', 'frame': 'images'}
_PLAIN_TESTS = ('SRModel.test', 'VideoRecurrentModel.test')  # others may pad the frames, as SwinIRModel does


def find_misfit(model: Any, section: str, dataset: Any, *, is_padded: bool) -> str | None:
    """Return why a known model cannot validate on the first sample of a known dataset, without running the model."""
    if not (is_known_code(model) and is_known_code(dataset) and has_stock_loop(type(model))):
        return None
    opt, spec, dataset = model.opt, trusted_spec(model.opt), isolated(dataset)
    with random_states_kept():
        if (conflict := not is_padded and _explain_loop(model, section, dataset)) or spec is None:
            return conflict or None
        sample = read_short_sample(dataset, 0, max(NUM_FRAMES, spec.min_frames))
    lq, gt, size = sample['lq'][None], sample.get('gt'), sample['lq'].shape[-2:]
    if problem := spec.takes != 'frame' and lq.dim() == 5 and explain_by_spec(opt, section, lq.shape):
        return problem
    if not is_padded and model.test.__qualname__ in _PLAIN_TESTS and any(each != spec.padded(each) for each in size):
        return (
            f'datasets.{section}: network_g requires a height and width that are a multiple of {spec.multiple} and at '
            f'least {spec.padded(1)}, got {size[0]}x{size[1]}. Crop the frames, or use type: ClipTestDataset.'
        )
    if gt is None or not (spec.scale and opt['val'].get('metrics')):
        return None
    return describe_output(opt, section, lq.shape, (gt.shape[-3], *(spec.scale * each for each in size)), gt.shape)


def _explain_loop(model: Any, section: str, dataset: Any) -> str | None:
    """Return why the loop of a known model fails on ``datasets.SECTION``, or None. ``dataset`` is a known copy."""
    opt, val, loop = model.opt, model.opt['val'], _kind_of_loop(model)
    if missing := next((key for key in ('save_img', *['metrics'] * (loop != 'images')) if key not in val), None):
        return f'val.{missing} is missing, but {opt["model_type"]} requires it. Set it, if only to ~.'
    if loop != 'images' and opt['is_train'] and val['save_img']:
        return f'val.save_img must be false, because {opt["model_type"]} cannot save frames during training.'
    if problem := _explain_kinds(opt, section, loop, dataset) or _try(opt, ('datasets', section), lambda: dataset[0]):
        return problem
    image = np.random.default_rng(0).integers(256, size=(224, 224, 3), dtype=np.uint8)  # NIQE needs several blocks
    images = {'img': image, 'img2': image // 2} if 'gt' in dataset[0] else {'img': image}
    for name, metric in (val.get('metrics') or {}).items():
        function = METRIC_REGISTRY.get(metric['type']) if metric.get('type') in METRIC_REGISTRY else None
        truth = function and inspect.signature(function).parameters.get('img2')
        if truth and truth.default is truth.empty and 'img2' not in images:
            return (
                f'datasets.{section} has no ground truth, which val.metrics requires. Set dataroot_gt, or remove them.'
            )
        calculate = partial(from_basicsr('metrics', 'calculate_metric'), images, metric)
        if is_known_code(function) and (problem := _try(opt, ('val', 'metrics', name), calculate)):
            return problem
    return None


def _try(opt: Mapping[str, Any], key: tuple[str, ...], call: Callable[[], object]) -> str | None:
    """Return the option under ``key`` that makes a call fail, or else its error. Return None if it succeeds."""
    try:
        call()
    except (AssertionError, LookupError, NotImplementedError, TypeError, ValueError) as error:
        for each in check_types(deepcopy(dict(opt)), is_train=opt['is_train'])[1]:
            if each.key[: len(key)] == key and (each.key[-1] == 'type' or str(each.key[-1]) in repr(error)):
                return f'{dotted(each.key)}: {each.message}'
        return f'{dotted(key)} fails with {error!r}. Correct its options.'
    return None


def _explain_kinds(opt: Mapping[str, Any], section: str, loop: str, dataset: Any) -> str | None:
    data = 'clips' if has_whole_clips(dataset) else 'windows' if hasattr(dataset, 'data_info') else 'images'
    if loop == 'clips' and opt['val'].get('center_frame_only'):
        if data != 'clips':
            return None
        return f'val.center_frame_only must be false, because datasets.{section} has the ground truth of whole clips.'
    spec = trusted_spec(opt)
    network = _KINDS_OF_NETWORKS[spec.takes] if spec else data if (loop, data) == ('images', 'windows') else loop
    if spec and spec.takes == 'clip' and spec.gives != 'clip':
        network = 'windows'
    if loop == data == network or (loop, data, network) == ('images', 'windows', 'windows'):
        return None
    fixes = [f'model_type: {_LOOPS[network]}'] * (loop != network)
    fixes += [f'datasets.{section}.type: {_DATASETS[network]}'] * (data != network)
    return (
        f'model_type: {opt["model_type"]} evaluates {_NAMES[loop]}, and datasets.{section} returns {_NAMES[data]}'
        f'{f", while network_g takes {_NAMES[network]}" * (loop != network)}. Set {" and ".join(fixes)}.'
    )


def _kind_of_loop(model: Any) -> str:
    if isinstance(model, from_basicsr('models.video_recurrent_model', 'VideoRecurrentModel')):
        return 'clips'
    return 'windows' if isinstance(model, from_basicsr('models.video_base_model', 'VideoBaseModel')) else 'images'
