"""A mask selects data for ``LearnedPerceptualLoss``, and does not change the strength of the loss."""

import pytest
import torch
import torch.nn.functional as F

from dlvr_plugin.method.frames.masks import fill_holes, masked_batch_norm
from tests.method.calls import assert_near, blurred_pair, seeded_loss, step

pytestmark = pytest.mark.filterwarnings('error:LearnedPerceptualLoss')
recipes = pytest.mark.parametrize('recipe', ['antialiased', 'backbone', 'texture', 'pointwise'])
ONLY_MATCHING = {name: {'fidelity_weight': 0, 'grid_weight': 0} for name in ('backbone', 'texture')}
ONLY_MATCHING['antialiased'] = {**ONLY_MATCHING['backbone'], 'alias_weight': 0}
ONLY_MATCHING['pointwise'] = {'grid_weight': 0}


def padded(batch, *padding):
    """Surround a batch with NaN, and append its mask."""
    return [*(F.pad(each, padding, value=torch.nan) for each in batch), F.pad(torch.ones_like(batch[0]), padding)]


def assert_same_step(found, expected, region, tolerance=2e-3):
    assert_near(found['loss'], expected['loss'], tolerance)
    assert_near(found['gradient'][region], expected['gradient'], 5 * tolerance)
    assert_near(found['exp_avg'], expected['exp_avg'], 5 * tolerance)  # a tenth of T's gradient


@pytest.mark.extended
@recipes
@pytest.mark.parametrize('reduction', ['mean', 'none'])
@pytest.mark.parametrize('shape', [(2, 3, 48, 52), (1, 3, 3, 40, 40)])
def test_sample_with_weight_0_equals_leaving_it_out(recipe, shape, reduction):
    batch, options = blurred_pair(*shape), {'recipe': recipe, 'reduction': reduction}
    found = step(seeded_loss(**options), *padded(batch, *(0, 0) * (len(shape) - 1), 1, 4))
    assert_same_step(found, step(seeded_loss(**options), *batch), slice(1, -4))


@pytest.mark.extended
@recipes
@pytest.mark.parametrize('steps', [0, 1, 2])  # with different offsets and flips
@pytest.mark.parametrize('border', [(0, 31, 0, 0), (5, 9, 1, 2), (32, 32, 33, 31)])
def test_matching_with_a_masked_border_equals_the_crop(recipe, border, steps):
    batch, losses = blurred_pair(2, 3, 45, 50), [seeded_loss(recipe=recipe, **ONLY_MATCHING[recipe]) for _ in range(2)]
    for each in losses:
        each.steps.fill_(steps)
    region = (..., slice(border[2], border[2] + 45), slice(border[0], border[0] + 50))
    assert_same_step(step(losses[0], *padded(batch, *border)), step(losses[1], *batch), region)


@recipes
@pytest.mark.parametrize('side', [17, 24, 32])
def test_region_that_is_too_small_for_the_full_shift_equals_the_crop(recipe, side):
    batch, options = blurred_pair(2, 3, side, side), {'recipe': recipe, **ONLY_MATCHING[recipe]}
    found = step(seeded_loss(**options), *padded(batch, 9, 20, 9, 30))
    assert_same_step(found, step(seeded_loss(**options), *batch), (..., slice(9, 9 + side), slice(9, 9 + side)))


@recipes
def test_masked_border_equals_the_crop_without_gradients(recipe):
    batch, criterion = blurred_pair(2, 3, 45, 50), seeded_loss(recipe=recipe, **ONLY_MATCHING[recipe])
    with torch.no_grad():
        assert_near(criterion(*padded(batch, 3, 20, 7, 0)), criterion(*batch))


@recipes
def test_masked_frames_equal_a_shorter_clip(recipe):
    batch, options = blurred_pair(1, 3, 3, 40, 40), {'recipe': recipe, 'relation_weight': 100}
    found = step(seeded_loss(**options), *padded(batch, 0, 0, 0, 0, 0, 0, 0, 3))
    expected = step(seeded_loss(**options), *batch)
    assert_near(found['loss'], expected['loss'])
    assert_near(found['gradient'][:, :3], expected['gradient'], 1e-2)


def test_loss_network_learns_from_a_single_unmasked_frame():
    found = step(seeded_loss(), *padded(blurred_pair(1, 1, 3, 40, 40), 0, 0, 0, 0, 0, 0, 1, 1))
    assert found['steps'] == 1


def strength(result):
    return result['loss'].item(), result['gradient'].abs().sum().item(), result['exp_avg'].norm().item()


@recipes
@pytest.mark.parametrize('size', [(20, 24), (32, 32), (61, 67)])
def test_whole_loss_with_a_masked_border_is_as_strong_as_on_the_crop(recipe, size):
    batch = blurred_pair(4, 3, *size)
    found, expected = (
        step(seeded_loss(recipe=recipe), *padded(batch, 13, 30, 22, 7)),
        step(seeded_loss(recipe=recipe), *batch),
    )
    tolerance = 0.15 if recipe == 'antialiased' else 0.1  # the grid penalty's windows do not start at the mask's corner
    assert strength(found)[:2] == pytest.approx(strength(expected)[:2], rel=tolerance)


@recipes
@pytest.mark.parametrize('channels', [1, 3])
@pytest.mark.parametrize('share', [0.01, 0.05])
def test_scattered_masked_pixels_hardly_change_the_matching(recipe, share, channels):
    batch, options = blurred_pair(2, 3, 64, 64), {'recipe': recipe, **ONLY_MATCHING[recipe]}
    mask = torch.rand(2, channels, 64, 64) > share
    found, expected = step(seeded_loss(**options), *batch, mask), step(seeded_loss(**options), *batch)
    assert strength(found) == pytest.approx(strength(expected), rel=0.1)


@pytest.mark.parametrize(('recipe', 'tolerance'), [('antialiased', 0.2), ('backbone', 0.2), ('texture', 0.1)])
def test_large_hole_hardly_changes_the_strength(recipe, tolerance):
    batch, mask = blurred_pair(2, 3, 128, 128), F.pad(torch.zeros(1, 1, 64, 64), (32, 32, 32, 32), value=1)
    options = {'recipe': recipe, **ONLY_MATCHING[recipe]}
    found, expected = (step(seeded_loss(**options), *batch, each) for each in (mask, None))
    assert strength(found)[:2] == pytest.approx(strength(expected)[:2], rel=tolerance)


def test_small_holes_are_interpolated_and_large_regions_are_zeroed():
    ramp, weight = torch.arange(16.0).expand(1, 1, 1, 9, 16), torch.full((1, 1, 1, 9, 16), 3.0)
    weight[..., 4, 5] = weight[..., 10:] = 0
    damaged = ramp.masked_fill(weight == 0, 99)
    output, target, filled = fill_holes(2 * damaged, damaged, weight)
    is_kept = (ramp < 10).float()
    torch.testing.assert_close((output, target, filled), (2 * ramp * is_kept, ramp * is_kept, 3 * is_kept))


def test_masked_batch_norm_equals_batch_norm_of_the_selected_values():
    torch.manual_seed(0)
    features, mask = (0.01 * torch.randn(2, 3, 4, 5, 6) + 1).double().requires_grad_(), torch.rand(2, 3, 5, 6) > 0.7
    norm = torch.nn.BatchNorm1d(4).double()
    inputs = [features, *map(torch.nn.init.normal_, norm.parameters())]
    found = masked_batch_norm(features, mask[:, :, None].double(), norm).movedim(2, -1)
    results = found[mask], norm(features.movedim(2, -1)[mask])
    torch.testing.assert_close(*((each, torch.autograd.grad(each.sin().sum(), inputs)) for each in results))
    assert not found[~mask].any()


@recipes
@pytest.mark.parametrize('is_frame', [False, True])
def test_every_pixel_of_a_thin_mask_gets_a_gradient_in_every_call(recipe, is_frame):
    batch, mask = blurred_pair(1, 3, 56, 64), torch.zeros(1, 3, 56, 64, dtype=torch.bool)
    mask[..., [0, 1, 62, 63]], criterion = True, seeded_loss(recipe=recipe, **ONLY_MATCHING[recipe])
    mask[..., [0, 55], :] |= is_frame
    for index in range(3):
        found = step(criterion, *batch, mask)
        assert found['steps'] == index + 1
        assert torch.equal(found['gradient'] != 0, mask)
        assert 1 < strength(found)[1] < 20  # a masked L1 loss has 1


@pytest.mark.parametrize('recipe', ['antialiased', 'backbone', 'pointwise'])
@pytest.mark.parametrize('side', [1, 3, 8, 16])
def test_tiny_mask_on_a_smooth_wall_causes_no_spike(recipe, side):
    batch, mask = [0.6 + 0.02 * each for each in blurred_pair(2, 3, 48, 48)], torch.zeros(1, 1, 48, 48)
    mask[..., 20 : 20 + side, 20 : 20 + side] = 1
    found, whole = (step(seeded_loss(recipe=recipe, **ONLY_MATCHING[recipe]), *batch, each) for each in (mask, None))
    assert 0 < strength(found)[1] < 2 * strength(whole)[1]
