import copy
import pickle
import sys
from types import SimpleNamespace

import pytest
import torch
import torch.nn.functional as F
from basicsr.losses import build_loss
from basicsr.losses.basic_loss import L1Loss
from torch import nn

from dlvr_plugin.losses import CombinedLoss, ContentMatchingLoss, HuberLoss, LearnedPerceptualLoss, RelationMatchingLoss
from tests.method.calls import assert_same, pair, step

L1 = {'type': 'L1Loss'}


def test_sections_are_built_and_weighted(host_log):
    inner = {'type': 'CombinedLoss', 'losses': [{'type': 'MSELoss', 'loss_weight': 3}], 'loss_weight': 5}
    opt = {'type': 'CombinedLoss', 'losses': [{**L1, 'loss_weight': 2}, inner], 'weights': [1, 7], 'loss_weight': 0.5}
    output, gt = pair()
    expected = 0.5 * (2 * (output - gt).abs().mean() + 7 * 5 * 3 * (output - gt).square().mean())
    perceptual, style = value = build_loss(opt)(output, gt)
    torch.testing.assert_close([value + 0, perceptual], [expected, expected])
    assert style is None
    assert 'Loss [MSELoss] is created.' in host_log


def test_sections_are_not_changed():
    sections = [dict(L1)]
    CombinedLoss(losses=sections)
    assert sections == [L1]


def test_modules_functions_and_pairs_are_summed():
    pairs = [lambda x, y: (x.mean(), y.mean()), lambda x, y: (None, x.amax().view(1)), lambda x, y: 0]
    output, gt = pair()
    value = CombinedLoss(losses=[nn.L1Loss(), F.mse_loss, *pairs], weights=[2, 1, 3, 1, 1])(output, gt)
    expected = 2 * F.l1_loss(output, gt) + F.mse_loss(output, gt) + 3 * (output.mean() + gt.mean()) + output.amax()
    torch.testing.assert_close(value + 0, expected)


@pytest.mark.parametrize('time_axis', [(), (1,)])
def test_only_losses_that_accept_windows_get_the_neighbors(time_axis):
    output, window = torch.rand(3, *time_axis, 3, 32, 32), torch.rand(3, 3, 3, 32, 32)
    center, learned = window[:, 1].view_as(output), LearnedPerceptualLoss(recipe='texture').eval()
    with_window = [HuberLoss(), ContentMatchingLoss(), RelationMatchingLoss()]
    expected = sum(each(output, window) for each in with_window) + F.l1_loss(output, center) + learned(output, center)
    torch.testing.assert_close(CombinedLoss(losses=[*with_window, L1, learned]).eval()(output, window) + 0, expected)


def test_subclass_with_its_own_forward_gets_the_center_frame():
    class WithL1(HuberLoss):
        def forward(self, pred, target):
            return (pred - target).abs().mean()

    output, window = torch.rand(3, 3, 4, 4), torch.rand(3, 3, 3, 4, 4)
    assert CombinedLoss(losses=[WithL1()])(output, window) == WithL1()(output, window[:, 1])


def test_clips_are_split_only_for_losses_of_frames(monkeypatch):
    class Vgg(nn.Module):
        def __init__(self, **options):
            super().__init__()

        def forward(self, x):
            return {'conv1_1': F.conv2d(x, torch.ones(2, 3, 3, 3))}

    def dimensions(output, gt):
        return torch.tensor(float(output.dim()))

    def of_frames(output, gt):
        return dimensions(output, gt)

    of_frames.accepts_clips = False
    monkeypatch.setattr('basicsr.losses.basic_loss.VGGFeatureExtractor', Vgg)
    vgg = {'type': 'PerceptualLoss', 'layer_weights': {'conv1_1': 1}, 'style_weight': 2}
    output, gt = pair(2, 4, 3, 8, 8)
    expected = sum(build_loss(vgg)(output.flatten(0, 1), gt.flatten(0, 1))) + 5 + 4
    torch.testing.assert_close(CombinedLoss(losses=[vgg, dimensions, of_frames])(output, gt) + 0, expected)


def test_other_arguments_reach_every_loss():
    (output, gt), mask, gan = pair(), torch.rand(2, 1, 36, 36), {'type': 'GANLoss', 'gan_type': 'lsgan'}
    expected = L1Loss()(output, gt, mask) + HuberLoss()(output, gt, mask)
    combined = CombinedLoss(losses=[L1, HuberLoss()])
    assert combined(output, gt, mask) == combined(output, gt, weight=mask) == expected
    assert CombinedLoss(losses=[gan])(output, True, is_disc=True) == (output - 1).square().mean()


def test_nested_t_is_trained_saved_and_hidden_from_optimizers():
    trained, resumed = (CombinedLoss(losses=[L1Loss(), LearnedPerceptualLoss(recipe='texture')]) for _ in range(2))
    assert step(trained, *pair())['losses.1.steps'] == 1
    assert not list(trained.parameters())
    resumed.load_state_dict(copy.deepcopy(trained.state_dict()))
    unpickled = pickle.loads(pickle.dumps(trained))
    expected = step(trained, *pair(seed=1))
    for each in (resumed, unpickled):
        assert_same(step(each, *pair(seed=1)), expected)


def test_losses_of_a_fork_without_registries_are_found(monkeypatch):
    monkeypatch.setitem(sys.modules, 'basicsr.models.losses', SimpleNamespace(PSNRLoss=nn.MSELoss))
    assert isinstance(CombinedLoss(losses=[{'type': 'PSNRLoss'}]).losses[0], nn.MSELoss)


@pytest.mark.parametrize(
    ('options', 'error', 'message'),
    [
        ({'losses': []}, ValueError, 'losses must not be empty'),
        ({'losses': L1}, TypeError, 'losses must be a list'),
        ({'losses': [L1, 'L1Loss']}, TypeError, r"losses\[1\] .*'L1Loss'"),
        ({'losses': [nn.L1Loss]}, TypeError, r'losses\[0\]'),
        ({'losses': [{'loss_weight': 1}]}, ValueError, r'losses\[0\] must have a type'),
        ({'losses': [{'type': 'L1Los'}]}, ValueError, r'losses\[0\].type .*mean L1Loss'),
        ({'losses': [L1], 'weights': [1, 2]}, ValueError, r'weights .*\[1, 2\]'),
        ({'losses': [L1], 'weights': [-1]}, ValueError, r'weights\[0\]'),
        ({'losses': [L1, {**L1, 'reduction': 'none'}]}, ValueError, r'losses\[1\] .*reduction'),
        ({'losses': [lambda x, y: (None, None)]}, ValueError, 'No loss'),
    ],
)
def test_invalid_losses_are_rejected(options, error, message):
    with pytest.raises(error, match=message):
        CombinedLoss(**options)(*pair())


@pytest.mark.parametrize(
    'wrap',
    [torch.nn.DataParallel, pytest.param(lambda loss: torch.compile(loss, backend='eager'), marks=pytest.mark.slow)],
)
def test_wrapped_loss_still_gets_the_window(wrap):
    class WindowSum(torch.nn.Module):
        accepts_windows = True

        def forward(self, output, gt):
            return gt.sum()

    assert CombinedLoss(losses=[wrap(WindowSum())])(torch.ones(1, 1, 1, 1), torch.ones(1, 3, 1, 1, 1)) == 3


def test_window_passed_by_keyword_is_reduced_to_its_center():
    output, window = torch.rand(3, 3, 4, 4), torch.rand(3, 3, 3, 4, 4)
    combined, expected = CombinedLoss(losses=[L1]), (output - window[:, 1]).abs().mean()
    assert combined(output, target=window) == combined(target=window, pred=output) == expected


def test_clips_passed_by_keyword_are_split():
    def of_frames(x, gt, weight):
        return torch.tensor(float(x.dim() + gt.dim() + weight.dim()))

    of_frames.accepts_clips, clip = False, torch.rand(2, 3, 3, 4, 4)
    assert CombinedLoss(losses=[of_frames])(clip, weight=clip, gt=clip) == 12


@pytest.mark.parametrize('method', ['forward', '__call__'])
def test_bound_method_keeps_t_in_the_state_dict(method):
    combined = CombinedLoss(losses=[getattr(LearnedPerceptualLoss(recipe='texture'), method)])
    assert step(combined, *pair())['losses.0.steps'] == 1
