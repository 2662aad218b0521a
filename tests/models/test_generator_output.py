"""Tests of generators that return more than the restored frames or do not match their ``generator_type``."""

import pytest
import torch
from basicsr.models import build_model

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.runs.checks.step_errors import watch_first_steps
from dlvr_plugin.runs.training.precision import Precision
from tests.models.conftest import sample
from tests.models.host_classes import options_over, own_hosts  # noqa: F401


def build(host_model, **options):
    torch.manual_seed(0)
    return watched(build_model(options_over(host_model, **options)))


def watched(model):
    model.opt['train'].setdefault('total_iter', 0)
    watch_first_steps(model)
    return model


def train(model, data, iterations=2):
    for iteration in range(1, iterations + 1):
        model.feed_data(data)
        model.optimize_parameters(iteration)


def weights(model):
    return [p.clone() for p in (*model.net_g.parameters(), *model.net_t.parameters())]


@pytest.mark.parametrize('fake', ['mixed', 'generated'])
@pytest.mark.parametrize('init_t_iters', [0, 1])
@pytest.mark.parametrize(
    ('host_model', 'network_g'), [('TakingTheFirst', 'NetWithInput'), ('TakingTheSecond', 'NetOfTwo')]
)
def test_restored_frames_are_selected_from_multiple_outputs(host_model, network_g, init_t_iters, fake):
    """The result is bit-exact with a generator that returns only the restored frames."""
    options = {'train': {'init_t_iters': init_t_iters}, 'fake': fake}
    several = build(host_model, network_g=network_g, **options)
    single = build('SRModel', **options)
    torch.manual_seed(1)
    data = sample()
    for model in (several, single):
        train(model, data, iterations=3)
    assert all(map(torch.equal, weights(several), weights(single)))
    assert several.get_current_log() == single.get_current_log()


def test_pretraining_accepts_flattened_generator_output():
    models = [
        build('VideoRecurrentModel', network_g=name, train={'init_t_iters': 2, 'total_iter': 2})
        for name in ('FlatRecurrentNet', 'TinyRecurrentNet')
    ]
    torch.manual_seed(1)
    data = sample(num_frame=5)
    for model in models:
        train(model, data)
    assert all(map(torch.equal, *map(weights, models)))


@pytest.mark.parametrize('init_t_iters', [0, 1])
@pytest.mark.parametrize(
    ('host_model', 'network_g', 'generator_type', 'message'),
    [
        ('SRModel', 'NetOfTwo', None, r'list of 2 .*\(2, 3, 32, 32\).*pick_output'),
        ('VideoBaseModel', 'WrongSizeNet', None, r'16x16.*32x32'),
        ('SRModel', 'TinyImageNet', 'sliding_window', r'lq \(2, 3, 3, 16, 16\).*generator_type: sliding_window'),
        ('SRModel', 'TinyWindowNet', None, r'lq \(2, 3, 16, 16\).*generator_type: image'),
        ('SRModel', 'TinyRecurrentNet', None, r'lq \(2, 3, 16, 16\).*generator_type: image'),
        ('VideoBaseModel', 'TinyRecurrentNet', None, r'tensor \(2, 3, 3, 32, 32\).*generator_type: sliding_window'),
        ('VideoRecurrentModel', 'TinyWindowNet', None, r'tensor \(2, 3, 32, 32\).*generator_type: recurrent'),
    ],
)
def test_incompatible_generator_is_rejected_before_any_update(
    host_model, network_g, generator_type, message, init_t_iters
):
    opt = options_over(host_model, network_g=network_g, train={'init_t_iters': init_t_iters})
    opt['generator_type'] = generator_type
    model, calls = watched(build_model(opt)), []
    model.net_g.register_forward_pre_hook(lambda *_: calls.append(True))
    before = weights(model)
    model.feed_data(sample())
    with pytest.raises(InvalidValueError, match=rf'network_g.*{message}'):
        model.optimize_parameters(1)
    assert all(map(torch.equal, before, weights(model)))
    assert len(calls) == 1  # a custom network is only observed


@pytest.mark.parametrize(
    'forward', [lambda x: torch.nn.functional.interpolate(x, scale_factor=2, mode='bilinear'), lambda x: x.size(5)]
)
def test_generator_that_rejects_the_time_axis_gets_the_generator_types(forward):
    model = build('VideoBaseModel')
    model.net_g.register_forward_pre_hook(lambda self, inputs: forward(*inputs))
    model.feed_data(sample())
    with pytest.raises(InvalidValueError, match='set generator_type to one of .*image'):
        model.optimize_parameters(1)


def test_batch_norm_with_one_value_names_the_batch_size():
    model = build('SRModel')
    model.net_g.register_forward_pre_hook(lambda self, inputs: torch.nn.BatchNorm2d(3)(inputs[0][:1, :, :1, :1]))
    model.feed_data(sample())
    with pytest.raises(InvalidValueError, match='batch_size_per_gpu of at least 2'):
        model.optimize_parameters(1)


def test_unsupported_flattened_output_is_rejected():
    model = build('VideoRecurrentModel', network_g='FlatRecurrentNet')
    model.feed_data(sample())
    with pytest.raises(InvalidValueError, match=r'FlatRecurrentNet.*\(6, 3, 32, 32\).*gt .*\(2, 3, 3, 32, 32\)'):
        model.optimize_parameters(1)


def test_unrelated_network_error_is_propagated():
    model = build('SRModel')

    def fail(x):
        raise RuntimeError('network bug')

    model.net_g.forward = fail
    model.feed_data(sample())
    with pytest.raises(RuntimeError, match='network bug'):
        model.optimize_parameters(1)


def test_mixed_precision_supports_nested_outputs():
    model = build('TakingTheFirst', network_g='NetWithInput')
    Precision(model, amp='bf16')
    train(model, sample())
    net = torch.nn.Module()
    net.forward = lambda x: {'frames': [x, None], 'count': 3}
    model.net_g = net
    Precision(model, amp='bf16')
    output = model.net_g(torch.rand(1, 3, 4, 4))
    assert output['frames'][0].dtype == torch.float32
    assert output['frames'][1] is None
    assert output['count'] == 3
