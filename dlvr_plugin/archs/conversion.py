"""Utilities for converting published generator checkpoints to this package's architectures.

Conversion adapts parameter names, tensor layouts and the color channel order. The network configuration is inferred
from the names and shapes of the weights, and every tensor in the checkpoint must match the inferred network.
"""

import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

import torch
from torch import Tensor

from dlvr_plugin.archs.spandrel_net import SpandrelNet
from dlvr_plugin.archs.spec import find_arch
from dlvr_plugin.core.choices import Original
from dlvr_plugin.core.declarations import BLOCKS
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.weights.checkpoint import check_weights, read_checkpoint, weights_in
from dlvr_plugin.weights.tensorflow_reader import read_tensorflow_checkpoint

Network = dict[str, Any]
Weights = Mapping[str, Tensor]

_OFFSETS_PER_GROUP = 3 * 9  # 3x3 deformable convolution: two coordinates and a modulation factor per kernel position


class Converted(NamedTuple):
    """A converted generator checkpoint.

    Attributes:
        network: The ``network_g`` section that builds the generator.
        weights: The generator's state dict.
    """

    network: Network
    weights: dict[str, Tensor]


def convert(original: Original, path: Path) -> Converted:
    """Read a published checkpoint and convert it to the matching registered architecture.

    Args:
        original: The implementation that the checkpoint comes from.
        path: Checkpoint file. For TensorFlow, any file of the checkpoint or their common prefix.

    Raises:
        CheckpointError: If the file cannot be read or contains a different network. The message names the first
            mismatched tensor.
    """
    if path.is_dir() and not Path(f'{path}.index').exists():
        raise CheckpointError(f'{path} is a folder. Pass the checkpoint file (for TensorFlow, the .index file).')
    return _CONVERSIONS[original](path)


def _convert_tecogan_pytorch(path: Path) -> Converted:
    weights = weights_in(read_checkpoint(path), path, None)
    degradation = 'BD' if 'upsample_func.kernels' in weights else 'BI'
    network = {
        'type': 'FRNet',
        'num_feat': _axis_size(weights, 'srnet.conv_out.weight', 1, default=64),
        'num_block': _count(weights, r'srnet\.resblocks\.(\d+)\.'),
        'upscale': 4 if 'srnet.conv_up.2.weight' in weights else 2,
        'degradation': degradation,
    }
    _check(weights, _expected_state(network), path, network)
    return Converted(network, dict(weights))


def _convert_tecogan_tensorflow(path: Path) -> Converted:
    found = read_tensorflow_checkpoint(path, wanted=_is_generator_weight)
    network = {
        'type': 'FRNet',
        'num_feat': _axis_size(found, 'generator/generator_unit/output_stage/conv/Conv/weights', 2, default=64),
        'num_block': _count(found, r'generator/generator_unit/resblock_(\d+)/'),
        'tf_semantics': True,
    }
    weights = _build(network).state_dict()  # the upsampling kernels are constants and are not stored in the file
    names = {key: _tensorflow_name(key) for key in weights if not key.endswith('.kernels')}
    _check(found, {name: _to_tensorflow(weights[key]) for key, name in names.items()}, path, network)
    weights |= {key: _from_tensorflow(found[name]) for key, name in names.items()}
    # The original flow network takes the previous frame first, and predicts the opposite direction in (y, x) order.
    first = weights['fnet.encoder1.0.weight']
    weights['fnet.encoder1.0.weight'] = torch.cat(first.chunk(2, dim=1)[::-1], dim=1)
    for key in ('fnet.flow.2.weight', 'fnet.flow.2.bias'):
        weights[key] = -weights[key].flip(0)
    return Converted(network, dict(weights))


def _is_generator_weight(name: str) -> bool:
    """Return True if a TecoGAN checkpoint variable is a generator weight, not discriminator or optimizer state."""
    return name.startswith(('generator/', 'fnet/')) and name.endswith(('/weights', '/biases'))


_TENSORFLOW_NAMES = (
    (
        r'fnet\.(encoder|decoder)(\d)\.(\d)',
        lambda m: f'fnet/autoencode_unit/{m[1]}_{m[2]}/conv_{int(m[3]) // 2 + 1}/Conv',
    ),
    (r'fnet\.flow\.(\d)', lambda m: f'fnet/autoencode_unit/output_stage/conv{int(m[1]) // 2 + 1}/Conv'),
    (r'srnet\.conv_in\.0', lambda m: 'generator/generator_unit/input_stage/conv/Conv'),
    (
        r'srnet\.resblocks\.(\d+)\.conv\.(\d)',
        lambda m: f'generator/generator_unit/resblock_{int(m[1]) + 1}/conv_{int(m[2]) // 2 + 1}/Conv',
    ),
    (
        r'srnet\.conv_up\.(\d)',
        lambda m: f'generator/generator_unit/conv_tran2highres/conv_tran{int(m[1]) // 2 + 1}/Conv2d_transpose',
    ),
    (r'srnet\.conv_out', lambda m: 'generator/generator_unit/output_stage/conv/Conv'),
)


def _tensorflow_name(key: str) -> str:
    """Return the variable name that TecoGAN's TensorFlow checkpoints use for an FRNet parameter.

    >>> _tensorflow_name('srnet.resblocks.3.conv.2.bias')
    'generator/generator_unit/resblock_4/conv_2/Conv/biases'
    """
    layer, _, kind = key.rpartition('.')
    for pattern, rename in _TENSORFLOW_NAMES:
        if match := re.fullmatch(pattern, layer):
            return f'{rename(match)}/{"weights" if kind == "weight" else "biases"}'
    raise AssertionError(key)


def _to_tensorflow(weight: Tensor) -> Tensor:
    """Permute a weight from (out, in, h, w) to TensorFlow's (h, w, in, out) layout. Biases are unchanged."""
    return weight.permute(2, 3, 1, 0) if weight.dim() == 4 else weight


def _from_tensorflow(weight: Tensor) -> Tensor:
    return weight.permute(3, 2, 0, 1).contiguous() if weight.dim() == 4 else weight


def _convert_stfan(path: Path) -> Converted:
    content, key = read_checkpoint(path), 'deblurnet_state_dict'
    if key not in content:
        raise CheckpointError(f'{path} is not an STFAN checkpoint: the key {key!r} is missing.')
    weights = weights_in(content, path, key)
    network = {'type': 'STFAN', 'num_feat': _axis_size(weights, 'conv1_1.0.weight', 0, default=32)}
    _check(weights, _expected_state(network), path, network)
    # These layers use BGR: the first reads three frames, the second reads one, and the last writes one.
    color_axes = {'kconv1_1.0.weight': 1, 'conv1_1.0.weight': 1, 'img_prd.0.weight': 0, 'img_prd.0.bias': 0}
    weights |= {key: _reverse_colors(weights[key], axis) for key, axis in color_axes.items()}
    return Converted(network, weights)


def _reverse_colors(weight: Tensor, axis: int) -> Tensor:
    return torch.cat([frame.flip(axis) for frame in weight.split(3, dim=axis)], dim=axis)


def _convert_edvr(path: Path) -> Converted:
    content = read_checkpoint(path)
    weights = weights_in(content, path, 'params_ema' if 'params_ema' in content else 'params')
    network = describe_edvr(weights)
    _check(weights, _expected_state(network), path, network)
    return Converted(network, weights)


def describe_basicvsr(weights: Weights) -> Network:
    """Return the ``network_g`` section for weights of BasicSR's BasicVSR. The caller must check that they fit."""
    return {
        'type': 'BasicVSR',
        'num_feat': _axis_size(weights, 'fusion.weight', 0, default=64),
        'num_block': _count(weights, r'forward_trunk\.main\.2\.(\d+)\.'),
    }


def describe_edvr(weights: Weights) -> Network:
    """Return the ``network_g`` section for weights of BasicSR's EDVR. The caller must check that they fit."""
    with_tsa = 'fusion.feat_fusion.weight' in weights
    with_predeblur = 'conv_1x1.weight' in weights
    num_feat = _axis_size(weights, 'upconv1.weight', 1, default=64)
    fused = _axis_size(weights, 'fusion.feat_fusion.weight' if with_tsa else 'fusion.weight', 1, default=5 * num_feat)
    offsets = _axis_size(weights, 'pcd_align.dcn_pack.l1.conv_offset.weight', 0, default=8 * _OFFSETS_PER_GROUP)
    return {
        'type': 'EDVR',
        'num_in_ch': _axis_size(weights, 'conv_first.weight', 1, default=3),
        'num_feat': num_feat,
        'num_frame': max(1, fused // num_feat),
        'deformable_groups': max(1, offsets // _OFFSETS_PER_GROUP),
        'num_extract_block': _count(weights, r'feature_extraction\.(\d+)\.'),
        'num_reconstruct_block': _count(weights, r'reconstruction\.(\d+)\.'),
        'hr_in': any(name.startswith('predeblur.stride_conv_hr') for name in weights),
        'with_predeblur': with_predeblur,
        'with_tsa': with_tsa,
    }


def _axis_size(weights: Weights, name: str, axis: int, *, default: int) -> int:
    """Return ``weights[name].shape[axis]``, or ``default`` if the tensor or axis does not exist.

    Missing tensors are not an error here, because the state dict is validated later.
    """
    tensor = weights.get(name)
    return tensor.shape[axis] if tensor is not None and tensor.dim() > axis and tensor.shape[axis] else default


def _count(weights: Weights, pattern: str) -> int:
    """Count the repeated blocks in a state dict, up to the maximum supported number of blocks.

    Args:
        weights: State dict to search.
        pattern: Regular expression whose first group captures the block index in a parameter name.
    """
    count = len({match[1] for name in weights if (match := re.match(pattern, name))})
    return min(count, int(BLOCKS.maximum or count))


def _build(network: Network) -> torch.nn.Module:
    arch = find_arch(network['type'])
    assert arch is not None
    return arch(**{name: value for name, value in network.items() if name != 'type'})


def _expected_state(network: Network) -> dict[str, Tensor]:
    """Return the expected state dict of a network, built on the meta device so that no memory is allocated."""
    with torch.device('meta'):
        return _build(network).state_dict()


def _check(found: Weights, wanted: Weights, path: Path, network: Network) -> None:
    check_weights(found, wanted, where=str(path), network=network['type'])


def _convert_rrn(path: Path) -> Converted:
    is_keras = path.suffix != '.pth' and path.with_suffix('.index').is_file()
    weights = _read_keras_rrn(path) if is_keras else weights_in(read_checkpoint(path), path)
    network = {
        'type': 'RRN',
        'num_feat': _axis_size(weights, 'conv_hidden.weight', 0, default=64),
        'num_block': _count(weights, r'blocks\.(\d+)\.'),
        'value_range': 255,
    }
    _check(weights, _expected_state(network), path, network)
    return Converted(network, dict(weights))


_KERAS_RRN = re.compile(
    r'model/(?:(conv_\w+)|recon_trunk/[\w-]*-(\d+)/(conv\d))/(kernel|bias)/\.ATTRIBUTES/VARIABLE_VALUE'
)


def _read_keras_rrn(path: Path) -> dict[str, Tensor]:
    """Read RRN weights from a Keras checkpoint, skipping the optimizer state."""
    weights = {}
    for name, value in read_tensorflow_checkpoint(path, wanted=lambda name: bool(_KERAS_RRN.fullmatch(name))).items():
        match = _KERAS_RRN.fullmatch(name)
        assert match
        layer = match[1] or f'blocks.{match[2]}.{match[3]}'
        weight = _from_tensorflow(value)
        if layer == 'conv_last':  # depth_to_space groups channels by pixel, pixel_shuffle groups them by color
            weight = weight.unflatten(0, (-1, 3)).transpose(0, 1).flatten(0, 1)
        weights[f'{layer}.{"weight" if match[4] == "kernel" else "bias"}'] = weight
    return weights


def _convert_rrdbnet(path: Path) -> Converted:
    """Load an RRDBNet checkpoint and convert its keys to the original ESRGAN naming scheme, which spandrel uses."""
    net = SpandrelNet(path=str(path))
    if net.network_spec.arch != 'ESRGAN':
        raise CheckpointError(f'{path} contains a {net.network_spec.arch} network, not an ESRGAN network.')
    return Converted({'type': 'SpandrelNet', 'path': str(path)}, dict(net.state_dict()))


def _convert_esrgan(path: Path) -> Converted:
    old = _convert_rrdbnet(path).weights
    num_feat, num_in_ch = old['model.0.weight'].shape[:2]
    network = {
        'type': 'RRDBNet',
        'num_in_ch': 3,
        'num_out_ch': 3,
        'scale': {12: 2, 48: 1}.get(num_in_ch, 4),  # scales below 4 apply pixel unshuffle to the input
        'num_feat': num_feat,
        'num_block': _count(old, r'model\.1\.sub\.(\d+)\.RDB'),
    }
    wanted = _expected_state(network)
    if [each.shape for each in old.values()] != [each.shape for each in wanted.values()]:
        raise CheckpointError(
            f'{path} contains an ESRGAN architecture that RRDBNet does not support (for example, a different scale). '
            'Use the checkpoint without conversion, either with --model or as the path option of SpandrelNet.'
        )
    return Converted(network, dict(zip(wanted, old.values(), strict=True)))  # the layers are in the same order


_CONVERSIONS: dict[Original, Callable[[Path], Converted]] = {
    'TecoGAN-PyTorch': _convert_tecogan_pytorch,
    'TecoGAN-TensorFlow': _convert_tecogan_tensorflow,
    'STFAN': _convert_stfan,
    'EDVR': _convert_edvr,
    'RRN': _convert_rrn,
    'ESRGAN': _convert_esrgan,
    'RRDBNet': _convert_rrdbnet,
}
