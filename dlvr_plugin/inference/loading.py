"""Builds a generator from a checkpoint, using its metadata or the shapes of its weights, or from an ONNX file."""

import inspect
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any, NamedTuple

from torch import Tensor, nn

from dlvr_plugin.archs import LossNetwork, NetworkSpec, SpandrelNet, spec_of
from dlvr_plugin.archs.basicvsrpp import match_alignment
from dlvr_plugin.archs.detection import build_arch, describe_edvr, section_of
from dlvr_plugin.archs.spec import find_arch
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.names import nearest
from dlvr_plugin.core.registries import ARCH_REGISTRY
from dlvr_plugin.inference.onnx_network import OnnxNetwork
from dlvr_plugin.inference.option_files import find_network, load_named_classes
from dlvr_plugin.weights.checkpoint import (
    check_weights,
    description_in,
    has_safetensors_header,
    key_to_restore_with,
    read_checkpoint,
    weights_in,
)
from dlvr_plugin.weights.foreign_names import with_basicsr_names
from dlvr_plugin.weights.model_zoo import listed_network
from dlvr_plugin.weights.onnx_files import is_onnx, reject_onnx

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


def load_generator(
    path: str | Path,
    *,
    network: Mapping[str, Any] | None = None,
    param_key: str | None = None,
    onnx_device: str | None = None,
) -> LoadedGenerator:
    """Build a generator from a checkpoint or an ONNX file. Call ``check_kind`` first if PyTorch weights are required.

    Args:
        path: A checkpoint (.pth), an export (.safetensors) or an ONNX file. The EMA weights (``params_ema``) are used
            if present, then ``params``. Otherwise the file is treated as a plain state dict.
        network: The ``network_g`` section of an option file. It is needed if the architecture cannot be determined
            from the checkpoint, and it overrides the checkpoint's metadata.
        param_key: The key of the weights to load instead of the default.
        onnx_device: The device that runs an ONNX file (see ``OnnxSession``), or None for the best available one.

    Raises:
        CheckpointError: The file cannot be read, its architecture is unknown, or the weights do not match it.
    """
    path = Path(path)
    if is_onnx(path) and network is None and param_key is None:  # these two only apply to PyTorch weights
        net = OnnxNetwork(path, onnx_device)
        return LoadedGenerator(net.eval(), net.network_spec, {'network': {'type': 'OnnxNetwork', 'path': str(path)}})
    check_kind(path)
    return _generator_in(read_checkpoint(path), path, network, param_key)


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
    check_kind(Path(model))
    return load_generator(model, network=network, param_key=param_key).net


@dataclass(frozen=True)
class LoadedModel:
    """A loaded generator and the information that a worker process needs to reload it."""

    file: Path
    network: Mapping[str, Any] | None  # as for ``load_generator``
    generator: LoadedGenerator
    imports: Sequence[str] = ()  # user modules that must be imported before the generator is built
    onnx_devices: Sequence[str] = ()  # the device of each process that runs an ONNX file; empty for the best one

    @cached_property
    def sha256(self) -> str:
        """The SHA-256 of the checkpoint file, used to check that a job is resumed with the same model."""
        return hash_file(self.file)


def load_model(
    path: Path,
    *,
    option_file: Path | None = None,
    imports: Sequence[str] = (),
    param_key: str | None = None,
    onnx_devices: Sequence[str] = (),
) -> LoadedModel:
    """Load a generator from a file that was specified on the command line.

    Args:
        path: The checkpoint or ONNX file. Call ``check_kind`` first if PyTorch weights are required.
        option_file: An option file that defines ``network_g``. If None and the checkpoint has no metadata, an option
            file next to the checkpoint is used.
        imports: User modules to import, in addition to the ``imports`` of ``option_file``.
        param_key: The checkpoint key of the weights to load (see ``load_generator``).
        onnx_devices: The devices that will run an ONNX file. It is loaded on the first one, or on the best available
            device if there are none.

    Raises:
        UserError: The checkpoint or the option file cannot be used.
    """
    modules = load_named_classes(imports, option_file)
    if is_onnx(path) and option_file is None and param_key is None:
        generator = load_generator(path, onnx_device=next(iter(onnx_devices), None))
        assert isinstance(generator.net, OnnxNetwork)
        get_logger().info(generator.net.summary(onnx_devices))
        return LoadedModel(path, None, generator, modules, tuple(onnx_devices))
    check_kind(path)
    content = read_checkpoint(path)
    network = find_network(path, option_file, is_described=description_in(content, path) is not None)
    return LoadedModel(path, network, _generator_in(content, path, network, param_key), modules)


def _generator_in(
    content: Any, path: Path, network: Mapping[str, Any] | None, param_key: str | None
) -> LoadedGenerator:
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
