"""The metrics accept the gray frames (h, w) that BasicSR passes for a one-channel network."""

import numpy as np
import pytest
import skimage.data
import torch
from basicsr.metrics import calculate_psnr, calculate_ssim
from basicsr.utils.registry import METRIC_REGISTRY

from dlvr_plugin.metrics.psnr_ssim import calculate_psnr_fast, calculate_ssim_fast, psnr_of_batch

TRUTHS = [np.ascontiguousarray(skimage.data.camera()[100:196, 200 + step : 296 + step]) for step in (0, 2)]
RESULTS = [each // 16 * 16 for each in TRUTHS]


@pytest.mark.parametrize('luma', [False, True])
def test_psnr_and_ssim_equal_those_of_basicsr(luma):
    images, options = (RESULTS[0], TRUTHS[0]), {'crop_border': 4, 'test_y_channel': luma}
    assert calculate_psnr_fast(*images, **options) == pytest.approx(expected := calculate_psnr(*images, **options))
    assert calculate_ssim_fast(*images, **options) == pytest.approx(calculate_ssim(*images, **options), abs=1e-5)
    batches = (torch.from_numpy(each)[None, None] for each in images)
    assert psnr_of_batch(*batches, crop_border=4, color_space='y' if luma else 'rgb').item() == pytest.approx(expected)


@pytest.mark.parametrize(
    ('name', 'options'),
    [
        *((name, {}) for name in ('tof', 'warping_error', 'flicker', 'grid', 'sharpness')),
        *((name, {'random_weights': True}) for name in ('lpips', 'tlp', 'dists')),
    ],
)
def test_gray_frames_score_like_three_equal_channels(name, options):
    function = METRIC_REGISTRY.get(f'calculate_{name}')
    gray = {'img': RESULTS[1], 'img2': TRUTHS[1], 'previous_img': RESULTS[0], 'previous_img2': TRUTHS[0]}
    color = {key: np.dstack([each] * 3) for key, each in gray.items()}
    assert function(**gray, **options) == pytest.approx(function(**color, **options))
