"""The checks and automatic settings also handle custom classes and uncommon option files."""

import pytest
import torch
from basicsr.archs import build_network
from basicsr.models import build_model
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import MODEL_REGISTRY
from torch import nn

from dlvr_plugin.losses import CombinedLoss
from dlvr_plugin.runs.training.freezing import finish_freezing
from tests.basicsr_integration.stock_runs import image_options

FRAME, WINDOW = (1, 3, 8, 8), (1, 5, 3, 8, 8)


class Records(nn.Module):
    accepts_clips = False

    def __init__(self, loss_weight=1.0, reduction='mean'):
        super().__init__()

    def forward(self, pred, target, **others):
        self.shapes = [tuple(each.shape) for each in (pred, target, *others.values())]
        return pred.mean()


def test_one_ground_truth_frame_is_not_repeated_over_a_clip():
    CombinedLoss(losses=[loss := Records()])(torch.rand(2, 3, 3, 4, 4), torch.rand(2, 1, 3, 4, 4))
    assert loss.shapes == [(6, 3, 4, 4), (2, 3, 4, 4)]


def test_input_window_is_not_taken_for_a_mask():
    (loss := Records()).accepts_clips = True
    CombinedLoss(losses=[loss])(torch.rand(FRAME), torch.rand(WINDOW), lq=torch.rand(WINDOW))
    assert loss.shapes == [FRAME, FRAME, WINDOW]


def test_yaml_anchor_outside_train_is_not_an_unused_loss(entry_point, tmp_path):
    opt = image_options(tmp_path) | {'_huber': {'type': 'HuberLoss'}, 'allow': ['unknown_options']}
    opt['train']['pixel_opt'] = {**opt['_huber'], 'delta': 0.1}
    assert entry_point(opt) == 0


class LoadsLoosely(SRModel):
    def load_network(self, net, path, strict, key):
        super().load_network(net, path, False, key)


@pytest.mark.parametrize(('model', 'path'), [('LoadsLoosely', {}), ('SRModel', {'strict_load_g': None})])
def test_only_loaded_statistics_are_kept(tmp_path, monkeypatch, model, path):
    opt = image_options(tmp_path) | {'model_type': model, 'is_train': True, 'dist': False}
    opt['train']['pixel_opt'], opt['path'] = {'type': 'HuberLoss'}, {**path, 'pretrain_network_g': tmp_path / 'a.pth'}
    net = build_network(opt['network_g'])
    torch.save({'params': net.state_dict() | {'old.running_mean': torch.ones(4)}}, tmp_path / 'a.pth')

    original = type(net).__init__

    def initialize(net, **options):
        original(net, **options)
        net.old, net.new = nn.BatchNorm2d(4), nn.BatchNorm2d(4)

    monkeypatch.setattr(type(net), '__init__', initialize)
    monkeypatch.setitem(MODEL_REGISTRY._obj_map, 'LoadsLoosely', LoadsLoosely)
    finish_freezing(built := build_model(opt))
    assert (built.net_g.old.training, built.net_g.new.training) == (False, True)
