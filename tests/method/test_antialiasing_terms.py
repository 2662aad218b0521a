"""The terms of the antialiased recipe, compared with direct implementations of their definitions."""

import itertools

import numpy as np
import pytest
import torch
import torch.nn.functional as F
from scipy.ndimage import gaussian_filter

from dlvr_plugin.method.frames.antialiasing import alias_penalty, coarse_error, local_grid_penalty
from dlvr_plugin.method.recipes.extra_terms import grid_penalty
from tests.method.calls import assert_near, pair, seeded_loss

terms = pytest.mark.parametrize('term', [coarse_error, local_grid_penalty, alias_penalty])


def blurred(frames, sigma):
    sigmas = [0] * (frames.dim() - 2) + [sigma] * 2
    return torch.from_numpy(gaussian_filter(frames.detach().numpy(), sigmas, mode='constant', truncate=3))


def direct_alias_penalty(output, target, period):
    def laplacian(x):
        return (x - sum(x.roll(shift, dim) for shift in (-1, 1) for dim in (-1, -2)) / 4)[..., 1:-1, 1:-1].mean(2)

    restored, real = laplacian(output), laplacian(target)
    gain = (blurred((restored**2 + real**2) / 2, 4) + 1e-6) ** -0.25
    a, b, variation = F.pad(restored * gain, 4 * [3]), F.pad(real * gain, 4 * [3]), 0
    for shift in itertools.product(range(-3, 4), repeat=2):
        products = a * a.roll(shift, (-2, -1)) - b * b.roll(shift, (-2, -1))
        sums = torch.stack([products[..., y::period, x::period].sum() for y, x in np.ndindex(period, period)])
        variation += (sums * period**2 / gain.numel()).var(unbiased=False)
    knee = 1.5 * (restored * gain).square().mean().item() + 1e-6
    return (variation + knee**2).sqrt() - knee


@pytest.mark.parametrize('period', [2, 3, 4])
def test_alias_penalty_and_its_gradient_match_the_definition(period):
    output, target = (each.double() for each in pair(2, 2, 3, 17, 23))
    found, expected = (each(output, target, period) for each in (alias_penalty, direct_alias_penalty))
    assert_near(found, expected, 1e-6)
    assert_near(*(torch.autograd.grad(each, output)[0] for each in (found, expected)), 1e-6)


def test_alias_penalty_opposes_blocks_only_if_they_are_aligned():
    blocks = torch.rand(16, 1, 1, 16, 16).repeat_interleave(4, -1).repeat_interleave(4, -2)
    moved = torch.stack([each.roll(divmod(i, 4), (-2, -1)) for i, each in enumerate(blocks)])
    assert alias_penalty(blocks, 0 * blocks) > 20 * alias_penalty(moved, 0 * blocks)


def test_coarse_error_matches_scipy():
    output, target = pair(2, 1, 3, 17, 30)
    error = blurred(output - target, 2)[..., ::2, ::2].abs()
    assert_near(coarse_error(output, target), torch.where(error < 0.01, 50 * error**2, error - 0.005).mean(), 1e-5)


def test_local_grid_penalty_detects_a_checkerboard_whose_sign_changes():
    board = torch.tensor([[0.1, -0.1], [-0.1, 0.1]]).repeat(1, 1, 1, 64, 64)
    board[..., 64:] *= -1
    assert grid_penalty(board, 0 * board) < 1e-6
    assert 0.17 < local_grid_penalty(board, 0 * board) < 0.2  # the Laplacian doubles a checkerboard


@terms
def test_masked_sample_equals_leaving_it_out(term):
    output, target = pair(3, 1, 3, 21, 34)
    weight = torch.tensor([2.0, 2, 0]).view(3, 1, 1, 1, 1).expand_as(target)
    found, expected = term(output, target, weight=weight).mean(), term(output[:2], target[:2]).mean()
    assert_near(found, expected)
    assert_near(*(torch.autograd.grad(each, output)[0] for each in (found, expected)))


@terms
def test_flat_perfect_output_has_no_loss_and_no_gradient(term):
    output = torch.zeros(1, 1, 3, 17, 17, requires_grad=True)
    (loss := term(output, output.detach()).mean()).backward()
    assert (loss.item(), output.grad.abs().max().item()) == pytest.approx((0, 0), abs=1e-9)


@pytest.mark.parametrize('period', [2, 3, 4, 17])
def test_default_loss_adds_the_three_terms(period):
    clips = pair(2, 1, 3, 17, 40)
    matching = seeded_loss(fidelity_weight=0, grid_weight=0, alias_weight=0)(*clips)
    expected = 12 * coarse_error(*clips) + 10 * local_grid_penalty(*clips, period) + 4 * alias_penalty(*clips, period)
    assert_near(seeded_loss(grid_period=period)(*clips) - matching, expected.mean(), 1e-5)


@terms
@pytest.mark.parametrize('side', [0, 1, 3, 8])
def test_tiny_mask_causes_no_spike(term, side):
    (output, target), weight = pair(1, 1, 3, 32, 32), torch.zeros(1, 1, 3, 32, 32)
    weight[..., 9 : 9 + side, 9 : 9 + side] = 1
    (gradient,) = torch.autograd.grad(term(output, target, weight=weight).mean(), output)
    assert gradient.abs().sum() < 5  # a masked L1 loss has 1
    assert not gradient[weight == 0].any()


def test_period_of_1_warns_that_it_disables_the_alias_penalty():
    with pytest.warns(UserWarning, match='alias penalty with grid_period=1'):
        seeded_loss(grid_period=1, grid_weight=0, alias_weight=9)
