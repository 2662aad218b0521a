"""Channel counts, layouts, masks and reductions of ``LearnedPerceptualLoss``."""

import pytest
import torch

from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.core.shared_generator import sharing
from dlvr_plugin.method.frames.inputs import as_clips
from dlvr_plugin.method.recipes.extra_terms import grid_penalty
from tests.method.calls import assert_near, assert_same, pair, seeded_loss, state_of, step

pytestmark = pytest.mark.filterwarnings('error:LearnedPerceptualLoss')


@pytest.mark.parametrize('shape', [(2, 1, 24, 24), (2, 2, 24, 24), (2, 4, 24, 24), (1, 3, 13, 24, 24)])
def test_every_channel_reaches_the_loss_network(shape):
    found = step(seeded_loss(recipe='texture', num_channels=shape[-3], grid_weight=0), *pair(*shape))
    assert found['net_t.extractor.0.conv.weight'].shape[1] == shape[-3]
    assert (found['gradient'].abs().sum((-1, -2)) > 0).all()


def test_grayscale_equals_three_equal_channels():
    gray = pair(2, 1, 36, 36)
    expected = seeded_loss()(*(each.repeat(1, 3, 1, 1) for each in gray)) + 0
    for channels in (3, 1):
        assert_same(seeded_loss(num_channels=channels)(*gray) + 0, expected)


def test_time_dim_2_equals_the_transposed_clip():
    output, target = pair(2, 5, 4, 24, 24)
    batch = (output, target, target[:, :, :1])
    expected = step(seeded_loss(num_channels=4), *batch)
    found = step(seeded_loss(num_channels=4, time_dim=2), *(each.transpose(1, 2).contiguous() for each in batch))
    assert_near(found['loss'], expected['loss'])
    assert_near(found['gradient'].transpose(1, 2), expected['gradient'], 1e-2)
    assert seeded_loss(time_dim=2)(*pair()) == seeded_loss()(*pair())  # images have no time dimension


@pytest.mark.parametrize(
    ('options', 'shape', 'advice'),
    [
        ({}, (1, 3, 5, 24, 24), 'time_dim=2'),
        ({'time_dim': 2}, (1, 5, 3, 24, 24), 'time_dim=1'),
        ({}, (1, 4, 24, 24), 'num_channels=4'),
        ({'num_channels': 4}, (1, 1, 24, 24), 'num_channels=1'),
    ],
)
def test_error_for_a_wrong_layout_names_the_argument(options, shape, advice):
    with pytest.raises(InvalidValueError, match=advice):
        seeded_loss(**options)(*pair(*shape))


@pytest.mark.parametrize('frames', [1, 3])
def test_colors_that_would_be_read_as_frames_warn(frames):
    batch = [each * torch.tensor([1, 0.7, 0.5]).view(3, 1, 1, 1) for each in pair(2, 3, frames, 24, 24)]
    seeded_loss(time_dim=2)(*batch)
    with pytest.warns(UserWarning, match='time_dim=2'):
        seeded_loss()(*batch)


@pytest.mark.parametrize('masked', [True, False])
@pytest.mark.parametrize('shape', [(3, 3, 36, 36), (2, 3, 3, 36, 36)])
def test_mean_of_the_losses_per_sample_is_the_scalar_loss(shape, masked):
    output, target = pair(*shape)
    batch = (output, target, target.cumsum(0)) if masked else (output, target)
    assert seeded_loss(reduction='none')(*batch).shape == shape[:1]
    found, expected = step(seeded_loss(reduction='none'), *batch), step(seeded_loss(), *batch)
    for key in expected:
        assert_near(found[key].float(), expected[key].float())


@pytest.mark.parametrize('value', [1, 0.01, 255, True])
def test_constant_weight_equals_no_weight(value):
    batch = pair(1, 3, 3, 37, 42)
    found, expected = step(seeded_loss(), *batch, torch.full((1, 1, 1, 37, 42), value)), step(seeded_loss(), *batch)
    for key in expected:
        assert_near(found[key].float(), expected[key].float())


@pytest.mark.parametrize('junk', [float('nan'), float('inf'), -9999.0])
@pytest.mark.parametrize(
    ('shape', 'mask_shape'),
    [((2, 3, 36, 36), (2, 1, 36, 36)), ((2, 3, 36, 36),) * 2, ((1, 3, 1, 36, 36), (1, 3, 1, 36, 36))],
)
def test_masked_pixels_affect_nothing_and_get_no_gradient(shape, mask_shape, junk):
    (output, target), weight = pair(*shape), (torch.rand(mask_shape) - 0.3).clamp_min(0)
    is_masked = (weight == 0).expand(shape)
    expected = step(seeded_loss(), output, target, weight)
    found = step(seeded_loss(), output.masked_fill(is_masked, junk), target.masked_fill(is_masked, junk), weight)
    assert_same(found, expected)
    assert found['steps'] == 1
    assert (found['gradient'][is_masked] == 0).all()
    assert (found['gradient'][~is_masked] != 0).all()


def test_fully_masked_batch_gives_zero_and_does_not_train():
    criterion, (output, target) = seeded_loss(), pair()
    criterion(output, target)
    expected = {'loss': torch.tensor(0.0), 'gradient': torch.zeros_like(output), **state_of(criterion)}
    assert_same(step(criterion, output, target * float('nan'), torch.zeros(2, 1, 36, 36)), expected)


@pytest.mark.parametrize(('options', 'tolerance'), [({'alias_weight': 0}, 1e-3), ({}, 0.03)])
def test_sample_weights_give_the_weighted_mean(options, tolerance):
    """The alias penalty is a statistic of the whole batch, so the weights also change its value."""
    batch, weight = pair(3, 3, 36, 36), torch.tensor([1.0, 2, 5])
    found = seeded_loss(reduction='none', **options)(*batch, weight.view(3, 1, 1, 1))
    assert_near(found, seeded_loss(reduction='none', **options)(*batch) * weight / weight.mean(), tolerance)


@pytest.mark.parametrize(
    ('recipe', 'tolerance'), [('pointwise', 0.1), ('texture', 0.15), ('backbone', 0.15), ('antialiased', 0.15)]
)
def test_gradient_follows_the_weight_of_a_region(recipe, tolerance):
    weight = torch.ones(1, 1, 1, 160)
    weight[..., 80:] = 4
    batch = pair(1, 3, 48, 160)
    found, plain = (
        step(seeded_loss(recipe=recipe, grid_weight=0), *batch, each)['gradient'] for each in (weight, None)
    )
    left, right = (found[..., part].norm() / plain[..., part].norm() for part in (slice(16, 56), slice(104, 144)))
    assert (left.item(), right.item()) == pytest.approx((0.4, 1.6), abs=tolerance)  # batch norm couples them


def test_mask_and_frames_are_cropped_at_the_same_offset():
    (output, target), criterion = pair(), seeded_loss(recipe='pointwise', grid_weight=0)
    top, left = torch.randint(16, (2,), generator=torch.Generator().manual_seed(5))
    batch = (output, target, target[:, :1] ** 4)
    with sharing(torch.Generator().manual_seed(5)):
        found = criterion(*batch)
    cropped = (each[..., top : top + 20, left : left + 20] for each in batch)
    assert_near(found, seeded_loss(recipe='pointwise', grid_weight=0, random_shift=0)(*cropped), 1e-5)


def test_mask_and_frames_are_flipped_together():
    (output, target), options = pair(), {'grid_weight': 0, 'fidelity_weight': 0, 'alias_weight': 0}
    top, left = torch.randint(16, (2,), generator=torch.Generator().manual_seed(0))
    assert min(top, left) >= 8
    batch = (output, target, target[:, :1] ** 4)
    cropped = [each[..., top : top + 20, left : left + 20].flip(-2, -1) for each in batch]
    found, expected = seeded_loss(**options)(*batch), seeded_loss(**options, random_shift=0)(*cropped)
    assert_near(found, expected)


def test_relation_loss_ignores_a_masked_neighbor():
    batch, weight = pair(1, 3, 3, 24, 24), torch.tensor([1.0, 0, 1]).view(1, 3, 1, 1, 1)
    assert seeded_loss(relation_weight=1000)(*batch, weight) == seeded_loss(relation_weight=0)(*batch, weight)


def test_grid_penalty_does_not_mistake_a_periodic_mask_for_a_grid():
    weight, zeros = torch.tensor([1.0, 0, 0.5, 1]).repeat(1, 1, 8, 2), torch.zeros(1, 1, 8, 8)
    assert grid_penalty(0.1 * (weight > 0), zeros, 4, weight).item() == pytest.approx(0, abs=1e-7)
    stripes = torch.tensor([0.1, 9, 0, -0.1]).repeat(1, 1, 8, 2)
    assert grid_penalty(stripes, zeros, 4, weight).item() == pytest.approx(0.2 / 2.5)


@pytest.mark.parametrize(
    ('weight', 'error'),
    [
        (torch.ones(2, 36, 36), InvalidValueError),
        (torch.ones(2, 2, 36, 36), InvalidValueError),
        (-torch.ones(2, 1, 36, 36), InvalidValueError),
        (torch.ones(2, 1, 36, 36, device='meta'), InvalidValueError),
        (0.5, InvalidTypeError),
    ],
)
def test_invalid_weight_is_rejected_by_name(weight, error):
    with pytest.raises(error, match='weight'):
        seeded_loss()(*pair(), weight=weight)


def test_grid_period_selects_the_penalized_pattern():
    _, target = pair()
    batch = (target + torch.tensor([0.03, 0, -0.03]).repeat(12), target)
    penalty = seeded_loss(recipe='backbone', grid_period=3)(*batch) - seeded_loss(recipe='backbone', grid_weight=0)(
        *batch
    )
    assert penalty.item() == pytest.approx(10 * 0.02, rel=1e-3)


def test_weights_of_all_channels_count():
    output, target = pair()
    gradient = step(seeded_loss(grid_weight=0), output, target, torch.tensor([0.0, 1, 1]).view(1, 3, 1, 1))['gradient']
    assert (gradient.abs().sum((0, 2, 3)) > 0).tolist() == [False, True, True]


def test_masked_pixels_are_filled_with_the_mean_of_their_channel():
    target = torch.tensor([[1.0, 3, float('nan')], [10, 20, 60]]).view(1, 2, 1, 3)
    clips = as_clips(torch.zeros(1, 2, 1, 3), target, target.isfinite(), time_dim=1, value_range=(0, 1))
    assert clips.target.flatten().tolist() == [1, 3, 2, 10, 20, 60]
    assert clips.output.flatten().tolist() == [0, 0, 2, 0, 0, 0]


def test_mostly_masked_data_is_not_reported_as_low_in_contrast():
    weight = torch.zeros(1, 1, 20, 20)
    weight[..., 8:10, 8:11] = 1
    criterion, (output, target) = seeded_loss(), pair(1, 1, 20, 20)
    with torch.no_grad():
        losses = [criterion(output, target, weight) for _ in range(21)]  # a warning is an error here
    assert losses[0] == losses[-1] > 0
