"""Tests for ClipDataset with on-the-fly realistic degradations."""

import random

import pytest
import torch
from torch.utils.data import DataLoader

from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.data import ClipDataset
from dlvr_plugin.runs.training.loaders import DataOrder, ResumableSampler, SeededDataset
from tests.data.conftest import assert_same, draw, options
from tests.helpers import tiny_options
from tests.options.checking import refusal

AREA_ONLY = {
    'type': 'realistic',
    'first': None,
    'second': None,
    'last': {'modes': {'area': 1.0}, 'sinc': None, 'jpeg': None},
}


def dataset_of(clip_root, degradation, **changes):
    return ClipDataset(options(clip_root, dataroot_lq=None, degradation=degradation, **changes))


@pytest.mark.parametrize('preset', ['real_esrgan', 'real_basicvsr', 'phone', 'dvd', 'web', 'camera_shake'])
def test_each_preset_produces_valid_and_reproducible_samples(clip_root, preset):
    dataset = dataset_of(clip_root, {'type': 'realistic', 'preset': preset}, use_hflip=True, use_rot=True)
    for index in (0, 9, 20):
        sample = draw(dataset, index, seed=index)
        assert sample['lq'].shape == (3, 3, 8, 8)
        assert sample['gt'].shape == (3, 3, 32, 32)
        pixels = sample['lq'] * 255
        torch.testing.assert_close(pixels, pixels.round(), rtol=0, atol=1e-4)
        assert_same([sample], [draw(dataset, index, seed=index)])
        assert (sample['lq'] - torch.nn.functional.avg_pool2d(sample['gt'], 4)).abs().mean() < 0.25


def test_lq_crop_is_aligned_with_gt_crop(clip_root):
    """With only area downsampling, the expected LQ crop is known both at the borders and in the interior."""
    still = dataset_of(clip_root, AREA_ONLY, use_hflip=True, use_rot=True, random_reverse=True)
    moving = dataset_of(clip_root, AREA_ONLY, moving_first_frame=1.0, num_frame=5)
    for dataset in (still, moving):
        for seed in range(30):
            sample = draw(dataset, seed % len(dataset), seed)
            expected = torch.nn.functional.avg_pool2d(sample['gt'].double(), 4)
            assert (sample['lq'] - expected).abs().max() <= 0.5001 / 255


def test_samples_are_independent_of_worker_count_and_resume_point(clip_root):
    dataset = dataset_of(clip_root, {'type': 'realistic', 'preset': 'web'})
    order = DataOrder(num_samples=len(dataset), enlarge_ratio=1, batch_size=3, seed=1)

    def load(start, workers):
        sampler = ResumableSampler(order, start, 4)
        loader = DataLoader(SeededDataset(dataset, order), batch_size=3, sampler=sampler, num_workers=workers)
        return [batch['lq'] for batch in loader]

    whole = load(0, 0)
    for start, workers in ((0, 2), (2, 0), (2, 2)):
        random.seed(start + workers)  # the prior random state of the process must not matter
        resumed = load(start, workers)
        assert len(resumed) == 4 - start
        assert all(torch.equal(a, b) for a, b in zip(resumed, whole[start:], strict=True))


def test_invalid_degradation_type_is_rejected(clip_root):
    with pytest.raises(InvalidTypeError, match='clips.degradation.*got 3'):
        dataset_of(clip_root, 3)
    with pytest.raises(InvalidValueError, match='degradation.type.*BI, BD, .*motion_blur'):
        dataset_of(clip_root, {'type': 'BX'})


@pytest.mark.parametrize(
    ('degradation', 'problem'),
    [
        ({'type': 'realistic', 'first': {'blur': {'sigm': 1}}}, 'degradation.first.blur.sigm: unknown option'),
        ({'type': 'realistic', 'last': {'jpeg': {'quality': [0, 5]}}}, 'jpeg.quality[0]'),
        ({'type': 'realistic', 'preset': 'phone', 'second': None}, None),
        ('realistic', None),
    ],
)
def test_option_check_reports_invalid_degradation_key(clip_root, degradation, problem):
    opt = tiny_options(clip_root)
    opt['datasets']['train'].update(dataroot_lq=None, degradation=degradation)
    assert problem in refusal(opt) if problem else refusal(opt) == ''
