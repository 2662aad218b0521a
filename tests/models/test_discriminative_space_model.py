from copy import deepcopy

import pytest
import torch
from basicsr.models import build_model

from dlvr_plugin.method import reference
from dlvr_plugin.models.host_contract import find_generator_type, find_host_model
from tests.helpers import as_adversarial
from tests.models.conftest import model_options, sample

T_KEYS = ['l_t_real', 'l_t_fake', 't_acc_real', 't_acc_fake']
G_KEYS = ['l_g_pix', 'l_g_content', 'l_g_relation']


def state_of(net):
    return {name: value.clone() for name, value in net.state_dict().items()}


class JointStatistics(reference.LossNetwork):
    """The other reading of T's batch norm, with one set of statistics for the real and the fake sequences."""

    def forward(self, restored, gt):
        num_gt = gt.shape[1]
        features = self.extract(torch.cat((gt, restored.unsqueeze(1)), dim=1))
        fake = [num_gt if index == num_gt // 2 else index for index in range(num_gt)]
        return [each[:, :, :num_gt] for each in features], [each[:, :, fake] for each in features]


@pytest.mark.parametrize(
    ('bn_statistics', 'kind'), [('per_sequence', reference.LossNetwork), ('joint', JointStatistics)]
)
def test_five_steps_match_the_reference_implementation(bn_statistics, kind):
    """The model computes the gradients of G and T in one pass of T, and the reference in two."""
    opt = model_options(bn_statistics=bn_statistics) | {'network_t': {'type': 'LossNetT'}}
    opt['train']['init_t_iters'] = 1
    model = build_model(opt)
    net_g, net_t = deepcopy(model.net_g.double()), kind().double()
    net_t.load_state_dict(model.net_t.double().state_dict())
    optimizer_g = torch.optim.Adam(net_g.parameters(), lr=1e-3)
    optimizer_t = torch.optim.Adam(net_t.parameters(), lr=2e-4, fused=True)
    for iteration in range(1, 7):
        model.feed_data(data := sample(dtype=torch.float64))
        model.optimize_parameters(iteration)
        log = model.get_current_log()
        if iteration == 1:
            loss_t = reference.update_t(net_t, optimizer_t, net_g(data['lq']), data['gt'])
        else:
            loss_g, loss_t = reference.alternating_step(net_g, net_t, optimizer_g, optimizer_t, data['lq'], data['gt'])
            assert float(loss_g) == pytest.approx(sum(log[key] for key in G_KEYS), rel=1e-6)
        assert float(loss_t) == pytest.approx(log['l_t_real'] + log['l_t_fake'], rel=1e-6)
    for net, expected in ((model.net_g, net_g), (model.net_t, net_t)):
        torch.testing.assert_close(dict(net.named_parameters()), dict(expected.named_parameters()), atol=1e-9, rtol=0)


@pytest.mark.parametrize('fake', ['mixed', 'generated'])
@pytest.mark.parametrize('host_model', ['EDVRModel', 'VideoRecurrentModel'])
def test_random_shift_affects_only_loss_network_input(host_model, fake):
    model = build_model(model_options(host_model, fake=fake, random_shift=8))
    seen = []
    model.net_t.register_forward_pre_hook(lambda net, clips: seen.append(clips))
    gradients = []
    criterion = model.cri_perceptual

    def keep_gradient(output, gt):
        loss = criterion(output, gt)
        gradients.append(torch.autograd.grad(loss[0], output, retain_graph=True)[0])
        return loss

    model.cri_perceptual = keep_gradient
    model.feed_data(sample(num_frame=5 if fake == 'generated' else 3))
    model.optimize_parameters(1)
    (gt, generated), (gradient,) = seen[0], gradients
    places = [
        (top, left)
        for top in range(8)
        for left in range(8)
        if torch.equal(gt, model.window.gt_window[..., top : top + 24, left : left + 24])
    ]
    ((top, left),) = places
    inside = torch.zeros(32, 32, dtype=torch.bool)
    inside[top : top + 24, left : left + 24] = True
    assert generated.shape[-2:] == (24, 24)
    assert torch.equal(gradient.flatten(0, -3).abs().sum(0) > 0, inside)
    assert model.log_dict['l_g_pix'] == pytest.approx(float(reference.pixel_loss(model.output.detach(), model.gt)))


def test_pretraining_updates_only_loss_network():
    opt = model_options()
    opt['train']['init_t_iters'] = 2
    model = build_model(opt)
    g, t = state_of(model.net_g), state_of(model.net_t)
    for iteration in (1, 2):
        model.feed_data(sample())
        model.optimize_parameters(iteration)
        assert list(model.get_current_log()) == T_KEYS
    assert all(torch.equal(value, g[name]) for name, value in model.net_g.state_dict().items())
    assert not any(torch.equal(p, t[name]) for name, p in model.net_t.named_parameters())
    assert all(p.grad is None for p in model.net_g.parameters())

    model.feed_data(sample())
    model.optimize_parameters(3)
    assert list(model.get_current_log()) == G_KEYS + T_KEYS
    assert not any(torch.equal(value, g[name]) for name, value in model.net_g.state_dict().items())


@pytest.mark.parametrize('host_model', ['EDVRModel', 'VideoRecurrentModel', 'SRModel'])
@pytest.mark.parametrize('fake', ['mixed', 'generated'])
@pytest.mark.parametrize('bn_statistics', ['joint', 'per_sequence'])
def test_training_works_for_every_generator_type(host_model, fake, bn_statistics):
    model = build_model(model_options(host_model, fake=fake, bn_statistics=bn_statistics))
    before = state_of(model.net_g)
    for iteration in (1, 2):
        model.feed_data(sample(num_frame=5 if (host_model, fake) == ('EDVRModel', 'generated') else 3))
        model.optimize_parameters(iteration)
        log = model.get_current_log()
        assert list(log) == G_KEYS + T_KEYS
        assert all(value >= 0 for value in log.values())
    assert not any(torch.equal(value, before[name]) for name, value in model.net_g.state_dict().items())


def test_feed_data_selects_lq_and_gt_frames_for_each_generator_type():
    data = sample(num_frame=5)
    for host_model, lq_shape, gt_shape, num_window in (
        ('SRModel', (2, 3, 16, 16), (2, 3, 32, 32), 3),
        ('EDVRModel', (2, 5, 3, 16, 16), (2, 3, 32, 32), 3),
        ('VideoRecurrentModel', (2, 5, 3, 16, 16), (2, 5, 3, 32, 32), 5),
    ):
        model = build_model(model_options(host_model))
        model.feed_data(data)
        assert (model.lq.shape, model.gt.shape, model.window.gt_window.shape[1]) == (lq_shape, gt_shape, num_window)
    assert torch.equal(model.window.gt_window, data['gt'])
    model = build_model(model_options('EDVRModel'))
    model.feed_data(data)
    assert torch.equal(model.window.gt_window, data['gt'][:, 1:4])
    assert torch.equal(model.gt, data['gt'][:, 2])


def test_neighbor_frames_are_generated_from_shifted_windows():
    model = build_model(model_options(fake='generated'))
    data = sample(num_frame=5)
    model.feed_data(data)
    assert torch.equal(model.lq, data['lq'][:, 1:4])
    before, after = model.window.lq_neighbours
    assert torch.equal(before, data['lq'][:, :3])
    assert torch.equal(after, data['lq'][:, 2:])
    assert all(each.is_contiguous() for each in (before, model.lq, after))


@pytest.mark.parametrize(
    ('is_adversarial', 'losses', 'note'),
    [(False, ['l_g_pix', 'l_g_content'], 'relation loss'), (True, ['l_g_pix', 'l_g_gan'], 'single frames')],
)
def test_single_images_disable_temporal_window_and_log_once(host_log, is_adversarial, losses, note):
    opt = model_options('SRModel')
    model = build_model(as_adversarial(opt) if is_adversarial else opt)
    for iteration in (1, 2):
        model.feed_data({'lq': torch.rand(2, 3, 16, 16), 'gt': torch.rand(2, 3, 32, 32)})
        model.optimize_parameters(iteration)
    assert list(model.get_current_log()) == [*losses, *T_KEYS]
    assert sum(note in message for message in host_log) == 1


def test_loss_weights_scale_generator_gradient():
    gradients = []
    torch.manual_seed(1)
    data = sample()
    for weight in (1.0, 3.0):
        torch.manual_seed(2)
        model = build_model(model_options(content_weight=weight, relation_weight=weight))
        model.feed_data(data)
        model.cri_perceptual(model.net_g(model.lq), model.gt)[0].backward()
        gradients.append(model.net_g.conv.weight.grad)
    torch.testing.assert_close(3 * gradients[0], gradients[1])


def test_generator_lr_schedule_starts_after_loss_network_pretraining():
    opt = model_options()
    opt['train'].update(init_t_iters=3, scheduler={'type': 'MultiStepLR', 'milestones': [2], 'gamma': 0.1})
    opt['train']['scheduler_t'] = {'type': 'MultiStepLR', 'milestones': [1], 'gamma': 0.5}
    model = build_model(opt)
    rates = []
    for iteration in range(1, 8):
        model.update_learning_rate(iteration)
        model.feed_data(sample())
        model.optimize_parameters(iteration)
        rates.append((model.optimizer_g.param_groups[0]['lr'], model.optimizer_t.param_groups[0]['lr']))
    rate_g, rate_t = zip(*rates, strict=True)
    assert rate_g == pytest.approx([1e-3] * 5 + [1e-4] * 2)
    assert rate_t == pytest.approx([2e-4] + [1e-4] * 6)


def test_tsa_iter_excludes_loss_network_pretraining_iterations():
    opt = model_options()
    opt['train'].update(init_t_iters=2, tsa_iter=2)
    model = build_model(opt)
    moved = []
    for iteration in range(1, 6):
        before = model.net_g.conv.weight.clone()
        model.feed_data(sample())
        # EDVRModel freezes everything except 'fusion' at G's first iteration, and unfreezes it at the second.
        if iteration == 3:
            with pytest.raises(RuntimeError, match='does not require grad'):
                model.optimize_parameters(iteration)
        else:
            model.optimize_parameters(iteration)
        moved.append(not torch.equal(before, model.net_g.conv.weight))
    assert moved == [False, False, False, True, True]


def test_loss_network_is_not_built_for_inference():
    opt = model_options()
    opt['is_train'] = False
    del opt['network_t']
    model = build_model(opt)
    model.feed_data({'lq': torch.rand(1, 3, 3, 16, 16)})
    model.opt['val'] = {}
    model.test()
    assert model.output.shape == (1, 3, 32, 32)
    assert not hasattr(model, 'net_t')


@pytest.mark.parametrize(
    ('change', 'message'),
    [
        ({'host_model': 'EDVRModle'}, 'host_model .*EDVRModle.*Did you mean EDVRModel?'),
        ({'generator_type': 'video'}, 'generator_type must be .*video'),
        ({'network_t': {'type': 'LossNetT', 'norm': 'sync'}}, 'network_t.norm.*GPU'),
        ({'train.discriminative_opt': {'deltas': 1}}, 'deltas.*Did you mean delta?'),
        ({'train.init_t_iters': -1}, 'train.init_t_iters must be .*got -1'),
    ],
)
def test_build_model_rejects_invalid_options(change, message):
    """The checks that the commands run before training are tested in ``runs/training/test_refused_runs.py``."""
    opt = model_options()
    for key, value in change.items():
        section = opt['train'] if key.startswith('train.') else opt
        section[key.removeprefix('train.')] = value
    with pytest.raises(ValueError, match=message):
        build_model(opt)


@pytest.mark.parametrize('train', [{}, {'optim_t': None}])
def test_missing_optim_t_is_the_papers(train):
    opt = model_options()
    del opt['train']['optim_t']
    opt['train'].update(train)
    optimizer = build_model(opt).optimizer_t
    assert (type(optimizer), optimizer.defaults['lr'], optimizer.defaults['betas']) == (
        torch.optim.Adam,
        1e-5,
        (0.9, 0.99),
    )


@pytest.mark.parametrize(
    ('host_model', 'network', 'expected'),
    [
        ('EDVRModel', {'type': 'SRVGGNetCompact'}, 'image'),  # the spec takes precedence over the host model
        ('SRModel', {'type': 'EDVR'}, 'sliding_window'),
        ('EDVRModel', {'type': 'BasicVSR'}, 'recurrent'),
        ('EDVRModel', {'type': 'TinyImageNet'}, 'sliding_window'),  # no spec, so the host model decides
        ('VideoRecurrentModel', {'type': 'TinyRecurrentNet'}, 'recurrent'),
        ('SRModel', {'type': 'TinyImageNet'}, 'image'),
    ],
)
def test_generator_type_is_inferred_from_arch_spec_or_host_model(host_model, network, expected):
    opt = {'host_model': host_model, 'network_g': network}
    assert find_generator_type(opt, find_host_model(opt)) == expected
    assert find_generator_type({**opt, 'generator_type': expected}, find_host_model(opt)) == expected
