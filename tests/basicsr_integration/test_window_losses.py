"""The stock EDVRModel trains on ground-truth windows with both entry points."""

from types import SimpleNamespace

import pytest
import torch

from dlvr_plugin.losses import HuberLoss
from dlvr_plugin.runs.checks.batch_fit import report_broadcasts
from tests.helpers import as_host_model, tiny_options

pytestmark = pytest.mark.extended


def window_options(clip_root, batch, pixel, perceptual=None):
    opt = as_host_model(tiny_options(clip_root, total_iter=2))
    opt['datasets']['train'].update(gt_frames='all', batch_size_per_gpu=batch)
    opt['train'].update(pixel_opt={'type': pixel}, perceptual_opt=perceptual and {'type': perceptual})
    return opt


@pytest.mark.parametrize('order', [1, -1])
def test_matching_losses_work_in_both_slots(entry_point, clip_root, host_log, order):
    assert entry_point(window_options(clip_root, 2, *('ContentMatchingLoss', 'RelationMatchingLoss')[::order])) == 0
    assert sum('l_pix: ' in line and 'l_percep: ' in line for line in host_log) == 2
    assert not any('broadcast' in line for line in host_log)


@pytest.mark.parametrize(('batch', 'code'), [(1, 0), (2, 1), (3, 0)])
def test_pixel_loss_that_broadcasts_is_reported_once(entry_point, clip_root, host_log, batch, code):
    assert entry_point(window_options(clip_root, batch, 'CharbonnierLoss')) == code
    assert sum('train.pixel_opt: CharbonnierLoss' in line and 'HuberLoss' in line for line in host_log) == 1


def test_generator_that_restores_another_frame_is_reported(entry_point, clip_root, host_log):
    opt = window_options(clip_root, 1, 'HuberLoss')
    opt['network_g']['center_frame_idx'] = 0
    assert entry_point(opt) == 0
    assert any(line.startswith('network_g.center_frame_idx is 0') for line in host_log)


def test_subclass_with_its_own_forward_is_not_trusted_with_a_window():
    class WithL1(HuberLoss):
        def forward(self, pred, target):
            return super().forward(pred, target) + (pred - target).abs().mean()

    report_broadcasts(model := SimpleNamespace(opt={}, cri_pix=WithL1()), (warnings := []).append)
    model.cri_pix(torch.rand(1, 3, 4, 4), torch.rand(1, 3, 3, 4, 4))
    assert 'accepts_windows' in warnings[0]
