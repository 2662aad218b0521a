"""Tests that Muon updates kernels and biases the way PyTorch's Muon updates the equivalent matrices."""

import pytest
import torch

from dlvr_plugin.ops.muon import Muon


@pytest.mark.skipif(not hasattr(torch.optim, 'Muon'), reason='torch.optim.Muon requires PyTorch 2.9 or later')
@pytest.mark.parametrize(('shape', 'rows'), [((8, 4, 3, 3), 8), ((24, 4, 1, 1), 24), ((8,), 8), ((), 1)])
def test_muon_updates_match_pytorch(shape, rows):
    weight, frozen = torch.zeros(shape), torch.zeros(2)
    matrix = weight.reshape(rows, -1).clone()
    ours = Muon([weight, frozen], lr=0.1)
    theirs = torch.optim.Muon([matrix], lr=0.1, momentum=0.9, weight_decay=0, adjust_lr_fn='match_rms_adamw')
    for gradient in torch.randn(3, *shape):
        weight.grad, matrix.grad = gradient, gradient.reshape(rows, -1)
        ours.step()
        theirs.step()
    assert (weight.reshape(rows, -1) - matrix).norm() < 0.05 * matrix.norm()  # PyTorch computes in bfloat16
    assert not frozen.any()
