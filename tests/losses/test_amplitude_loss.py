"""Tests of AmplitudeLoss against a NumPy reference and known spectral properties."""

import numpy as np
import pytest
import torch
from basicsr.losses import build_loss
from scipy.signal import get_window

from dlvr_plugin.losses import AmplitudeLoss


@pytest.mark.parametrize('shape', [(2, 3, 48, 70), (1, 2, 1, 48, 70)])
def test_amplitude_loss_matches_numpy_reference(shape):
    output, gt = pair = np.random.default_rng(0).random((2, *shape), np.float32)
    window = np.outer(get_window('hann', 32), get_window('hann', 32))
    squares = []
    for top in (0, 16):
        for left in (0, 16, 32):
            patches = pair.mean(-3)[..., top : top + 32, left : left + 32]
            ours, true = np.abs(np.fft.rfft2(window * (patches - patches.mean((-2, -1), keepdims=True))))
            squares.append((ours - true) ** 2 / np.sum(window**2))
    loss = build_loss({'type': 'AmplitudeLoss', 'loss_weight': 3, 'amplitude_weight': 5})
    expected = 3 * (np.mean((output - gt) ** 2) + 5 * np.mean(squares))
    assert loss(*torch.from_numpy(pair)).item() == pytest.approx(expected, rel=1e-5)


def test_amplitude_loss_penalizes_blur_more_than_shift():
    gt = torch.sin(torch.arange(64) * torch.pi / 4).expand(1, 3, 64, 64)
    moved, blurred = gt.roll(2, -1), torch.zeros_like(gt)
    loss, pixels = AmplitudeLoss(amplitude_weight=2), AmplitudeLoss(amplitude_weight=0)
    assert pixels(moved, gt) > pixels(blurred, gt)
    assert loss(moved, gt) < loss(blurred, gt)


@pytest.mark.parametrize('dtype', [torch.float32, torch.bfloat16])
def test_gradient_is_finite_for_black_frame(dtype):
    output = torch.zeros(1, 3, 32, 32, dtype=dtype, requires_grad=True)
    with torch.autocast('cpu'):
        value = AmplitudeLoss()(output, torch.eye(32).expand(1, 3, 32, 32))
    value.backward()
    assert output.grad.isfinite().all()


def test_frames_smaller_than_patch_are_rejected():
    with pytest.raises(ValueError, match=r'31x64.*gt_size'):
        AmplitudeLoss()(torch.zeros(1, 3, 31, 64), torch.zeros(1, 3, 31, 64))
