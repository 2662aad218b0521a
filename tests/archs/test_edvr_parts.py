"""Tests that the two-stage EDVR with sampling-based deformable convolutions matches BasicSR's EDVR."""

import pytest
import torch

from dlvr_plugin.archs import edvr_parts
from dlvr_plugin.ops import deform_conv
from tests.archs.small_edvr import NETWORKS, SMALL, build, host_forward


@pytest.mark.extended
@torch.no_grad()
@pytest.mark.parametrize('arguments', NETWORKS.values(), ids=NETWORKS)
def test_output_matches_basicsr_edvr(arguments, monkeypatch):
    net = build(**arguments)
    windows = torch.rand(2, arguments.get('num_frame', 5), 3, 32, 48)
    result = edvr_parts.forward(net, windows)
    monkeypatch.setattr(edvr_parts, '_MAX_PIXELS', 1)
    one_by_one = edvr_parts.forward(net, windows)
    monkeypatch.setattr(deform_conv, 'SAMPLED_ON', frozenset())
    expected = host_forward(net, windows)
    torch.testing.assert_close(result, expected, rtol=0, atol=1e-5)
    torch.testing.assert_close(one_by_one, expected, rtol=0, atol=1e-5)


def train(forward):
    """Train for a few steps and return the flattened weights."""
    net = build(**SMALL)
    optimizer = torch.optim.Adam(net.parameters(), lr=1e-4)
    for _ in range(8):
        windows, truth = torch.rand(2, 5, 3, 16, 16), torch.rand(2, 3, 64, 64)
        optimizer.zero_grad()
        torch.nn.functional.l1_loss(forward(net, windows), truth).backward()
        optimizer.step()
    return torch.cat([parameter.detach().flatten() for parameter in net.parameters()])


@pytest.mark.extended
def test_weights_match_basicsr_edvr_after_short_training_run(monkeypatch):
    weights = train(edvr_parts.forward)
    monkeypatch.setattr(deform_conv, 'SAMPLED_ON', frozenset())
    assert (weights - train(host_forward)).norm() / weights.norm() < 1e-4


def test_unsupported_frame_size_is_rejected():
    with pytest.raises(AssertionError, match='multiples of 4'):
        edvr_parts.forward(build(**SMALL), torch.rand(1, 5, 3, 18, 16))
