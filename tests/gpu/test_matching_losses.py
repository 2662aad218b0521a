"""The paper's losses on a GPU, compared with the CPU."""

from contextlib import nullcontext

import pytest
import torch

from dlvr_plugin.losses import CombinedLoss, DiscriminativeSpaceLoss, HuberLoss
from dlvr_plugin.runs.training.step_graph import finding_waits
from tests.method.calls import assert_near


def two_steps(train_t, device):
    """Return the second step's gradient, and how often it made the CPU wait for the GPU."""
    torch.manual_seed(0)
    criterion = CombinedLoss(losses=[HuberLoss(), DiscriminativeSpaceLoss(train_t=train_t)]).to(device)
    output, gt = torch.rand(2, 3, 48, 48).to(device).requires_grad_(), torch.rand(2, 3, 3, 48, 48).to(device)
    criterion(output, gt).backward()
    with finding_waits() if device == 'cuda' else nullcontext([]) as waits:
        (gradient,) = torch.autograd.grad(criterion(output, gt), output)
    return gradient.cpu(), len(waits)


@pytest.mark.extended
@pytest.mark.parametrize('train_t', [False, True])
def test_step_matches_the_cpu_and_never_waits(on_gpu, train_t):
    gradient, waits = on_gpu(two_steps, train_t, 'cuda')
    assert_near(gradient, two_steps(train_t, 'cpu')[0], 2e-2)
    assert waits == 0
