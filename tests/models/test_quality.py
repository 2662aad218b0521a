"""Both methods restore more of the ground truth's detail than L1 does, and only because of the matching gradient."""

from functools import cache

import pytest
import skimage.data
import torch
import torch.nn.functional as F
from basicsr.models import build_model

from dlvr_plugin.method.paper.bundled_t import BUNDLED_T
from dlvr_plugin.method.paper.feature_matching import FeatureMatching
from dlvr_plugin.ops.resize import bicubic_downsample
from dlvr_plugin.tools.engine.bundled_models import bundled_models
from dlvr_plugin.weights.checkpoint import read_checkpoint

PHOTO = torch.tensor(skimage.data.gravel()).expand(1, 3, -1, -1) / 255
SMALL, START = bicubic_downsample(PHOTO), bundled_models()['footage']  # trained with a pixel loss
ADAM = {'type': 'Adam', 'lr': 5e-4}


def detail(image):
    """Return the local amplitude of the Laplacian, which no loss optimizes directly."""
    return F.avg_pool2d((image[..., 1:-1, 1:-1] - F.avg_pool2d(image, 3, 1)).square(), 8).sqrt()


def options_for(method):
    train = {'optim_g': dict(ADAM), 'scheduler': {'type': 'MultiStepLR', 'milestones': [999]}, 'ema_decay': 0.9}
    opt = {'model_type': 'SRModel', 'is_train': True, 'dist': False, 'num_gpu': 0, 'scale': 4}
    opt['network_g'], opt['path'] = read_checkpoint(START)['description']['network'], {'pretrain_network_g': START}
    if method == 'paper':
        opt |= {'model_type': 'DiscriminativeSpaceModel', 'host_model': 'SRModel'}
        opt['network_t'] = {'type': 'LossNetT'}
        opt['path']['pretrain_network_t'] = BUNDLED_T
        return {**opt, 'train': {**train, 'optim_t': dict(ADAM), 'init_t_iters': 0}}
    loss = {'type': 'LearnedPerceptualLoss', 'random_shift': 4} if method == 'loss' else None
    return {**opt, 'train': {**train, 'pixel_opt': {'type': 'L1Loss'}, 'perceptual_opt': loss}}


def detail_error(method, seed=0):
    """Train on the top of the photograph, and return the error of the detail in its bottom."""
    torch.manual_seed(seed)
    model = build_model(options_for(method))
    for iteration, corners in enumerate(torch.randint(64, (80, 2, 2)).tolist(), 1):
        lq, gt = (
            torch.cat([each[..., n * y : n * (y + 12), n * x : n * (x + 12)] for y, x in corners])
            for each, n in ((SMALL, 1), (PHOTO, 4))
        )
        model.feed_data({'lq': lq, 'gt': gt})
        model.optimize_parameters(iteration)
    return (detail(model.net_g_ema(SMALL[..., 96:, :])) - detail(PHOTO[..., 384:, :])).abs().mean().item()


@cache
def limit():
    return 0.8 * detail_error('L1')


@pytest.mark.parametrize('method', ['paper', 'loss'])
def test_method_comes_closer_to_the_true_detail_than_l1(method):
    assert detail_error(method) < limit()


@pytest.mark.slow
@pytest.mark.parametrize('method', ['paper', 'loss'])
def test_gain_disappears_without_the_matching_gradient(method, monkeypatch):
    matching = FeatureMatching.__call__
    monkeypatch.setattr(FeatureMatching, '__call__', lambda *args, **kwargs: (0 * matching(*args, **kwargs)[0], None))
    assert detail_error(method) > limit()
