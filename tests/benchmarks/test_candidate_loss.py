"""The terms of the candidate recipe, compared with direct implementations of their definitions."""

import itertools
from unittest.mock import patch

import numpy as np
import pytest
import torch
import torch.nn.functional as F
from basicsr.utils.registry import LOSS_REGISTRY
from scipy.ndimage import gaussian_filter

from dlvr_plugin.method.recipes.grid_penalty import grid_penalty
from tests.benchmarks.scripts import import_script
from tests.method.calls import assert_near, assert_same, pair, state_of, step

with patch.object(LOSS_REGISTRY, '_obj_map', {}):
    candidate = import_script('candidate_loss')
terms = pytest.mark.parametrize('term', [candidate.coarse_error, candidate.local_grid_penalty, candidate.alias_penalty])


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
    found, expected = (each(output, target, period) for each in (candidate.alias_penalty, direct_alias_penalty))
    assert_near(found, expected, 1e-6)
    assert_near(*(torch.autograd.grad(each, output)[0] for each in (found, expected)), 1e-6)


def test_alias_penalty_opposes_blocks_only_if_they_are_aligned():
    blocks = torch.rand(16, 1, 1, 16, 16).repeat_interleave(4, -1).repeat_interleave(4, -2)
    moved = torch.stack([each.roll(divmod(i, 4), (-2, -1)) for i, each in enumerate(blocks)])
    assert candidate.alias_penalty(blocks, 0 * blocks) > 20 * candidate.alias_penalty(moved, 0 * blocks)


def test_coarse_error_matches_scipy():
    output, target = pair(2, 1, 3, 17, 30)
    assert_near(candidate.coarse_error(output, target), blurred(output - target, 2)[..., ::2, ::2].abs().mean())


def test_local_grid_penalty_detects_a_checkerboard_whose_sign_changes():
    board = torch.tensor([[0.1, -0.1], [-0.1, 0.1]]).repeat(1, 1, 1, 64, 64)
    board[..., 64:] *= -1
    assert grid_penalty(board, 0 * board) < 1e-6
    assert 0.17 < candidate.local_grid_penalty(board, 0 * board) < 0.2  # the Laplacian doubles a checkerboard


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


@pytest.mark.parametrize('name', ['coarse', 'grid', 'alias', 'frozen'])
def test_negative_weight_is_rejected(name):
    with pytest.raises(ValueError, match=name):
        candidate.CandidateLoss(**{name: -1})


def test_candidate_resumes_exactly():
    first, second = candidate.CandidateLoss(), candidate.CandidateLoss()
    step(first, *pair())
    second.load_state_dict(state_of(first))
    assert_same(step(second, *pair(seed=1)), step(first, *pair(seed=1)))
