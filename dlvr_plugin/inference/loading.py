"""Builds a generator from a checkpoint, using its metadata or the names and shapes of its weights."""

import inspect
import math
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn

from dlvr_plugin.archs import LossNetT, NetworkSpec, SpandrelNet, spec_of
from dlvr_plugin.archs.spec import find_arch
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.core.registries import ARCH_REGISTRY
from dlvr_plugin.core.regular_files import hash_file
from dlvr_plugin.inference.option_files import find_network, load_named_classes
from dlvr_plugin.weights.checkpoint import (
    check_weights,
    description_in,
    key_to_restore_with,
    read_checkpoint,
    weights_in,
)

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


class LoadedGenerator(NamedTuple):
    """A generator that is ready to restore.

    Attributes:
        net: The network, on the CPU, in evaluation mode.
        spec: What it takes and gives; None for an arch that does not say so.
        description: What the checkpoint says of it: ``network``, ``scale``, ``run`` and ``version``; of a checkpoint
            without a description ``network`` alone, as it was given.
    """

    net: nn.Module
    spec: NetworkSpec | None
    description: dict[str, Any]


def load_generator(
    path: str | Path, *, network: Mapping[str, Any] | None = None, param_key: str | None = None
) -> LoadedGenerator:
    """Build a generator from a checkpoint.

    Args:
        path: Checkpoint (.pth) or export (.safetensors). Averaged weights, ``params_ema``, are taken where there are,
            else ``params``, else the file is the weights themselves.
        network: Section ``network_g`` of an option file, for a checkpoint that does not say what it holds; where it
            does, this counts instead.
        param_key: Key of other weights to take.

    Raises:
        CheckpointError: The file cannot be read, does not say what it holds, or holds something else than it says.
    """
    path = Path(path)
    check_kind(path)
    return _generator_in(read_checkpoint(path), path, network, param_key)


@dataclass(frozen=True)
class LoadedModel:
    """A generator, together with what another process needs to load it again."""

    file: Path
    network: Mapping[str, Any] | None  # as for ``load_generator``
    generator: LoadedGenerator
    imports: Sequence[str] = ()  # user modules that must be imported before the generator is built

    @cached_property
    def sha256(self) -> str:
        """The hash of the checkpoint file, which identifies the model in saved jobs."""
        return hash_file(self.file)


def load_model(
    path: Path, *, option_file: Path | None = None, imports: Sequence[str] = (), param_key: str | None = None
) -> LoadedModel:
    """Load the checkpoint that a command names.

    Args:
        path: The checkpoint.
        option_file: A file with ``network_g``. By default, a checkpoint without metadata uses the file next to it.
        imports: User modules to import, in addition to the ``imports`` of ``option_file``.
        param_key: As for ``load_generator``.

    Raises:
        UserError: The checkpoint or the option file cannot be used.
    """
    modules = load_named_classes(imports, option_file)
    check_kind(path)
    content = read_checkpoint(path)
    network = find_network(path, option_file, is_described=description_in(content, path) is not None)
    return LoadedModel(path, network, _generator_in(content, path, network, param_key), modules)


def _generator_in(
    content: Any, path: Path, network: Mapping[str, Any] | None, param_key: str | None
) -> LoadedGenerator:
    description = dict(description_in(content, path) or {})
    weights = weights_in(content, path, param_key or key_to_restore_with(content, path))
    if network is not None:
        description['network'] = dict(network)
    if 'network' not in description:
        section = section_of(weights)
        if section is None:
            return _find_by_weights(weights, path, description)
        description['network'] = section
    section = description['network']
    if section.get('type') == 'SpandrelNet':
        return _find_by_weights(weights, path, description)
    if section.get('num_in_ch') == 1:  # SpandrelNet applies a one-channel network to the luma of RGB frames
        with suppress(CheckpointError):
            return _find_by_weights(weights, path, description)
    net = _build(section, path)
    check_weights(weights, net.state_dict(), where=str(path), network=section['type'])
    net.load_state_dict(weights)
    spec = spec_of(section)
    if spec is not None and spec.scale is None and isinstance(scale := description.get('scale'), int):
        spec = replace(spec, scale=scale)  # that of the training
    return LoadedGenerator(net.eval(), spec, description)


def _find_by_weights(weights: Mapping[str, Tensor], path: Path, description: dict[str, Any]) -> LoadedGenerator:
    """Return a network that spandrel knows."""
    net = SpandrelNet.of_weights(weights, path)
    network = {'type': 'SpandrelNet', 'path': str(path)}  # not the file that it was trained from, which may be gone
    return LoadedGenerator(net.eval(), net.network_spec, {**description, 'network': network})


def _build(section: Mapping[str, Any], path: Path) -> nn.Module:
    """Build a network without the weights of its parts, which come with its own."""
    name = section.get('type')
    arch = find_arch(name)
    if arch is None:
        known = [key.removesuffix('_basicsr') for key, _ in ARCH_REGISTRY]
        raise CheckpointError(
            f'{path} holds a network of type {name}, which is no registered arch.{nearest(name, known)} Import the '
            'module that registers it first, for commands by --import.'
        )
    if issubclass(arch, LossNetT):
        raise CheckpointError(f'{path} holds the loss network T ({name}), which restores nothing. Give net_g_*.pth.')
    arguments = {key: None if key.endswith('_path') else value for key, value in section.items() if key != 'type'}
    try:
        inspect.signature(arch).bind(**arguments)
    except TypeError as error:
        raise CheckpointError(
            f'{path} holds a network of type {name} with other arguments than that class takes: {error}. It was '
            'written for another version of the class.'
        ) from error
    return arch(**arguments)
