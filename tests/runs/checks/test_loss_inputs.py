"""Every registered loss compares the right frames, whether it gets frames, windows or clips."""

import math
from dataclasses import replace

import pytest
import torch
import torch.nn.functional as F
from basicsr.losses import build_loss
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import LOSS_REGISTRY
from torch import nn

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.losses import CombinedLoss, HuberLoss
from dlvr_plugin.options.capabilities import decide_capabilities
from dlvr_plugin.runs.checks.loss_inputs import BroadcastError, fit_loss_inputs, log_fitted_inputs, report_broadcasts

OPTIONS = {
    'CombinedLoss': {'losses': [{'type': 'L1Loss'}, {'type': 'WeightedTVLoss'}]},
    'ContentMatchingLoss': {'radius': 0, 'random_shift': 0},
    'DiscriminativeSpaceLoss': {'radius': 0, 'random_shift': 0},
    'LPIPSLoss': {'net': 'squeeze', 'random_weights': True},
    'LearnedPerceptualLoss': {'recipe': 'pointwise'},
    'PerceptualLoss': {'layer_weights': {'conv1_1': 1}, 'style_weight': 2},
}
TEMPORAL = ('RelationMatchingLoss', 'WarpingLoss')
# The GAN losses take a discriminator's output instead of frames.
OF_FRAMES = sorted(name for name, each in LOSS_REGISTRY if is_known_code(each) and 'GAN' not in name)


class Vgg(nn.Module):
    def __init__(self, **options):
        super().__init__()

    def forward(self, x):
        return {'conv1_1': F.conv2d(x, torch.ones(2, 3, 3, 3))}


class CustomStep(SRModel):
    def optimize_parameters(self, current_iter): ...


def model_with(loss, model_class=SRModel, **opt):
    model = object.__new__(model_class)
    model.opt, model.cri_pix, model.warnings = opt, loss, []
    fit_loss_inputs(model)
    report_broadcasts(model, model.warnings.append)
    return model


def value_of(loss, *inputs):
    torch.manual_seed(0)
    result = loss(*inputs)
    return float(sum(each for each in result if each is not None) if isinstance(result, tuple) else result)


@pytest.mark.parametrize('place', ['slot', 'sum'])
@pytest.mark.parametrize('name', OF_FRAMES)
@torch.no_grad()
def test_registered_loss_compares_the_right_frames(monkeypatch, name, place):
    monkeypatch.setattr('basicsr.losses.basic_loss.VGGFeatureExtractor', Vgg)
    torch.manual_seed(0)
    output, gt = torch.rand(2, 3, 3, 3, 32, 32)
    plain, loss = (build_loss({'type': name, **OPTIONS.get(name, {})}).eval() for _ in range(2))
    loss.load_state_dict(plain.state_dict())
    model = model_with(loss if place == 'slot' else CombinedLoss(losses=[loss]))

    def reference(output, gt):
        return value_of(plain, output) if name == 'WeightedTVLoss' else value_of(plain, output, gt)

    if name in TEMPORAL:
        assert value_of(model.cri_pix, output, gt) == pytest.approx(reference(output, gt))
        with pytest.raises(InvalidValueError, match=name):
            model.cri_pix(output[:, 1], gt[:, 1])
        return
    for size in (1, 2, 3):  # the first and the last could broadcast
        frames, windows = output[:size, 1], gt[:size]
        expected = pytest.approx(reference(frames, windows[:, 1]), rel=1e-4)
        assert value_of(model.cri_pix, frames, windows) == expected
        assert value_of(model.cri_pix, frames, windows[:, 1]) == expected
        assert value_of(model.cri_pix, frames[:, None], windows) == expected
    if name != 'LearnedPerceptualLoss':  # it also compares neighboring frames
        expected = reference(output.flatten(0, 1), gt.flatten(0, 1))
        assert value_of(model.cri_pix, output, gt) == pytest.approx(expected, rel=1e-4)
    assert model.warnings == []


def test_total_variation_ignores_the_ground_truth_and_keeps_a_mask():
    stripes, mask = torch.zeros(2, 3, 3, 4, 4), torch.zeros(2, 1, 1, 4, 4)
    stripes[..., :2, ::2], mask[..., 0, :] = 1, 1
    loss, black = CombinedLoss(losses=[{'type': 'WeightedTVLoss'}]), torch.zeros_like(stripes)
    assert float(loss(stripes, black)) == float(loss(stripes)) == pytest.approx(1 / 2 + 1 / 6)
    assert loss(stripes, black, weight=mask) == loss(stripes, black, mask) == loss(stripes, mask) == 1


def test_mask_of_a_clip_or_window_is_applied_per_frame():
    loss, gt, mask = CombinedLoss(losses=[{'type': 'L1Loss'}]), torch.ones(2, 3, 3, 4, 4), torch.ones(2, 3, 1, 4, 4)
    assert loss(0 * gt, gt, weight=mask) == loss(0 * gt[:, 0], gt, weight=mask) == 1


@pytest.mark.filterwarnings('ignore:Using a target size')
def test_window_without_a_center_stops_the_run_unless_allowed():
    inputs = torch.zeros(1, 3, 4, 4), torch.ones(1, 2, 3, 4, 4)
    with pytest.raises(BroadcastError, match=r'no center.*allow: \[broadcast\]'):
        model_with(build_loss({'type': 'L1Loss'})).cri_pix(*inputs)
    assert model_with(build_loss({'type': 'L1Loss'}), allow=['broadcast']).cri_pix(*inputs) == 1


@pytest.mark.parametrize(
    ('loss', 'model_class', 'num_frame', 'change'),
    [
        ({'type': 'L1Loss'}, SRModel, 3, 'center frame'),
        ({'type': 'L1Loss'}, SRModel, None, None),
        ({'type': 'L1Loss'}, CustomStep, 3, None),
        ({'type': 'HuberLoss'}, SRModel, 3, None),
        ({'type': 'WeightedTVLoss'}, SRModel, None, 'as its weight'),
        ({'type': 'CombinedLoss', 'losses': [{'type': 'L1Loss'}]}, SRModel, 3, None),
        ({'type': 'CombinedLoss', 'losses': [{'type': 'L1Loss'}]}, CustomStep, 3, 'mask'),
    ],
)
def test_only_losses_whose_inputs_can_change_are_logged(host_log, loss, model_class, num_frame, change):
    log_fitted_inputs(model_with(build_loss(loss), model_class, datasets={'train': {'num_frame': num_frame}}))
    assert [change in line for line in host_log if line.startswith('Unlike')] == [True] * bool(change)


class Subtracts(HuberLoss):
    def forward(self, pred, target):
        return super().forward(pred, target) + (2 * pred - 2 * target).abs().mean()


class SelectsCenter(nn.Module):
    def forward(self, pred, target):
        return F.l1_loss(pred, target[:, 1])


class TakesNearestFrame(nn.Module):
    def forward(self, pred, target):
        return (pred[:, None] - target).abs().mean((2, 3, 4)).min()


FRAME, WINDOW = (1, 3, 4, 4), (1, 3, 3, 4, 4)


@pytest.mark.filterwarnings('ignore:Using a target size')
@pytest.mark.parametrize(
    ('loss', 'model_class', 'shapes', 'verdict'),
    [
        (Subtracts, SRModel, (FRAME, WINDOW), 'stops'),
        (SelectsCenter, SRModel, (FRAME, WINDOW), 'warns'),
        (TakesNearestFrame, SRModel, (FRAME, WINDOW), 'warns'),
        (SelectsCenter, SRModel, ((2, 3, 4, 4), (2, 3, 3, 4, 4)), 'passes'),
        (nn.L1Loss, CustomStep, (FRAME, WINDOW), 'stops'),
        (nn.L1Loss, CustomStep, (FRAME, (1, 1, 3, 4, 4)), 'passes'),
        (nn.L1Loss, SRModel, (WINDOW, FRAME), 'stops'),
        (nn.L1Loss, CustomStep, (WINDOW, FRAME), 'warns'),  # such as the stages of an iterative generator
        (nn.L1Loss, SRModel, ((1, 1, 4, 4), FRAME), 'warns'),
        (LOSS_REGISTRY.get('WeightedTVLoss'), CustomStep, (WINDOW, WINDOW), 'stops'),
    ],
)
def test_only_a_certain_broadcast_stops_the_run(loss, model_class, shapes, verdict):
    model, inputs = model_with(loss(), model_class), [torch.rand(each) for each in shapes]
    if verdict == 'stops':
        with pytest.raises(BroadcastError, match=r'train.pixel_opt: .*allow: \[broadcast\]'):
            model.cri_pix(*inputs)
        model = model_with(loss(), model_class, allow=['broadcast'])
    model.cri_pix(*inputs)
    assert len(model.warnings) == (verdict == 'warns')


def test_run_without_the_plugin_keeps_its_numbers():
    output, gt = torch.rand(FRAME), torch.rand(WINDOW)
    with replace(decide_capabilities({}), uses_plugin=False).in_effect():
        model = model_with(build_loss({'type': 'CharbonnierLoss'}))
        assert model.cri_pix(output, gt) == build_loss({'type': 'CharbonnierLoss'})(output, gt)
    assert len(model.warnings) == 1


@pytest.mark.parametrize('weight', [math.inf, -math.inf, math.nan, 1e40])
def test_weight_of_a_sum_must_be_finite(weight):
    with pytest.raises(InvalidValueError, match=r'weights\[1\]'):
        CombinedLoss(losses=[nn.L1Loss(), nn.L1Loss()], weights=[1.0, weight])


def test_broadcast_check_uses_the_hooks_of_pytorch_1_13(monkeypatch):
    register = nn.Module.register_forward_hook
    monkeypatch.setattr(nn.Module, 'register_forward_hook', lambda self, hook: register(self, hook))
    model_with(Subtracts()).cri_pix(torch.rand(FRAME), torch.rand(FRAME))
    with pytest.raises(BroadcastError):
        model_with(Subtracts()).cri_pix(torch.rand(FRAME), torch.rand(WINDOW))
