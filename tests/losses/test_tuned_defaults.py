"""The settings with which ``DiscriminativeSpaceLoss`` trains the bundled T."""

import pickle

import pytest
import torch
from torch.utils.checkpoint import checkpoint

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.losses import AntialiasingLoss, DiscriminativeSpaceLoss
from dlvr_plugin.weights.checkpoint import read_weights

TINY = {'type': 'LossNetT', 'num_feat': [4, 4, 4, 4], 'num_feat_classifier': 4}
TUNED, PLAIN = (3e-5, 0.01, True), (1e-5, 0, False)


def settings_of(loss):
    return loss.lr, loss.antialiasing_weight, loss.full_scale


def batch(output=(2,), gt=(2, 3)):
    generator = torch.Generator().manual_seed(0)
    first, second = (torch.rand(*leading, 3, 40, 40, generator=generator) for leading in (output, gt))
    return first.requires_grad_(), second


@pytest.mark.parametrize(
    ('arguments', 'expected'),
    [
        ({}, TUNED),
        ({'path': 'bundled_t', 'random_shift': 8}, TUNED),
        ({'delta': 0.001, 'content_weight': 2}, (3e-5, 0.002, True)),
        ({'delta': 1.0}, (3e-5, 0.03, True)),
        ({'random_shift': 0}, PLAIN),
        ({'network_t': TINY}, PLAIN),
        ({'lr': 0.0, 'antialiasing_weight': 0, 'full_scale': False}, (0, 0, False)),
        ({'random_shift': 0, 'full_scale': True}, (1e-5, 0, True)),
    ],
)
def test_only_the_shifted_bundled_t_gets_the_tuned_defaults(arguments, expected):
    assert settings_of(DiscriminativeSpaceLoss(train_t=True, **arguments)) == expected


@pytest.mark.parametrize(('output', 'gt'), [((2,), (2, 3)), ((2,), (2,)), ((1, 4), (1, 4))])
@pytest.mark.filterwarnings('ignore:.*is in eval')
@pytest.mark.parametrize('is_training', [True, False])
def test_tuned_loss_equals_an_unscaled_t_plus_the_antialiasing_loss(tmp_path, output, gt, is_training):
    weights = {name: each.float() for name, each in read_weights('bundled_t').items()}
    for name, factor in (
        ('extractor.3.norm.weight', 8 / 3),
        ('extractor.3.norm.bias', 8 / 3),
        ('classifier.1.weight', 3 / 8),
    ):
        weights[name] *= factor
    torch.save({'params': weights}, file := tmp_path / 't.pth')
    tuned, plain = (DiscriminativeSpaceLoss(train_t=True, loss_weight=100, path=x) for x in (None, str(file)))
    output, gt = batch(output, gt)
    inner = (output[:, 1:-1], gt[:, 1:-1]) if output.dim() == 5 else (output, gt)
    losses = []
    for criterion in (tuned, plain):
        torch.manual_seed(0)
        losses.append(criterion.train(is_training)(output, gt))
    losses[1] = losses[1] + AntialiasingLoss()(*inner)
    assert losses[0].item() == pytest.approx(losses[1].item(), rel=1e-4)
    found, expected = (torch.autograd.grad(each, output)[0] for each in losses)
    assert (found - expected).norm() < 1e-3 * expected.norm()


def test_trained_t_is_as_strong_as_the_bundled_one_when_it_is_frozen(tmp_path):
    learning, frames = DiscriminativeSpaceLoss(train_t=True), batch()
    torch.save(learning.state_dict(), file := tmp_path / 'loss.pth')
    with torch.no_grad():
        assert DiscriminativeSpaceLoss(path=str(file))(*frames) == DiscriminativeSpaceLoss()(*frames)


def test_initial_phase_also_omits_the_antialiasing_terms():
    criterion = DiscriminativeSpaceLoss(train_t=True, init_t_iters=1)
    output, gt = batch()
    assert not torch.autograd.grad(criterion(output, gt), output)[0].any()
    assert criterion(output, gt) > 0


def test_activation_checkpointing_keeps_the_gradient():
    output, gt = batch()
    first, second = DiscriminativeSpaceLoss(train_t=True), DiscriminativeSpaceLoss(train_t=True)
    found = checkpoint(lambda x: first(x.sin(), gt), output, use_reentrant=False)
    torch.testing.assert_close(*(torch.autograd.grad(each, output) for each in (found, second(output.sin(), gt))))


def test_assigned_t_gets_the_plain_settings():
    criterion = DiscriminativeSpaceLoss(train_t=True)
    criterion.net_t = criterion.net_t
    assert criterion.full_scale
    criterion.net_t = LossNetT(num_feat=(4, 4, 4, 4), num_feat_classifier=4)
    assert settings_of(criterion) == PLAIN


def test_assigned_t_replaces_each_tuned_default_but_no_assigned_value():
    gentle, changed = DiscriminativeSpaceLoss(train_t=True, full_scale=False), DiscriminativeSpaceLoss(train_t=True)
    changed.lr, changed.antialiasing_weight = 1e-3, 0.5
    for criterion in (gentle, changed):
        criterion.net_t = LossNetT(num_feat=(4, 4, 4, 4), num_feat_classifier=4)
    assert (settings_of(gentle), settings_of(changed)) == (PLAIN, (1e-3, 0.5, False))


def test_t_that_the_caller_freezes_has_the_scale_of_a_frozen_loss():
    halted, frozen = DiscriminativeSpaceLoss(train_t=True), DiscriminativeSpaceLoss(antialiasing_weight=0.01)
    halted.net_t.requires_grad_(False)
    with torch.no_grad():
        assert halted(*batch()) == frozen(*batch())


def test_pickled_loss_of_an_earlier_release_keeps_the_plain_settings():
    criterion = DiscriminativeSpaceLoss(train_t=True, lr=1e-5, network_t=TINY)
    del criterion.antialiasing_weight, criterion.full_scale, criterion.grid_period
    assert settings_of(pickle.loads(pickle.dumps(criterion))) == PLAIN


@pytest.mark.parametrize('arguments', [{'antialiasing_weight': -1}, {'full_scale': 2.5}, {'grid_period': 1}])
def test_invalid_setting_is_named(arguments):
    with pytest.raises((InvalidValueError, InvalidTypeError), match=next(iter(arguments))):
        DiscriminativeSpaceLoss(train_t=True, **arguments)
