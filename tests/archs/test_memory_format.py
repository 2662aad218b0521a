"""Tests that GPUs do not get memory formats whose kernels have known bugs. The meta device stands in for a GPU."""

from types import SimpleNamespace

import pytest
import torch
from basicsr.archs.edvr_arch import TSAFusion

from dlvr_plugin.archs import FootageNet, SteadyNet
from dlvr_plugin.runs.training.precision import Precision


def strides_at(layer):
    """Return a list that collects the channel stride of each input of a layer."""
    strides = []
    layer.register_forward_hook(lambda _, inputs, __: strides.append(inputs[0].stride(1)))
    return strides


@pytest.mark.parametrize('device', ['cpu', 'meta'])
@pytest.mark.parametrize(('arch', 'shape'), [(FootageNet, (1, 3, 8, 8)), (SteadyNet, (1, 1, 3, 8, 8))])
def test_generators_use_channels_last_only_on_the_cpu(monkeypatch, device, arch, shape):
    monkeypatch.setattr('dlvr_plugin.archs.steadynet_arch.estimate_flow', lambda frame, _: frame.repeat(1, 2, 1, 1))
    net = arch(num_feat=4).to(device)
    strides = strides_at(net.conv_first)
    net(torch.zeros(shape, device=device))
    assert strides == [1 if device == 'cpu' else 64]


@pytest.mark.parametrize('device', ['cpu', 'meta'])
@pytest.mark.parametrize('channels', [1, 4])
def test_channels_last_training_keeps_padded_pooling_in_the_default_format_on_a_gpu(device, channels):
    fusion = TSAFusion(num_feat=4).to(device)
    Precision(SimpleNamespace(net_g=fusion, device=torch.device(device), optimizers=[]), channels_last=True)
    strides = strides_at(fusion.avg_pool)
    fusion.avg_pool(torch.zeros(2, 8, 8, channels, device=device).permute(0, 3, 1, 2))
    assert fusion.spatial_attn3.weight.stride(1) == 1
    assert strides == [1 if device == 'cpu' else 64]
