"""The stock EDVRModel trains on ground-truth windows with both entry points."""

import re

import pytest
from basicsr.utils.registry import LOSS_REGISTRY
from torch import nn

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


def first_pixel_loss(log):
    return next(found[1] for line in log if (found := re.search(r'l_pix: (\S+)', line)))


@pytest.mark.parametrize('batch', [1, 2, 3])
def test_stock_pixel_loss_gets_the_center_frame(entry_point, clip_root, host_log, batch):
    values = []
    for gt_frames in ('all', 'middle'):
        opt = window_options(clip_root, batch, 'CharbonnierLoss')
        opt['datasets']['train']['gt_frames'] = gt_frames
        host_log.clear()
        assert entry_point(opt) == 0
        assert not any('broadcast' in line for line in host_log)
        values.append(first_pixel_loss(host_log))
    assert values[0] == values[1]


class Subtracts(nn.Module):
    def forward(self, pred, target):
        return (pred - target).abs().mean()


@pytest.mark.parametrize(('allow', 'code'), [([], 1), (['broadcast'], 0)])
def test_custom_loss_that_broadcasts_stops_the_run(entry_point, clip_root, host_log, monkeypatch, allow, code):
    monkeypatch.setitem(LOSS_REGISTRY._obj_map, 'Subtracts', Subtracts)
    assert entry_point(window_options(clip_root, 1, 'Subtracts') | {'allow': allow}) == code
    assert sum(line.count('Subtracts gets one restored frame') for line in host_log) <= 1
    assert any('allow: [broadcast]' in line for line in host_log) == bool(code)
    assert any('l_pix: ' in line for line in host_log) != bool(code)


def test_generator_that_restores_another_frame_is_reported(entry_point, clip_root, host_log):
    opt = window_options(clip_root, 1, 'HuberLoss')
    opt['network_g']['center_frame_idx'] = 0
    assert entry_point(opt) == 1
    assert any('network_g.center_frame_idx' in line and 'wrong_frame' in line for line in host_log)
