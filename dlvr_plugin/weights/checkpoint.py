"""Writes and reads checkpoints with their network description, and checks their weights against a network.

A network checkpoint is a dictionary with a state dict under ``params`` (and optionally ``params_ema``) and architecture
metadata under ``description``. A safetensors file contains a single state dict and stores the architecture metadata as
JSON in its header.
"""

import errno
import hashlib
import io
import json
import os
import zipfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path, PureWindowsPath
from typing import Any, BinaryIO

import torch
from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError, DataError
from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.regular_files import hash_open, open_regular
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.typed_values import as_yaml, plain
from dlvr_plugin.core.version import __version__
from dlvr_plugin.weights.foreign_names import with_basicsr_names
from dlvr_plugin.weights.model_zoo import (
    BASE,
    EDVR_FOLDER,
    NAMED_MODELS,
    advise_on_missing,
    advise_on_names,
    fetch_model,
    resolve_weights,
)
from dlvr_plugin.weights.unpickling import convert_to_zip, is_legacy, unpickle

DESCRIPTION = 'description'  # key of the description in a checkpoint, and in the metadata of a safetensors file
SAFETENSORS = '.safetensors'
# State dict keys in order of preference, including the names that other frameworks use.
_STATE_DICT_KEYS = ('params_ema', 'params', 'params-ema', 'state_dict', 'model_state_dict', 'model', 'net')
_FOLDER_ATTRIBUTE = 0x10  # of MS-DOS, in a zip archive
_ZIP_SIGNATURE = b'PK\3\4'


def describe_network(opt: Mapping[str, Any], label: str) -> dict[str, Any] | None:
    """Build the architecture metadata to save with a network, or return None if the options do not define the network.

    ``label`` is ``net_g``, ``net_t`` or ``net_d``. The result is a dict of plain values with the keys ``network`` (the
    network's options), ``scale``, ``run`` and ``version``. Checkpoints are shared, so the absolute paths of initial
    weights are removed. Other paths stay, because a custom network cannot be built again without them.
    """
    network = opt.get(label.replace('net_', 'network_'))
    if not isinstance(network, Mapping):
        return None
    network = plain(network)
    if label != 'net_t':  # a custom T is built from all of its options
        is_detected = network.get('type') == 'SpandrelNet'
        network |= without_folders({key: network[key] for key in network if is_detected or str(key).endswith('_path')})
    return {
        'version': __version__,
        'run': str(opt.get('name', '')),
        'scale': opt.get('scale', 1),
        'network': network,
    }


def without_folders(value: Any, key: object = '') -> Any:
    """Remove the absolute paths from a network description, because they name the user and the machine's folders.

    An option that ends in ``_path`` becomes None, because the checkpoint contains that subnetwork's weights.

    >>> without_folders({'network': {'spynet_path': '/home/me/spynet.pth', 'path': '/home/me/net.pth', 'act': 'relu'}})
    {'network': {'spynet_path': None, 'path': 'net.pth', 'act': 'relu'}}
    """
    if isinstance(value, dict):
        return {name: without_folders(each, name) for name, each in value.items()}
    if isinstance(value, list | tuple):
        return [without_folders(each) for each in value]
    if isinstance(value, str) and (path := PureWindowsPath(value)).root and path.name:  # also parses POSIX paths
        return None if str(key).endswith('_path') else path.name
    return value


def with_free_center(network: Mapping[str, Any]) -> dict[str, Any]:
    """Return network options in which an EDVR that restores its middle frame also does so with another ``num_frame``.

    >>> with_free_center({'type': 'EDVR', 'center_frame_idx': 2})
    {'type': 'EDVR', 'num_frame': 5, 'center_frame_idx': None}
    """
    num_frame = network.get('num_frame', 5)
    if network.get('type') != 'EDVR' or network.get('center_frame_idx') != num_frame // 2:
        return dict(network)
    others = {key: value for key, value in network.items() if key != 'center_frame_idx'}
    return {**others, 'num_frame': num_frame, 'center_frame_idx': None}


def description_in(content: Mapping[str, Any], path: str | Path) -> dict[str, Any] | None:
    """Return the architecture metadata of a loaded checkpoint (see ``describe_network``).

    Return None if the checkpoint has no metadata, for example if it was saved by BasicSR.

    Raises:
        CheckpointError: The metadata has an unsupported format.
    """
    found = content.get(DESCRIPTION)
    is_valid = found is None or (isinstance(found, dict) and isinstance(found.get('network'), dict))
    try:
        json.dumps(found)
    except (TypeError, ValueError, RecursionError):  # tensors, for example, cannot be stored as JSON metadata
        is_valid = False
    if not is_valid:
        raise CheckpointError(
            f'{path} has a network description in an unsupported format. Specify the network in an option file.'
        )
    return found


def name_checkpoint(content: Mapping[str, Any], path: str | Path) -> str:
    """Return the path of a checkpoint for an error message, followed by the network options that it records."""
    with suppress(CheckpointError):
        if description := description_in(content, path):
            options = ', '.join(f'{key}: {as_yaml(value)}' for key, value in description['network'].items())
            return f'{path}, which was saved from {{{shorten(options, 300)}}},'
    return str(path)


def key_to_restore_with(content: Mapping[str, Any], path: str | Path) -> str | None:
    """Return the default state dict key for inference and testing, preferring the EMA weights.

    Return None for a bare state dict, which is the format of most community checkpoints. The choice is logged if the
    checkpoint contains both ``params_ema`` and ``params``.
    """
    keys = [key for key in _STATE_DICT_KEYS if isinstance(content.get(key), Mapping)]
    if keys[:2] == ['params_ema', 'params']:
        get_logger().info(f'{path}: using the EMA weights (params_ema) instead of the latest weights (params).')
    if len(content) == 1 and all(isinstance(value, Mapping) for value in content.values()):
        keys = list(content)  # the only key, whatever its name, such as 'generator'
    is_plain = all(isinstance(value, Tensor) for value in content.values())
    return keys[0] if keys else None if is_plain else 'params'


def weights_in(content: Mapping[str, Any], path: str | Path, param_key: str | None = 'params') -> dict[str, Tensor]:
    """Extract the state dict stored under ``param_key`` from a loaded checkpoint. See ``read_weights`` for details.

    Raises:
        CheckpointError: The key is missing, or its value is not a mapping from names to plain tensors.
    """
    path, found = Path(path), content
    if {'iter', 'optimizers', 'schedulers'} <= content.keys() and param_key not in content:
        raise CheckpointError(_explain_training_state(content, path))
    if path.suffix.lower() == SAFETENSORS:
        found = content[param_key if param_key == 'params_ema' and param_key in content else 'params']
    elif param_key is not None:
        if param_key not in content and 'params' in content:
            get_logger().info(f'The key {param_key} does not exist in {path}. Loading params instead.')
            param_key = 'params'
        if param_key in content:
            found = content[param_key]
        elif content and all(isinstance(value, Tensor) for value in content.values()):
            param_key = None  # a bare state dict, like most community checkpoints
        else:
            raise CheckpointError(f'{path} has no key {param_key!r}. {_advise_on_keys(content)}')
    where = str(path) if param_key is None or path.suffix.lower() == SAFETENSORS else f'{path} (key {param_key})'
    if not isinstance(found, Mapping):
        raise CheckpointError(f'{where} is not a state dict: expected named tensors, got {name_kind(found)}.')
    for name, value in found.items():
        if problem := _find_weight_problem(name, value):
            raise CheckpointError(f'{where} is not a valid state dict: {problem}.')
    return {name.removeprefix('module.'): value for name, value in found.items()}


def _explain_training_state(state: Mapping[str, Any], path: Path) -> str:
    models = path.parent.parent / 'models' if path.parent.name == 'training_states' else Path('models')
    note = ' The T of LearnedPerceptualLoss cannot be used as a frozen network.' if 'losses' in state else ''
    return (
        f'{path} is a training state, not the weights of a network. Use {models / f"net_g_{path.stem}.pth"} for the '
        f'generator, or the net_t_*.pth of a DiscriminativeSpaceModel run for the loss network T.{note}'
    )


def _advise_on_keys(content: Mapping[str, Any]) -> str:
    keys = [
        _shorten(key)
        for key, value in content.items()
        if isinstance(value, Mapping) and all(isinstance(each, Tensor) for each in value.values())
    ]
    if not keys:
        return 'None of its keys contains a state dict. Use a file with network weights.'
    return f'Keys with weights: {", ".join(keys[:3])}{", ..." * (len(keys) > 3)}. Set param_key_* to one of them.'


def _find_weight_problem(name: Any, value: Any) -> str | None:
    if not isinstance(name, str):
        return f'the name {_shorten(name)} is {name_kind(name)}, not a string'
    if not isinstance(value, Tensor):
        return f'{_shorten(name)} is {name_kind(value)}, not a tensor'
    if value.is_meta or value.is_nested or value.is_quantized or value.is_complex() or value.layout != torch.strided:
        return f'{_shorten(name)} is a meta, nested, quantized, complex or sparse tensor, which is not supported'
    return None


def name_kind(value: Any) -> str:
    """Return the type of a value with its article, such as 'a list', for an error message."""
    if value is None:
        return 'None'
    name = type(value).__name__
    return f'{"an" if name[0] in "aeiouAEIOU" else "a"} {name}'


def _shorten(value: Any) -> str:
    text = value if isinstance(value, str) else f'{value!r:.60}' if isinstance(value, (int, float)) else '(...)'
    text = text.encode(errors='backslashreplace').decode()
    return shorten(text)


def check_weights(
    found: Mapping[str, Any],
    wanted: Mapping[str, Any],
    *,
    where: str,
    network: str,
    is_strict: bool = True,
    option: str | None = None,
) -> None:
    """Check that the tensor names and shapes of a loaded state dict, ``found``, match a network's, ``wanted``.

    Without ``is_strict``, one matching tensor is enough. Errors name the file ``where`` and the ``network``. If most
    tensors match, they suggest disabling ``option``, which controls strict loading.

    Raises:
        CheckpointError: The weights belong to a different network. The message names the first mismatched tensor.
    """
    found_shapes, wanted_shapes = (
        {name: tuple(value.shape) for name, value in each.items() if hasattr(value, 'shape')}
        for each in (found, wanted)
    )
    wrong = [name for name, shape in wanted_shapes.items() if found_shapes.get(name) != shape]
    extra = [name for name in found_shapes if name not in wanted_shapes]
    if (wrong or extra) if is_strict else len(wrong) == len(wanted_shapes):
        first = (wrong or extra)[0]
        fitting = len(wanted_shapes) - len(wrong)
        remedy = ' Match the network options to the checkpoint, or choose another file.'
        if option and fitting > len(wrong):
            remedy = f' To load the {fitting} matching tensors and train the rest from scratch, set {option}: false.'
        if 'conv_first_3.weight' in extra and 'pcd_align.cas_dcnpack.weight' in found:
            remedy = ' This EDVR has HR_in without predeblur, a variant of the first release that BasicSR cannot run.'
        raise CheckpointError(
            f'{where} does not match {network}: {len(wrong)} of {len(wanted_shapes)} tensors are missing or have a '
            f'different shape, and {len(extra)} are unexpected. For example, {first} is '
            f'{found_shapes.get(first, "missing")} in the file and {wanted_shapes.get(first, "missing")} in the '
            f'network.{remedy}'
        )


def checkpoint_bytes(content: Mapping[str, Any]) -> bytes:
    """Serialize a checkpoint (.pth or .state) to bytes."""
    buffer = io.BytesIO()
    torch.save(dict(content), buffer)
    return buffer.getvalue()


def write_checkpoint(path: Path, content: Mapping[str, Any]) -> str:
    """Write a checkpoint and return its SHA-256.

    Raises:
        OSError: The file cannot be written. Existing files, including any at this path, are left unchanged.
    """
    data = checkpoint_bytes(content)
    try:
        write_atomic(path, data)
    except OSError as error:
        raise OSError(
            f'Failed to write {path}: {error.strerror}. Earlier checkpoints are intact. Fix the problem, then resume '
            'with --auto_resume.'
        ) from error
    return hashlib.sha256(data).hexdigest()


def has_safetensors_header(path: Path) -> bool:
    """Return True if a file starts with a 64-bit length and a JSON object, as an export with any extension does."""
    with open_regular(path, error=CheckpointError) as file, wrap_read_errors(path):
        return file.read(9)[4:] == b'\0\0\0\0{'


def read_checkpoint(path: str | Path) -> dict[str, Any]:
    """Load a checkpoint (.pth, .state or .safetensors) onto the CPU without executing any code from it.

    ``path`` may also be a name from ``model_zoo``. A file with only fine-tuned layers is completed from its base model.

    Returns:
        The checkpoint contents. For a safetensors file, the weights are returned under ``params`` and any architecture
        metadata under ``description``.

    Raises:
        CheckpointError: The file is missing, unreadable, corrupt or not a regular file, or it contains objects other
            than tensors and plain values.
        DataError: A model cannot be downloaded.
    """
    path = resolve_weights(path)
    if not os.path.lexists(path) and (advice := advise_on_missing(path) + advise_on_names(path)):
        raise CheckpointError(f'{path} does not exist.{advice}')
    with open_regular(path, error=CheckpointError) as file, wrap_read_errors(path):
        if path.suffix.lower() == SAFETENSORS or has_safetensors_header(path):
            return _read_safetensors(path)
        return _read_open(file, path)


def read_hashed_checkpoint(path: str | Path, *, expected: str | None = None) -> tuple[dict[str, Any], str]:
    """Load a checkpoint (.pth) and return its contents and SHA-256 hex digest. The file is opened only once.

    If ``expected`` (a full digest or a prefix) is given, the hash is verified before the file is deserialized.

    Raises:
        CheckpointError: The digest differs, or the file cannot be loaded (see ``read_checkpoint``).
    """
    path = Path(path)
    with open_regular(path, error=CheckpointError) as file:
        digest = hash_open(file)
        if expected is not None and not digest.startswith(expected):
            raise CheckpointError(
                f'SHA-256 mismatch for {path}: got {digest}, expected {expected}{"..." * (len(expected) < 64)}.'
            )
        return _read_open(file, path), digest


@contextmanager
def wrap_read_errors(path: str | Path) -> Iterator[None]:
    """Convert the many exception types that checkpoint readers raise into a CheckpointError."""
    try:
        yield
    except (CheckpointError, DataError, ModuleNotFoundError):
        raise
    except Exception as error:
        # EINVAL means that corrupt data sent the reader to an invalid offset, so it is not an I/O problem.
        if isinstance(error, OSError) and error.errno != errno.EINVAL:
            raise CheckpointError(f'{path} cannot be read: {error.strerror or error}.') from error
        raise CheckpointError(
            f'{path} cannot be read as a checkpoint ({type(error).__name__}). The file is corrupt or truncated, has '
            'a different format, or contains pickled code, which is never executed.'
        ) from error


def _read_open(file: BinaryIO, path: Path) -> dict[str, Any]:
    with wrap_read_errors(path):
        file.seek(0)
        if is_legacy(file):
            file = convert_to_zip(file)
        elif file.read(len(_ZIP_SIGNATURE)) == _ZIP_SIGNATURE:
            file = _checked_archive(file, path)
        else:  # PyTorch would try its own legacy loaders, which executed code before 2.6
            raise zipfile.BadZipFile('unknown format')
        file.seek(0)
        content = unpickle(file)
    if not isinstance(content, dict):
        raise CheckpointError(f'{path} is not a checkpoint: it contains {name_kind(content)} instead of a dict.')
    return content


def _checked_archive(file: BinaryIO, path: Path) -> BinaryIO:
    """Verify the checksums of a zip archive, which PyTorch ignores, and return it in PyTorch's layout."""
    with zipfile.ZipFile(file) as archive:
        if all(member.compress_type == zipfile.ZIP_STORED for member in archive.filelist):
            # The attributes have no checksum, and PyTorch skips the data of a member that they mark as a folder.
            if any(member.external_attr & _FOLDER_ATTRIBUTE and member.file_size for member in archive.filelist):
                raise zipfile.BadZipFile('a file is marked as a folder')
            archive.filelist = [member for member in archive.filelist if member.CRC]  # 0 if saved without checksums
            if archive.testzip() is not None:
                raise zipfile.BadZipFile('checksum mismatch')
            return file
        # A zip tool has packed the file again, and may have added folders and metadata.
        names = [name for name in archive.namelist() if not name.endswith('/') and not name.startswith('__MACOSX/')]
        root = next((name.removesuffix('data.pkl') for name in names if name.rpartition('/')[2] == 'data.pkl'), None)
        if root is None:
            raise CheckpointError(f'{path} is a zip archive, not a checkpoint. Extract the .pth file, and pass that.')
        with zipfile.ZipFile(repacked := io.BytesIO(), 'w') as plain:
            for name in (name for name in names if name.startswith(root)):
                plain.writestr(f'archive/{name.removeprefix(root)}', archive.read(name))
        return repacked


def _read_safetensors(path: Path) -> dict[str, Any]:
    from safetensors import SafetensorError, safe_open  # the losses are importable with only PyTorch

    with safe_open(path, 'pt') as file:
        metadata = file.metadata() or {}
        content: dict[str, Any] = {'params': {name: file.get_tensor(name) for name in file.keys()}}  # noqa: SIM118
    try:
        if DESCRIPTION in metadata:
            content[DESCRIPTION] = json.loads(metadata[DESCRIPTION])
    except ValueError as error:
        raise SafetensorError(f'the description in the metadata is not valid JSON: {error}') from error
    if path.parent == EDVR_FOLDER:
        # The files stay byte-identical, because their hashes identify interrupted jobs and the runs of sweeps.
        content[DESCRIPTION]['network'] = with_free_center(content[DESCRIPTION]['network'])
    if BASE in metadata:
        content['params'] = _completed(content['params'], metadata[BASE], path)
    return content


def _completed(layers: Mapping[str, Tensor], base: str, path: Path) -> dict[str, Tensor]:
    """Return the weights of the published model ``base``, with some layers replaced."""
    if base not in NAMED_MODELS:
        raise CheckpointError(f'{path} is based on the unknown model {shorten(base)!r}. Upgrade dlvr_plugin.')
    try:
        file = fetch_model(base)
    except DataError as error:
        raise DataError(f'{path.stem} contains only fine-tuned layers, and also requires {base}. {error}') from error
    return read_weights(file) | {name: value.float() for name, value in layers.items()}


def read_weights(path: str | Path, param_key: str | None = 'params') -> dict[str, Tensor]:
    """Load a state dict from a checkpoint and strip the ``module.`` prefix added by data-parallel wrappers.

    If ``param_key`` is None, the file must be a bare state dict. As in BasicSR, a missing key falls back to ``params``
    with a log message. The key is ignored for safetensors files, which contain a single state dict.

    Raises:
        CheckpointError: The file cannot be loaded (see ``read_checkpoint``), or the key is missing or does not contain
            a state dict.
    """
    return weights_in(read_checkpoint(path), path, param_key)


def load_weights(net: nn.Module, path: str | Path, *, param_key: str | None = 'params') -> None:
    """Load a checkpoint written by BasicSR or ``dlvr export`` into a network.

    Raises:
        CheckpointError: The weights cannot be read (see ``read_weights``) or do not match the network.
    """
    content = read_checkpoint(path)
    weights = weights_in(with_basicsr_names(content, net.state_dict()) or content, path, param_key)
    check_weights(weights, net.state_dict(), where=name_checkpoint(content, path), network=type(net).__name__)
    net.load_state_dict(weights)
