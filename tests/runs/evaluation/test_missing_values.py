"""Tests of validation with NaN values and missing ground truth."""

import re

import numpy as np
import pytest
import torch
from basicsr.utils.registry import METRIC_REGISTRY
from torch.utils.data import DataLoader

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.runs.evaluation.validation import validate
from tests.helpers import make_test_set
from tests.runs.evaluation.inputs import Images
from tests.runs.evaluation.validated_models import METRICS, make_model


def test_nan_values_are_reported_and_excluded(tmp_path, host_log, monkeypatch):
    metrics = {'niqe': {'type': 'calculate_niqe', 'crop_border': 0}, 'psnr': METRICS['psnr']}
    values = iter([float('nan')] + [3.0] * 10)
    model = make_model(tmp_path, metrics=metrics)
    monkeypatch.setattr('dlvr_plugin.runs.evaluation.validation._NUM_THREADS', 1)
    monkeypatch.setitem(METRIC_REGISTRY._obj_map, 'calculate_niqe', lambda img, crop_border: next(values))
    validate(model, make_test_set(tmp_path), 1, None)
    assert any(re.search('niqe .*NaN.* 1 frame.*Vid4.*clip 000, frame 0', message) for message in host_log)
    assert any('# niqe: 3.0000' in message for message in host_log)


def test_nan_value_raises_when_nan_policy_is_error(tmp_path, monkeypatch):
    monkeypatch.setitem(METRIC_REGISTRY._obj_map, 'calculate_niqe', lambda img: float('nan'))
    model = make_model(tmp_path, metrics={'niqe': {'type': 'calculate_niqe'}}, nan='error')
    with pytest.raises(DataError, match='val.metrics.niqe, Vid4, clip 000, frame 0.*NaN'):
        validate(model, make_test_set(tmp_path), 1, None)


def test_no_reference_metric_works_without_ground_truth(tmp_path, monkeypatch):
    class LargeImages(Images):
        def __getitem__(self, index):
            return {'lq': torch.rand((3, 96, 112), generator=torch.Generator().manual_seed(index)), 'lq_path': 'a.png'}

    model = make_model(tmp_path, 'SRModel', metrics={'niqe': {'type': 'calculate_niqe', 'crop_border': 0}})
    validate(model, DataLoader(LargeImages()), 1, None)
    assert np.isfinite(model.metric_results['niqe'])


def test_clip_without_any_value_does_not_turn_the_mean_into_nan(tmp_path, host_log, monkeypatch):
    dataloader = make_test_set(tmp_path)
    values = iter([float('nan')] * dataloader.dataset.data_info['folder'].count('000'))
    monkeypatch.setattr('dlvr_plugin.runs.evaluation.validation._NUM_THREADS', 1)
    monkeypatch.setitem(METRIC_REGISTRY._obj_map, 'calculate_niqe', lambda img: next(values, 3.0))
    validate(make_model(tmp_path, metrics={'niqe': {'type': 'calculate_niqe'}}), dataloader, 1, None)
    assert any('# niqe: 3.0000\t # 000: nan' in message for message in host_log)


def test_whole_clip_metric_gets_the_kept_frames_of_each_clip(tmp_path, monkeypatch):
    def errors(img, img2):
        return [float(np.abs(one.astype(int) - other).mean()) for one, other in zip(img, img2, strict=True)]

    errors.takes_clip = True
    monkeypatch.setitem(METRIC_REGISTRY._obj_map, 'of_clip', errors)
    monkeypatch.setitem(METRIC_REGISTRY._obj_map, 'of_frame', lambda img, img2: errors([img], [img2])[0])
    model = make_model(tmp_path, metrics={name: {'type': name} for name in ('of_clip', 'of_frame')}, skip_frames=1)
    validate(model, make_test_set(tmp_path), 1, None)
    assert len(model.metric_results) > 1
    for values in model.metric_results.values():
        assert values[[0, -1]].isnan().all()
        assert torch.equal(values[1:-1, 0], values[1:-1, 1])
