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

from dlvr_plugin.archs.detection import (
    Network,
    Weights,
    axis_size,
    build_arch,
    count_blocks,
    describe_edvr,
    describe_video_network,
    expected_state,
)
from dlvr_plugin.archs.spandrel_net import SpandrelNet
from dlvr_plugin.core.choices import Original
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.tools.conversion.tensorflow_reader import read_tensorflow_checkpoint
from dlvr_plugin.weights.checkpoint import check_weights, key_to_restore_with, read_checkpoint, weights_in
from dlvr_plugin.weights.foreign_names import from_mmagic, with_basicsr_names

_IN_MMAGIC = 'BasicVSR, BasicVSR++, IconVSR, RealBasicVSR or EDVR'


class Converted(NamedTuple):
    """A converted generator checkpoint: the ``network_g`` section that builds the generator, and its state dict."""

    network: Network
    weights: dict[str, Tensor]


def convert(original: Original, path: Path) -> Converted:
    """Read a published checkpoint and convert it to the matching registered architecture.

    For TensorFlow, ``path`` is any file of the checkpoint or their common prefix.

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
        'num_feat': axis_size(weights, 'srnet.conv_out.weight', 1, default=64),
        'num_block': count_blocks(weights, r'srnet\.resblocks\.(\d+)\.'),
        'upscale': 4 if 'srnet.conv_up.2.weight' in weights else 2,
        'degradation': degradation,
    }
    return _checked(network, weights, path)


def _convert_tecogan_tensorflow(path: Path) -> Converted:
    found = read_tensorflow_checkpoint(path, wanted=_is_generator_weight)
    network = {
        'type': 'FRNet',
        'num_feat': axis_size(found, 'generator/generator_unit/output_stage/conv/Conv/weights', 2, default=64),
        'num_block': count_blocks(found, r'generator/generator_unit/resblock_(\d+)/'),
        'tf_semantics': True,
    }
    weights = build_arch(network).state_dict()  # the upsampling kernels are constants and are not stored in the file
    names = {key: _tensorflow_name(key) for key in weights if not key.endswith('.kernels')}
    wanted = {name: _to_tensorflow(weights[key]) for key, name in names.items()}
    check_weights(found, wanted, where=str(path), network='FRNet')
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
    network = {'type': 'STFAN', 'num_feat': axis_size(weights, 'conv1_1.0.weight', 0, default=32)}
    check_weights(weights, expected_state(network), where=str(path), network='STFAN')
    # These layers use BGR: the first reads three frames, the second reads one, and the last writes one.
    color_axes = {'kconv1_1.0.weight': 1, 'conv1_1.0.weight': 1, 'img_prd.0.weight': 0, 'img_prd.0.bias': 0}
    weights |= {key: _reverse_colors(weights[key], axis) for key, axis in color_axes.items()}
    return Converted(network, weights)


def _reverse_colors(weight: Tensor, axis: int) -> Tensor:
    return torch.cat([frame.flip(axis) for frame in weight.split(3, dim=axis)], dim=axis)


def _convert_edvr(path: Path) -> Converted:
    content = read_checkpoint(path)
    content = with_basicsr_names(content) or content
    weights = weights_in(content, path, 'params_ema' if 'params_ema' in content else 'params')
    return _checked(describe_edvr(weights), weights, path)


def _convert_mmagic(path: Path) -> Converted:
    if (content := from_mmagic(read_checkpoint(path))) is None:
        raise CheckpointError(
            f"{path} is not MMagic's checkpoint of {_IN_MMAGIC}. To write MMagic's format, use dlvr convert to-MMagic."
        )
    return _video_network_in(content, path)


def _read_for_mmagic(path: Path) -> Converted:
    content = read_checkpoint(path)
    network, weights = _video_network_in(with_basicsr_names(content) or content, path)
    if network.get('with_predeblur') or (network['type'] == 'IconVSR' and network['num_feat'] != 64):
        option = 'with_predeblur: true' if network['type'] == 'EDVR' else f'num_feat: {network["num_feat"]}'
        raise CheckpointError(f"MMagic's {network['type']} does not support {option}. Use {path} with BasicSR.")
    return Converted(network, weights)


def _video_network_in(content: Mapping[str, Any], path: Path) -> Converted:
    weights = weights_in(content, path, key_to_restore_with(content, path))
    if (network := describe_video_network(weights)) is None:
        raise CheckpointError(f'{path} contains an unsupported network. Pass a checkpoint of {_IN_MMAGIC}.')
    return _checked(network, weights, path)


def _checked(network: Network, weights: Weights, path: Path) -> Converted:
    check_weights(weights, expected_state(network), where=str(path), network=network['type'])
    return Converted(network, dict(weights))


def _convert_rrn(path: Path) -> Converted:
    is_keras = path.suffix != '.pth' and path.with_suffix('.index').is_file()
    weights = _read_keras_rrn(path) if is_keras else weights_in(read_checkpoint(path), path)
    network = {
        'type': 'RRN',
        'num_feat': axis_size(weights, 'conv_hidden.weight', 0, default=64),
        'num_block': count_blocks(weights, r'blocks\.(\d+)\.'),
        'value_range': 255,
    }
    return _checked(network, weights, path)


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
        'num_block': count_blocks(old, r'model\.1\.sub\.(\d+)\.RDB'),
    }
    wanted = expected_state(network)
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
    'MMagic': _convert_mmagic,
    'to-MMagic': _read_for_mmagic,
}
