"""Tests that ``LearnedPerceptualLoss`` implements the method and works in any training loop."""

import copy
import io
import subprocess
import sys
import warnings

import pytest
import torch
import torch.distributed as dist
import torch.nn.functional as F
from torch import nn

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses import LearnedPerceptualLoss
from dlvr_plugin.method.learned_perceptual_loss import MATCHING_SCALE
from tests.helpers import REPOSITORY
from tests.training.runs import assert_equal


@pytest.fixture(autouse=True)
def seeded():
    torch.manual_seed(0)


def pair(*shape, seed=0):
    generator = torch.Generator().manual_seed(seed)
    target = torch.rand(*shape or (2, 3, 36, 36), generator=generator)
    return (0.8 * target + 0.1 * torch.rand(target.shape, generator=generator)).requires_grad_(), target


def state_of(module):
    return copy.deepcopy(dict(module.state_dict()))


def test_training_step_matches_reference_implementation():
    criterion = LearnedPerceptualLoss(loss_weight=2.0, layers=[2, 4], lr=1e-3, grid_weight=0, random_shift=0)
    net_t = copy.deepcopy(criterion.learner.net_t)
    optimizer = torch.optim.Adam(net_t.parameters(), 1e-3, betas=(0.9, 0.99), fused=True)
    for seed in range(3):
        output, target = pair(seed=seed)
        joint = net_t(target[:, None], output[:, None], radius=0)
        terms = [F.huber_loss(joint.gen_features[i], joint.gt_features[i].detach(), delta=0.01) for i in (1, 3)]
        expected = 2.0 * MATCHING_SCALE * sum(terms) / 2
        (gradient,) = torch.autograd.grad(expected, output)
        joint = net_t(target[:, None], output.detach()[:, None], radius=0)
        optimizer.zero_grad()
        (-F.logsigmoid(joint.real_logits).mean() - F.logsigmoid(-joint.fake_logits).mean()).backward()
        optimizer.step()
        loss = criterion(output, target)
        loss.backward()
        torch.testing.assert_close(loss.item(), expected.item(), rtol=1e-3, atol=0)
        assert (output.grad - gradient).norm() < 0.02 * gradient.norm()
    for found, expected in zip(criterion.learner.net_t.parameters(), net_t.parameters(), strict=True):
        assert (found - expected).abs().mean() < 1e-5  # three steps move a weight by about 2e-3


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


def test_relation_loss_applies_only_to_clips():
    def loss(shape, weight):
        torch.manual_seed(0)
        return LearnedPerceptualLoss(relation_weight=weight)(*pair(*shape))

    assert loss((1, 3, 3, 32, 32), 1.0) > loss((1, 3, 3, 32, 32), 0.0)
    assert loss((3, 3, 32, 32), 1.0) == loss((3, 3, 32, 32), 0.0)


@pytest.mark.parametrize('shape', [(3, 32, 32), (1, 4, 32, 32), (1, 3, 16, 32), (0, 3, 32, 32)])
def test_error_message_includes_unsupported_input_shape(shape):
    with pytest.raises(InvalidValueError, match=str(shape)[1:-1]):
        LearnedPerceptualLoss()(torch.rand(shape), torch.rand(shape))


@pytest.mark.parametrize('options', [{'start': 'vgg'}, {'layers': [5]}, {'value_range': (1, 0)}, {'lr': -1.0}])
def test_error_message_includes_invalid_argument_name(options):
    with pytest.raises(InvalidValueError, match=next(iter(options))):
        LearnedPerceptualLoss(**options)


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
    assert state['net_t.extractor.0.conv.weight'].dtype == torch.float32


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


class Model(nn.Module):
    def __init__(self):
        super().__init__()
        self.net, self.criterion = nn.Conv2d(3, 3, 1), LearnedPerceptualLoss()

    def forward(self, source, target):
        return self.criterion(self.net(source), target)


def test_external_optimizer_does_not_update_loss_network():
    model = Model()
    assert [name for name, _ in model.named_parameters()] == ['net.weight', 'net.bias']
    model.requires_grad_(False).net.requires_grad_()
    optimizer = torch.optim.AdamW(model.parameters(), 0.1)
    loss = model(*pair())
    after_call = state_of(model.criterion)
    loss.backward()
    optimizer.step()
    assert after_call['steps'] == 1
    assert_equal(after_call, state_of(model.criterion))


def test_resuming_from_the_state_dict_is_exact():
    model, file = Model(), io.BytesIO()
    for seed in range(2):
        model(*pair(seed=seed))
    torch.save(model.state_dict(), file)
    resumed = Model()
    resumed.load_state_dict(torch.load(io.BytesIO(file.getvalue()), weights_only=True))
    for seed in range(2, 4):
        assert model(*pair(seed=seed)) == resumed(*pair(seed=seed))
    assert_equal(state_of(model), state_of(resumed))
    with pytest.raises(RuntimeError, match=r'criterion\.steps'):
        resumed.load_state_dict({key: value for key, value in model.state_dict().items() if 'steps' not in key})


@pytest.mark.parametrize('value', [float('nan'), float('inf'), 3e38])
def test_non_finite_batch_does_not_update_loss_network(value):
    criterion, (output, target) = LearnedPerceptualLoss(), pair()
    criterion(output, target)
    before, broken = state_of(criterion), output.detach().clone()
    broken[0, :, 14:22, 14:22] = value
    assert not criterion(broken, target).isfinite()
    assert_equal(before, state_of(criterion))


@pytest.mark.parametrize(('black', 'white'), [(0, 255), (-1, 1)])
def test_out_of_range_input_warns_once(black, white):
    output, target = pair()
    scaled = [black + each * (white - black) for each in (output, target)]
    criterion = LearnedPerceptualLoss().eval()
    configured = LearnedPerceptualLoss(value_range=(black, white)).eval()
    configured.load_state_dict(criterion.state_dict())
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter('always')
        assert configured(*scaled).item() == pytest.approx(criterion(output, target).item(), rel=1e-4)
        assert not caught
        criterion(*scaled), criterion(*scaled)
    assert ['value_range' in str(each.message) for each in caught] == [True]


def run_rank(rank, folder):
    torch.set_num_threads(1)
    dist.init_process_group('gloo', init_method=f'file://{folder}/store', rank=rank, world_size=2)
    torch.manual_seed(rank)
    model = nn.parallel.DistributedDataParallel(Model())
    for step in range(3):
        source, target = pair(seed=10 * step + rank)
        model(source * (float('nan') if (step, rank) == (1, 1) else 1), target).backward()
        model.zero_grad()
    torch.save(model.module.criterion.state_dict(), f'{folder}/{rank}.pth')
    dist.destroy_process_group()


@pytest.mark.slow
def test_loss_network_stays_synchronized_under_ddp(tmp_path, monkeypatch):
    """The processes have different seeds and data, and one of them gets a NaN batch."""
    monkeypatch.setenv('GLOO_SOCKET_IFNAME', 'lo')
    torch.multiprocessing.spawn(run_rank, (tmp_path,), nprocs=2)
    first, second = (torch.load(tmp_path / f'{rank}.pth', weights_only=True) for rank in range(2))
    assert first['steps'] == 2
    assert_equal(first, second)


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


def test_load_state_dict_rejects_mismatched_start_argument():
    with pytest.raises(RuntimeError, match='value of start'):
        LearnedPerceptualLoss(start='bundled').load_state_dict(LearnedPerceptualLoss().state_dict())
