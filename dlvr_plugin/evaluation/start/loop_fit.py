"""Explains why one of BasicSR's own validation loops cannot process a dataset.

Each model class has its own loop, which accepts only one kind of sample: images, windows or whole clips.
"""

import inspect
from collections.abc import Mapping
from typing import Any

import torch

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.registries import METRIC_REGISTRY
from dlvr_plugin.evaluation.validation_frames import has_whole_clips

_LOOPS = {'clips': 'VideoRecurrentModel', 'windows': 'VideoBaseModel', 'images': 'SRModel'}
_DATASETS = {'clips': 'VideoRecurrentTestDataset', 'windows': 'VideoTestDataset', 'images': 'PairedImageDataset'}
STOCK_TEST_SETS = (*_DATASETS.values(), 'SingleImageDataset', 'VideoTestDUFDataset', 'VideoTestVimeo90KDataset')
_NAMES = {'clips': 'whole clips', 'windows': 'windows of frames', 'images': 'single images'}
_KINDS_OF_NETWORKS = {'clip': 'clips', 'window': 'windows', 'frame': 'images'}


def explain_loop(model: Any, section: str, dataset: Any, sample: Mapping[str, Any]) -> str | None:
    """Return the conflict between a stock model's loop, its generator and a sample of ``datasets.SECTION``, or None."""
    opt, val = model.opt, model.opt['val']
    loop, has_truth = _kind_of_loop(model), torch.is_tensor(sample.get('gt'))
    if not has_truth and any(map(_needs_truth, (val.get('metrics') or {}).values())):
        return f'datasets.{section} has no ground truth, which val.metrics requires. Set dataroot_gt, or remove them.'
    if loop != 'images' and opt['is_train'] and val.get('save_img'):
        return f'val.save_img must be false, because {opt["model_type"]} cannot save frames during training.'
    if type(dataset).__name__ not in STOCK_TEST_SETS:
        return None
    data = 'clips' if has_whole_clips(dataset) else 'windows' if hasattr(dataset, 'data_info') else 'images'
    if loop == 'clips' and val.get('center_frame_only'):
        if data != 'clips':
            return None
        return f'val.center_frame_only must be false, because datasets.{section} has the ground truth of whole clips.'
    spec = spec_of(opt.get('network_g'))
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


def _needs_truth(metric: Mapping[str, Any]) -> bool:
    truth = inspect.signature(METRIC_REGISTRY.get(metric['type'])).parameters.get('img2')
    return truth is not None and truth.default is truth.empty


def _kind_of_loop(model: Any) -> str:
    if isinstance(model, from_basicsr('models.video_recurrent_model', 'VideoRecurrentModel')):
        return 'clips'
    return 'windows' if isinstance(model, from_basicsr('models.video_base_model', 'VideoBaseModel')) else 'images'
