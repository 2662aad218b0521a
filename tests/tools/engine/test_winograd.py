"""Tests for the Winograd backend, against PyTorch's direct convolutions."""

import pytest
import torch
from basicsr.archs import build_network

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.runs.inference.loading import LoadedGenerator
from dlvr_plugin.tools.engine import winograd
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions
from tests.tools.engine.restoring import restored
from tests.tools.restoration.videos import moving_images, tiny_generator


def wide_generator():
    torch.manual_seed(0)
    network = {'type': 'SRVGGNetCompact', 'num_feat': 48, 'num_conv': 2}
    return LoadedGenerator(build_network(network).eval(), spec_of(network), {'network': network})


def test_output_matches_direct_convolution_up_to_rounding(monkeypatch):
    monkeypatch.delattr(torch, '_nnpack_spatial_convolution', raising=False)
    images = moving_images(1, (65, 70))
    direct, fast = (
        restored(Engine(wide_generator(), EngineOptions(runtime=each)), images) for each in ('torch', 'winograd')
    )
    assert 0 < (direct - fast).abs().max() < 1e-4


@pytest.mark.parametrize('size', [(1, 1), (6, 6), (7, 5), (12, 13), (13, 12), (25, 2), (35, 31)])
@pytest.mark.parametrize('band_tiles', [1, 4, 160])
def test_any_frame_size_band_size_and_batch_matches_float64(monkeypatch, size, band_tiles):
    monkeypatch.setattr(winograd, '_BAND_TILES', band_tiles)
    monkeypatch.setattr(winograd, '_MIN_PIXELS', 1)
    torch.manual_seed(0)
    layer, features = torch.nn.Conv2d(67, 33, 3, padding=1), torch.randn(2, 70, *size)[:, 3:]
    found = winograd.with_winograd(layer)(features)
    torch.testing.assert_close(found.double(), layer.double()(features.double()), atol=1e-4, rtol=0)


def test_network_can_view_the_output_of_a_convolution():
    layer, features = torch.nn.Conv2d(48, 48, 3, padding=1), torch.rand(2, 48, 64, 64)

    def net(x):
        return layer(x).view(2, -1) + layer(x).view_as(x.flatten(1))

    torch.testing.assert_close(winograd.with_winograd(net)(features), net(features), atol=1e-4, rtol=0)


@pytest.mark.parametrize(
    'options', [{'stride': 2}, {'dilation': 2}, {'padding': 0}, {'padding_mode': 'reflect'}, {'bias': False}]
)
def test_convolution_arguments_are_respected(options):
    torch.manual_seed(0)
    layer, features = torch.nn.Conv2d(48, 48, 3, **{'padding': 1, **options}), torch.rand(1, 48, 64, 64)
    with torch.no_grad():
        torch.testing.assert_close(winograd.with_winograd(layer)(features), layer(features), atol=1e-4, rtol=0)


def test_recurrent_network_is_rejected():
    with pytest.raises(InvalidValueError, match='RRN.*--engine winograd'):
        Engine(tiny_generator('RRN'), EngineOptions(runtime='winograd'))


@pytest.mark.parametrize(('cpu', 'expected'), [('AVX2', 'winograd'), ('AVX512', 'torch')])
def test_wide_network_never_gets_openvino(monkeypatch, cpu, expected):
    monkeypatch.setattr(torch.backends.cpu, 'get_cpu_capability', lambda: cpu)
    monkeypatch.setattr('dlvr_plugin.tools.engine.openvino_backend.is_installed', lambda: True)
    assert Engine(wide_generator()).likely_fastest() == expected
