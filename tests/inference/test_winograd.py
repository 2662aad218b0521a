"""Tests for the Winograd backend, against PyTorch's direct convolutions."""

import pytest
import torch
from basicsr.archs import build_network

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.inference import winograd
from dlvr_plugin.inference.engine import Engine, EngineOptions
from dlvr_plugin.inference.loading import LoadedGenerator
from tests.inference.test_engine import restored
from tests.restoration.videos import moving_images, tiny_generator

needs_nnpack = pytest.mark.skipif(not winograd.is_available(), reason='this PyTorch build does not include NNPACK')


def wide_generator():
    torch.manual_seed(0)
    network = {'type': 'SRVGGNetCompact', 'num_feat': 48, 'num_conv': 2}
    return LoadedGenerator(build_network(network).eval(), spec_of(network), {'network': network})


@needs_nnpack
@pytest.mark.parametrize('strip_values', [2**25, 48 * 70 * 32, 48 * 70 * 13])
def test_output_matches_direct_convolution_up_to_rounding(strip_values, monkeypatch):
    monkeypatch.setattr(winograd, '_STRIP_VALUES', strip_values)
    images = moving_images(1, (65, 70))
    direct, fast = (
        restored(Engine(wide_generator(), EngineOptions(runtime=each)), images) for each in ('torch', 'winograd')
    )
    assert 0 < (direct - fast).abs().max() < 1e-4


@needs_nnpack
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


def test_missing_nnpack_is_named_with_the_pytorch_version(monkeypatch):
    monkeypatch.setattr(winograd, 'is_available', lambda: False)
    with pytest.raises(InvalidValueError, match='NNPACK.*Linux') as caught:
        Engine(wide_generator(), EngineOptions(runtime='winograd'))
    assert torch.__version__ in str(caught.value)


@pytest.mark.parametrize(
    ('cpu', 'has_nnpack', 'expected'), [('AVX2', True, 'winograd'), ('AVX2', False, 'torch'), ('AVX512', True, 'torch')]
)
def test_wide_network_never_gets_openvino(monkeypatch, cpu, has_nnpack, expected):
    monkeypatch.setattr(torch.backends.cpu, 'get_cpu_capability', lambda: cpu)
    monkeypatch.setattr(winograd, 'is_available', lambda: has_nnpack)
    monkeypatch.setattr('dlvr_plugin.inference.openvino_backend.is_installed', lambda: True)
    assert Engine(wide_generator()).likely_fastest() == expected
