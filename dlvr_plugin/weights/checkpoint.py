"""Writes checkpoint files atomically, and reads them without executing code.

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
from contextlib import contextmanager
from pathlib import Path
from typing import Any, BinaryIO

import torch
from torch import Tensor, nn

from dlvr_plugin.core.errors import CheckpointError, DataError
from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.regular_files import hash_open, open_regular
from dlvr_plugin.core.names import shorten
from dlvr_plugin.weights.description import DESCRIPTION, name_checkpoint, with_free_center
from dlvr_plugin.weights.foreign_names import with_basicsr_names
from dlvr_plugin.weights.legacy_format import convert_to_zip, is_legacy
from dlvr_plugin.weights.model_zoo import (
    BASE,
    EDVR_FOLDER,
    NAMED_MODELS,
    advise_on_missing,
    advise_on_names,
    fetch_model,
    resolve_weights,
)
from dlvr_plugin.weights.state_dicts import SAFETENSORS, check_weights, name_kind, weights_in
from dlvr_plugin.weights.unpickling import unpickle

_ZIP_SIGNATURE = b'PK\3\4'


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
