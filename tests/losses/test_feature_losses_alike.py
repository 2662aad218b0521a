"""One table of the three feature losses, frozen and learning: their inputs, their owner, their modes and resuming."""

import copy
import math
from types import SimpleNamespace

import pytest
import skimage.data
import torch
import torch.nn.functional as F
from basicsr.losses import build_loss
from basicsr.models import build_model
from basicsr.models.sr_model import SRModel
from torch import nn

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.basicsr_integration.patches import loss_states
from dlvr_plugin.core.errors import CheckpointError, InvalidTypeError, InvalidValueError
from dlvr_plugin.losses import CombinedLoss, DiscriminativeSpaceLoss, HuberLoss
from tests.basicsr_integration.stock_runs import image_options, stock_options
from tests.runs.training.runs import assert_equal, everything, finish, go_back_to, start_together

TINY = {'type': 'LossNetT', 'num_feat': [4, 4, 4, 4], 'num_feat_classifier': 4}
LOSSES = {
    'content': {'type': 'ContentMatchingLoss'},
    'relation': {'type': 'RelationMatchingLoss'},
    'sum': {'type': 'DiscriminativeSpaceLoss'},
    'learning': {'type': 'DiscriminativeSpaceLoss', 'train_t': True, 'lr': 1e-2},
    'unsynchronized': {'type': 'DiscriminativeSpaceLoss', 'train_t': True, 'lr': 1e-2, 'synchronize': False},
}


def save_t(file):
    torch.save({'params': LossNetT(num_feat=[4] * 4, num_feat_classifier=4).state_dict()}, file)


@pytest.fixture(params=LOSSES)
def section(request, tmp_path):
    save_t(tmp_path / 't.pth')
    return {**LOSSES[request.param], 'path': str(tmp_path / 't.pth'), 'network_t': TINY, 'random_shift': 0}


@pytest.fixture
def loss(section):
    return build_loss(section)


def clips():
    return torch.rand(2, 3, 3, 32, 32, requires_grad=True), torch.rand(2, 3, 3, 32, 32)


def photographs():
    """Return blurred frames and their ground truth."""
    image = torch.from_numpy(skimage.data.astronaut()).permute(2, 0, 1) / 255
    gt = torch.stack([image[:, y : y + 64, x : x + 64] for y in (60, 300) for x in (180, 260)])
    return F.interpolate(F.avg_pool2d(gt, 4), scale_factor=4, mode='bicubic'), gt


def gradient_of(loss, output, gt):
    output = output.detach().requires_grad_()
    return torch.autograd.grad(loss(output, gt), output)[0]


@pytest.mark.parametrize(('black', 'white'), [(-1, 1), (0, 255), (-2.1, 2.6)])
def test_range_that_is_far_off_is_rejected_until_it_is_corrected(loss, black, white):
    for _ in range(2):
        with pytest.raises(InvalidValueError, match=r'\[0, 1\]'):
            loss(*(black + (white - black) * each for each in clips()))
    assert loss(*(1.2 * each - 0.1 for each in clips())) > 0


def test_range_of_a_subclass_only_gets_a_warning(host_log):
    class Rescaling(DiscriminativeSpaceLoss):
        def _features(self, clip):
            return super()._features(clip / 255)

    assert Rescaling()(*(255 * each for each in clips())) > 0
    assert any('[0, 1]' in line for line in host_log)


def test_first_call_works_under_vmap():
    loss, (output, gt) = DiscriminativeSpaceLoss(random_shift=0), clips()
    values = torch.func.vmap(lambda *pair: loss(*(each[None] for each in pair)).as_subclass(torch.Tensor))(output, gt)
    torch.testing.assert_close(values.mean(), loss(output, gt).as_subclass(torch.Tensor))


def initialize(layer):
    if isinstance(layer, (nn.Conv2d, nn.Conv3d)):
        nn.init.normal_(layer.weight)


def train_everything(owner):
    optimizer = torch.optim.AdamW(owner.requires_grad_().parameters(), 1)
    output, gt = clips()
    owner['loss'].eval()(output, gt).backward()
    optimizer.step()


@pytest.mark.filterwarnings('ignore:.*eval')
@pytest.mark.parametrize(
    'change',
    [
        lambda owner: owner.apply(initialize),
        lambda owner: [initialize(each) for each in owner.modules()],
        lambda owner: [nn.init.zeros_(each) for each in (*owner.parameters(), *owner.buffers())],
        train_everything,
    ],
    ids=['apply', 'modules', 'tensors', 'optimizer'],
)
def test_owner_cannot_change_t(loss, change):
    before = copy.deepcopy(loss.net_t.state_dict())
    change(nn.ModuleDict({'net': nn.Conv2d(3, 3, 1), 'loss': loss}))
    assert_equal(dict(loss.net_t.state_dict()), dict(before))


def test_t_is_converted_saved_and_loaded_with_its_owner(loss, section, tmp_path):
    save_t(tmp_path / 't.pth')
    owner, other = nn.ModuleDict({'loss': loss}).double(), nn.ModuleDict({'loss': build_loss(section)}).double()
    other.load_state_dict(state := owner.state_dict())
    assert {each.dtype for each in other['loss'].net_t.parameters()} == {torch.float64}
    assert_equal(dict(other['loss'].net_t.state_dict()), dict(loss.net_t.state_dict()))
    missing = next(name for name in state if name.endswith('conv.weight'))
    result = other.load_state_dict({**{k: v for k, v in state.items() if k != missing}}, strict=False)
    assert (result.missing_keys, result.unexpected_keys) == ([missing], [])


@pytest.mark.filterwarnings('ignore:.*eval')
def test_calls_in_both_modes_share_one_backward_pass(loss):
    (side, gt), (main, _) = clips(), clips()
    expected = gradient_of(loss.eval(), side, gt)
    (loss.eval()(side, gt) + loss.train()(main, gt)).backward()
    assert loss.training
    assert not loss.net_t.training
    assert main.grad.any()
    torch.testing.assert_close(side.grad, expected, atol=0, rtol=1e-5)


def test_single_frames_give_the_content_loss_or_an_error(loss, section):
    output, gt = (each[:, 1] for each in clips())
    if section['type'] == 'RelationMatchingLoss':
        with pytest.raises(InvalidValueError, match='REDSRecurrentDataset'):
            loss(output, gt)
    else:
        features = (loss.net_t.extract(each[:, None]) for each in (output, gt))
        expected = sum(F.huber_loss(*pair, delta=0.01) for pair in zip(*features, strict=True)) / 4
        torch.testing.assert_close(loss.eval()(output.detach(), gt), expected)


@pytest.mark.parametrize('name', ['relation', 'sum', 'learning'])
def test_model_that_flattens_its_clips_is_named_as_the_cause(name, host_log):
    class FlatModel(SimpleNamespace):
        def step(self):
            return build_loss(LOSSES[name])(self.output.flatten(0, 1), self.gt.flatten(0, 1))

    output, gt = clips()
    try:
        FlatModel(output=output, gt=gt).step()
    except InvalidValueError as error:
        host_log.append(str(error))
    assert "FlatModel passes only 1 of the dataset's 3" in host_log[-1]
    assert 'REDSRecurrentDataset' not in host_log[-1]


def test_list_of_outputs_and_mask_are_rejected_with_the_cause(loss, section):
    output, gt = clips()
    with pytest.raises(InvalidTypeError, match='got list'):
        loss([output, output], gt)
    for args, kwargs in (((gt > 0.5,), {}), ((), {'weight': gt > 0.5})):
        with pytest.raises(InvalidTypeError, match=rf'losses\[1\].*{section["type"]}.*mask'):
            CombinedLoss(losses=[HuberLoss(), loss])(output, gt, *args, **kwargs)


def test_bundled_t_starts_at_chance_on_single_frames_and_learns():
    loss, (output, gt) = DiscriminativeSpaceLoss(train_t=True, random_shift=0), photographs()
    scores = [(loss(output, gt), loss.learning.learner.last_scores())[1] for _ in range(3)]
    assert scores[0][0] == pytest.approx(2 * math.log(2))
    assert scores[0][1] == 0.5
    assert scores[-1][0] < scores[0][0]


def train_in_loss(output, gt, tmp_path):
    loss = DiscriminativeSpaceLoss(train_t=True, network_t={'type': 'LossNetT'}, random_shift=0, lr=0)
    loss(output, gt)
    return loss.net_t


def train_in_model(output, gt, tmp_path):
    opt = image_options(tmp_path) | {'is_train': True, 'dist': False, 'network_t': {'type': 'LossNetT'}}
    opt |= {'model_type': 'DiscriminativeSpaceModel', 'host_model': 'SRModel'}
    opt['train'] |= {'optim_t': {'type': 'Adam', 'lr': 0}, 'init_t_iters': 1}
    model = build_model(opt)
    model.net_g.forward = lambda lq: output
    model.feed_data({'lq': F.avg_pool2d(gt, 4), 'gt': gt})
    model.optimize_parameters(1)
    return model.net_t


@pytest.mark.parametrize('train', [train_in_loss, train_in_model])
def test_t_can_be_frozen_after_one_update_at_the_strength_of_the_bundled_t(tmp_path, train, host_log):
    output, gt = photographs()
    torch.save({'params': (net := train(output, gt, tmp_path)).state_dict()}, tmp_path / 't.pth')
    own, frames = DiscriminativeSpaceLoss(path=str(tmp_path / 't.pth'), random_shift=0), torch.stack((gt, output), 1)
    torch.testing.assert_close(own.net_t.extract(frames), net.train().extract(frames), atol=0.05, rtol=0.05)
    bundled = DiscriminativeSpaceLoss(random_shift=0)
    assert 0.4 < gradient_of(own, output, gt).norm() / gradient_of(bundled, output, gt).norm() < 2.5
    assert not any('initial values' in line for line in host_log)


def test_t_with_initial_statistics_is_frozen_unchanged_and_reported(loss, host_log):
    (net := LossNetT(num_feat=[4] * 4)).extract(clips()[1])
    before = copy.deepcopy(net.state_dict())
    loss.net_t = net
    assert_equal(dict(loss.net_t.state_dict()), dict(before))
    assert any('initial values' in line for line in host_log) != hasattr(loss, 'learning')


class LateModel(SRModel):
    """Builds its loss when it is first used."""

    def step(self):
        self.cri_late = getattr(self, 'cri_late', None) or build_loss(self.opt['late'])
        return self.cri_late(*self.batch)


def state_of(model):
    parts = {name: [each.state_dict() for each in getattr(model, name)] for name in ('optimizers', 'schedulers')}
    return copy.deepcopy(parts | loss_states.additions_to_state(model))


def test_late_loss_is_restored_even_after_two_interruptions(section, tmp_path):
    loss_states.install()
    opt = image_options(tmp_path) | {'is_train': True, 'dist': False, 'late': section}
    first, second, third, fourth = (LateModel(copy.deepcopy(opt)) for _ in range(4))
    first.batch = third.batch = fourth.batch = clips()
    first.step()
    second.resume_training(state_of(first))
    third.resume_training(state_of(second))
    assert [third.step(), third.step()] == [first.step(), first.step()]
    if not section.get('train_t'):
        save_t(tmp_path / 't.pth')
        fourth.resume_training(state_of(second))
        with pytest.raises(CheckpointError, match='new_loss_network'):
            fourth.step()


@pytest.mark.parametrize('name', ['content', 'relation', 'sum'])
@pytest.mark.parametrize('is_of_0_12', [False, True])
def test_replaced_frozen_t_stops_a_resumed_run_unless_that_is_intended(tmp_path, name, is_of_0_12):
    def model_with(file, allow=()):
        save_t(tmp_path / file)
        loss = {**LOSSES[name], 'path': str(tmp_path / file), 'network_t': TINY}
        return build_model({**opt, 'allow': allow, 'train': {**copy.deepcopy(opt['train']), 'perceptual_opt': loss}})

    opt = image_options(tmp_path) | {'is_train': True, 'dist': False}
    state = state_of(first := model_with('t.pth'))
    if is_of_0_12:
        state['options'] = first.opt
        del state['loss_settings']['cri_perceptual']['frozen_path']
    with pytest.raises(CheckpointError, match='new_loss_network'):
        model_with('t.pth').resume_training(state)
    model_with('t.pth', allow=['new_loss_network']).resume_training(state)
    model_with('other.pth').resume_training(state)


@pytest.mark.extended
@pytest.mark.parametrize('ranks', [1, 2])
def test_resumed_run_is_exact(section, clip_root, tmp_path, ranks):
    def train(*flags):
        assert [finish(each) for each in start_together(opt, tmp_path, *flags, number=ranks)] == [0] * ranks
        return everything(tmp_path, 'tiny', 4)

    opt = stock_options(clip_root, 'EDVRModel', 'perceptual_opt')
    opt['datasets']['train']['gt_frames'] = 'all'
    opt['train']['perceptual_opt'] = section
    expected = train()
    go_back_to(tmp_path, 'tiny', 2)
    assert_equal(train('--auto_resume'), expected)
