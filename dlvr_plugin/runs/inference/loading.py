"""Builds a generator from a checkpoint, using its metadata or the shapes of its weights."""

import inspect
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from torch import Tensor, nn

from dlvr_plugin.archs import LossNetwork, NetworkSpec, SpandrelNet, spec_of
from dlvr_plugin.archs.basicvsrpp import match_alignment
from dlvr_plugin.archs.detection import build_arch, describe_edvr, section_of
from dlvr_plugin.archs.spec import find_arch
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.core.registries import ARCH_REGISTRY
from dlvr_plugin.weights.checkpoint import (
    check_weights,
    description_in,
    has_safetensors_header,
    key_to_restore_with,
    read_checkpoint,
    weights_in,
)
from dlvr_plugin.weights.foreign_names import with_basicsr_names
from dlvr_plugin.weights.model_zoo import listed_network, reject_onnx

_OTHER_KINDS = {
    '.param': 'an ncnn model',
    '.bin': 'a weight file of ncnn or another framework',
    '.engine': 'a TensorRT engine',
    '.pb': 'a TensorFlow model',
    '.h5': 'a Keras model',
}


def check_kind(path: Path) -> None:
    """Raise CheckpointError if the file extension indicates an ONNX, ncnn, TensorRT, TensorFlow or Keras model."""
    reject_onnx(path)
    if path.suffix.lower() in _OTHER_KINDS and not (path.is_file() and has_safetensors_header(path)):
        raise CheckpointError(
            f'{path} is {_OTHER_KINDS[path.suffix.lower()]}, but PyTorch weights are required. Pass the original .pth '
            'or .safetensors file, which is usually published with it.'
        )


class LoadedGenerator(NamedTuple):
    """A generator that is ready for inference.

    Attributes:
        net: The network, on the CPU, in evaluation mode.
        spec: The network's input and output format, or None if the architecture has no ``ArchSpec``.
        description: The checkpoint metadata: ``network``, ``scale``, ``run`` and ``version``. If the checkpoint has
            no metadata, this contains only ``network``.
    """

    net: nn.Module
    spec: NetworkSpec | None
    description: dict[str, Any]


def load_network(
    model: str | Path, *, network: Mapping[str, Any] | None = None, param_key: str | None = None
) -> nn.Module:
    """Return the generator for a model name or a checkpoint, on the CPU and in evaluation mode.

    Args:
        model: A name that ``dlvr models`` lists, or the path of a .pth or .safetensors file. A file takes precedence
            over a name. Weights that are not bundled are downloaded on first use.
        network: The ``network_g`` section of an option file, if the architecture cannot be detected.
        param_key: The key of the weights in the checkpoint. By default, the EMA weights are used if present.

    Returns:
        A network for RGB frames in [0, 1]. Single-image networks take (B, 3, h, w), and video networks take
        (B, T, 3, h, w). EDVR returns only the center frame. For the edvr-s models, T is 5, and h and w are multiples
        of 4.

    Raises:
        CheckpointError: If the name is unknown, the file cannot be read, or its architecture cannot be detected.
        DataError: If the weights cannot be downloaded.
    """
    check_kind(path := Path(model))
    return generator_in(read_checkpoint(path), path, network, param_key).net


def generator_in(content: Any, path: Path, network: Mapping[str, Any] | None, param_key: str | None) -> LoadedGenerator:
    """Build the generator in a loaded checkpoint. See ``load_network`` for the arguments and exceptions."""
    description = dict(description_in(content, path) or {})
    translated = with_basicsr_names(content)
    weights = _choose_weights(translated or content, path, param_key)
    if network is not None:
        description['network'] = dict(network)
    if 'network' not in description:
        section = section_of(weights) or listed_network(path)
        if section is None and translated and 'conv_first_3.weight' in weights:
            section = describe_edvr(weights)  # a variant of the first release, which check_weights names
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
    if translated and not with_basicsr_names(content, net.state_dict()):  # a custom class with the checkpoint's names
        weights = _choose_weights(content, path, param_key)
    match_alignment(net, weights)
    check_weights(weights, net.state_dict(), where=str(path), network=section['type'])
    net.load_state_dict(weights)
    spec = spec_of(section)
    if spec is not None and spec.scale is None and isinstance(scale := description.get('scale'), int):
        spec = replace(spec, scale=scale)  # the scale that was used for training
    return LoadedGenerator(net.eval(), spec, description)


def _choose_weights(content: Mapping[str, Any], path: Path, param_key: str | None) -> dict[str, Tensor]:
    return weights_in(content, path, param_key or key_to_restore_with(content, path))


def _find_by_weights(weights: Mapping[str, Tensor], path: Path, description: dict[str, Any]) -> LoadedGenerator:
    """Build a generator by letting spandrel detect the architecture from the weights."""
    net = SpandrelNet.of_weights(weights, path)
    network = {'type': 'SpandrelNet', 'path': str(path)}  # not the pretrained file, which may no longer exist
    return LoadedGenerator(net.eval(), net.network_spec, {**description, 'network': network})


def _build(section: Mapping[str, Any], path: Path) -> nn.Module:
    """Instantiate a network from its ``network_g`` options.

    Arguments that point to pretrained submodules (``*_path``) are set to None, because the checkpoint already contains
    those weights.
    """
    name = section.get('type')
    arch = find_arch(name)
    if arch is None:
        known = [key.removesuffix('_basicsr') for key, _ in ARCH_REGISTRY]
        raise CheckpointError(
            f'{path} contains a network of type {name}, which is not a registered architecture.{nearest(name, known)} '
            'Import the module that registers it first (--import on the command line).'
        )
    if issubclass(arch, LossNetwork):
        raise CheckpointError(f'{path} contains the loss network T ({name}), not a generator. Pass a net_g_*.pth file.')
    arguments = {key: None if key.endswith('_path') else value for key, value in section.items() if key != 'type'}
    try:
        inspect.signature(arch).bind(**arguments)
    except TypeError as error:
        raise CheckpointError(
            f'{path} specifies invalid constructor arguments for {name}: {error}. The checkpoint was saved with a '
            'different version of this class.'
        ) from error
    return build_arch({**arguments, 'type': name})
