"""Settings that follow from the other options are derived, and a run that has started keeps them."""

# ruff: noqa: F811

import pytest
import torch
from basicsr.archs import build_network
from basicsr.models import build_model

from tests.basicsr_integration.conftest import entry_point, pipeline  # noqa: F401
from tests.basicsr_integration.stock_runs import image_options, weights_in
from tests.runs.training.runs import assert_equal, go_back_to

HUBER, TERMS = {'type': 'HuberLoss'}, {'type': 'AntialiasingLoss'}


@pytest.fixture
def opt(tmp_path):
    opt = image_options(tmp_path)
    del opt['val'], opt['datasets']['val']
    opt['train']['pixel_opt'] = dict(HUBER)
    return opt


def build(opt, **train):
    return build_model({**opt, 'is_train': True, 'dist': False, 'train': {**opt['train'], **train}})


def combined(*losses, **options):
    return {'type': 'CombinedLoss', 'losses': list(losses), **options}


def start_from(opt, path, change=lambda weights: weights):
    torch.save({'params': (weights := change(build_network(opt['network_g']).state_dict()))}, path)
    opt['path']['pretrain_network_g'] = str(path)
    return weights


def resume(opt, model, root, *, is_old=False):
    """Make the options resume from a state of the model. Up to version 0.11, a state had no automatic settings."""
    model.opt['path']['training_states'] = str(root)
    model.save_training_state(0, 1)
    state = torch.load(root / '1.state')
    torch.save({k: v for k, v in state.items() if not (is_old and k == 'automatic_settings')}, root / '1.state')
    opt['path']['resume_state'] = str(root / '1.state')


@pytest.mark.parametrize('name', ['LearnedPerceptualLoss', 'AntialiasingLoss'])
@pytest.mark.parametrize(('scale', 'given', 'period'), [(2, {}, 4), (3, {}, 3), (8, {}, 8), (3, {'grid_period': 6}, 6)])
def test_grid_period_follows_the_scale(opt, name, scale, given, period):
    loss = {'type': name, **given}
    model = build(opt | {'scale': scale}, pixel_opt=combined(combined(dict(loss))), perceptual_opt=loss)
    assert model.cri_pix.losses[0].losses[0].grid_period == model.cri_perceptual.grid_period == period


@pytest.mark.parametrize(
    ('pixel', 'terms', 'weight'),
    [
        (HUBER, TERMS, 0.01),
        ({**HUBER, 'loss_weight': 3, 'delta': 0.1}, TERMS, 0.3),
        (combined(HUBER, weights=[5]), TERMS, 0.05),
        (HUBER, {**TERMS, 'loss_weight': 1}, 1),
        (HUBER, {**TERMS, 'l1_weight': 1}, 1),
        ({'type': 'L1Loss'}, TERMS, 1),
        (combined(HUBER, TERMS, loss_weight=2), None, 0.01),
        (combined(HUBER, TERMS, weights=[1, 0.02]), None, 1),
    ],
)
def test_antialiasing_weight_follows_the_huber_loss(opt, pixel, terms, weight):
    model = build(opt, pixel_opt=pixel, perceptual_opt=terms)
    assert (model.cri_perceptual or model.cri_pix.losses[1]).loss_weight == pytest.approx(weight)


@pytest.mark.parametrize(('is_old', 'expected'), [(False, (3, 0.01, True)), (True, (4, 1, False))])
def test_resumed_run_keeps_its_settings_even_if_it_is_extended(opt, tmp_path, is_old, expected):
    opt['scale'] = 3
    opt['train'].update(perceptual_opt=TERMS, ema_decay=0.9)
    resume(opt, build(opt), tmp_path, is_old=is_old)
    for total in (2, 1000):
        loss = (model := build(opt, total_iter=total)).cri_perceptual
        assert (loss.grid_period, loss.loss_weight, 'model_ema' in vars(model)) == expected


def test_antialiasing_loss_that_is_added_on_resume_gets_the_derived_weight(opt, tmp_path):
    resume(opt, build(opt), tmp_path, is_old=True)
    torch.save(torch.load(tmp_path / '1.state') | {'options': opt}, tmp_path / '1.state')
    assert build(opt, perceptual_opt=dict(TERMS)).cri_perceptual.loss_weight == pytest.approx(0.01)


@pytest.mark.parametrize(
    ('loss', 'total', 'decay'), [('HuberLoss', 5, 0.1), ('HuberLoss', 29, 0.9), ('L1Loss', 5, 0.9)]
)
def test_ema_warms_up_only_in_a_short_run_with_the_plugin(opt, loss, total, decay):
    model = build(opt, pixel_opt={'type': loss}, total_iter=total, ema_decay=0.9)
    model.net_g_ema.conv_last.bias.data.fill_(1), model.net_g.conv_last.bias.data.zero_()
    model.model_ema(decay=model.ema_decay)
    assert model.net_g_ema.conv_last.bias.tolist() == pytest.approx([decay] * 3)


def test_ema_of_a_short_run_follows_the_training_and_resumes_exactly(entry_point, opt, tmp_path):
    opt['train'].update(total_iter=3, ema_decay=0.999)
    average = start_from(opt, tmp_path / 'start.pth')['conv_last.weight']
    assert entry_point(opt) == 0
    for iteration, decay in enumerate((1 / 10, 2 / 11, 3 / 12), 1):
        average = decay * average + (1 - decay) * weights_in(tmp_path, iteration)[0]['params']['conv_last.weight']
    torch.testing.assert_close((whole := weights_in(tmp_path))[0]['params_ema']['conv_last.weight'], average)
    go_back_to(tmp_path, 'tiny', 1)
    assert entry_point(opt, '--auto_resume') == 0
    assert_equal(weights_in(tmp_path), whole)


@pytest.mark.parametrize(
    ('start', 'option', 'steps'),
    [('pretrained', None, 0), ('pretrained', False, 2), ('partial', None, 2), ('initial', None, 2), (None, None, 2)],
)
def test_pretrained_statistics_are_kept_also_after_resuming(
    entry_point, opt, tmp_path, monkeypatch, start, option, steps
):
    arch = type(build_network(opt['network_g']))

    def initialize(net, original=arch.__init__, **options):
        original(net, **options)
        net.conv_first = torch.nn.Sequential(net.conv_first, torch.nn.BatchNorm2d(options['num_feat']))

    monkeypatch.setattr(arch, '__init__', initialize)
    opt['train']['freeze_norm_g'], opt['path']['strict_load_g'] = option, start != 'partial'
    if start:
        learned = {} if start == 'initial' else {'conv_first.1.running_mean': torch.full((4,), 0.1)}
        start_from(
            opt,
            tmp_path / 'a.pth',
            lambda all_: {k: v for k, v in (all_ | learned).items() if start != 'partial' or 'first.1' not in k},
        )
    assert entry_point(opt) == 0
    opt['train']['total_iter'] = 2
    assert entry_point(opt, '--auto_resume') == 0
    assert weights_in(tmp_path)[0]['params']['conv_first.1.num_batches_tracked'] == steps


def test_propagation_of_basicvsr_head_stays_frozen_after_fix_flow(opt):
    opt.update(model_type='VideoRecurrentModel', network_g={'type': 'BasicVSRHead', 'num_feat': 4, 'num_block': 1})
    model = build(opt, fix_flow=2)
    model.feed_data({'lq': torch.rand(1, 2, 3, 33, 33), 'gt': torch.rand(1, 2, 3, 132, 132)})
    model.optimize_parameters(2)
    trained = {name.partition('.')[0] for name, each in model.net_g.named_parameters() if each.grad is not None}
    assert trained == {'fusion', 'upconv1', 'upconv2', 'conv_hr', 'conv_last'}
