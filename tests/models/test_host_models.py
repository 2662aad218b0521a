"""Tests of GAN host models, and of host models that call their perceptual loss sometimes, twice or never."""

from copy import deepcopy

import pytest
import torch
from basicsr.models import build_model

from dlvr_plugin.runs.training.precision import Precision
from dlvr_plugin.runs.training.updates import GuardedUpdates
from tests.models.conftest import sample
from tests.models.host_classes import options_over, own_hosts  # noqa: F401

T_KEYS = {'l_t_real', 'l_t_fake', 't_acc_real', 't_acc_fake'}
G_KEYS = {'l_g_content', 'l_g_relation'}


def build(host_model, *, seed=0, **options):
    torch.manual_seed(seed)
    return build_model(options_over(host_model, **options))


def state_of_t(model):
    """Return copies of T's weights, batch norm statistics and Adam state."""
    optimizer = deepcopy(model.optimizer_t.state_dict()['state'])
    return {name: value.clone() for name, value in model.net_t.state_dict().items()}, optimizer


def same(one, other):
    if torch.is_tensor(one):
        return torch.equal(one, other)
    if isinstance(one, dict):
        return one.keys() == other.keys() and all(same(one[key], other[key]) for key in one)
    return all(map(same, one, other)) if isinstance(one, tuple) else one == other


def moved(model, iteration):
    """Run a training step and return True if any of T's state changed."""
    before = state_of_t(model)
    model.feed_data(sample())
    model.optimize_parameters(iteration)
    return not same(before, state_of_t(model))


@pytest.mark.parametrize(
    ('host_model', 'train', 'learns'),
    [
        ('SkippingEverySecond', {}, [1, 3, 5]),
        ('SRGANModel', {'net_d_iters': 2}, [2, 4, 6]),
        ('ESRGANModel', {'net_d_init_iters': 3}, [4, 5, 6]),
        ('VideoGANModel', {'net_d_iters': 3, 'net_d_init_iters': 2}, [3, 6]),
        ('BeginningLater', {}, [6]),
        ('SRGANModel', {'net_d_iters': 2, 'init_t_iters': 2}, [1, 2, 4, 6]),
    ],
)
def test_skipping_perceptual_loss_skips_loss_network_update(host_model, train, learns):
    model = build(host_model, train=train)
    for iteration in range(1, 7):
        assert moved(model, iteration) == (iteration in learns), iteration
        keys = set(model.get_current_log())
        if iteration <= train.get('init_t_iters', 0):
            assert keys == T_KEYS
        elif iteration in learns:
            assert keys >= T_KEYS | G_KEYS
        else:
            assert not keys & (T_KEYS | G_KEYS)
        assert all(p.grad is None for p in model.net_t.parameters()) == (iteration not in learns)


def test_gradients_accumulate_over_two_perceptual_loss_calls():
    model = build('CallingTwice')
    data = sample()
    model.feed_data(data)
    gradients, losses = [], []
    output = model.net_g(model.lq).detach()
    for darkness in (1.0, 0.5):
        alone = build('SRModel')
        alone.feed_data(data)
        alone.net_g = lambda lq, darkness=darkness: (darkness * output).requires_grad_()
        alone.optimizer_g.step = alone.optimizer_t.step = lambda: None
        alone.optimize_parameters(1)
        gradients.append([p.grad for p in alone.net_t.parameters()])
        losses.append(alone.get_current_log())
    model.optimizer_t.step = lambda: None
    model.optimize_parameters(1)
    for parameter, one, other in zip(model.net_t.parameters(), *gradients, strict=True):
        torch.testing.assert_close(parameter.grad, one + other)
    log = model.get_current_log()
    for name in ('l_g_content', 'l_g_relation', 'l_t_real', 'l_t_fake'):
        assert log[name] == pytest.approx(losses[0][name] + losses[1][name], rel=1e-5), name
    for name in ('t_acc_real', 't_acc_fake'):
        assert log[name] == pytest.approx((losses[0][name] + losses[1][name]) / 2), name


@pytest.mark.parametrize('amp', [None, 'fp16'])
def test_accumulation_ignores_batches_without_perceptual_loss(amp):
    """The second of two batches is skipped, so the update matches a run with only the first batch."""
    torch.manual_seed(1)
    batches = [sample() for _ in range(3)]
    skipping, plain = build('SkippingBatches'), build('SRModel')
    updates = [
        GuardedUpdates(model, accum_iter=accum_iter, scalers=Precision(model, amp=amp).scalers)
        for model, accum_iter in ((skipping, 2), (plain, 1))
    ]
    for iteration, batch in enumerate(batches, start=1):
        for index, each in enumerate((batch, sample())):
            with updates[0].batch(index):
                skipping.feed_data(each)
                skipping.optimize_parameters(iteration)
        with updates[1].batch(0):
            plain.feed_data(batch)
            plain.optimize_parameters(iteration)
        assert updates[0].grad_norms.keys() == updates[1].grad_norms.keys() == {'g', 't'}
        assert torch.equal(updates[0].grad_norms['t'], updates[1].grad_norms['t'])
    assert same(state_of_t(skipping), state_of_t(plain))
    assert same(skipping.net_g.state_dict(), plain.net_g.state_dict())


def test_stale_gradients_are_not_scaled_clipped_or_logged():
    model = build('SkippingEverySecond')
    updates = GuardedUpdates(model, accum_iter=2, max_norms={'t': 1e-3}, scalers=Precision(model, amp='fp16').scalers)
    scale = updates.scalers['t'].state_dict()
    for iteration in (1, 2):
        before = state_of_t(model)
        for index in range(2):
            with updates.batch(index):
                model.feed_data(sample())
                model.optimize_parameters(iteration)
        assert same(before, state_of_t(model)) == (iteration == 2)
        assert set(updates.grad_norms) == ({'g', 't'} if iteration == 1 else set())
        assert updates.scalers['t'].state_dict()['_growth_tracker'] == scale['_growth_tracker'] + 1


@pytest.mark.parametrize('fake', ['mixed', 'generated'])
def test_recurrent_gan_model_with_zero_gan_weight_matches_non_gan_model(fake):
    """With an adversarial weight of 0, G and T are bit-exact with a run that uses VideoRecurrentModel."""
    gan_opt = {'type': 'GANLoss', 'gan_type': 'vanilla', 'loss_weight': 0.0}
    train = {'gan_opt': gan_opt, 'fix_flow': None, 'init_t_iters': 1}
    models = [build('VideoRecurrentGANModel', train=train, fake=fake)]
    models.append(build('VideoRecurrentModel', train={'init_t_iters': 1}, fake=fake))
    models[1].net_g.load_state_dict(models[0].net_g.state_dict())
    models[1].net_t.load_state_dict(models[0].net_t.state_dict())
    logs = []
    for iteration in range(1, 4):
        data = sample(num_frame=5)
        for model in models:
            model.feed_data(data)
            model.optimize_parameters(iteration)
            logs.append(model.get_current_log())
    assert same(models[0].net_g.state_dict(), models[1].net_g.state_dict())
    assert same(state_of_t(models[0]), state_of_t(models[1]))
    assert logs[-1].items() <= logs[-2].items()
    assert set(logs[-2]) - set(logs[-1]) == {'l_g_gan', 'l_d_real', 'l_d_fake', 'out_d_real', 'out_d_fake'}
