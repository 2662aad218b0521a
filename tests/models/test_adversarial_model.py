"""Tests of AdversarialModel against a standard GAN implementation and against plain BasicSR runs."""

import math
from copy import deepcopy

import pytest
import torch
import torch.nn.functional as F
from basicsr.models import build_model
from basicsr.utils.registry import LOSS_REGISTRY
from torch import nn

from dlvr_plugin.core.errors import DivergenceError
from dlvr_plugin.method.paper.loss_network import windows
from dlvr_plugin.runs.training.precision import Precision
from dlvr_plugin.runs.training.updates import GuardedUpdates
from tests.helpers import as_adversarial, as_host_model
from tests.models.conftest import model_options, sample
from tests.models.host_classes import options_over, own_hosts  # noqa: F401

T_KEYS = ['l_t_real', 'l_t_fake', 't_acc_real', 't_acc_fake']
G_KEYS = ['l_g_pix', 'l_g_gan']


class TinyPerceptualLoss(nn.Module):
    """A minimal perceptual and style loss for frames or clips."""

    def __init__(self, loss_weight: float = 1.0):
        super().__init__()
        self.loss_weight = loss_weight

    def forward(self, output, gt):
        slopes = [frames.diff(dim=-1) for frames in (output, gt)]
        style = self.loss_weight * (output.mean() - gt.mean()).square()
        return self.loss_weight * F.mse_loss(*slopes), style


@pytest.fixture(autouse=True)
def tiny_perceptual_loss():
    """Temporarily register TinyPerceptualLoss."""
    LOSS_REGISTRY.register(TinyPerceptualLoss)
    yield
    del LOSS_REGISTRY._obj_map['TinyPerceptualLoss']


def options(host_model='EDVRModel', *, train=None, **adversarial_opt):
    """Return options for a tiny generator, with an adversarial weight large enough to have a visible effect."""
    opt = as_adversarial(model_options(host_model), weight=0.5)
    opt['train']['adversarial_opt'].update(adversarial_opt)
    opt['train'].update(train or {})
    return opt


def num_frame_of(host_model, fake):
    return 5 if (host_model, fake) != ('EDVRModel', 'mixed') else 3


class PlainGAN:
    """A standard GAN implementation, with separate discriminator passes for the generator and discriminator steps."""

    def __init__(self, model):
        self.g, self.t = deepcopy(model.net_g), deepcopy(model.net_t)
        self.optimizer_g = torch.optim.Adam(self.g.parameters(), lr=1e-3)
        self.optimizer_t = torch.optim.Adam(self.t.parameters(), lr=2e-4)
        self.options, self.is_recurrent = model.options, model.generator_type == 'recurrent'

    def restore(self, lq):
        """Restore a clip, or the center frame and its neighbors (B, 3, ...) with a gradient only for the center."""
        if self.is_recurrent:
            return self.g(lq)
        if self.options.fake == 'mixed':
            return self.g(lq).unsqueeze(1)
        with torch.no_grad():
            before, after = self.g(lq[:, :3]), self.g(lq[:, 2:])
        return torch.stack((before, self.g(lq[:, 1:4]), after), dim=1)

    def logits(self, gt, restored):
        real = windows(gt, 1)
        fake = windows(restored, 1) if restored.shape[1] == gt.shape[1] else real.clone()
        if self.options.fake == 'mixed':
            fake = real.clone()
            fake[:, 1] = (restored[:, 1:-1] if self.is_recurrent else restored).flatten(0, 1)
        if self.options.bn_statistics == 'per_sequence':
            return [self.t.classify(self.t.extract(each)[-1]) for each in (real, fake)]
        # Joint statistics count each frame once.
        generated = restored[:, 1:-1] if self.is_recurrent and self.options.fake == 'mixed' else restored
        deepest = self.t.extract(torch.cat((gt, generated), dim=1))[-1]
        gt_deepest, gen_deepest = deepest[:, : gt.shape[1]], deepest[:, gt.shape[1] :]
        real = windows(gt_deepest, 1)
        if self.options.fake == 'generated':
            fake = windows(gen_deepest, 1)
        else:
            fake = torch.stack((real[:, 0], gen_deepest.flatten(0, 1), real[:, 2]), dim=1)
        return self.t.classify(real), self.t.classify(fake)

    def compare(self, logits, is_real):
        target = torch.full_like(logits, float(is_real))
        distance = F.mse_loss if self.options.gan_type == 'lsgan' else F.binary_cross_entropy_with_logits
        return distance(logits, target)

    def adversarial(self, real, fake):
        if self.options.gan_type != 'relativistic':
            return self.compare(fake, True)
        real = real.detach()
        return (self.compare(real - fake.mean(), False) + self.compare(fake - real.mean(), True)) / 2

    def own(self, real, fake):
        if self.options.gan_type != 'relativistic':
            return self.compare(real, True) + self.compare(fake, False)
        return (self.compare(real - fake.mean(), True) + self.compare(fake - real.mean(), False)) / 2

    def step(self, data):
        gt, middle = data['gt'], data['gt'].shape[1] // 2
        restored = self.restore(data['lq'])
        window = gt if self.is_recurrent else gt[:, middle - 1 : middle + 2]
        compared = (restored, gt) if self.is_recurrent else (restored[:, restored.shape[1] // 2], gt[:, middle])
        self.t.requires_grad_(False)
        loss = F.huber_loss(*compared, delta=0.01) + 0.5 * self.adversarial(*self.logits(window, restored))
        self.optimizer_g.zero_grad()
        loss.backward()
        self.optimizer_g.step()

        self.t.requires_grad_(True)
        self.optimizer_t.zero_grad()
        self.own(*self.logits(window, restored.detach())).backward()
        self.optimizer_t.step()


@pytest.mark.extended
@pytest.mark.parametrize('host_model', ['EDVRModel', 'VideoRecurrentModel'])
@pytest.mark.parametrize('fake', ['mixed', 'generated'])
@pytest.mark.parametrize(
    ('gan_type', 'bn_statistics'),
    [('vanilla', 'joint'), ('vanilla', 'per_sequence'), ('lsgan', 'joint'), ('relativistic', 'per_sequence')],
)
def test_joint_step_matches_standard_gan_step(host_model, bn_statistics, fake, gan_type):
    torch.manual_seed(0)
    model = build_model(options(host_model, bn_statistics=bn_statistics, fake=fake, gan_type=gan_type))
    model.net_g.double(), model.net_t.double()
    plain, before = PlainGAN(model), deepcopy([model.net_g, model.net_t])
    for iteration in range(1, 6):
        data = sample(num_frame_of(host_model, fake), dtype=torch.float64)
        model.feed_data(data)
        model.optimize_parameters(iteration)
        plain.step(data)
    for net, plain_net, net_before in zip((model.net_g, model.net_t), (plain.g, plain.t), before, strict=True):
        for (name, one), other, first in zip(
            net.named_parameters(), plain_net.parameters(), net_before.parameters(), strict=True
        ):
            torch.testing.assert_close(one, other, atol=1e-10, rtol=0)
            # The relativistic loss is invariant to an offset on all logits, so the final bias has no gradient.
            assert not torch.equal(one, first) or (gan_type, name) == ('relativistic', 'classifier.3.bias'), name


@pytest.mark.parametrize('host_model', ['EDVRModel', 'VideoRecurrentModel', 'SRModel'])
@pytest.mark.parametrize('loss_weight', [0.0, 2.0])
@pytest.mark.parametrize('is_adversarial', [True, False])
def test_zero_loss_weight_matches_plain_basicsr_training(host_model, loss_weight, is_adversarial):
    """The results are bit-exact. With a perceptual weight of 0, they match a run with only a pixel loss."""
    pixel_opt, perceptual_opt = {'type': 'HuberLoss'}, {'type': 'TinyPerceptualLoss', 'loss_weight': loss_weight}
    losses = {'pixel_opt': pixel_opt, 'perceptual_opt': perceptual_opt, 'ema_decay': 0.9}
    opt, of_t = options(host_model, weight=0.0, train=losses), ['l_g_gan']
    if not is_adversarial:
        opt, of_t = model_options(host_model, content_weight=0.0, relation_weight=0.0), ['l_g_content', 'l_g_relation']
        opt['train'].update(losses)
    plain = as_host_model(deepcopy(opt))
    if loss_weight == 0:
        del plain['train']['perceptual_opt']
    torch.manual_seed(0)
    model = build_model(opt)
    host = build_model(plain)
    for net, other in ((host.net_g, model.net_g), (host.net_g_ema, model.net_g_ema)):
        net.load_state_dict(other.state_dict())
    before = deepcopy(model.net_t.state_dict())
    for iteration in range(1, 4):
        data = sample()
        if host_model != 'VideoRecurrentModel':
            middle = data['gt'][:, 1]
            host.feed_data({'lq': data['lq'] if host_model == 'EDVRModel' else data['lq'][:, 1], 'gt': middle})
        else:
            host.feed_data(data)
        host.optimize_parameters(iteration)
        model.feed_data(data)
        model.optimize_parameters(iteration)
    for net, other in ((host.net_g, model.net_g), (host.net_g_ema, model.net_g_ema)):
        assert all(map(torch.equal, net.state_dict().values(), other.state_dict().values()))
    assert not any(torch.equal(before[name], value) for name, value in model.net_t.named_parameters())  # T is trained
    log, of_host = model.get_current_log(), host.get_current_log()
    assert set(log) == {'l_g_pix', *of_t, 'l_g_percep', 'l_g_style', *T_KEYS}
    assert log['l_g_pix'] == of_host['l_pix']
    assert not any(log[name] for name in of_t)
    assert (log['l_g_percep'], log['l_g_style']) == (of_host.get('l_percep', 0), of_host.get('l_style', 0))


@pytest.mark.parametrize('host_model', ['EDVRModel', 'VideoRecurrentModel', 'SRModel'])
@pytest.mark.parametrize('fake', ['mixed', 'generated'])
def test_generator_and_discriminator_gradients_are_isolated(host_model, fake):
    model = build_model(options(host_model, fake=fake))
    model.feed_data(sample(num_frame_of(host_model, fake)))
    model.generator_iter = 1
    output = model.net_g(model.lq)
    loss, style = model.cri_perceptual(output, model.gt)
    of_own_loss = [p.grad.clone() for p in model.net_t.parameters()]
    (gradient,) = torch.autograd.grad(loss, output)
    assert style is None
    assert all(torch.equal(p.grad, own) for p, own in zip(model.net_t.parameters(), of_own_loss, strict=True))
    by_frame = gradient.abs().sum((0, -3, -2, -1)) > 0
    if host_model == 'VideoRecurrentModel':  # with mixed fakes, the edge frames are not in any fake sequence
        assert by_frame.tolist() == [fake == 'generated', True, True, True, fake == 'generated']
    else:
        assert by_frame


def test_non_finite_perceptual_loss_prevents_update():
    train = {'perceptual_opt': {'type': 'TinyPerceptualLoss', 'loss_weight': math.inf}}
    model = build_model(options(train=train))
    updates, before = GuardedUpdates(model), deepcopy([*model.net_g.parameters(), *model.net_t.parameters()])
    model.feed_data(sample())
    with updates.batch(0), pytest.raises(DivergenceError, match='loss is NaN.*net_g'):
        model.optimize_parameters(1)
    assert all(map(torch.equal, before, [*model.net_g.parameters(), *model.net_t.parameters()]))


def updates_of(model, num_iters):
    """Return the iterations that update T, and check that Adam's moments are unchanged in the others."""
    moved = []
    for iteration in range(1, num_iters + 1):
        before = deepcopy([[*model.net_t.parameters()], model.optimizer_t.state_dict()['state']])
        model.feed_data(sample())
        model.optimize_parameters(iteration)
        if not all(map(torch.equal, before[0], model.net_t.parameters())):
            moved.append(iteration)
        else:
            assert all(p.grad is None for p in model.net_t.parameters())
            after = model.optimizer_t.state_dict()['state']
            assert all(torch.equal(before[1][i][name], value) for i in after for name, value in after[i].items())
        assert set(model.get_current_log()) >= {'l_t_real', 't_acc_fake'}
    return moved


def test_discriminator_follows_update_interval_after_pretraining():
    model = build_model(options(update_interval=3, train={'init_t_iters': 2}))
    assert updates_of(model, 9) == [1, 2, 5, 8]
    assert 't_lead' not in model.get_current_log()


@pytest.mark.parametrize('gan_type', ['vanilla', 'relativistic'])
def test_discriminator_update_is_skipped_when_margin_exceeds_threshold(gan_type):
    torch.manual_seed(0)
    model = build_model(options(update_threshold=1e3, gan_type=gan_type, train={'init_t_iters': 1}))
    logits = []
    model.net_t.register_forward_hook(lambda net, inputs, joint: logits.append((joint.real_logits, joint.fake_logits)))
    assert updates_of(model, 3) == [1, 2, 3]
    real, fake = logits[-1]
    if gan_type == 'relativistic':
        real, fake = real - fake.mean(), fake - real.mean()
    lead = torch.log(torch.sigmoid(real)).mean() - torch.log(torch.sigmoid(fake)).mean()
    assert model.get_current_log()['t_lead'] == pytest.approx(lead.item(), abs=1e-6)

    for margin in (0.3, 0.5):  # below the threshold, then above it
        model = build_model(options(update_threshold=0.4, gan_type=gan_type))
        _force_margin(model.net_t, margin if gan_type == 'relativistic' else 3 * margin)
        assert updates_of(model, 2) == ([1, 2] if margin < 0.4 else [])


def _force_margin(net_t, margin):
    """Make T's real logits exceed its fake logits by a fixed margin, with almost no gradient."""
    plain = net_t.forward

    def forward(*clips, **settings):
        joint = plain(*clips, **settings)
        return joint._replace(real_logits=joint.real_logits * 1e-6 + margin, fake_logits=joint.fake_logits * 1e-6)

    net_t.forward = forward


def test_discriminator_accumulation_ignores_skipped_batches():
    """T's update averages only the batches that it is trained on."""
    torch.manual_seed(1)
    batches = [sample(), sample()]
    models = []
    for accum_iter in (1, 2):
        torch.manual_seed(0)
        model = build_model(options())
        updates = GuardedUpdates(model, accum_iter=accum_iter, scalers=Precision(model).scalers)
        models.append(model)
        model.is_t_trained_by = lambda joint, model=model: torch.equal(model.sample_window.gt, batches[0]['gt'][:, 1])
        for index in range(accum_iter):
            with updates.batch(index):
                model.feed_data(batches[index])
                model.optimize_parameters(1)
        assert set(updates.grad_norms) == {'g', 't'}
    assert all(map(torch.equal, models[0].net_t.parameters(), models[1].net_t.parameters()))
    assert not any(map(torch.equal, models[0].net_g.parameters(), models[1].net_g.parameters()))


def test_gan_model_logs_spatial_and_temporal_adversarial_losses():
    opt = as_adversarial(options_over('SRGANModel'))
    model = build_model(opt)
    model.feed_data(sample())
    model.optimize_parameters(1)
    assert list(model.get_current_log())[:2] == ['l_g_pix', 'l_g_gan']
    assert {'l_g_gan_t', 'l_d_real', *T_KEYS} <= set(model.get_current_log())


def test_update_threshold_with_lsgan_is_rejected():
    with pytest.raises(ValueError, match='train.adversarial_opt.update_threshold.*lsgan'):
        build_model(options(update_threshold=0.4, gan_type='lsgan'))
