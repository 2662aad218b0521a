"""Loads the generator that a command names: a checkpoint with its option file, or an ONNX file."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.options.yaml_reader import OptionsError, load_classes_of, read_file
from dlvr_plugin.runs.inference.loading import LoadedGenerator, check_kind, generator_in
from dlvr_plugin.tools.engine.onnx_network import OnnxNetwork
from dlvr_plugin.weights.checkpoint import description_in, read_checkpoint
from dlvr_plugin.weights.model_zoo import is_onnx


def load_named_classes(flags: Sequence[str], file: Path | None) -> list[str]:
    """Import the user modules given by ``--import`` and by an option file's ``imports`` key, and return their names.

    Importing executes code, so ``file`` must be an option file that the user passed explicitly, never one that was
    discovered automatically next to a checkpoint.
    """
    if file is None:
        load_user_classes(flags)
        return list(flags)
    document = read_file(file)
    load_classes_of(document, flags)
    named = document.value.get('imports')
    return named if isinstance(named, list) else []


def find_network(model: Path, file: Path | None, *, is_described: bool) -> dict[str, object] | None:
    """Read a checkpoint's ``network_g`` options from an option file. Return None if they are not found.

    If ``file`` is None and the checkpoint has no metadata, the option file is located automatically. A .yml file with
    the same name as the checkpoint is tried first, followed by the option file used for training.
    """
    found = file or (None if is_described else _option_file_of(model))
    if found is None:
        return None
    try:
        network = read_file(found).value.get('network_g')
    except OptionsError:
        if file is not None:
            raise
        return None
    if not isinstance(network, dict) or 'type' not in network:
        if file is None:  # an unrelated YAML file next to a folder of weights
            return None
        raise InvalidValueError(f'{file} has no network_g section with a type. Pass the training option file.')
    return network


def _option_file_of(model: Path) -> Path | None:
    own = model.with_suffix('.yml')
    of_run = sorted(model.absolute().parent.parent.glob('*.yml')) if model.absolute().parent.name == 'models' else []
    return own if own.is_file() else of_run[0] if len(of_run) == 1 else None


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
    return generator_in(read_checkpoint(path), path, network, param_key)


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
    return LoadedModel(path, network, generator_in(content, path, network, param_key), modules)
