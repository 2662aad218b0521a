"""``DiscriminativeSpaceLoss`` with ``train_t``, in plain PyTorch."""

import copy
import pickle

import pytest
import torch
import torch.distributed as dist
from torch import nn
from torch.utils.checkpoint import checkpoint

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.core.errors import CheckpointError, InvalidTypeError, InvalidValueError
from dlvr_plugin.losses import CombinedLoss, DiscriminativeSpaceLoss, HuberLoss
from dlvr_plugin.method import reference
from dlvr_plugin.weights.checkpoint import read_weights
from tests.forkserver import run_two_ranks

TINY = {'type': 'LossNetT', 'num_feat': [4, 4, 4, 4], 'num_feat_classifier': 4}


def tiny(**arguments):
    return DiscriminativeSpaceLoss(**{'train_t': True, 'network_t': TINY, 'lr': 1e-2, **arguments})


def batch(seed, output=(2,), gt=(2, 3), channels=3):
    generator = torch.Generator().manual_seed(seed)
    frames = [torch.rand(*leading, channels, 40, 40, generator=generator) for leading in (output, gt)]
    return frames[0].requires_grad_(), frames[1]


def gradient_of(criterion, output, gt):
    return torch.autograd.grad(criterion(output, gt), output)[0]


def assert_identical(first, second):
    torch.testing.assert_close(first, second, atol=0, rtol=0)


@pytest.mark.extended
@pytest.mark.parametrize('start', [{}, {'network_t': {'type': 'LossNetT'}}], ids=['bundled', 'untrained'])
def test_five_steps_equal_the_reference_in_float64(start):
    matching = DiscriminativeSpaceLoss(train_t=True, random_shift=0, bn_statistics='per_sequence', **start)
    criterion, net_t = CombinedLoss(losses=[HuberLoss(), matching]), reference.LossNetwork().double()
    net_t.load_state_dict(matching.net_t.state_dict())
    net_g = nn.Conv2d(3, 3, 3, padding=1).double()
    own_g = copy.deepcopy(net_g)
    of_g, of_t, own = (torch.optim.Adam(x.parameters(), 1e-5, betas=(0.9, 0.99)) for x in (net_g, net_t, own_g))
    for seed in range(5):
        lq, gt = (each.detach().double() for each in batch(seed))
        expected, expected_t = reference.alternating_step(net_g, net_t, of_g, of_t, lq, gt)
        loss = criterion(own_g(lq), gt)
        own.zero_grad()
        loss.backward()
        own.step()
        assert loss.item() == pytest.approx(expected.item(), rel=1e-10)
        assert matching.learning.learner.last_scores()[0].item() == pytest.approx(expected_t.item(), rel=1e-9)
    torch.testing.assert_close(own_g.state_dict(), net_g.state_dict(), atol=1e-12, rtol=0)
    torch.testing.assert_close(*(dict(x.named_parameters()) for x in (matching.net_t, net_t)), atol=1e-10, rtol=0)


def test_t_starts_from_the_bundled_weights_or_a_path(tmp_path):
    bundled = {name: value.float() for name, value in read_weights('bundled_t').items()}
    for arguments in ({}, {'path': 'bundled_t'}):
        found = DiscriminativeSpaceLoss(train_t=True, **arguments).net_t.state_dict()
        torch.testing.assert_close(found, bundled, atol=0, rtol=0, check_dtype=False)
    torch.save({'params': (saved := tiny().net_t.state_dict())}, tmp_path / 't.pth')
    assert_identical(tiny(path=str(tmp_path / 't.pth')).net_t.state_dict(), saved)


@pytest.mark.parametrize('statistics', ['joint', 'per_sequence'])
@pytest.mark.parametrize(
    ('output', 'gt', 'channels', 'matched'),
    [
        ((2,), (2,), 3, [0]),
        ((2,), (2,), 1, [0]),
        ((2,), (2, 5), 3, [0]),
        ((2, 2), (2, 2), 3, [0, 1]),
        ((2, 5), (2, 5), 3, [1, 2, 3]),
    ],
)
def test_frames_windows_and_clips_train_both_networks(statistics, output, gt, channels, matched):
    criterion = tiny(bn_statistics=statistics)
    before = copy.deepcopy(list(criterion.net_t.parameters()))
    gradient = gradient_of(criterion, *batch(0, output, gt, channels)).view(2, -1, channels * 40 * 40)
    assert gradient.abs().sum((0, 2)).nonzero().flatten().tolist() == matched
    assert not any(map(torch.equal, before, criterion.net_t.parameters()))
    assert not list(criterion.parameters())


def test_state_dict_and_pickle_resume_exactly():
    criterion, loaded = tiny(), tiny()
    gradient_of(criterion, *batch(0))
    loaded.load_state_dict(criterion.state_dict())
    others = loaded, copy.deepcopy(criterion), pickle.loads(pickle.dumps(criterion))
    expected = gradient_of(criterion, *batch(1))
    for each in others:
        assert_identical(gradient_of(each, *batch(1)), expected)
        assert_identical(each.state_dict(), criterion.state_dict())


def test_state_of_another_network_is_rejected_and_changes_nothing():
    criterion = tiny()
    before = copy.deepcopy(criterion.state_dict())
    with pytest.raises(RuntimeError, match='network_t'):
        criterion.load_state_dict(tiny(network_t={**TINY, 'num_feat_classifier': 2}).state_dict())
    assert_identical(criterion.state_dict(), before)


def test_validation_leaves_t_unchanged_and_equals_the_frozen_loss(tmp_path):
    criterion = tiny()
    gradient_of(criterion, *batch(0))
    before = copy.deepcopy(criterion.state_dict())
    torch.save(CombinedLoss(losses=[HuberLoss(), criterion]).state_dict(), tmp_path / 'loss.pth')
    frozen = DiscriminativeSpaceLoss(path=str(tmp_path / 'loss.pth'), network_t=TINY)
    with torch.no_grad():
        assert criterion(*batch(1)) == frozen(*batch(1))
    assert gradient_of(criterion.eval(), *batch(1)).any()
    assert_identical(criterion.state_dict(), before)


def test_t_is_read_from_a_state_under_a_key_of_a_checkpoint(tmp_path):
    torch.save({'epoch': 1, 'criterion': (criterion := tiny()).state_dict()}, tmp_path / 'run.pth')
    loaded = tiny(path=str(tmp_path / 'run.pth'), param_key='criterion')
    assert_identical(loaded.net_t.state_dict(), criterion.net_t.state_dict())


def test_file_with_two_learning_losses_is_rejected(tmp_path):
    torch.save(CombinedLoss(losses=[tiny(), tiny()]).state_dict(), tmp_path / 'loss.pth')
    with pytest.raises(CheckpointError, match='losses.0, losses.1'):
        tiny(path=str(tmp_path / 'loss.pth'))


def test_training_in_eval_mode_warns():
    with pytest.warns(UserWarning, match='eval'):
        gradient_of(tiny().eval(), *batch(0))


def test_batch_with_nan_changes_no_floating_point_tensor():
    criterion, (output, gt) = tiny(), batch(0)
    before = {name: value.clone() for name, value in criterion.state_dict().items() if 'tracked' not in name}
    assert criterion(output * torch.nan, gt).isnan()
    assert_identical({name: criterion.state_dict()[name] for name in before}, before)


def test_initial_phase_trains_only_t():
    criterion = tiny(init_t_iters=2)
    assert [bool(gradient_of(criterion, *batch(seed)).any()) for seed in range(3)] == [False, False, True]
    assert criterion.state_dict()['learning.steps'] == 3


def test_half_precision_and_checkpointing_take_the_same_step():
    criterion, (output, gt) = tiny(), batch(0)
    halved, recomputed = copy.deepcopy(criterion).half(), copy.deepcopy(criterion)
    expected = gradient_of(criterion, output, gt)
    with torch.autocast('cpu', torch.bfloat16):
        loss = halved(output, gt)
    assert_identical(torch.autograd.grad(loss, output)[0], expected)
    checkpoint(lambda *frames: recomputed(*frames).square(), output, gt, use_reentrant=False).backward()
    for each in (halved, recomputed):
        assert_identical(each.state_dict(), criterion.state_dict())


def test_frozen_and_unused_parameters_of_a_custom_t_stay_unchanged(monkeypatch):
    def build(**arguments):
        net = LossNetT(**arguments)
        net.extractor[0].requires_grad_(False)
        net.unused = nn.Parameter(torch.ones(1))
        return net

    monkeypatch.setattr('dlvr_plugin.losses.loss_network_file.LossNetT', build)
    criterion = tiny()
    before = copy.deepcopy(dict(criterion.net_t.named_parameters()))
    gradient_of(criterion, *batch(0))
    kept = [name for name, value in criterion.net_t.named_parameters() if value.equal(before[name])]
    assert kept == [name for name in before if name.startswith(('unused', 'extractor.0'))]


@pytest.mark.parametrize(
    'argument', [{'lr': 1e-4}, {'bn_statistics': 'per_sequence'}, {'init_t_iters': 5}, {'synchronize': False}]
)
def test_argument_of_a_learning_t_requires_train_t(argument):
    with pytest.raises(InvalidValueError, match=f'{next(iter(argument))} .*train_t'):
        DiscriminativeSpaceLoss(**argument)


@pytest.mark.parametrize(
    'change',
    [
        lambda loss: setattr(loss, 'net_t', LossNetT(num_feat=(4, 4), num_feat_classifier=4)),
        lambda loss: setattr(loss.net_t.extractor[0], 'norm', nn.Identity()),
        lambda loss: loss.net_t.extractor[0].requires_grad_(False),
        lambda loss: loss.net_t.extractor.append(nn.Conv3d(4, 4, 1)),
    ],
)
def test_t_that_is_changed_after_construction_learns_and_resumes(change):
    criterion, resumed = tiny(), tiny()
    for each in (criterion, resumed):
        change(each)
    before = criterion.net_t.classifier[1].weight.clone()
    gradient_of(criterion.train(), *batch(0))
    assert not before.equal(criterion.net_t.classifier[1].weight)
    assert (len(criterion.matching.layers), list(criterion.parameters())) == (len(criterion.net_t.extractor), [])
    resumed.load_state_dict(criterion.state_dict())
    assert_identical(*(gradient_of(each, *batch(1)) for each in (criterion, resumed)))


def test_t_in_channels_last_format_takes_the_same_step():
    criterion, (output, gt) = tiny(), batch(0)
    converted = copy.deepcopy(criterion)
    converted.net_t.to(memory_format=torch.channels_last_3d)
    for each in (criterion, converted):
        gradient_of(each, output.double(), gt)
    torch.testing.assert_close(converted.state_dict(), criterion.state_dict())


def test_learning_rate_can_be_changed():
    criterion = tiny()
    before, criterion.lr = copy.deepcopy(list(criterion.net_t.parameters())), 0.0
    gradient_of(criterion, *batch(0))
    assert_identical(list(criterion.net_t.parameters()), before)


def train_on_rank(rank, folder):
    dist.init_process_group('gloo', init_method=(folder / 'store').as_uri(), rank=rank, world_size=2)
    torch.manual_seed(rank)
    criterion = tiny()
    for step in range(2):
        gradient_of(criterion, *batch(2 * step + rank))
    torch.save(criterion.state_dict(), folder / f'{rank}.pth')
    dist.destroy_process_group()


@pytest.mark.slow
def test_two_ranks_train_one_t(tmp_path):
    run_two_ranks(train_on_rank, tmp_path)
    first, second = (torch.load(tmp_path / f'{rank}.pth', weights_only=True) for rank in (0, 1))
    assert_identical(first, second)
    assert first['learning.steps'] == 2


def test_assigned_t_of_a_frozen_loss_is_frozen():
    criterion, net_t = DiscriminativeSpaceLoss(random_shift=0), LossNetT()
    expected = gradient_of(criterion, *batch(0))
    net_t.load_state_dict(criterion.net_t.state_dict())
    criterion.net_t = net_t
    assert_identical(gradient_of(criterion, *batch(0)), expected)
    assert not any(each.requires_grad for each in net_t.parameters())


def test_assigned_t_learns_from_the_start_even_if_it_was_frozen():
    criterion, (_, *arguments) = tiny(init_t_iters=1), TINY.items()
    gradient_of(criterion, *batch(0))
    criterion.net_t = LossNetT(**dict(arguments)).requires_grad_(False)
    assert [bool(gradient_of(criterion, *batch(0)).any()) for _ in range(2)] == [False, True]


def test_freezing_layers_keeps_the_optimizer_state_of_the_others():
    criterion = tiny(init_t_iters=1)
    gradient_of(criterion, *batch(0))
    before, block = copy.deepcopy(criterion.state_dict()), criterion.net_t.extractor[0].requires_grad_(False)
    frozen = sum(each.numel() for each in block.parameters())
    assert_identical(criterion.state_dict()['learning.exp_avg'], before['learning.exp_avg'][frozen:])
    assert gradient_of(criterion, *batch(1)).any()


def test_freezing_all_of_t_gives_a_frozen_loss_with_a_random_shift():
    criterion = tiny(init_t_iters=2)
    gradient_of(criterion, *batch(0))
    before = copy.deepcopy(criterion.state_dict())
    criterion.net_t.requires_grad_(False)
    values = {criterion(*batch(1)).item() for _ in range(4)}
    assert len(values) > 1
    assert min(values) > 0
    assert_identical(criterion.state_dict(), before)


@pytest.mark.parametrize('train_t', [False, True])
@pytest.mark.parametrize('value', [None, 'bundled_t'])
def test_assigned_t_must_be_a_module(train_t, value):
    with pytest.raises(InvalidTypeError, match=f'net_t.*{value}.*path'):
        DiscriminativeSpaceLoss(train_t=train_t).net_t = value


@pytest.mark.parametrize('train_t', [False, True])
@pytest.mark.parametrize('value', [nn.Identity(), 'LossNetT'])
def test_network_t_must_be_a_section(train_t, value):
    with pytest.raises(InvalidTypeError, match=f'network_t.*{type(value).__name__}.*net_t'):
        DiscriminativeSpaceLoss(train_t=train_t, network_t=value)
