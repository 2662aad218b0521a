"""Checkpoints: written atomically, described by their metadata, and read without executing code.

A checkpoint of networks is a dictionary: weights by name below ``params`` (and ``params_ema``), and below
``description`` what they are weights of. A safetensors file has the weights of one key, and the description as JSON in
its metadata.
"""

import errno
import hashlib
import io
import json
import shutil
import struct
import zipfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, BinaryIO

import torch
from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.files import write_atomic
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.regular_files import check_regular, hash_open, open_regular
from dlvr_plugin.core.stamps import has_stamp
from dlvr_plugin.core.typed_values import plain
from dlvr_plugin.core.version import __version__

DESCRIPTION = 'description'  # key of the description in a checkpoint, and in the metadata of a safetensors file

_SAFETENSORS = '.safetensors'
# As other programs call them, too. The first that is there is taken.
_KEYS_OF_WEIGHTS = ('params_ema', 'params', 'params-ema', 'state_dict', 'model_state_dict', 'model', 'net')

_MOST_MEMBERS = 100_000  # one a tensor; the largest training states have some thousands
_LOCAL_HEADER = struct.Struct('<4s22xHH')  # signature, then the lengths of name and extra field
_IS_ENCRYPTED = 1
_ALWAYS_UNPACKED, _MOST_GROWTH = 2**26, 20  # trained weights compress by a factor of 1 to 2


def checkpoint_bytes(content: Mapping[str, Any]) -> bytes:
    """Return the file of a checkpoint (.pth, .state)."""
    buffer = io.BytesIO()
    torch.save(dict(content), buffer)
    return buffer.getvalue()


def write_checkpoint(path: Path, content: Mapping[str, Any]) -> str:
    """Write a checkpoint and return its SHA-256.

    Raises:
        OSError: It cannot be written; the file that had this name, and all others, are as they were.
    """
    data = checkpoint_bytes(content)
    try:
        write_atomic(path, data)
    except OSError as error:
        raise OSError(
            f'{path} cannot be written: {error.strerror}. The checkpoints before it are intact: fix this, and go on '
            'with --auto_resume.'
        ) from error
    return hashlib.sha256(data).hexdigest()


def read_checkpoint(path: str | Path) -> dict[str, Any]:
    """Read a checkpoint (.pth, .state or .safetensors) to the CPU; nothing in it is executed.

    Returns:
        Its content; that of a safetensors file is its weights below ``params``, and the description where it has one.

    Raises:
        CheckpointError: It is missing, no regular file, may not be read, is cut off, takes more room when it is
            unpacked, or holds other things than tensors and plain values.
    """
    path = Path(path)
    if path.suffix.lower() == _SAFETENSORS:
        check_regular(path, error=CheckpointError)  # the library opens it by its name
        with _telling_damage(path):
            return _read_safetensors(path)
    with open_regular(path, error=CheckpointError) as file:
        return _read_open(file, path)


def is_own_weight_file(path: Path) -> bool:
    """Return True for a checkpoint that ``dlvr blend`` or ``dlvr convert`` could have written.

    Versions up to 0.3 wrote no stamp. Their files are recognized by the description, which contains the version.
    """
    if has_stamp(path):
        return True
    try:
        content = read_checkpoint(path)
        description = description_in(content, path) or {}
    except CheckpointError:
        return False
    return set(content) == {'params', DESCRIPTION} and {'version', 'run'} <= set(description)


def read_hashed_checkpoint(path: str | Path, *, expected: str | None = None) -> tuple[dict[str, Any], str]:
    """Read a checkpoint (.pth) and its SHA-256, hexadecimal, of one and the same open file.

    What is ``expected`` of the SHA-256 are all 64 digits or the first; nothing is read of another file.

    Raises:
        CheckpointError: As ``read_checkpoint``; or it is another file.
    """
    path = Path(path)
    with open_regular(path, error=CheckpointError) as file:
        digest = hash_open(file)
        if expected is not None and not digest.startswith(expected):
            raise CheckpointError(
                f'{path} has the SHA-256 {digest}, expected {expected}{"..." * (len(expected) < 64)}.'
            )
        return _read_open(file, path), digest


@contextmanager
def _telling_damage(path: Path) -> Iterator[None]:
    """Raise a CheckpointError for whatever the readers of checkpoints raise, which is of many kinds."""
    try:
        yield
    except CheckpointError:
        raise
    except Exception as error:
        # Invalid is the place in the file that the reader was led to, not the file.
        if isinstance(error, OSError) and error.errno != errno.EINVAL:
            raise CheckpointError(f'{path} cannot be read: {error.strerror or error}.') from error
        raise CheckpointError(
            f'{path} cannot be read as a checkpoint ({type(error).__name__}). It is damaged or cut off, of '
            'another kind, or holds code, which is never run.'
        ) from error


def _read_open(file: BinaryIO, path: Path) -> dict[str, Any]:
    with _telling_damage(path):
        if zipfile.is_zipfile(file):
            file = check_archive(file, path)
        file.seek(0)
        content = torch.load(file, map_location='cpu', weights_only=True)
    if not isinstance(content, dict):
        raise CheckpointError(f'{path} is no checkpoint: it holds {_name_kind(content)}.')
    return content


def _read_safetensors(path: Path) -> dict[str, Any]:
    from safetensors import SafetensorError, safe_open  # the losses are importable with only PyTorch

    with safe_open(path, 'pt') as file:
        metadata = file.metadata() or {}
        content: dict[str, Any] = {'params': {name: file.get_tensor(name) for name in file.keys()}}  # noqa: SIM118
    try:
        if DESCRIPTION in metadata:
            content[DESCRIPTION] = json.loads(metadata[DESCRIPTION])
    except ValueError as error:
        raise SafetensorError(f'the description in its metadata is no JSON: {error}') from error
    return content


def read_weights(path: str | Path, param_key: str | None = 'params') -> dict[str, Tensor]:
    """Read the weights of a network, without the prefix that parallel processing puts in front of their names.

    Without ``param_key`` the file is the weights themselves. As in the framework, ``params`` stands in for a key that
    is not there, which is logged. A safetensors file has one set of weights, whatever the key.

    Raises:
        CheckpointError: As ``read_checkpoint``; or there is no such key, or it holds no weights.
    """
    return weights_in(read_checkpoint(path), path, param_key)


def key_to_restore_with(content: Mapping[str, Any], path: str | Path) -> str | None:
    """Return the key of the weights to restore and test with, where none is asked for: the averaged ones first.

    None where the file is the weights themselves, as most are that people share. The log says where there was a choice.
    """
    keys = [key for key in _KEYS_OF_WEIGHTS if isinstance(content.get(key), Mapping)]
    if keys[:2] == ['params_ema', 'params']:
        get_logger().info(f'{path}: the averaged weights, params_ema, are taken, not params, the last ones.')
    if len(content) == 1 and all(isinstance(value, Mapping) for value in content.values()):
        keys = list(content)  # the only key, whatever its name, such as 'generator'
    is_plain = all(isinstance(value, Tensor) for value in content.values())
    return keys[0] if keys else None if is_plain else 'params'


def weights_in(content: Mapping[str, Any], path: str | Path, param_key: str | None = 'params') -> dict[str, Tensor]:
    """Return the weights in what ``read_checkpoint`` returned, as ``read_weights`` does.

    Raises:
        CheckpointError: There is no such key, or it holds no weights: other things than plain tensors by name.
    """
    path, found = Path(path), content
    if path.suffix.lower() == _SAFETENSORS:
        found = content['params']
    elif param_key is not None:
        if param_key not in content and 'params' in content:
            get_logger().info(f'Loading: {param_key} does not exist in {path}, use params.')
            param_key = 'params'
        if param_key in content:
            found = content[param_key]
        elif content and all(isinstance(value, Tensor) for value in content.values()):
            param_key = None  # the file is the weights themselves, as most are that people share
        else:
            known = ', '.join(map(_shorten, list(content)[:3]))
            raise CheckpointError(
                f'{path} has no key {param_key!r}, only {known}{", ..." if len(content) > 3 else ""}. Set param_key_* '
                'to one of them.'
            )
    where = str(path) if param_key is None or path.suffix.lower() == _SAFETENSORS else f'{path}, key {param_key},'
    if not isinstance(found, Mapping):
        raise CheckpointError(f'{where} holds no tensors by name, and so no weights: it is {_name_kind(found)}.')
    for name, value in found.items():
        if problem := _find_weight_problem(name, value):
            raise CheckpointError(f'{where} holds no weights of a network: {problem}.')
    return {name.removeprefix('module.'): value for name, value in found.items()}


def _find_weight_problem(name: Any, value: Any) -> str | None:
    if not isinstance(name, str):
        return f'the name {_shorten(name)} is {_name_kind(name)}, not text'
    if not isinstance(value, Tensor):
        return f'{_shorten(name)} is {_name_kind(value)}, not a tensor'
    for is_odd, what in (
        (value.is_meta, 'a meta tensor, a shape without values'),
        (value.is_nested, 'a nested tensor'),
        (value.is_quantized, 'a quantized tensor'),
        (value.layout != torch.strided, 'a sparse tensor'),
        (value.is_complex(), 'a tensor of complex numbers'),
    ):
        if is_odd:
            return f'{_shorten(name)} is {what}; expected a plain one'
    return None


def _name_kind(value: Any) -> str:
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
    """Compare names and shapes of weights with those of a network: all must fit, or where not strict, at least one.

    Args:
        found: Tensors of the weights, by name.
        wanted: Tensors of the network, by name.
        where: File of the weights, for the error.
        network: Name of the network, for the error.
        is_strict: Whether all must fit.
        option: Name of the option that says so, where there is one, for the error.

    Raises:
        CheckpointError: They belong to another network; names the first tensor that differs.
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
        remedy = f' To load the {fitting} that fit, and train the others anew, set {option}: false.'
        raise CheckpointError(
            f'{where} holds another network than {network}: {len(wrong)} of {len(wanted_shapes)} tensors are missing '
            f'or of another shape, {len(extra)} are unknown. {first} is {found_shapes.get(first, "missing")} in the '
            f'file and {wanted_shapes.get(first, "missing")} in the network.' + (remedy if option and fitting else '')
        )


def load_weights(net: nn.Module, path: str | Path, *, param_key: str | None = 'params') -> None:
    """Load the weights of a network from a checkpoint of it, as the framework or ``dlvr export`` writes it.

    Raises:
        CheckpointError: As ``read_weights``; or they are those of another network.
    """
    weights = read_weights(path, param_key)
    check_weights(weights, net.state_dict(), where=str(path), network=type(net).__name__)
    net.load_state_dict(weights)


def describe_network(opt: Mapping[str, Any], label: str) -> dict[str, Any] | None:
    """Return what a checkpoint says about ``net_g``, ``net_t`` or ``net_d`` of a run; None where the options do not.

    That is, in plain values, ``network`` (the section that builds it), ``scale``, ``run`` and ``version``.
    """
    network = opt.get(label.replace('net_', 'network_'))
    if not isinstance(network, Mapping):
        return None
    return {
        'version': __version__,
        'run': str(opt.get('name', '')),
        'scale': opt.get('scale', 1),
        'network': plain(network),
    }


def description_in(content: Mapping[str, Any], path: str | Path) -> dict[str, Any] | None:
    """Return the description in what ``read_checkpoint`` returned, as ``describe_network`` made it.

    None in a checkpoint of the framework, or of an older version.

    Raises:
        CheckpointError: It is of another form.
    """
    found = content.get(DESCRIPTION)
    is_fit = found is None or (isinstance(found, dict) and isinstance(found.get('network'), dict))
    try:
        json.dumps(found)
    except (TypeError, ValueError, RecursionError):  # tensors, for example: it goes into metadata as JSON
        is_fit = False
    if not is_fit:
        raise CheckpointError(f'{path} holds a description of another form. Name the network in an option file.')
    return found


def check_archive(file: BinaryIO, path: Path) -> BinaryIO:
    """Validate the zip archive of a checkpoint and return a file that ``torch.load`` can read.

    PyTorch checks neither the checksums nor the unpacked size, so a small file could take any amount of memory. An
    archive that was zipped again is accepted if it unpacks to at most 64 MiB or 20 times its size.

    Raises:
        CheckpointError: Members are encrypted, overlap, unpack beyond the limit, or are too many.
        zipfile.BadZipFile: The archive is corrupt.
    """
    with zipfile.ZipFile(file) as archive:
        members = archive.infolist()
        if len(members) > _MOST_MEMBERS:
            raise CheckpointError(f'{path} is no checkpoint: it has {len(members)} members, over {_MOST_MEMBERS}.')
        _check_compression(members, file.seek(0, io.SEEK_END), path)
        end = 0
        for member in sorted(members, key=lambda member: member.header_offset):
            if member.header_offset < end:
                raise CheckpointError(
                    f'{path} is no checkpoint as torch writes it: {member.filename!r:.60} in it overlaps another '
                    'member. Nothing was unpacked.'
                )
            end = member.header_offset + _local_size(file, member)
        if end > archive.start_dir:
            raise zipfile.BadZipFile('a member reaches into the directory')
        if any(member.compress_type != zipfile.ZIP_STORED for member in members):
            return _repacked(archive, path)
        archive.filelist = [member for member in members if member.CRC]  # all are 0 where torch was told to write none
        if archive.testzip() is not None:
            raise zipfile.BadZipFile('a checksum differs')
    return file


def _check_compression(members: list[zipfile.ZipInfo], size: int, path: Path) -> None:
    advice = 'Nothing was unpacked. If you trust the file, load it with torch.load and save it with torch.save.'
    for member in members:
        is_stored = member.compress_type == zipfile.ZIP_STORED and member.compress_size == member.file_size
        if not (is_stored or member.compress_type == zipfile.ZIP_DEFLATED) or member.flag_bits & _IS_ENCRYPTED:
            raise CheckpointError(
                f'{path}: {member.filename!r:.60} in it is encrypted or uses an unsupported compression. Nothing was '
                'unpacked. Use the original file, or zip it with the default Deflate method.'
            )
    unpacked, limit = sum(member.file_size for member in members), max(_ALWAYS_UNPACKED, _MOST_GROWTH * size)
    if unpacked > limit:
        raise CheckpointError(f'{path} would unpack to {unpacked} bytes, above the limit of {limit}. {advice}')


def _repacked(archive: zipfile.ZipFile, path: Path) -> BinaryIO:
    """Return the archive as PyTorch writes it, without the folder entries and metadata that zip programs add."""
    names = [name for name in archive.namelist() if not name.endswith('/') and not name.startswith('__MACOSX/')]
    root = next((name.removesuffix('data.pkl') for name in names if name.rpartition('/')[2] == 'data.pkl'), None)
    if root is None:
        raise CheckpointError(f'{path} is a zip archive, not a checkpoint. Extract it and pass the .pth file inside.')
    content = io.BytesIO()
    with zipfile.ZipFile(content, 'w') as plain:
        for name in (name for name in names if name.startswith(root)):
            with (
                archive.open(name) as source,
                plain.open(f'archive/{name[len(root) :]}', 'w', force_zip64=True) as copy,
            ):
                shutil.copyfileobj(source, copy)
    return content


def _local_size(file: BinaryIO, member: zipfile.ZipInfo) -> int:
    """Return the bytes of a member with the header in front of it."""
    file.seek(member.header_offset)
    header = file.read(_LOCAL_HEADER.size)
    if len(header) < _LOCAL_HEADER.size or not header.startswith(b'PK\3\4'):
        raise zipfile.BadZipFile('a member without its header')
    _, name_length, extra_length = _LOCAL_HEADER.unpack(header)
    return _LOCAL_HEADER.size + int(name_length) + int(extra_length) + member.compress_size
