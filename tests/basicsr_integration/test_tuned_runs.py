"""The tuned defaults of the bundled T in option files, for the loss and for ``DiscriminativeSpaceModel``."""

import math

import pytest
import torch
from basicsr.models import build_model

from dlvr_plugin.losses import AntialiasingLoss
from dlvr_plugin.runs.checks.conflicts.setup import Setup
from dlvr_plugin.runs.checks.conflicts.weights import find_wrong_balance
from tests.basicsr_integration.stock_runs import image_options, weights_in
from tests.models.conftest import model_options
from tests.runs.training.runs import assert_equal, go_back_to

LEARNING = {'type': 'DiscriminativeSpaceLoss', 'train_t': True}
PLAIN = {'lr': 1e-5, 'antialiasing_weight': 0.0, 'full_scale': False}


@pytest.fixture
def opt(tmp_path):
    opt = image_options(tmp_path)
    del opt['val'], opt['datasets']['val']
    opt['train'].update(total_iter=3, pixel_opt={'type': 'L1Loss'}, perceptual_opt=dict(LEARNING))
    opt['logger']['save_checkpoint_freq'] = 1
    return opt


def as_model(opt, **matching):
    opt |= {'model_type': 'DiscriminativeSpaceModel', 'host_model': 'SRModel', 'network_t': {'type': 'LossNetT'}}
    opt['path'] = {'pretrain_network_t': 'bundled_t'}
    del opt['train']['perceptual_opt']
    opt['train'].update(pixel_opt={'type': 'HuberLoss'}, discriminative_opt=matching)
    return opt


def built(opt):
    return build_model(opt | {'is_train': True, 'dist': False})


def test_antialiasing_terms_are_not_added_twice(opt):
    assert built(opt).cri_perceptual.antialiasing_weight == 0.01
    opt['train']['pixel_opt'] = {'type': 'AntialiasingLoss', 'l1_weight': 1}
    for given in ({}, {'antialiasing_weight': None}):
        opt['train']['perceptual_opt'] = LEARNING | given
        assert built(opt).cri_perceptual.antialiasing_weight == 0


@pytest.mark.parametrize('pixel', [{'type': 'L1Loss', 'loss_weight': 0.01}, {'type': 'MSELoss'}, None])
def test_antialiasing_terms_of_the_model_follow_its_feature_losses(opt, pixel):
    as_model(opt)['train']['pixel_opt'] = pixel
    assert built(opt).perceptual_loss.loss_weight == 0.01


@pytest.mark.extended
def test_rate_of_t_can_be_set_on_resuming(entry_point, opt, tmp_path):
    assert entry_point(as_model(opt)) == 0
    opt['train'].update(total_iter=4, optim_t={'type': 'Adam', 'lr': 2e-5, 'betas': [0.9, 0.99]})
    assert entry_point(opt, '--auto_resume') == 0
    state = torch.load(tmp_path / 'experiments/tiny/training_states/4.state', weights_only=True)
    assert state['optimizers'][-1]['param_groups'][0]['lr'] == 2e-5


def test_antialiasing_terms_follow_the_scale(opt):
    assert built(opt | {'scale': 3}).cri_perceptual.grid_period == 3


def test_model_gets_the_tuned_defaults_unless_it_has_no_shift(opt):
    opt['datasets']['train']['gt_size'] = 64
    model = built(as_model(opt))
    assert (model.options.random_shift, model.options.flips, model.options.full_scale) == (16, True, True)
    assert (type(model.perceptual_loss), model.perceptual_loss.loss_weight) == (AntialiasingLoss, 0.01)
    assert model.optimizer_t.defaults['lr'] == 3e-5
    opt['train']['discriminative_opt'] = {'random_shift': 0}
    model = built(opt)
    assert (model.options.flips, model.options.full_scale, model.perceptual_loss) == (False, False, None)
    assert model.optimizer_t.defaults['lr'] == 1e-5


def first_step(opt, lowest=0):
    model, gt = built(as_model(opt)), torch.rand(2, 3, 64, 64) * (1 - lowest) + lowest
    model.feed_data({'lq': gt[..., :: opt['scale'], :: opt['scale']], 'gt': gt})
    model.optimize_parameters(1)
    return model


def test_model_starts_the_bundled_t_at_chance_on_single_frames(opt):
    model = first_step(opt)
    assert [float(model.log_dict[name]) for name in ('l_t_real', 'l_t_fake')] == pytest.approx([math.log(2)] * 2)
    assert model.net_t.classifier[-1].weight.any()


def test_model_rejects_a_range_that_the_bundled_t_has_not_learned(opt):
    with pytest.raises(ValueError, match=r'bundled T requires frames in \[0, 1\].*from -1 to 1'):
        first_step(opt, lowest=-1)


@pytest.mark.parametrize(
    ('given', 'is_used'),
    [
        ({'train_t': True}, True),
        ({'train_t': True, 'random_shift': 0}, False),
        ({'train_t': True, 'antialiasing_weight': 0}, False),
        ({'train_t': False, 'antialiasing_weight': 0.01}, True),
    ],
)
def test_wrong_grid_period_is_reported_only_if_it_is_used(opt, given, is_used):
    opt['train']['perceptual_opt'] |= {'grid_period': 3, **given}
    assert any(each.key[-1] == 'grid_period' for each in find_wrong_balance(Setup(opt))) == is_used


def test_given_options_of_the_model_replace_the_tuned_defaults(opt):
    opt = as_model(opt, random_shift=4, flips=False, full_scale=False)
    opt['train'].update(perceptual_opt=None, optim_t={'type': 'Adam', 'lr': 0.5})
    model = built(opt)
    assert (model.options.random_shift, model.options.flips, model.options.full_scale) == (4, False, False)
    assert (model.perceptual_loss, model.optimizer_t.defaults['lr']) == (None, 0.5)


def test_full_scale_of_the_model_multiplies_only_the_fourth_layer():
    def content_loss(**matching):
        torch.manual_seed(0)
        opt = model_options()
        opt['train']['discriminative_opt'] = {'delta': 1e6, **matching}  # half the squared error
        model = build_model(opt)
        model.feed_data({'lq': torch.rand(2, 3, 3, 16, 16), 'gt': torch.rand(2, 3, 3, 32, 32)})
        model.optimize_parameters(model.options.init_t_iters + 1)
        return float(model.log_dict['l_g_content'])

    for layer, factor in ((3, 1), (4, 64 / 9)):
        expected = factor * content_loss(layers=[layer])
        assert content_loss(layers=[layer], full_scale=True) == pytest.approx(expected, rel=1e-4)


@pytest.mark.extended
@pytest.mark.parametrize('is_model', [False, True])
def test_tuned_run_resumes_exactly(entry_point, opt, tmp_path, is_model):
    opt = as_model(opt) if is_model else opt
    assert entry_point(opt) == 0
    expected = weights_in(tmp_path, 3)
    go_back_to(tmp_path, 'tiny', 1)
    assert entry_point(opt, '--auto_resume') == 0
    assert_equal(weights_in(tmp_path, 3), expected)


@pytest.mark.extended
@pytest.mark.parametrize('train_t', [True, False])
def test_run_of_the_last_release_keeps_the_plain_settings(entry_point, opt, tmp_path, train_t):
    given = PLAIN if train_t else {}
    opt['train']['perceptual_opt'] = LEARNING | {'train_t': train_t} | given
    assert entry_point(opt) == 0
    expected = weights_in(tmp_path, 3)
    go_back_to(tmp_path, 'tiny', 1)
    state = torch.load(file := tmp_path / 'experiments/tiny/training_states/1.state', weights_only=True)
    for name in given:
        del opt['train']['perceptual_opt'][name], state['options']['train']['perceptual_opt'][name]
    state['defaults']['DiscriminativeSpaceLoss.lr'] = 1e-5
    torch.save(state, file)
    for iteration in (1, 2):  # the second state is from this release
        go_back_to(tmp_path, 'tiny', iteration)
        assert entry_point(opt, '--auto_resume') == 0
        assert_equal(weights_in(tmp_path, 3), expected)
