"""Results do not depend on the frame size, the precision, the device or earlier clips."""

import pytest
import torch
from basicsr.archs import basicvsr_arch, build_network
from basicsr.models.base_model import BaseModel
from torch.testing import assert_close

from dlvr_plugin.archs import spec_of
from dlvr_plugin.ops.deform_conv import modulated_deform_conv
from dlvr_plugin.ops.flow import warp
from dlvr_plugin.tools.engine.model_files import load_generator
from tests.archs.network_options import EDVR, GENERATORS, ICON
from tests.warm_python import run_python

PLUS_PLUS = {'type': 'BasicVSRPlusPlus', 'mid_channels': 8, 'num_blocks': 1}
BASICVSR = {'type': 'BasicVSR', 'num_feat': 4, 'num_block': 1}
VIDEO_NETWORKS = [PLUS_PLUS, BASICVSR, {**BASICVSR, 'type': 'RealBasicVSR'}, ICON, EDVR]
VIDEO_NETWORKS += [GENERATORS[name] for name in ('FRNet', 'RRN', 'SteadyNet', 'STFAN', 'STRCNN', 'DBN')]
WARPS = {
    'BasicSR': lambda x, flow: basicvsr_arch.flow_warp(x, flow.permute(0, 2, 3, 1)),
    'plugin': warp,
    'sampled': lambda x, flow: modulated_deform_conv(x, flow, x.new_ones(1, 1, 1, 1), sampled=True),
    'torchvision': lambda x, flow: modulated_deform_conv(x, flow, x.new_ones(1, 1, 1, 1), sampled=False),
}


@pytest.mark.parametrize('size', [(3, 4096), (4096, 3)])
@pytest.mark.parametrize('dtype', [torch.bfloat16, torch.float16])
@pytest.mark.parametrize('name', WARPS)
def test_warp_moves_every_pixel_of_a_4k_line_equally(name, dtype, size):
    frame = torch.rand(1, 1, *size).to(dtype)
    with torch.autocast('cpu', dtype):
        warped = WARPS[name](frame, frame.new_ones(1, 2, *size))
    assert_close(warped[..., :-1, :-1].float(), frame[..., 1:, 1:].float(), atol=0.005, rtol=0)


@pytest.mark.extended
@torch.no_grad()
@pytest.mark.parametrize('network', VIDEO_NETWORKS, ids=lambda network: network['type'])
def test_black_clip_does_not_change_the_next_result(network):
    net, spec = build_network(network).eval(), spec_of(network)
    clip = torch.rand(1, spec.num_frame or spec.min_frames + 1, 3, spec.padded(16), spec.padded(16))
    expected = net(clip)
    net(torch.zeros_like(clip))
    assert torch.equal(net(clip), expected)


@torch.no_grad()
def test_basicvsrpp_restores_a_long_clip_on_a_cpu_in_bfloat16():
    net, clip = build_network({**PLUS_PLUS, 'cpu_cache_length': 1}), torch.rand(1, 2, 3, 64, 64)
    with torch.autocast('cpu', torch.bfloat16):
        rounded = net(clip)
    assert_close(rounded.float(), net(clip), atol=0.02, rtol=0)


def test_basicvsrpp_that_was_trained_without_alignment_still_loads(tmp_path):
    weights = {key: value for key, value in build_network(PLUS_PLUS).state_dict().items() if 'deform' not in key}
    torch.save({'params': weights}, path := tmp_path / 'net.pth')
    BaseModel({'num_gpu': 0, 'is_train': True, 'path': {}}).load_network(net := build_network(PLUS_PLUS), path)
    for each in (net, load_generator(path).net):
        assert not each.is_with_alignment
        assert_close(dict(each.state_dict()), weights)


@pytest.mark.parametrize('is_train', [False, True])
def test_basicvsrpp_gets_random_alignment_layers_only_for_training(tmp_path, is_train):
    net = build_network(PLUS_PLUS)
    weights = {key: value for key, value in net.state_dict().items() if 'deform' not in key}
    torch.save({'params': weights}, path := tmp_path / 'net.pth')
    BaseModel({'num_gpu': 0, 'is_train': is_train, 'path': {}}).load_network(net, path, strict=False)
    assert net.is_with_alignment == bool(net.deform_align) == is_train


def test_basicvsrpp_loads_in_a_program_without_patches(tmp_path):
    torch.save(build_network(PLUS_PLUS).state_dict(), tmp_path / 'net.pth')
    code = 'import sys; from dlvr_plugin.tools.engine.model_files import load_generator\n'
    code += 'print(len(load_generator(sys.argv[1]).net.deform_align))'
    done = run_python(['-c', code, str(tmp_path / 'net.pth')])
    assert done.stdout.strip() == '4', done.stderr
