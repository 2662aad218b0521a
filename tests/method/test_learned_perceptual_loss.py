"""Tests that ``LearnedPerceptualLoss`` implements the method and works in any training loop."""

import copy
import subprocess
import sys

import pytest
import torch
from torch import nn

from dlvr_plugin.core import versions
from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.losses import LearnedPerceptualLoss
from tests.helpers import REPOSITORY
from tests.method.calls import pair, state_of
from tests.runs.training.runs import assert_equal


@pytest.mark.parametrize(
    'shape', [(1, 3, 17, 17), (2, 1, 20, 45), (1, 1, 3, 33, 33), (1, 2, 1, 32, 32), (1, 4, 3, 34, 17)]
)
def test_loss_is_scalar_and_backpropagates_to_every_frame(shape):
    output, target = pair(*shape)
    loss = LearnedPerceptualLoss(grid_weight=0)(output, target)
    loss.backward()
    assert loss.shape == ()
    assert type(loss + 1) is torch.Tensor
    assert (output.grad.abs().sum((-1, -2)) > 0).all()


@pytest.mark.parametrize(('recipe', 'weight'), [('texture', 1.0), ('pointwise', 1.0), ('backbone', 2.0)])
@pytest.mark.filterwarnings('ignore:.*omits the relation loss')
def test_relation_loss_applies_only_to_clips(recipe, weight):
    def loss(shape, weight):
        torch.manual_seed(0)
        return LearnedPerceptualLoss(recipe=recipe, relation_weight=weight)(*pair(*shape))

    assert loss((1, 3, 3, 32, 32), weight) > loss((1, 3, 3, 32, 32), 0.0)
    assert loss((3, 3, 32, 32), weight) == loss((3, 3, 32, 32), 0.0)


@pytest.mark.parametrize('shape', [(3, 32, 32), (1, 4, 32, 32), (1, 3, 16, 32), (0, 3, 32, 32)])
def test_error_message_includes_unsupported_input_shape(shape):
    with pytest.raises(InvalidValueError, match=str(shape)[1:-1]):
        LearnedPerceptualLoss()(torch.rand(shape), torch.rand(shape))


@pytest.mark.parametrize('has_pydantic', [True, False])
@pytest.mark.parametrize(
    'options',
    [
        {'start': 'vgg'},
        {'recipe': 0.4},
        {'recipe': 'texture', 'start': 'bundled'},
        {'backbone': None},
        {'backbone': 'resnet18', 'recipe': 'texture'},
        {'num_channels': 4, 'backbone': 'resnet18'},
        {'num_channels': 4, 'recipe': 'backbone'},
        {'fidelity_weight': -1.0},
        {'fidelity_weight': 2.0, 'recipe': 'pointwise'},
        {'layers': [5]},
        {'layers': [1.0]},
        {'layers': [4], 'recipe': 'texture'},
        {'value_range': (1, 0)},
        {'lr': -1.0},
        {'lr': '1e-4'},
        {'loss_weight': float('nan')},
        {'reduction': 'sum'},
        {'time_dim': 0},
        {'num_channels': 0},
        {'num_channels': 2.0},
        {'synchronize': 'no'},
        {'num_channels': 4, 'start': 'bundled'},
        {'grid_period': 18},
        {'value_range': ('0', '1')},
    ],
    ids=str,
)
def test_error_message_includes_invalid_argument_name(options, has_pydantic, monkeypatch):
    monkeypatch.setattr(versions, 'has_pydantic', lambda: has_pydantic)
    LearnedPerceptualLoss(loss_weight=2, layers=[1], value_range=[-1, 1.0], time_dim=2, synchronize=False)
    with pytest.raises(UserError, match=next(iter(options))):
        LearnedPerceptualLoss(**options)


@pytest.mark.filterwarnings('ignore:LearnedPerceptualLoss is in eval')
@pytest.mark.parametrize('mode', ['no_grad', 'inference_mode', 'eval'])
def test_validation_does_not_change_loss_network_or_rng_state(mode):
    criterion, (output, target) = LearnedPerceptualLoss(), pair()
    before, random_state = state_of(criterion), torch.get_rng_state()
    criterion.train(mode != 'eval')
    with getattr(torch, mode, torch.enable_grad)():
        first, second = criterion(output, target), criterion(output, target)
    assert first == second > 0
    assert first.requires_grad == (mode == 'eval')
    assert_equal(before, state_of(criterion))
    assert torch.equal(random_state, torch.get_rng_state())
    criterion.train()(output, target)
    assert criterion.state_dict()['steps'] == 1


def train(*, dtype=None, scaler=None, parts=1, wrap=lambda net: net, move=lambda module: module):
    """Return the generator's gradient of one iteration, and the state of the loss."""
    torch.manual_seed(0)
    net, criterion = move(nn.Conv2d(3, 3, 3, padding=1)), move(LearnedPerceptualLoss())
    optimizer, scaler = torch.optim.SGD(net.parameters(), 0), scaler or torch.amp.GradScaler('cpu', enabled=False)
    for seed in range(parts):
        source, target = pair(seed=seed)
        with torch.autocast('cpu', dtype, enabled=dtype is not None):
            loss = criterion(source + 0.1 * wrap(net)(source), target)
        scaler.scale(loss).backward()
    scaler.step(optimizer)
    return net.weight.grad, state_of(criterion)


@pytest.mark.extended
@pytest.mark.parametrize(
    'options',
    [
        {'dtype': torch.bfloat16},
        {'dtype': torch.float16, 'scaler': torch.amp.GradScaler('cpu', init_scale=1024)},
        {'move': lambda module: module.to('cpu', memory_format=torch.channels_last)},
        {'wrap': lambda net: torch.compile(net, backend='aot_eager')},
    ],
    ids=['bf16', 'fp16 with GradScaler', 'channels_last', 'compile'],
)
def test_amp_channels_last_and_compile_preserve_gradients(options):
    (expected, _), (found, state) = train(), train(**options)
    assert (found - expected).norm() < 0.05 * expected.norm()
    assert state['steps'] == 1
    assert state['net_t.extractor.0.conv1.weight'].dtype == torch.float32


def test_gradients_accumulate_and_loss_network_steps_once_per_call():
    (first, _), (total, state) = train(), train(parts=2)
    assert state['steps'] == 2
    assert 1.5 < total.norm() / first.norm() < 2.5


def test_multiple_calls_can_share_one_backward_pass():
    criterion, (output, target) = LearnedPerceptualLoss(), pair()
    other = copy.deepcopy(criterion)
    (together,) = torch.autograd.grad(criterion(output, target) + criterion(output, target), output)
    apart = sum(torch.autograd.grad(other(output, target), output)[0] for _ in range(2))
    torch.testing.assert_close(together, apart)


def test_loss_works_inside_compiled_function():
    criterion, (output, target) = LearnedPerceptualLoss(), pair()
    other = copy.deepcopy(criterion)
    found = torch.compile(lambda x: 2 * criterion(x * 1, target), backend='aot_eager')(output)
    torch.testing.assert_close(*(torch.autograd.grad(each, output) for each in (found, 2 * other(output, target))))
    assert_equal(state_of(criterion), state_of(other))


def test_default_device_and_half_precision_do_not_affect_loss_network():
    criterion, (output, target) = LearnedPerceptualLoss(), pair()
    expected = copy.deepcopy(criterion)(output, target)
    with torch.device('meta'):
        assert criterion.half()(output, target).item() == expected.item()


@pytest.mark.parametrize('value', [float('nan'), float('inf'), 3e38])
def test_non_finite_batch_does_not_update_loss_network(value):
    criterion, (output, target) = LearnedPerceptualLoss(), pair()
    criterion(output, target)
    before, broken = state_of(criterion), output.detach().clone()
    broken[0, :, 14:22, 14:22] = value
    assert not criterion(broken, target).isfinite()
    assert_equal(before, state_of(criterion))


@pytest.mark.slow
def test_loss_runs_with_only_torch_installed():
    absent = 'basicsr cv2 av lmdb numpy pydantic annotated_types yaml torchvision PIL spandrel lpips tqdm safetensors'
    code = (
        f'import sys; sys.modules.update(dict.fromkeys({absent.split()})); import torch\n'
        'from dlvr_plugin.losses import LearnedPerceptualLoss\n'
        "criterion = LearnedPerceptualLoss(start='random')\n"
        'criterion(torch.rand(1, 3, 32, 32, requires_grad=True), torch.rand(1, 3, 32, 32)).backward()\n'
        "print(int(criterion.state_dict()['steps']))"
    )
    done = subprocess.run([sys.executable, '-c', code], cwd=REPOSITORY, capture_output=True, text=True, timeout=100)
    assert done.stdout == '1\n', done.stderr
