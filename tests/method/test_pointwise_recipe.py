"""Compares the pointwise recipe, which 0.4 used, with an implementation that shares no code or constant with it."""

import pytest
import torch
import torch.nn.functional as F

from dlvr_plugin.method.recipes.learned_perceptual_loss import LearnedPerceptualLoss
from dlvr_plugin.method.trainer_support import self_training_t
from tests.method.calls import assert_near, pair, seeded_loss, state_of, step
from tests.method.references import huber

LAYER_SHAPES = [(32, 3, 1, 7, 7), (64, 32, 1, 3, 3), (128, 64, 1, 3, 3), (256, 128, 1, 3, 3)]


def state_of_0_4(steps):
    """Return a state with the keys, shapes and parameter order that 0.4 saved."""
    state = {}
    for index, shape in enumerate(LAYER_SHAPES):
        state[f'net_t.extractor.{index}.conv.weight'] = 0.05 * torch.randn(shape)
        state[f'net_t.extractor.{index}.norm.weight'] = 1 + 0.1 * torch.randn(shape[0])
        state[f'net_t.extractor.{index}.norm.bias'] = 0.1 * torch.randn(shape[0])
    for index, shape in {1: (64, 256, 3, 3, 3), 3: (1, 64, 1, 1, 1)}.items():
        state[f'net_t.classifier.{index}.weight'] = 0.05 * torch.randn(shape)
        state[f'net_t.classifier.{index}.bias'] = 0.05 * torch.randn(shape[0])
    moments = {'exp_avg': 1e-3 * torch.randn(835233), 'exp_avg_sq': 1e-5 + 1e-4 * torch.rand(835233)}
    return state | moments | {'steps': torch.tensor(steps)}


def reference(state, output, target, relation_weight=1):
    """Return the loss of each sample of clips (B, T, 3, H, W), and the state after the call."""
    weights = [value.clone().requires_grad_() for key, value in state.items() if key.startswith('net_t')]
    top, left = torch.randint(16, (2,), generator=torch.Generator().manual_seed(int(state['steps'])))
    frames, (height, width) = target.shape[1], target.shape[-2:]
    x = torch.cat((target, output), 1).transpose(1, 2)[..., top : top + height - 16, left : left + width - 16]
    loss = 0
    for index in range(4):
        kernel, gain, bias = weights[3 * index : 3 * index + 3]
        pad = kernel.shape[-1] // 2
        x = F.batch_norm(F.conv3d(x, kernel, None, (1, 2, 2), (0, pad, pad)), None, None, gain, bias, training=True)
        real, fake = x[:, :, :frames].detach(), x[:, :, frames:]
        loss = loss + 50 / 4 * huber(fake, real).flatten(1).mean(1)
        pairs = [(t, n) for t in range(frames) for n in (t - 1, t + 1) if 0 <= n < frames and frames >= 3]
        for t, n in pairs:
            relation = huber(huber(fake[:, :, t], real[:, :, n]), huber(real[:, :, t], real[:, :, n]))
            loss = loss + relation_weight * 50 / 4 * relation.flatten(1).mean(1) / len(pairs)
        x = F.leaky_relu(x, 0.1)
    means = torch.stack([(output - target)[..., i::4, j::4].mean((-2, -1)) for i in range(4) for j in range(4)], -1)
    loss = loss + 10 * (means - means.mean(-1, keepdim=True)).abs().flatten(1).mean(1)

    def logits(windows):
        hidden = F.conv3d(torch.cat([x[:, :, each] for each in windows]), *weights[12:14], (1, 2, 2), 1)
        return F.conv3d(F.leaky_relu(hidden, 0.1), *weights[14:])

    real = [[t - 1, t, t + 1] for t in range(1, frames - 1)] or [[0]]
    fake = [[t - 1, frames + t, t + 1] for t in range(1, frames - 1)] or [[1]]
    loss_t = -F.logsigmoid(logits(real)).mean() - F.logsigmoid(-logits(fake)).mean()
    gradient = torch.cat([each.flatten() for each in torch.autograd.grad(loss_t, weights, retain_graph=True)])
    steps = state['steps'] + 1
    first, second = 0.9 * state['exp_avg'] + 0.1 * gradient, 0.99 * state['exp_avg_sq'] + 0.01 * gradient**2
    change = 4e-4 * first / (1 - 0.9**steps) / ((second / (1 - 0.99**steps)).sqrt() + 1e-8)
    parts = zip(state, weights, change.split([each.numel() for each in weights]), strict=False)
    after = {key: weight.detach() - part.view_as(weight) for key, weight, part in parts}
    return loss, after | {'exp_avg': first, 'exp_avg_sq': second, 'steps': steps}


@pytest.mark.parametrize('is_fused', [True, False])
@pytest.mark.parametrize(('shape', 'steps'), [((2, 3, 52, 60), 0), ((1, 4, 3, 52, 40), 7), ((2, 3, 52, 60), 123_456)])
def test_state_of_0_4_continues_like_the_reference(shape, steps, is_fused, monkeypatch):
    if not is_fused:
        monkeypatch.setattr(self_training_t, 'has_fused_adam', lambda device: False)
    criterion, before = LearnedPerceptualLoss(), state_of_0_4(steps)
    criterion.load_state_dict(before)
    for seed in range(3):
        output, target = pair(*shape, seed=seed)
        found = step(criterion, output, target)
        loss, after = reference(before, *(each.view(shape[0], -1, *shape[-3:]) for each in (output, target)))
        assert_near(found['loss'], loss.mean(), 1e-4)
        assert_near(found['gradient'], *torch.autograd.grad(loss.mean(), output), 1e-2)
        for key in after:
            assert_near(found[key] - before[key].double(), after[key] - before[key].double(), 1e-2)
        before = {key: found[key] for key in before}


@pytest.mark.parametrize('shape', [(3, 1, 3, 52, 40), (3, 4, 3, 40, 40)])
def test_losses_per_sample_have_the_gradient_of_any_weighted_sum(shape):
    criterion, state = LearnedPerceptualLoss(reduction='none', lr=0.1), state_of_0_4(3)
    criterion.load_state_dict(state)
    criterion.relation_weight = 1000 if shape[1] > 1 else 0  # by default, the relation loss is too small to compare
    output, target = pair(*shape)
    found, (expected, _) = criterion(output, target), reference(state, output, target, relation_weight=1000)
    criterion(*pair(*shape, seed=1))  # T changes again before the backward pass
    assert type(found) is torch.Tensor
    assert_near(found, expected, 1e-4)
    for factors in torch.tensor([[1.0, 1, 1], [2, 0, 0.5]]):
        gradients = (torch.autograd.grad(each @ factors, output, retain_graph=True)[0] for each in (found, expected))
        assert_near(*gradients, 1e-2)


def test_relation_loss_matches_the_reference():
    criterion, state = LearnedPerceptualLoss(relation_weight=1000), state_of_0_4(0)
    criterion.load_state_dict(state)
    output, target = pair(1, 3, 3, 40, 40)
    assert_near(criterion(output, target), reference(state, output, target, relation_weight=1000)[0], 1e-4)


def test_shift_follows_the_step_count_across_skipped_steps_and_long_runs():
    criterion = seeded_loss(recipe='pointwise')
    for seed in range(135):
        output, target = pair(1, 3, 36, 36, seed=seed)
        criterion(output * (float('nan') if seed in (1, 50) else 1), target)
    order, state = list(state_of_0_4(0)), state_of(criterion)
    assert state['steps'] == 133
    expected, _ = reference({key: state[key] for key in order}, output[:, None], target[:, None])
    assert_near(criterion(output, target), expected, 1e-4)


@pytest.mark.parametrize('in_place', [True, False])
def test_shift_follows_a_step_count_that_is_changed_during_a_run(in_place):
    criterion, state, (output, target) = LearnedPerceptualLoss(), state_of_0_4(5000), pair()
    criterion.load_state_dict(state_of_0_4(0))
    criterion(output, target)
    if in_place:
        criterion.load_state_dict(state)
    else:  # as accelerate does; the new tensor has been modified as often as the old one
        criterion.learner.load_state_dict({key: state[key] for key in state if key != 'steps'}, strict=False)
        steps = state['steps'].clone()
        while steps._version < criterion.steps._version:
            steps.add_(0)
        criterion._buffers['steps'] = steps
    assert_near(criterion(output, target), reference(state, output[:, None], target[:, None])[0].mean(), 1e-4)
