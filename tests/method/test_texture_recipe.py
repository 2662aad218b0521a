"""Compares the texture recipe with an implementation that shares no code or constant with it."""

import pytest
import torch
import torch.nn.functional as F

from dlvr_plugin.losses import DiscriminativeSpaceLoss
from dlvr_plugin.method.recipes.extra_terms import fidelity_loss
from dlvr_plugin.method.recipes.learned_perceptual_loss import LearnedPerceptualLoss
from dlvr_plugin.method.recipes.texture_network import TextureNetT
from tests.method.calls import assert_near, assert_same, pair, seeded_loss, state_of, step
from tests.method.references import huber, window_means


def high_pass(x):
    def sums(values):
        return F.pad(values, (2, 2, 2, 2)).unfold(-2, 5, 1).unfold(-2, 5, 1).sum((-2, -1))

    return x - sums(x) / sums(torch.ones_like(x))


def reference(state, output, target, fidelity, relation_weight):
    """Return the loss of each sample of clips (B, T, 3, H, W), and the gradient of T's loss."""
    weights = [value.clone().requires_grad_() for key, value in state.items() if key.startswith('net_t')]
    assert [each.shape[:2] for each in weights[:10:3]] == [(24, 1), (48, 24), (64, 48), (64, 64)]
    top, left = torch.randint(16, (2,), generator=torch.Generator().manual_seed(int(state['steps'])))
    frames, (height, width) = target.shape[1], target.shape[-2:]
    x = torch.cat((target, output), 1).transpose(1, 2)[..., top : top + height - 16, left : left + width - 16]
    x = high_pass(x.flip([dim for dim, offset in ((-2, top), (-1, left)) if offset >= 8]).mean(1, keepdim=True))
    loss = 0
    for index, (stride, window) in enumerate([(1, None), (2, 8), (2, 4)]):
        kernel, gain, bias = weights[3 * index : 3 * index + 3]
        x = F.conv3d(x, kernel, None, (1, stride, stride), (0, 1, 1))
        x = F.leaky_relu(F.batch_norm(x, None, None, gain, bias, training=True), 0.1)
        if window:
            real, fake = window_means(x[:, :, :frames].detach(), window), window_means(x[:, :, frames:], window)
            loss = loss + 50 / 2 * huber(fake, real).flatten(1).mean(1)
            pairs = [(t, n) for t in range(frames) for n in (t - 1, t + 1) if 0 <= n < frames]
            for t, n in pairs:
                relation = huber(huber(fake[:, :, t], real[:, :, n]), huber(real[:, :, t], real[:, :, n]))
                loss = loss + relation_weight * 50 / 2 * relation.flatten(1).mean(1) / len(pairs)
    error = output - target
    loss = loss * high_pass(target).square().mean().sqrt() / 0.05
    loss = loss + fidelity * ((window_means(error**2, 8) + 1e-6).sqrt() - 1e-3).flatten(1).mean(1)
    means = torch.stack([error[..., i::4, j::4].mean((-2, -1)) for i in range(4) for j in range(4)], -1)
    loss = loss + 10 * (means - means.mean(-1, keepdim=True)).abs().flatten(1).mean(1)

    def logits(windows):
        hidden = F.conv3d(torch.cat([x[:, :, each] for each in windows]), *weights[9:11], (1, 2, 2), 1)
        return F.conv3d(F.leaky_relu(hidden, 0.1), *weights[11:])

    real = [[t - 1, t, t + 1] for t in range(1, frames - 1)] or [[0]]
    fake = [[t - 1, frames + t, t + 1] for t in range(1, frames - 1)] or [[1]]
    loss_t = -F.logsigmoid(logits(real)).mean() - F.logsigmoid(-logits(fake)).mean()
    return loss, torch.cat([each.flatten() for each in torch.autograd.grad(loss_t, weights, retain_graph=True)])


@pytest.mark.parametrize('reduction', ['mean', 'none'])
@pytest.mark.parametrize(
    ('shape', 'steps', 'fidelity'),
    [
        ((2, 1, 3, 48, 56), 0, 5),
        ((2, 1, 3, 48, 56), 1, 5),
        ((1, 4, 3, 48, 40), 999, 5),
        ((2, 1, 3, 40, 40), 1499, 3.25),
        ((2, 3, 3, 40, 40), 123_456, 1.5),
    ],
)
def test_loss_matches_the_reference(shape, steps, fidelity, reduction):
    relation_weight = 1000 if shape[1] > 1 else 0  # by default, the relation loss is too small to compare
    criterion = seeded_loss(recipe='texture', reduction=reduction, relation_weight=relation_weight)
    criterion.steps.fill_(steps)
    (output, target), before = pair(*shape), state_of(criterion)
    expected, gradient_of_t = reference(before, output, target, fidelity, relation_weight)
    found = criterion(output, target)
    assert_near(found, expected if reduction == 'none' else expected.mean(), 1e-5)
    assert_near(*(torch.autograd.grad(each.mean(), output)[0] for each in (found, expected)))
    assert_near(criterion.exp_avg, 0.1 * gradient_of_t, 1e-2)


@pytest.mark.parametrize(
    ('options', 'recipe'),
    [
        ({}, 'antialiased'),
        ({'num_channels': 1, 'fidelity_weight': 2}, 'antialiased'),
        ({'recipe': 'backbone', 'layers': [1]}, 'backbone'),
        ({'lr': 1e-4, 'num_channels': 4}, 'texture'),
        ({'recipe': 'texture', 'layers': [1]}, 'texture'),
        ({'layers': [1, 2]}, 'antialiased'),
        ({'start': 'bundled'}, 'pointwise'),
    ],
)
def test_arguments_select_the_recipe(options, recipe):
    assert LearnedPerceptualLoss(**options).recipe == recipe


@pytest.mark.parametrize('recipe', ['backbone', 'texture'])
def test_identical_images_give_zero_loss_and_gradient(recipe):
    for target in (pair()[1], torch.full((1, 3, 20, 20), 0.5)):
        found = step(seeded_loss(recipe=recipe), target, target)
        assert found['loss'].abs() < 1e-7
        assert found['gradient'].abs().max() < 1e-7


def test_gradient_does_not_depend_on_the_contrast():
    found = step(seeded_loss(recipe='texture'), *(0.4 + each / 4 for each in pair()))
    expected = step(seeded_loss(recipe='texture'), *pair())
    assert found['gradient'].norm() / expected['gradient'].norm() == pytest.approx(1, abs=0.05)


def test_matching_asks_for_no_color_change():
    gradient = step(seeded_loss(recipe='texture', fidelity_weight=0, grid_weight=0), *pair())['gradient']
    assert gradient.abs().sum() > 0
    assert_same(gradient, gradient[:, :1].expand_as(gradient))


def test_misplaced_texture_is_closer_than_no_texture():
    target, other = torch.rand(2, 4, 3, 64, 64)

    @torch.no_grad()
    def distance(output, **options):
        return seeded_loss(grid_weight=0, **options)(output, target)

    flat = torch.full_like(target, 0.5)
    for recipe in ('backbone', 'texture'):
        assert distance(other, recipe=recipe, fidelity_weight=0) < 0.6 * distance(
            flat, recipe=recipe, fidelity_weight=0
        )
    assert distance(other, recipe='pointwise') > 0.9 * distance(flat, recipe='pointwise')


def test_fidelity_loss_prefers_grain_to_cracks_with_the_same_l1_error():
    zeros = torch.zeros(1, 1, 1, 32, 32)
    grain, cracks = zeros + 0.05, zeros + torch.tensor([0.2, 0, 0, 0]).repeat(8)
    assert fidelity_loss(grain, zeros).item() == pytest.approx(0.049, abs=1e-4)
    assert fidelity_loss(cracks, zeros).item() == pytest.approx(0.099, abs=1e-4)


def test_fidelity_weight_warns_if_a_loaded_state_selects_the_pointwise_recipe():
    criterion = LearnedPerceptualLoss(fidelity_weight=3)
    criterion.load_state_dict(LearnedPerceptualLoss(recipe='pointwise').state_dict())
    with pytest.warns(UserWarning, match='ignores fidelity_weight=3.*pointwise recipe'):
        criterion(torch.rand(1, 3, 32, 32), torch.rand(1, 3, 32, 32))


def test_frozen_loss_matches_local_means_of_a_texture_network(tmp_path):
    net = TextureNetT().eval()
    torch.save({'params': net.state_dict()}, tmp_path / 'net_t.pth')
    criterion = DiscriminativeSpaceLoss(path=str(tmp_path / 'net_t.pth'), network_t={'type': 'TextureNetT'}, layers=[2])
    output, target = torch.rand(2, 1, 1, 3, 32, 48)
    means = [window_means(net.extract(clip)[1], 8) for clip in (output, target)]
    torch.testing.assert_close(criterion(output, target)[0], huber(*means).mean(), rtol=1e-4, atol=0)
