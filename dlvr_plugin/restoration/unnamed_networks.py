"""Matches weights without a description to the two BasicSR classes that Real-ESRGAN uses."""

import math
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.archs.spec import find_arch
from dlvr_plugin.core.errors import CheckpointError

_OTHER_KINDS = {
    '.onnx': 'an ONNX file, a program for other software such as VapourSynth',
    '.param': 'a network of ncnn',
    '.bin': 'a file of ncnn or of another program',
    '.engine': 'a network of TensorRT',
    '.pb': 'a network of TensorFlow',
    '.h5': 'a network of Keras',
}
_INPUTS = {3: 4, 12: 2, 48: 1}  # channels in front of an RRDBNet, by which it enlarges


def check_kind(path: Path) -> None:
    """Demand a file that may be a checkpoint, by its name.

    Raises:
        CheckpointError: It is known to be something else.
    """
    if path.suffix.lower() in _OTHER_KINDS:
        raise CheckpointError(
            f'{path} is {_OTHER_KINDS[path.suffix.lower()]}. Weights of PyTorch are expected: give the .pth or '
            '.safetensors that it was made of, which most are published with.'
        )


def section_of(weights: Mapping[str, Tensor]) -> dict[str, Any] | None:
    """Return ``network_g`` if the weights are exactly those of an RGB ``RRDBNet`` or ``SRVGGNetCompact``, else None.

    spandrel detects everything else, including variants of these two. BasicSR's classes are used for exact matches
    because generated option files, exports and interrupted jobs refer to them. The order of the names is irrelevant.
    """
    try:
        section = _rrdbnet(weights) if 'conv_first.weight' in weights else _compact(weights)
    except (KeyError, IndexError):  # a layer is missing, or it is not a convolution
        return None
    arguments = {name: value for name, value in section.items() if name != 'type'}
    if (arch := find_arch(section['type'])) is None:
        return None
    with torch.device('meta'):
        expected = arch(**arguments).state_dict()
    shapes = [{name: value.shape for name, value in each.items()} for each in (expected, weights)]
    return section if shapes[0] == shapes[1] else None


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
