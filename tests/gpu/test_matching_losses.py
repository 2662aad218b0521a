"""The paper's losses on a GPU, compared with the CPU."""

import pytest
import torch

from dlvr_plugin.losses import CombinedLoss, DiscriminativeSpaceLoss, HuberLoss
from tests.gpu.conftest import IS_REAL
from tests.method.calls import assert_near


def two_steps(train_t, device):
    """Return the second step's gradient, and how often it made the CPU wait for a simulated GPU."""
    torch.manual_seed(0)
    criterion = CombinedLoss(losses=[HuberLoss(), DiscriminativeSpaceLoss(train_t=train_t)]).to(device)
    output, gt = torch.rand(2, 3, 48, 48).to(device).requires_grad_(), torch.rand(2, 3, 3, 48, 48).to(device)
    criterion(output, gt).backward()
    if device == 'cpu' or IS_REAL:
        return torch.autograd.grad(criterion(output, gt), output)[0].cpu(), 0
    from tests.gpu.simulated_device import waits

    waits.clear()
    gradient, count = torch.autograd.grad(criterion(output, gt), output)[0], waits.total()
    return gradient.cpu(), count


@pytest.mark.extended
@pytest.mark.parametrize('train_t', [False, True])
def test_step_matches_the_cpu_and_never_waits(on_gpu, train_t):
    gradient, waits = on_gpu(two_steps, train_t, 'cuda')
    assert_near(gradient, two_steps(train_t, 'cpu')[0], 2e-2)
    assert waits == 0
