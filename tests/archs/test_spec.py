"""Tests that check each spec by running a tiny version of its architecture."""

import pytest
import torch
from basicsr.archs import build_network
from basicsr.utils.registry import ARCH_REGISTRY
from torch import nn

from dlvr_plugin.archs.basicsr_specs import _SPECS
from dlvr_plugin.archs.spec import ArchSpec, find_arch, find_num_frame, register_spec, spec_of
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from tests.archs.network_options import NETWORKS, PLUS_PLUS


@torch.no_grad()
def run(net, spec, height, width, num_frame=None):
    frames = torch.rand(1, num_frame or spec.num_frame or spec.min_frames, 3, height, width)
    return net(frames[:, 0] if spec.takes == 'frame' else frames)


@pytest.mark.extended
@pytest.mark.filterwarnings('ignore')
@pytest.mark.parametrize(('network', 'scale', 'multiple', 'smallest'), NETWORKS, ids=lambda value: str(value)[:60])
def test_basicsr_arch_specs_match_actual_network_behavior(network, scale, multiple, smallest):
    spec = spec_of(network)
    assert spec.arch == network['type']
    assert (spec.scale, spec.multiple, spec.smallest) == (scale, multiple, smallest)
    net = build_network(network).eval()
    height, width = spec.padded(1), spec.padded(1) + multiple
    output = run(net, spec, height, width)
    clip = (spec.min_frames,) if spec.gives == 'clip' else ()
    assert output.shape == (1, *clip, 3, scale * height, scale * width)
    unsupported = []
    if multiple > 1:
        unsupported.append((height + 1, width, None))
    if smallest > 1:
        unsupported.append((smallest - multiple, width, None))
    if spec.takes == 'window':
        unsupported.append((height, width, spec.num_frame - 2))
    if spec.min_frames > 1:
        unsupported.append((height, width, spec.min_frames - 1))
    for case in unsupported:
        with pytest.raises((AssertionError, RuntimeError, IndexError)):
            run(net, spec, *case)


def test_every_basicsr_restoration_arch_has_a_spec():
    tested = {find_arch(network['type']) for network, *_ in NETWORKS}
    assert {f'{arch.__module__.rpartition(".")[2]}.{arch.__name__}' for arch in tested} == set(_SPECS)
    others = {arch.__name__ for _, arch in ARCH_REGISTRY if arch.__module__.startswith('basicsr')}
    # Discriminators, feature extractors, flow networks, and face networks with a fixed output size.
    assert others - {arch.__name__ for arch in tested} == {
        'DFDNet', 'VGGStyleDiscriminator', 'UNetDiscriminatorSN', 'HiFaceGAN', 'HiFaceGANDiscriminator', 'SpyNet',
        'StyleGAN2Generator', 'StyleGAN2Discriminator', 'VGGFeatureExtractor',
    }  # fmt: skip


def test_padding_rounds_up_to_a_supported_input_size():
    spec = spec_of({**PLUS_PLUS, 'is_low_res_input': False})
    assert [spec.padded(side) for side in (1, 255, 256, 257, 260)] == [256, 256, 256, 260, 260]


@pytest.fixture
def custom_arch():
    """Register a custom architecture for the duration of one test."""

    class OwnNet(nn.Module):
        spec = ArchSpec(
            takes='window', gives='frame', scale='factor', num_frame=lambda arguments: 2 * arguments['radius'] + 1
        )

        def __init__(self, factor: int, radius: int = 1) -> None:
            super().__init__()

    ARCH_REGISTRY.register(OwnNet)
    yield OwnNet
    ARCH_REGISTRY._obj_map.pop('OwnNet')


def test_custom_arch_spec_uses_constructor_arguments(custom_arch):
    spec = spec_of({'type': 'OwnNet', 'factor': 3, 'radius': 2})
    assert (spec.arch, spec.scale, spec.num_frame, spec.multiple) == ('OwnNet', 3, 5, 1)
    assert spec_of({'type': 'OwnNet'}).scale is None  # the option check reports the missing argument
    assert spec_of({'type': 'OwnNet', 'factor': 2.5, 'radius': 'x'}).num_frame is None
    custom_arch.spec = {'takes': 'window'}
    with pytest.raises(InvalidTypeError, match='OwnNet.spec must be an ArchSpec'):
        spec_of({'type': 'OwnNet'})


def test_arch_without_spec_falls_back_to_num_frame_argument():
    from tests.models import conftest

    assert spec_of({'type': 'TinyWindowNet'}) is None
    assert spec_of({'type': 'NoSuchNet'}) is None
    assert spec_of(None) is None
    assert spec_of({'type': 'LossNetT'}) is None
    assert find_num_frame({'type': conftest.TinyWindowNet.__name__}) == 3
    assert find_num_frame({'type': 'TinyWindowNet', 'num_frame': 5}) == 5
    assert find_num_frame({'type': 'TinyImageNet'}) is None
    assert find_num_frame({'type': 'TOFlow'}) == 7
    assert find_num_frame({'type': 'BasicVSR'}) is None


@pytest.mark.parametrize(
    ('arguments', 'message'),
    [
        ({'takes': 'frame', 'gives': 'clip'}, "gives.*got 'clip'"),
        ({'takes': 'window', 'gives': 'frame'}, "num_frame.*takes='window'"),
        ({'takes': 'frame', 'gives': 'frame', 'step': 'step'}, 'step.*is_recurrent'),
        ({'takes': 'clip', 'gives': 'clip', 'channels_last': True}, "channels_last.*takes='clip'"),
    ],
)
def test_arch_spec_with_conflicting_fields_is_rejected(arguments, message):
    with pytest.raises(InvalidValueError, match=message):
        ArchSpec(**arguments)


def test_registering_an_arch_spec_twice_raises_an_error():
    with pytest.raises(InvalidValueError, match='EDVR.*already'):
        register_spec(ArchSpec(takes='frame', gives='frame'))(ARCH_REGISTRY.get('EDVR'))
