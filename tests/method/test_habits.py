"""Habits of training loops that must give the right result, or one clear error or warning."""

import copy
import io
import logging
import pickle
import warnings

import pytest
import torch
import torch.nn.functional as F
from torch.overrides import TorchFunctionMode
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils.checkpoint import checkpoint

from dlvr_plugin.core.errors import InvalidValueError, NotDifferentiableError
from dlvr_plugin.method.recipes.learned_perceptual_loss import LearnedPerceptualLoss
from dlvr_plugin.method.trainer_support import self_training_t
from tests.method.calls import assert_near, assert_same, pair, seeded_loss, state_of, step

pytestmark = pytest.mark.filterwarnings('error:LearnedPerceptualLoss')


def warnings_of(criterion, *batches):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter('always')
        for batch in batches:
            criterion(*batch)
    own = [each for each in caught if 'LearnedPerceptualLoss' in str(each.message)]
    assert all(each.filename == __file__ for each in own)
    return [str(each.message) for each in own]


def test_swapped_arguments_raise_before_the_loss_network_is_trained():
    criterion, (output, target) = seeded_loss(), pair()
    with pytest.raises(InvalidValueError, match='swapped'):
        criterion(target, output)
    assert criterion.steps == 0
    with torch.no_grad():
        assert criterion(target, output) > 0
    criterion(output, target.requires_grad_()).backward()
    assert target.grad is None


@pytest.mark.extended
@pytest.mark.parametrize('reduction', ['mean', 'none'])
@pytest.mark.parametrize('is_reentrant', [True, False])
@pytest.mark.parametrize(
    'body',
    [
        lambda criterion, x, y: criterion(x, y).mean(),
        lambda criterion, x, y: criterion(x.sin(), y).mean() + (x - y).square().mean(),
        lambda criterion, x, y: criterion(x.sin(), y, y[:, :1] > 0.2).mean().square(),
        lambda criterion, x, y: criterion(x, y).mean().square() + criterion(x.flip(-1), y).mean().exp(),
    ],
    ids=['loss only', 'between other operations', 'nonlinear', 'two calls'],
)
def test_activation_checkpointing_gives_the_same_gradient_and_steps(body, is_reentrant, reduction):
    def run(wrap):
        criterion, found = seeded_loss(reduction=reduction), []
        for seed in (0, 0, 1):
            output, target = pair(seed=seed)
            wrap(lambda x, y: body(criterion, x, y), output, target).backward()
            found.append(output.grad)
        return found, state_of(criterion)

    assert_same(run(lambda *args: checkpoint(*args, use_reentrant=is_reentrant)), run(lambda f, *args: f(*args)))


def test_several_checkpointed_calls_can_share_one_backward_pass():
    def run(wrap):
        criterion, pairs = seeded_loss(), [pair(seed=0), pair(seed=1), pair(1, 3, 40, 40)]
        sum(wrap(lambda x, y: criterion(x, y).square(), *each) for each in pairs).backward()
        return [output.grad for output, _ in pairs], state_of(criterion)

    assert_same(run(lambda *args: checkpoint(*args, use_reentrant=False)), run(lambda f, *args: f(*args)))


@pytest.mark.skipif(torch.__version__ < '2.4', reason='requires selective checkpointing')
@pytest.mark.filterwarnings('ignore::FutureWarning')
def test_selective_checkpointing_gives_the_same_gradient_and_steps():
    def run(wrap):
        criterion, net, (output, target) = seeded_loss(), torch.nn.Conv2d(3, 3, 1), pair()
        wrap(lambda x: criterion(net(x), target) + net(x.flip(-1)).square().mean(), output).backward()
        return output.grad, state_of(criterion)

    def contexts():
        return torch.utils.checkpoint.create_selective_checkpoint_contexts([torch.ops.aten.convolution.default])

    assert_same(run(lambda *args: checkpoint(*args, use_reentrant=False, context_fn=contexts)), run(lambda f, x: f(x)))


def test_eval_mode_warns_once_if_the_loss_network_is_random():
    (message,) = warnings_of(seeded_loss().eval(), pair(), pair())
    assert 'train()' in message
    trained, loaded = seeded_loss(), seeded_loss().eval()
    with torch.no_grad():
        loaded(*pair())
    trained(*pair())
    loaded.load_state_dict(trained.state_dict())
    assert warnings_of(trained.eval(), pair()) == warnings_of(loaded, pair()) == []


def test_eval_mode_does_not_warn_for_the_pretrained_network():
    pytest.importorskip('safetensors')
    assert warnings_of(seeded_loss(start='bundled').eval(), pair()) == []


def test_autocast_does_not_change_the_result():
    with torch.autocast('cpu', torch.bfloat16):
        found = seeded_loss()(*pair())
    assert found == seeded_loss()(*pair())


@pytest.mark.parametrize(('black', 'white'), [(0, 255), (-1, 1), (0, 1 / 16), (1000, 5000)])
def test_balance_against_l1_is_the_same_in_every_range(black, white):
    unit, scaled = pair(), [black + each * (white - black) for each in pair()]
    found, expected = step(seeded_loss(value_range=(black, white)), *scaled), step(seeded_loss(), *unit)
    assert_near(found['loss'] / F.l1_loss(*scaled), expected['loss'] / F.l1_loss(*unit))
    assert_near(found['gradient'], expected['gradient'], 1e-2)  # the gradient of L1 does not depend on the range


@pytest.mark.parametrize(
    ('offset', 'gain', 'options', 'calls'),
    [(0, 255, {}, 2), (-1, 2, {}, 2), (0, 1 / 16, {}, 1), (0, 1, {'value_range': (0, 255)}, 2), (0.5, 0.05, {}, 21)],
    ids=['0 to 255', '-1 to 1', 'dark', 'range too wide', 'low contrast'],
)
def test_data_that_does_not_fit_the_range_warns_once(offset, gain, options, calls):
    batch = [offset + gain * each for each in pair(1, 3, 20, 20)]
    (message,) = warnings_of(seeded_loss(**options), *[batch] * calls)
    assert 'value_range' in message


def test_range_that_the_warning_suggests_restores_the_balance():
    dark = [each / 16 for each in pair()]
    (message,) = warnings_of(seeded_loss(), dark)
    suggested = [float(each) for each in message.rpartition('(')[2].rstrip(').').split(',')]
    found, expected = step(seeded_loss(value_range=suggested), *dark), step(seeded_loss(), *pair())
    assert 0.8 < found['gradient'].norm() / expected['gradient'].norm() < 1.25


@pytest.mark.extended
@pytest.mark.parametrize(
    ('sample', 'value_range'),
    [
        (lambda noise: 8 * noise, (-128, 127)),
        (lambda noise: noise, (-1, 1)),
        (lambda noise: noise, (0, 1)),
        (lambda noise: noise.exp(), (0, 1)),
        (lambda noise: (noise < 3).float(), (0, 1)),
        (lambda noise: 255 * noise.sigmoid(), (0, 1)),
        (lambda noise: 1000 + noise / 10, (0, 1)),
        (lambda noise: 0.01 * noise.sigmoid() + (noise == noise.max()), (0, 1)),
    ],
    ids=['chroma', 'latents', 'latents as images', 'heavy tail', 'sparse text', '8 bits', 'offset', 'hot pixels'],
)
def test_range_that_a_warning_suggests_causes_no_warning(sample, value_range):
    def warnings_with(value_range):
        batches = [2 * [sample(torch.randn(4, 1, 17, 17))] for _ in range(24)]
        with torch.no_grad():
            return warnings_of(seeded_loss(value_range=value_range, num_channels=1), *batches)

    (message,) = warnings_with(value_range)
    assert warnings_with([float(each) for each in message.rpartition('(')[2].rstrip(').').split(',')]) == []


def test_occasional_black_dark_or_flat_batch_does_not_warn():
    batches = [[offset + gain * each for each in pair()] for offset, gain in ((0, 0), (0.6, 0.01), (0, 1), (0, 0.05))]
    assert warnings_of(seeded_loss(), *batches) == []


def test_flattened_clips_warn_once():
    flat = [each.view(-1, 3, 20, 20) for each in pair(2, 3, 3, 20, 20)]
    assert warnings_of(seeded_loss(), flat) == []  # the default recipe skips the relation loss anyway
    (message,) = warnings_of(seeded_loss(recipe='texture'), flat, flat)
    assert 'relation' in message
    assert '(2, 3, 3, 20, 20)' in message
    assert warnings_of(seeded_loss(recipe='texture', relation_weight=0), flat) == []
    one_of_several = [each[0] for each in pair(2, 3, 3, 20, 20)]
    assert warnings_of(seeded_loss(recipe='texture'), one_of_several) == []


def test_images_are_logged_once_and_warn_if_the_relation_weight_was_set(caplog, monkeypatch):
    monkeypatch.setattr(logging.getLogger('basicsr'), 'propagate', True)
    with caplog.at_level(logging.INFO, 'basicsr'):
        assert warnings_of(seeded_loss(recipe='texture'), pair(), pair()) == []
        assert len(warnings_of(seeded_loss(relation_weight=1000), pair(), pair(1, 2, 3, 20, 20))) == 1
    assert ['relation' in each.getMessage() for each in set(caplog.records)] == [True]


@pytest.mark.parametrize('reduction', ['mean', 'none'])
def test_second_derivative_raises_and_first_derivative_works(reduction):
    output, target = pair()
    loss = seeded_loss(reduction=reduction)(output, target).mean()
    (gradient,) = torch.autograd.grad(loss, output, create_graph=True)
    assert_same(gradient, step(seeded_loss(reduction=reduction), output, target)['gradient'])
    with pytest.raises(NotDifferentiableError, match='second derivative'):
        torch.autograd.grad(gradient.square().sum(), output)


class WithL1(LearnedPerceptualLoss):
    pass


class WeightedByTrainer(LearnedPerceptualLoss):
    def __init__(self, loss_weight, **options):
        super().__init__(**options)
        self.loss_weight = loss_weight


@pytest.mark.parametrize('kind', [LearnedPerceptualLoss, WithL1])
@pytest.mark.parametrize('name', ['loss_weight', 'fidelity_weight', 'grid_weight', 'relation_weight', 'lr'])
def test_changing_an_attribute_equals_passing_the_argument(name, kind):
    torch.manual_seed(0)
    criterion = kind(**{name: 0.5})
    assert getattr(criterion, name) == 0.5
    setattr(criterion, name, 2.0)
    batch = pair(1, 3, 3, 20, 20)
    assert_same(step(criterion, *batch), step(seeded_loss(**{name: 2.0}), *batch))


@pytest.mark.parametrize('value', [-1, float('nan'), float('inf')])
@pytest.mark.parametrize(
    'name', ['fidelity_weight', 'grid_weight', 'alias_weight', 'excess_weight', 'relation_weight', 'lr']
)
def test_assigning_an_invalid_weight_raises_and_keeps_the_old_value(name, value):
    criterion = LearnedPerceptualLoss(**{name: 0.5})
    with pytest.raises(ValueError, match=f'{name} must be a .*number'):
        setattr(criterion, name, value)
    assert getattr(criterion, name) == 0.5


def test_loss_weight_can_be_assigned_in_the_constructor_of_a_model():
    class Trainer:
        def __init__(self):
            self.criterion = seeded_loss()
            self.criterion.loss_weight = 0.25

    assert Trainer().criterion(*pair()) == seeded_loss()(*pair()) / 4


def test_loss_weight_scales_the_value_and_the_gradient():
    found, unit = step(seeded_loss(loss_weight=0.25), *pair()), step(seeded_loss(), *pair())
    assert_same(found, unit | {key: unit[key] / 4 for key in ('loss', 'gradient')})


@pytest.mark.filterwarnings('error::UserWarning')
@pytest.mark.parametrize('base', [WeightedByTrainer, LearnedPerceptualLoss])
@pytest.mark.parametrize(('is_applied_by_trainer', 'factor'), [(True, 1), (False, 0.5)])
def test_class_attribute_decides_who_applies_the_weight(is_applied_by_trainer, factor, base):
    kind = type('Explicit', (base,), {'trainer_applies_weight': is_applied_by_trainer})
    torch.manual_seed(0)
    criterion = kind(loss_weight=0.5)
    assert criterion.loss_weight == 0.5
    assert criterion(*pair()) == factor * seeded_loss()(*pair())


@pytest.mark.parametrize('has_gradient', [True, False])
def test_result_formats_saves_and_copies_as_a_plain_tensor(has_gradient):
    with torch.set_grad_enabled(has_gradient):
        loss, file = seeded_loss()(*pair()), io.BytesIO()
    assert f'{loss:.4f} {loss}' == f'{loss.item():.4f} {loss.item()}'
    assert repr(loss).startswith('tensor(')
    torch.save({'best': loss.cpu()}, file)
    loaded = torch.load(io.BytesIO(file.getvalue()), weights_only=torch.__version__ >= '2')['best']
    for copied in (loaded, copy.deepcopy(loss), copy.copy(loss), pickle.loads(pickle.dumps(loss))):
        assert (type(copied), copied.item()) == (torch.Tensor, loss.item())


def test_result_can_be_changed_in_place():
    output, target = pair()
    loss = seeded_loss()(output, target)
    loss *= 2
    loss.backward()
    assert_same(output.grad, 2 * step(seeded_loss(), output, target)['gradient'])


@pytest.mark.skipif(not hasattr(torch, 'compile'), reason='requires torch.compile')
def test_compiled_loss_can_be_unpacked():
    output, target = pair()
    perceptual, style = torch.compile(seeded_loss(), backend='aot_eager')(output, target)
    assert style is None
    assert_same(*torch.autograd.grad(perceptual, output), step(seeded_loss(), output, target)['gradient'])


class NoScalarReads(TorchDispatchMode):
    """Rejects the operators whose result, or the shape of whose result, the host must read."""

    def __torch_dispatch__(self, func, types, args=(), kwargs=None):
        assert not any(name in str(func) for name in ('_local_scalar', 'nonzero', 'masked_select', 'aten.index.'))
        return func(*args, **kwargs or {})


class NoListReads(TorchFunctionMode):
    def __torch_function__(self, func, types, args=(), kwargs=None):
        assert getattr(func, '__name__', '') not in ('tolist', 'numpy', 'item', '__bool__', '__int__', '__float__')
        return func(*args, **kwargs or {})


@pytest.mark.extended
@pytest.mark.skipif(torch.__version__ < '2.4', reason='requires the dispatch modes of PyTorch 2.4')
@pytest.mark.parametrize('is_fused', [True, False])
def test_training_call_reads_no_value_after_100_calls(is_fused, monkeypatch):
    criterion, small = seeded_loss(), pair(1, 3, 17, 17)
    with torch.no_grad():
        for _ in range(99):
            criterion(*small)
    criterion(*small)
    if not is_fused:
        monkeypatch.setattr(self_training_t, 'has_fused_adam', lambda device: False)
    (images, truth), clips = pair(), pair(1, 3, 3, 24, 24)
    with NoScalarReads(), NoListReads():
        for batch in ((images, truth), clips, (images, truth, truth > 0.5)):
            criterion(*batch).backward()
        before = {key: value.clone() for key, value in criterion.state_dict().items()}
        criterion(images * float('nan'), truth).backward()
    assert before['steps'] == 4
    assert_same(state_of(criterion), before)


@pytest.mark.parametrize(
    ('options', 'ignored'),
    [
        ({'relation_weight': 1.0}, 'relation_weight=1.0'),
        ({'relation_weight': 0.5}, 'relation_weight=0.5'),
        ({'relation_weight': 50, 'radius': 0}, 'relation_weight=50'),
        ({'radius': 2}, 'radius=2'),
        ({'recipe': 'texture', 'radius': 2}, '5 frames'),
        ({'recipe': 'pointwise', 'fidelity_weight': 1}, 'fidelity_weight=1'),
    ],
)
def test_argument_without_an_effect_warns_once(options, ignored):
    (message,) = warnings_of(WithL1(**options), *2 * [pair(1, 3, 3, 20, 20)])
    assert ignored in message


@pytest.mark.parametrize('options', [{}, {'relation_weight': 0}, {'radius': 0}, {'backbone': 'bundled'}])
def test_argument_that_is_applied_does_not_warn(options):
    assert warnings_of(seeded_loss(**options), pair(1, 3, 3, 20, 20)) == []


def test_bundled_backbone_warns_if_layers_or_a_state_select_another_recipe():
    with pytest.warns(UserWarning, match="ignores backbone='bundled'.*recipe='antialiased'"):
        pointwise = seeded_loss(backbone='bundled', recipe='pointwise')
    resumed = seeded_loss(backbone='bundled')
    resumed.load_state_dict(pointwise.state_dict())
    (message,) = warnings_of(resumed, pair())
    assert "backbone='bundled' in the pointwise recipe" in message
