"""Inputs and helpers for the tests of ``LearnedPerceptualLoss``."""

import copy

import torch
import torch.nn.functional as F
from torch import nn

from dlvr_plugin.method.recipes.learned_perceptual_loss import LearnedPerceptualLoss


def pair(*shape, seed=0):
    generator = torch.Generator().manual_seed(seed)
    target = torch.rand(*shape or (2, 3, 36, 36), generator=generator)
    return (0.8 * target + 0.1 * torch.rand(target.shape, generator=generator)).requires_grad_(), target


def seeded_loss(**options):
    torch.manual_seed(0)
    return LearnedPerceptualLoss(**options)


def state_of(module):
    return copy.deepcopy(dict(module.state_dict()))


def step(criterion, output, *others):
    """Return the value and the gradient of one call, and the state after it."""
    output = output.detach().requires_grad_()
    loss = criterion(output, *others).mean()
    loss.backward()
    return {'loss': loss.detach(), 'gradient': output.grad, **state_of(criterion)}


def assert_same(found, expected):
    torch.testing.assert_close(found, expected, rtol=0, atol=0)


def assert_near(found, expected, tolerance=1e-3):
    assert (found - expected).norm() <= tolerance * expected.norm()


class Model(nn.Module):
    def __init__(self, **options):
        super().__init__()
        self.net, self.criterion = nn.Conv2d(3, 3, 1), LearnedPerceptualLoss(**options)

    def forward(self, source, target):
        return self.criterion(self.net(source), target)


def blurred_pair(*shape):
    """Return textured frames with smooth shading, after a blur and as they are."""
    generator, (*outer, _, height, width) = torch.Generator().manual_seed(0), shape
    count = torch.Size(outer).numel()
    shading = F.interpolate(torch.rand(count, 3, 4, 4, generator=generator), (height, width), mode='bilinear')
    target = 0.8 * shading + 0.15 * torch.rand(count, 1, height, width, generator=generator)
    return F.avg_pool2d(target, 3, 1, 1, count_include_pad=False).view(shape), target.view(shape)
