"""Unpickles checkpoints without executing code, including the format from before PyTorch 1.6."""

import io
import pickle
import pickletools
import zipfile
from collections import OrderedDict, deque
from functools import cache
from pickle import UnpicklingError
from types import SimpleNamespace
from typing import IO, Any, BinaryIO

import torch
from torch import Tensor

from dlvr_plugin.core.versions import loads_weights_only

_MAGIC = b'\x8a\x0a' + 0x1950A86A20F9469CFC6C.to_bytes(10, 'little') + b'.'  # after the two-byte protocol marker
_BLOCK = 2**20
_ELEMENT_SIZES = {'torch.storage UntypedStorage': 1} | {
    f'torch {name}Storage': size
    for size, names in (
        (1, ('Bool', 'Byte', 'Char', 'QInt8', 'QUInt8', 'QUInt4x2', 'QUInt2x4')),
        (2, ('BFloat16', 'Half', 'Short')),
        (4, ('Float', 'Int', 'QInt32')),
        (8, ('ComplexFloat', 'Double', 'Long')),
        (16, ('ComplexDouble',)),
    )
    for name in names
}
_PUTS = ('BINPUT', 'LONG_BINPUT')
_CONSTANTS = ('BINUNICODE', 'SHORT_BINSTRING', 'GLOBAL', 'BININT', 'BININT1', 'BININT2', 'LONG1')
_STATE_GLOBALS = ('collections.Counter', 'collections.OrderedDict', 'torch._utils._rebuild_tensor_v2')
_PLAIN_GLOBALS = {'collections.OrderedDict': OrderedDict} | {
    f'torch.{name}Storage': getattr(torch, name.lower())
    for name in ('Float', 'Half', 'BFloat16', 'Double', 'Long', 'Int', 'Bool')
}


# Conversion of checkpoints from before PyTorch 1.6 to the zip format, without unpickling them.
# Since 2.16, PyTorch rejects the legacy format under weights_only=True. Its legacy loader allocates resizable storages
# with the sizes that the pickle claims, and fills them only after unpickling, so a crafted file can exhaust memory or
# read uninitialized memory. Here, every storage must be in the file with exactly its declared size. The result goes
# through the same restricted unpickler as any other checkpoint.
# A legacy file consists of five pickles (a magic number, a version, system information, the content and the storage
# keys), followed by the element count and the data of each storage.
# Source: _legacy_save and _save in torch/serialization.py.


def is_legacy(file: IO[bytes]) -> bool:
    """Return True if a legacy checkpoint starts at the current position. The position is preserved."""
    start = file.tell()
    head = file.read(2 + len(_MAGIC))
    file.seek(start)
    return head[2:] == _MAGIC


def convert_to_zip(file: IO[bytes]) -> BinaryIO:
    """Read the legacy checkpoint at the current position, and return it in the zip format for ``torch.load``.

    Time and memory are linear in the number of bytes read, whatever sizes the file declares.

    Raises:
        UnpicklingError: The file does not contain the storages that it declares, or contains a pickled module.
        ValueError: A pickle is malformed or truncated.
    """
    for _ in range(3):
        deque(pickletools.genops(file), maxlen=0)
    pickled, storages = _read_content(file)
    keys = [
        value for opcode, value, _ in pickletools.genops(file) if opcode.arg and opcode.name not in ('PROTO', *_PUTS)
    ]
    if len(keys) != len(storages) or set(keys) != set(storages):
        raise UnpicklingError('the stored data does not belong to the declared storages')
    converted = io.BytesIO()
    with zipfile.ZipFile(converted, 'w') as archive:
        for name, data in (('data.pkl', pickled), ('byteorder', b'little'), ('version', b'3\n')):
            archive.writestr(f'archive/{name}', data)
        for key in map(str, keys):
            with archive.open(f'archive/data/{key}', 'w', force_zip64=True) as entry:
                _copy_storage(file, entry, *storages[key])
    converted.seek(0)
    return converted


def _read_content(file: IO[bytes]) -> tuple[bytes, dict[str, tuple[int, int]]]:
    """Return the content pickle in the zip format, and the element count and element size of each storage.

    Both formats refer to a storage with the tuple ``('storage', type, key, device, count)``. The legacy format appends
    ``None``, which is cut out here.
    """
    start = file.tell()
    memo: dict[Any, Any] = {}
    recent: deque[tuple[str, Any, Any]] = deque(maxlen=8)  # name, constant value and position of the latest opcodes
    storages: dict[str, tuple[int, int]] = {}
    cuts = []
    for opcode, value, position in pickletools.genops(file):
        if opcode.name in _PUTS:
            if recent[-1][1] is not None or value in memo:
                memo[value] = recent[-1][1]
        elif opcode.name in ('BINGET', 'LONG_BINGET'):
            recent.append((opcode.name, memo.get(value), position))
        elif opcode.name == 'BINPERSID':
            key, size = _storage_in(list(recent))
            if storages.setdefault(key, size) != size:
                raise UnpicklingError(f'storage {key} is declared with two sizes')
            cuts.append(recent[-2][2])
            recent.append((opcode.name, None, position))
        else:
            recent.append((opcode.name, value if opcode.name in _CONSTANTS else None, position))
    cuts.append(file.tell())
    parts = []
    file.seek(start)
    for cut in cuts:
        parts.append(file.read(cut - file.tell()))
        file.seek(cut + 1)
    file.seek(cuts[-1])
    return b''.join(parts), storages


def _storage_in(opcodes: list[tuple[str, Any, Any]]) -> tuple[str, tuple[int, int]]:
    """Return the key, element count and element size from the opcodes that build a reference to a storage."""
    match [name if value is None else (value,) for name, value, _ in opcodes]:
        case ['MARK', ('storage',), (kind,), (str(key),), (str(),), (int(count),), 'NONE', 'TUPLE'] if (
            kind in _ELEMENT_SIZES and key.isascii() and key.isalnum() and count >= 0
        ):
            return key, (count, _ELEMENT_SIZES[kind])
    raise UnpicklingError('a persistent object is not a plain storage')


def _copy_storage(file: IO[bytes], entry: IO[bytes], count: int, element_size: int) -> None:
    if file.read(8) != count.to_bytes(8, 'little'):
        raise UnpicklingError('a storage does not have its declared size')
    missing = count * element_size
    while missing:
        if not (block := file.read(min(missing, _BLOCK))):
            raise UnpicklingError('a storage is truncated')
        missing -= entry.write(block)


def unpickle(file: BinaryIO) -> Any:
    """Load tensors and plain values onto the CPU.

    MMEngine saves log buffers and NumPy arrays beside ``state_dict``. For such a file, only the weights are returned.

    Raises:
        pickle.UnpicklingError: Any other file contains objects.
    """
    try:
        return _load_plain(file)
    except pickle.UnpicklingError:
        if (states := _read_state_dicts(file)) is None:
            raise
        return states


def _load_plain(file: BinaryIO) -> Any:
    try:
        return torch.load(file, map_location='cpu', weights_only=True)
    except (pickle.UnpicklingError, TypeError):  # before 1.13, the argument does not exist
        if loads_weights_only():
            raise
    # The restricted loader of older versions rejects a scheduler's Counter, and in 1.13 even a float.
    file.seek(0)
    module = SimpleNamespace(__name__='pickle', Unpickler=_StateUnpickler)
    return torch.load(file, map_location='cpu', pickle_module=module)


class _StateUnpickler(pickle.Unpickler):
    """Unpickles only tensors and plain containers. ``torch.load`` resolves the storage types itself."""

    def find_class(self, module: str, name: str) -> Any:
        if f'{module}.{name}' not in _STATE_GLOBALS:
            raise pickle.UnpicklingError(f'{module}.{name} is not allowed')
        return super().find_class(module, name)


def _read_state_dicts(file: BinaryIO) -> dict[str, dict[str, Tensor]] | None:
    """Return the weights in a checkpoint of MMEngine, or None for any other file."""
    with zipfile.ZipFile(file) as archive:
        root = archive.namelist()[0].partition('/')[0]
        content = _InertUnpickler(io.BytesIO(archive.read(f'{root}/data.pkl'))).load()
        if not isinstance(content, dict) or not all(key in content for key in ('state_dict', 'meta')):
            return None
        read = cache(lambda key: bytearray(archive.read(f'{root}/data/{key}')))

        def build(call: _Inert) -> Tensor:
            (_, dtype, key, *_), offset, size, stride, *_ = call.arguments
            return torch.frombuffer(read(key), dtype=dtype).as_strided(size, stride, offset)  # checks the bounds

        keys = [key for key in ('state_dict', 'ema_state_dict') if key in content]
        return {key: {name: build(call) for name, call in dict.items(content[key])} for key in keys}


class _Inert:
    """Stands in for any class or function. It keeps the arguments of the call, and discards items and state."""

    def __init__(self, *arguments: Any) -> None:
        self.arguments = arguments

    def _discard(self, *args: Any) -> '_Inert':
        return self

    __call__ = __setstate__ = __setitem__ = append = extend = _discard


class _InertUnpickler(pickle.Unpickler):
    """Unpickles the structure of a checkpoint. It imports nothing, and calls none of the functions that it names."""

    def find_class(self, module: str, name: str) -> Any:
        return _PLAIN_GLOBALS.get(f'{module}.{name}', _Inert)

    def persistent_load(self, pid: Any) -> Any:
        return pid
