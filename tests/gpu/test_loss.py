"""``LearnedPerceptualLoss`` on a GPU, compared with the CPU."""

import io

import pytest
import torch
import torch.nn.functional as F

from scripts import check_gpu
from tests.gpu.conftest import IS_REAL
from tests.method.calls import assert_near, pair, seeded_loss, step

only_simulated = pytest.mark.skipif(IS_REAL, reason='inspects the simulation')
CASES = {  # the arguments of the loss, the shape of the input, and whether it is masked
    'images': ({}, (2, 3, 64, 64), False),
    'gray': ({}, (2, 1, 64, 64), False),
    'one channel': ({'num_channels': 1, 'recipe': 'texture'}, (2, 1, 64, 64), False),
    'clips': ({}, (1, 4, 3, 48, 48), False),
    'masked images': ({}, (2, 3, 64, 64), True),
    'masked clips': ({}, (1, 3, 3, 48, 48), True),
    'per sample': ({'reduction': 'none'}, (2, 3, 64, 64), False),
    'excess': ({'excess_weight': 20.0}, (2, 3, 64, 64), True),
    'scale 3': ({'grid_period': 3}, (2, 3, 48, 51), False),
    'backbone': ({'recipe': 'backbone'}, (2, 3, 64, 64), False),
    'masked backbone': ({'recipe': 'backbone'}, (2, 3, 64, 64), True),
    'texture': ({'recipe': 'texture'}, (1, 4, 3, 48, 48), False),
    'masked texture': ({'recipe': 'texture'}, (2, 3, 64, 64), True),
    'pointwise': ({'recipe': 'pointwise'}, (2, 3, 64, 64), False),
    'masked pointwise': ({'recipe': 'pointwise'}, (2, 3, 64, 64), True),
}


def batch_of(case, device):
    """Return a batch whose channels are last in memory, as from a channels-last generator."""
    _, shape, is_masked = CASES[case]
    output, target = (each.detach().movedim(-3, -1).contiguous().movedim(-1, -3) for each in pair(*shape))
    weight = (target > 0.05) & (torch.arange(shape[-1]) >= 7)
    return [each.to(device) for each in (output, target, weight)[: 2 + is_masked]]


def on_cpu(result):
    return {key: value.cpu() for key, value in result.items()}


def first_step(case, device):
    return on_cpu(step(seeded_loss(**CASES[case][0]), *batch_of(case, device)))


def assert_alike(found, expected):
    assert_near(found['loss'], expected['loss'])
    # A few activations change their sign with the rounding. The pooling bug causes errors of 40% or more.
    assert_near(found['gradient'], expected['gradient'], 2e-2)
    assert_near(found['exp_avg'], expected['exp_avg'], 2e-2)
    assert found['steps'] == expected['steps']


@pytest.mark.extended
@pytest.mark.parametrize('case', CASES)
def test_value_gradient_and_update_match_the_cpu(on_gpu, case):
    assert_alike(on_gpu(first_step, case, 'cuda'), first_step(case, 'cpu'))


def step_with_autocast():
    with torch.autocast('cuda', torch.float16):
        output, target = batch_of('images', 'cuda')
        criterion = seeded_loss()
        loss = criterion(output.requires_grad_(), target)
    loss.backward()
    return on_cpu({'loss': loss.detach(), 'gradient': output.grad, **criterion.state_dict()})


def test_autocast_does_not_change_the_result(on_gpu):
    assert_alike(on_gpu(step_with_autocast), first_step('images', 'cpu'))


def continued_and_resumed():
    criterion, batch, file = seeded_loss(), batch_of('clips', 'cuda'), io.BytesIO()
    for _ in range(2):
        step(criterion, *batch)
    torch.save(criterion.state_dict(), file)
    results = [step(criterion, *batch)]
    for device in ('cuda', 'cpu'):
        resumed = seeded_loss().to(device)
        resumed.load_state_dict(torch.load(io.BytesIO(file.getvalue()), map_location='cpu'))
        results.append(step(resumed, *batch_of('clips', device)))
    return [on_cpu(each) for each in results]


def test_state_resumes_on_the_gpu_and_on_the_cpu(on_gpu):
    continued, *resumed = on_gpu(continued_and_resumed)
    assert continued['steps'] == 3
    for each in resumed:
        assert_alike(each, continued)


def pooling_gradient(device):
    x = pair()[1].to(device, memory_format=torch.channels_last).requires_grad_()
    return torch.autograd.grad(F.avg_pool2d(x, 2, 1, 1).square().sum(), x)[0].cpu()


@only_simulated
def test_simulation_has_the_pooling_bug(on_gpu):
    found, expected = on_gpu(pooling_gradient, 'cuda'), pooling_gradient('cpu')
    assert not torch.allclose(found, expected, atol=0.1)
    torch.testing.assert_close(found[..., 1:, 1:], expected[..., :-1, :-1])


def operators_and_waits(case):
    """Count both in the third call, which checks the values, and in a call after those checks have ended."""
    from tests.gpu.simulated_device import launches, waits

    criterion, (output, *others), counts = seeded_loss(**CASES[case][0]), batch_of(case, 'cuda'), []
    for call in range(4):
        if call == 3:
            criterion._monitor._calls = 100
        launches.clear(), waits.clear()
        criterion(output.detach().requires_grad_(), *others).mean().backward()
        counts.append((launches.total(), waits.total()))
    return counts[2:]


@pytest.mark.extended
@only_simulated
@pytest.mark.parametrize('case', ['images', 'masked clips'])
def test_call_waits_once_while_values_are_checked_and_never_later(on_gpu, case):
    assert [waits for _, waits in on_gpu(operators_and_waits, case)] == [1, 0]


@pytest.mark.extended
@only_simulated
@pytest.mark.parametrize(
    ('case', 'limit'), [('images', 480), ('masked images', 1050), ('backbone', 400), ('masked backbone', 830)]
)
def test_call_dispatches_few_operators(on_gpu, case, limit):
    assert on_gpu(operators_and_waits, case)[1][0] <= limit


def test_check_script_passes(on_gpu):
    assert on_gpu(check_gpu.check, 'cuda')


@pytest.mark.parametrize('wrong', [1.4, float('nan')])
def test_check_script_detects_a_wrong_gradient(monkeypatch, wrong):
    monkeypatch.setattr(torch.backends.cudnn, 'allow_tf32', True)
    assert not check_gpu.check('cuda', {'case': lambda device: torch.tensor([1.0, 1 if device == 'cpu' else wrong])})


@pytest.mark.slow
def test_check_script_trains_both_networks():
    of_g, of_t = check_gpu.train_briefly('cpu')
    assert min(of_g.norm(), of_t.norm()) > 0
