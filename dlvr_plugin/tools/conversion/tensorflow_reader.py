"""A reader for TensorFlow checkpoints (``.index`` and ``.data-00000-of-00001``) that does not require TensorFlow.

The index is a LevelDB-style table whose values are protocol buffers. It contains a header and the dtype, shape and data
offset of each variable. Every length is checked against the available data before use.

Source: tensorflow/core/lib/io/table_format.txt and tensorflow/core/protobuf/tensor_bundle.proto in TensorFlow.
"""

import math
import struct
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO, NamedTuple

import numpy as np
import torch
from tensorboard.compat.tensorflow_stub.pywrap_tensorflow import masked_crc32c
from torch import Tensor

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.filesystem.regular_files import open_regular, read_regular

_INDEX, _DATA = '.index', '.data-00000-of-00001'
_MAX_INDEX_BYTES = 2**26  # a network the size of TecoGAN needs a few tens of kilobytes
_MAX_DIMENSIONS = 8
_FOOTER_SIZE, _MAGIC = 48, 0xDB4775248B80FB57
_TRAILER = struct.Struct('<BI')  # block trailer: compression type and checksum
_UINT32, _UINT64 = struct.Struct('<I'), struct.Struct('<Q')
_VARINT, _FIXED64, _BYTES, _FIXED32 = 0, 1, 2, 5  # protocol buffer wire types
_TYPES = {1: '<f4', 2: '<f8', 19: '<f2'}  # NumPy dtype for each TensorFlow DataType


class _FormatError(Exception):
    """Raised when the data does not conform to the TensorFlow checkpoint format."""


class _Entry(NamedTuple):
    """The dtype, shape, data location and checksum of a variable."""

    dtype: int
    shape: tuple[int, ...]
    shard: int
    offset: int
    size: int
    checksum: int
    is_sliced: bool


def read_tensorflow_checkpoint(path: str | Path, *, wanted: Callable[[str], bool]) -> dict[str, Tensor]:
    """Read the variables selected by ``wanted`` from a TensorFlow checkpoint.

    ``path`` is either one of the checkpoint's files or their common prefix.

    Returns:
        A mapping from variable names to float32 tensors in TensorFlow's layout.

    Raises:
        CheckpointError: A file is missing, corrupt or in a different format, the checkpoint is sharded, or a variable
            does not have a floating-point dtype.
    """
    prefix = str(path).removesuffix(_INDEX).removesuffix(_DATA)
    index_path, data_path = Path(prefix + _INDEX), Path(prefix + _DATA)
    with _wrap_read_errors(index_path):
        index = read_regular(index_path, most_bytes=_MAX_INDEX_BYTES, error=CheckpointError)
        entries = {name: entry for name, entry in _read_index(index, index_path) if wanted(name)}
    with open_regular(data_path, error=CheckpointError) as file, _wrap_read_errors(data_path):
        file_size = file.seek(0, 2)
        if sum(entry.size for entry in entries.values()) > file_size:
            raise _FormatError(f'the data file is too small to contain all variables ({file_size} bytes)')
        for name, entry in entries.items():
            if entry.offset + entry.size > file_size:
                raise _FormatError(f'the variable {name} extends past the end of the file')
        return {name: _read_variable(file, name, entry) for name, entry in entries.items()}


@contextmanager
def _wrap_read_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except _FormatError as error:
        raise CheckpointError(
            f'{path} cannot be read as a TensorFlow checkpoint: {error}. The file is corrupt, is truncated, or has a '
            'different format.'
        ) from error


def _read_index(index: bytes, path: Path) -> Iterator[tuple[str, _Entry]]:
    table = _read_table(index)
    first, value = next(table, (b'none', b''))
    if first:
        raise _FormatError('the header is missing')
    header = dict(_fields(value))
    num_shards, is_big_endian = _number(header, 1), _number(header, 2)
    if num_shards != 1 or is_big_endian:
        problem = 'uses big-endian byte order' if is_big_endian else f'is sharded into {num_shards} files'
        raise CheckpointError(
            f'{path} {problem}, which is not supported. Save the checkpoint again with TensorFlow as a single shard.'
        )
    for name, value in table:
        try:
            yield name.decode(), _entry(value)
        except UnicodeDecodeError as error:
            raise _FormatError('a variable name is not valid UTF-8') from error


def _read_table(table: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield the key-value pairs of a LevelDB-style table in key order."""
    footer = _slice(table, len(table) - _FOOTER_SIZE, _FOOTER_SIZE)
    if _UINT64.unpack_from(footer, _FOOTER_SIZE - _UINT64.size)[0] != _MAGIC:
        raise _FormatError('the footer has the wrong magic number')
    _, position = _handle(footer, 0)  # skip the handle of the statistics block
    (offset, size), _ = _handle(footer, position)
    last = None
    for _, handle in _read_block(table, offset, size):
        for key, value in _read_block(table, *_handle(handle, 0)[0]):
            if last is not None and key <= last:
                raise _FormatError('the variable names are not sorted')
            last = key
            yield key, value


def _handle(data: bytes, position: int) -> tuple[tuple[int, int], int]:
    """Parse a LevelDB block handle and return the block's (offset, size) and the next read position."""
    offset, position = _varint(data, position)
    size, position = _varint(data, position)
    return (offset, size), position


def _read_block(table: bytes, offset: int, size: int) -> Iterator[tuple[bytes, bytes]]:
    """Yield the key-value pairs of a LevelDB table block, expanding its prefix-compressed keys."""
    content = _slice(table, offset, size)
    compression, checksum = _TRAILER.unpack(_slice(table, offset + size, _TRAILER.size))
    if masked_crc32c(content + bytes([compression])) != checksum:
        raise _FormatError(f'checksum mismatch in the block at byte {offset}')
    if compression:
        raise _FormatError(f'the block at byte {offset} is compressed, which is not supported')
    (num_restarts,) = _UINT32.unpack(_slice(content, size - _UINT32.size, _UINT32.size))
    end = size - _UINT32.size * (num_restarts + 1)
    if end < 0:
        raise _FormatError(f'the block at byte {offset} is shorter than its restart table')
    position, key = 0, b''
    while position < end:
        shared, position = _varint(content, position)
        length, position = _varint(content, position)
        value_size, position = _varint(content, position)
        if shared > len(key) or position + length + value_size > end:
            raise _FormatError(f'a key or value extends past the end of the block at byte {offset}')
        key = key[:shared] + content[position : position + length]
        position += length + value_size
        yield key, content[position - value_size : position]


def _entry(message: bytes) -> _Entry:
    fields = dict(_fields(message))
    dtype, shard, offset, size, checksum = (_number(fields, field) for field in (1, 3, 4, 5, 6))
    return _Entry(dtype, _shape(fields.get(2, b'')), shard, offset, size, checksum, is_sliced=7 in fields)


def _shape(message: int | bytes) -> tuple[int, ...]:
    sides = [side for field, side in _fields(message) if field == 2]
    return tuple(_number(dict(_fields(side)), 1) for side in sides)


def _number(fields: Mapping[int, int | bytes], field: int) -> int:
    """Return the value of a numeric protobuf field. A missing field defaults to 0."""
    number = fields.get(field, 0)
    if not isinstance(number, int):
        raise _FormatError(f'protobuf field {field} is not a number')
    return number


def _fields(message: int | bytes) -> Iterator[tuple[int, int | bytes]]:
    """Yield the field number and value of each field in a protocol buffer."""
    if not isinstance(message, bytes):
        raise _FormatError('expected a protobuf message, got a number')
    position = 0
    while position < len(message):
        tag, position = _varint(message, position)
        field, wire_type = tag >> 3, tag & 7
        value: int | bytes
        if wire_type == _VARINT:
            value, position = _varint(message, position)
        elif wire_type in (_FIXED32, _FIXED64):
            number = _UINT32 if wire_type == _FIXED32 else _UINT64
            (value,) = number.unpack(_slice(message, position, number.size))
            position += number.size
        elif wire_type == _BYTES:
            length, position = _varint(message, position)
            value = _slice(message, position, length)
            position += length
        else:
            raise _FormatError(f'a field has the unknown wire type {wire_type}')
        yield field, value


def _varint(data: bytes, position: int) -> tuple[int, int]:
    """Decode a base-128 varint of up to 64 bits and return its value and the position after it."""
    number = 0
    for shift in range(0, 70, 7):
        byte = _slice(data, position, 1)[0]
        position += 1
        number |= (byte & 0x7F) << shift
        if byte < 0x80:
            return number, position
    raise _FormatError('a varint is longer than 64 bits')


def _slice(data: bytes, start: int, length: int) -> bytes:
    if start < 0 or start + length > len(data):
        raise _FormatError('unexpected end of data')
    return data[start : start + length]


def _read_variable(file: BinaryIO, name: str, entry: _Entry) -> Tensor:
    if entry.dtype not in _TYPES or entry.is_sliced or entry.shard:
        raise _FormatError(f'the variable {name} is partitioned or is not a floating-point tensor')
    dtype = np.dtype(_TYPES[entry.dtype])
    if len(entry.shape) > _MAX_DIMENSIONS or math.prod(entry.shape) * dtype.itemsize != entry.size:
        raise _FormatError(
            f'the size of the variable {name} ({entry.size} bytes) does not match its shape '
            f'{entry.shape[:_MAX_DIMENSIONS]}'
        )
    file.seek(entry.offset)
    content = file.read(entry.size)
    if masked_crc32c(content) != entry.checksum:
        raise _FormatError(f'checksum mismatch in the variable {name}')
    return torch.from_numpy(np.frombuffer(content, dtype).astype(np.float32).reshape(entry.shape))
