"""Checkpoints of EDVR's first release load as they are."""

import pytest
import torch
from basicsr.archs import build_network

from dlvr_plugin import load_network
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.weights.foreign_names import from_first_edvr
from tests.command_line import dlvr
from tests.helpers import legacy_bytes

# The layers of xinntao/EDVR at 3d9fec7 with predeblur and HR_in, each with the layer that has its role in BasicSR.
BLOCKS = {
    **{f'pre_deblur.RB_L1_{index + 1}': f'predeblur.resblock_l1.{index}' for index in range(5)},
    'pre_deblur.RB_L2_1': 'predeblur.resblock_l2_1',
    'pre_deblur.RB_L2_2': 'predeblur.resblock_l2_2',
    'pre_deblur.RB_L3_1': 'predeblur.resblock_l3',
    'feature_extraction.0': 'feature_extraction.0',
    'recon_trunk.0': 'reconstruction.0',
}
DEFORMABLE = {f'L{level}_dcnpack': f'dcn_pack.l{level}' for level in (1, 2, 3)} | {'cas_dcnpack': 'cas_dcnpack'}
ALIGNMENT = {
    **{f'L{level}_offset_conv{step}': f'offset_conv{step}.l{level}' for level in (1, 2) for step in (1, 2, 3)},
    **{f'L3_offset_conv{step}': f'offset_conv{step}.l3' for step in (1, 2)},
    **{f'L{level}_fea_conv': f'feat_conv.l{level}' for level in (1, 2)},
    **{name: name for name in ('cas_offset_conv1', 'cas_offset_conv2')},
    **DEFORMABLE,
    **{f'{old}.conv_offset_mask': f'{new}.conv_offset' for old, new in DEFORMABLE.items()},
}
FUSION = {
    'tAtt_1': 'temporal_attn2',  # embeds the neighbors
    'tAtt_2': 'temporal_attn1',
    'fea_fusion': 'feat_fusion',
    **{f'sAtt_{step}': f'spatial_attn{step}' for step in range(1, 6)},
    **{f'sAtt_L{step}': f'spatial_attn_l{step}' for step in range(1, 4)},
    **{f'sAtt_add_{step}': f'spatial_attn_add{step}' for step in (1, 2)},
}
LAYERS = {
    'pre_deblur.conv_first_1': 'predeblur.conv_first',
    'pre_deblur.conv_first_2': 'predeblur.stride_conv_hr1',
    'pre_deblur.conv_first_3': 'predeblur.stride_conv_hr2',
    **{f'pre_deblur.deblur_L{level}_conv': f'predeblur.stride_conv_l{level}' for level in (2, 3)},
    **{f'{old}.conv{step}': f'{new}.conv{step}' for old, new in BLOCKS.items() for step in (1, 2)},
    **{f'fea_L{level}_conv{step}': f'conv_l{level}_{step}' for level in (2, 3) for step in (1, 2)},
    **{f'pcd_align.{old}': f'pcd_align.{new}' for old, new in ALIGNMENT.items()},
    **{f'tsa_fusion.{old}': f'fusion.{new}' for old, new in FUSION.items()},
    **{name: name for name in ('conv_first', 'conv_1x1', 'upconv1', 'upconv2', 'conv_last')},
    'tsa_fusion': 'fusion',
    'HRconv': 'conv_hr',
}
SMALL = {'type': 'EDVR', 'num_feat': 8, 'deformable_groups': 2, 'num_extract_block': 1, 'num_reconstruct_block': 1}


def weights_of(**changes):
    """Return a network's weights with BasicSR's names and with those of the first release."""
    weights = {name: torch.randn_like(each) for name, each in build_network(SMALL | changes).state_dict().items()}
    names = {new: old for old, new in LAYERS.items()}
    if not changes.get('hr_in'):
        names['predeblur.conv_first'] = 'pre_deblur.conv_first'
    parts = ((name.rpartition('.'), value) for name, value in weights.items())
    return weights, {f'{names[layer]}.{kind}': value for (layer, _, kind), value in parts}


@pytest.mark.parametrize('prefix', ['', 'module.'])
@pytest.mark.parametrize(
    'changes',
    [{}, {'with_tsa': False}, {'num_frame': 7}, {'with_predeblur': True}, {'with_predeblur': True, 'hr_in': True}],
    ids=str,
)
def test_every_tensor_reaches_its_layer(tmp_path, changes, prefix):
    expected, old = weights_of(**changes)
    (file := tmp_path / 'G.pth').write_bytes(legacy_bytes({prefix + name: value for name, value in old.items()}))
    assert dlvr(f'convert EDVR {file} {tmp_path}/new.pth') == 0
    for found in (load_network(file).state_dict(), torch.load(tmp_path / 'new.pth')['params']):
        assert found.keys() == expected.keys()
        assert all(found[name].equal(value) for name, value in expected.items())


def test_network_with_the_old_names_keeps_them():
    new, old = weights_of()
    assert from_first_edvr(old, new) is not None
    assert from_first_edvr(old, old) is from_first_edvr(old, ['recon_trunk.0.conv1.weight', 'head.weight']) is None


def test_variant_that_basicsr_cannot_run_is_named(tmp_path):
    _, old = weights_of(with_predeblur=True, hr_in=True)
    kept = {
        name: value for name, value in old.items() if not name.startswith(('pre_deblur.RB', 'pre_deblur.deb', 'conv_1'))
    }
    torch.save({name.removeprefix('pre_deblur.'): value for name, value in kept.items()}, tmp_path / 'G.pth')
    with pytest.raises(CheckpointError, match='HR_in without predeblur'):
        load_network(tmp_path / 'G.pth')
