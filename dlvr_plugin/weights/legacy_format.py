"""Conversion of checkpoints from before PyTorch 1.6 to the zip format, without unpickling them.

Since 2.16, PyTorch rejects the legacy format under ``weights_only=True``. Its legacy loader allocates resizable
storages with the sizes that the pickle claims, and fills them only after unpickling, so a crafted file can exhaust
memory or read uninitialized memory. Here, every storage must be in the file with exactly its declared size. The result
goes through the same restricted unpickler as any other checkpoint.

A legacy file consists of five pickles (a magic number, a version, system information, the content and the storage
keys), followed by the element count and the data of each storage.

Source: ``_legacy_save`` and ``_save`` in ``torch/serialization.py``.
"""

import io
import pickletools
import zipfile
from collections import deque
from pickle import UnpicklingError
from typing import IO, Any, BinaryIO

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
