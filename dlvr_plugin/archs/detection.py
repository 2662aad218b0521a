"""Infers the ``network_g`` section of a generator from the names and shapes of its weights."""

import math
import re
from collections.abc import Mapping
from typing import Any

import torch
from torch import Tensor, nn

from dlvr_plugin.archs import basicvsrpp
from dlvr_plugin.archs.spec import find_arch
from dlvr_plugin.core.declarations import BLOCKS

Network = dict[str, Any]
Weights = Mapping[str, Tensor]

_OFFSETS_PER_GROUP = 3 * 9  # 3x3 deformable convolution: two coordinates and a modulation factor per kernel position
_INPUTS = {3: 4, 12: 2, 48: 1}  # maps the input channels of RRDBNet's first convolution to its scale


def section_of(weights: Weights) -> Network | None:
    """Infer the ``network_g`` options of an EDVR, a network of the BasicVSR family, an RRDBNet or an SRVGGNetCompact.

    spandrel does not know the video networks. The others are built with BasicSR's classes because generated option
    files, exports and interrupted jobs refer to those classes. Any other architecture, including a modified version of
    one of these, is left for spandrel to detect.

    Returns:
        The options, or None if the parameter names and shapes do not match exactly. Parameter order is ignored.
    """
    try:
        describe = _rrdbnet if 'conv_first.weight' in weights else _compact
        section = describe_video_network(weights) or describe(weights)
        if find_arch(section['type']) is None:
            return None
        expected = expected_state(section, weights)
    except (KeyError, IndexError, TypeError):  # a layer is missing or not a convolution, or a fork has other arguments
        return None
    shapes = [{name: value.shape for name, value in each.items()} for each in (expected, weights)]
    return section if shapes[0] == shapes[1] else None


def build_arch(network: Mapping[str, Any]) -> nn.Module:
    """Build a registered network, which has the same layers on every machine."""
    arch = find_arch(network['type'])
    assert arch is not None
    with basicvsrpp.without_alignment_warning():
        net = arch(**{name: value for name, value in network.items() if name != 'type'})
    if basicvsrpp.is_stock_basicvsrpp(net):  # the program may not have applied the patches
        basicvsrpp.complete(net, network.get('max_residue_magnitude', 10))
    return net


def expected_state(network: Network, weights: Weights | None = None) -> dict[str, Tensor]:
    """Return the state dict that ``weights`` must match, on the meta device so that no memory is allocated."""
    with torch.device('meta'):
        net = build_arch(network)
    if weights is not None:
        basicvsrpp.match_alignment(net, weights)
    return net.state_dict()


def describe_video_network(weights: Weights) -> Network | None:
    """Return the section of the video network that the weights resemble. The caller must check that they fit."""
    by_layer = {
        'pcd_align.cas_dcnpack.weight': describe_edvr,
        'edvr.conv_first.weight': _iconvsr,
        'forward_trunk.main.0.weight': describe_basicvsr,
        'backbone.forward_2.main.0.weight': _basicvsrpp,
        'image_cleaning.1.weight': _realbasicvsr,
    }
    return next((describe(weights) for layer, describe in by_layer.items() if layer in weights), None)


def _iconvsr(weights: Weights) -> Network:
    section = describe_basicvsr(weights)
    num_frame = axis_size(weights, 'edvr.fusion.feat_fusion.weight', 1, default=320) // section['num_feat']
    return {**section, 'type': 'IconVSR', 'temporal_padding': num_frame // 2}


def _basicvsrpp(weights: Weights) -> Network:
    return {
        'type': 'BasicVSRPlusPlus',
        'mid_channels': axis_size(weights, 'upconv1.weight', 1, default=64),
        'num_blocks': count_blocks(weights, r'backbone\.forward_2\.main\.2\.(\d+)\.'),
        'is_low_res_input': 'feat_extract.main.0.weight' in weights,
    }


def _realbasicvsr(weights: Weights) -> Network:
    return {
        **describe_basicvsr({name.removeprefix('basicvsr.'): value for name, value in weights.items()}),
        'type': 'RealBasicVSR',
        'num_cleaning_block': count_blocks(weights, r'image_cleaning\.0\.main\.2\.(\d+)\.'),
    }


def describe_basicvsr(weights: Weights) -> Network:
    """Return the ``network_g`` section for weights of BasicSR's BasicVSR. The caller must check that they fit."""
    return {
        'type': 'BasicVSR',
        'num_feat': axis_size(weights, 'upconv1.weight', 1, default=64),
        'num_block': count_blocks(weights, r'forward_trunk\.main\.2\.(\d+)\.'),
    }


def describe_edvr(weights: Weights) -> Network:
    """Return the ``network_g`` section for weights of BasicSR's EDVR. The caller must check that they fit."""
    with_tsa = 'fusion.feat_fusion.weight' in weights
    with_predeblur = 'conv_1x1.weight' in weights
    num_feat = axis_size(weights, 'upconv1.weight', 1, default=64)
    fused = axis_size(weights, 'fusion.feat_fusion.weight' if with_tsa else 'fusion.weight', 1, default=5 * num_feat)
    offsets = axis_size(weights, 'pcd_align.dcn_pack.l1.conv_offset.weight', 0, default=8 * _OFFSETS_PER_GROUP)
    return {
        'type': 'EDVR',
        'num_in_ch': axis_size(weights, 'conv_first.weight', 1, default=3),
        'num_feat': num_feat,
        'num_frame': max(1, fused // num_feat),
        'deformable_groups': max(1, offsets // _OFFSETS_PER_GROUP),
        'num_extract_block': count_blocks(weights, r'feature_extraction\.(\d+)\.'),
        'num_reconstruct_block': count_blocks(weights, r'reconstruction\.(\d+)\.'),
        'hr_in': any(name.startswith('predeblur.stride_conv_hr') for name in weights),
        'with_predeblur': with_predeblur,
        'with_tsa': with_tsa,
    }


def _rrdbnet(weights: Mapping[str, Tensor]) -> dict[str, Any]:
    first = weights['conv_first.weight']
    return {
        'type': 'RRDBNet',
        'num_in_ch': 3,
        'num_out_ch': 3,
        'scale': _INPUTS[first.shape[1]],
        'num_feat': first.shape[0],
        'num_block': len({name.split('.')[1] for name in weights if name.startswith('body.')}),
        'num_grow_ch': weights['body.0.rdb1.conv1.weight'].shape[0],
    }


def _compact(weights: Mapping[str, Tensor]) -> dict[str, Any]:
    num_kernels = sum(value.dim() == 4 for value in weights.values())
    return {
        'type': 'SRVGGNetCompact',
        'num_in_ch': 3,
        'num_out_ch': 3,
        'num_feat': weights['body.0.weight'].shape[0],
        'num_conv': num_kernels - 2,
        'upscale': math.isqrt(weights[f'body.{2 * num_kernels - 2}.weight'].shape[0] // 3),
        'act_type': 'prelu' if 'body.1.weight' in weights else 'relu',
    }


def axis_size(weights: Weights, name: str, axis: int, *, default: int) -> int:
    """Return ``weights[name].shape[axis]``, or ``default`` if the tensor or axis does not exist.

    Missing tensors are not an error here, because the state dict is validated later.
    """
    tensor = weights.get(name)
    return tensor.shape[axis] if tensor is not None and tensor.dim() > axis and tensor.shape[axis] else default


def count_blocks(weights: Weights, pattern: str) -> int:
    """Count the repeated blocks in a state dict, up to the maximum supported number of blocks.

    The first group of the regular expression ``pattern`` captures the block index in a parameter name.
    """
    count = len({match[1] for name in weights if (match := re.match(pattern, name))})
    return min(count, int(BLOCKS.maximum or count))
