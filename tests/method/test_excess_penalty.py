"""The penalty on excess detail, against NumPy and against signals with a known spectrum."""

import itertools
from dataclasses import replace

import numpy as np
import pytest
import torch

from dlvr_plugin.method.recipes.builtin import BACKBONE
from dlvr_plugin.method.recipes.extra_terms import excess_penalty, grid_penalty
from tests.method.calls import assert_near, pair, seeded_loss, step


def noise(deviation, seed, size=(128, 128)):
    return 0.5 + deviation * torch.randn(1, 1, 3, *size, generator=torch.Generator().manual_seed(seed))


def amplitude(frame, center):
    window = np.outer(*(np.hanning(2 * side + 1)[1::2] for side in frame.shape))
    power = np.abs(np.fft.fft2((frame - np.average(frame, weights=window**2)) * window)) ** 2 / (window**2).sum()
    shares = [
        np.interp(np.fft.fftfreq(side), [at - 1 / 16, at, at + 1 / 16], [0, 1, 0], period=1)
        for side, at in zip(frame.shape, center, strict=True)
    ]
    return np.sqrt(np.average(power, weights=np.outer(*shares)) + 1e-6)


@pytest.mark.parametrize('size', [(17, 17), (32, 45)])
def test_value_matches_numpy(size):
    output, target = (noise(0.1, seed, size)[:, :, :1].double() for seed in (0, 1))
    centers = [each for each in itertools.product(np.fft.fftfreq(16), repeat=2) if np.abs(each).max() >= 0.25]
    excess = [amplitude(output.squeeze().numpy(), at) - amplitude(target.squeeze().numpy(), at) for at in centers]
    assert excess_penalty(output, target).item() == pytest.approx(np.maximum(excess, 0).sum() / 256)


def test_only_too_much_fine_detail_is_penalized():
    target = noise(0.05, 0)
    assert excess_penalty(noise(0.15, 1), target).item() == pytest.approx(0.1 * (1 - 49 / 256), rel=0.05)
    assert excess_penalty(noise(0.05, 1), target) < 0.003  # the same texture in other places
    assert excess_penalty(noise(0.02, 1), target) == 0
    assert excess_penalty(target + 0.2 + 0.2 * torch.arange(128).mul(0.5).sin(), target) < 1e-5


def test_checkerboard_of_changing_sign_is_penalized_although_it_is_no_grid():
    rows, target = torch.arange(128.0), torch.full((1, 1, 3, 128, 128), 0.5)
    output = target + 0.05 * (-1) ** (rows[:, None] + rows) * (rows * torch.pi / 16).sin()
    assert grid_penalty(output, target) < 1e-6
    assert excess_penalty(output, target) > 0.003


def test_masked_pixels_and_samples_do_not_count():
    output, target = (torch.cat([noise(deviation, seed) for seed in (0, 1)]) for deviation in (0.15, 0.05))
    weight, expected = torch.ones_like(target), excess_penalty(output, target)
    torch.testing.assert_close(excess_penalty(output, target, 7 * weight), expected)
    weight[1] = 0
    torch.testing.assert_close(excess_penalty(output, target, weight).mean(), expected[0])
    weight[..., :64] = 0
    loss = excess_penalty(output.requires_grad_(), target, weight).mean()
    (gradient,) = torch.autograd.grad(loss, output)
    assert loss.item() == pytest.approx(expected[0].item(), rel=0.05)
    assert gradient.isfinite().all()
    assert not gradient[weight == 0].any()
    assert not excess_penalty(output, target, 0 * weight).any()


def test_flat_frames_have_a_finite_gradient():
    output = torch.zeros(1, 1, 3, 20, 20, requires_grad=True)
    assert not torch.autograd.grad(excess_penalty(output, output.detach()).sum(), output)[0].any()


@pytest.mark.parametrize('recipe', ['antialiased', 'backbone', 'texture', 'pointwise'])
@pytest.mark.parametrize('reduction', ['mean', 'none'])
def test_excess_weight_adds_the_penalty(recipe, reduction):
    target, output = (each.detach() for each in pair())
    without, found = (
        step(seeded_loss(recipe=recipe, reduction=reduction, excess_weight=weight), output, target) for weight in (0, 9)
    )
    expected = 9 * excess_penalty(output.requires_grad_()[:, None], target[:, None]).mean()
    assert_near(found['loss'] - without['loss'], expected)
    assert_near(found['gradient'] - without['gradient'], torch.autograd.grad(expected, output)[0])


def test_recipe_without_the_term_rejects_its_weight():
    with pytest.raises(ValueError, match='excess_weight=20 has no effect in the plain recipe'):
        seeded_loss(recipe=replace(BACKBONE, name='plain', terms={}), excess_weight=20)
