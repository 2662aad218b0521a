"""Zero-copy reading of LMDB records, and encoding of frames as raw (uncompressed) records.

The lmdb library touches every page of a requested record, so reading a crop of a raw frame would load the whole frame
from disk. This module instead parses the key tree once to find the file offset of each record.

A raw record has the ``.npy`` format: a header with the dtype and shape, followed by the pixels (h, w, 3), BGR, uint8.
BasicSR's datasets can read raw records as well as PNG records. See ``basicsr_integration.patches.raw_records``.
"""

import ctypes
import functools
import io
import mmap
import struct
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from tokenize import TokenError
from typing import Any
from weakref import WeakValueDictionary

import lmdb
import numpy as np

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import check_regular, open_regular

# The file format of LMDB 0.9 (mdb.c: MDB_page, MDB_meta, MDB_db, MDB_node), with 64-bit page numbers, little-endian.
_PAGE_HEADER = struct.Struct('<QHHHH')  # page number, padding, flags, end of the node list, end of the free space
_META = struct.Struct('<IIQQ')  # magic number, version, address, map size
_DATABASE = struct.Struct('<IHHQQQQQ')  # padding, flags, depth, branch, leaf and overflow page counts, entries, root
_META_END = struct.Struct('<QQ')  # last page, transaction ID
_NODE = struct.Struct('<HHHH')  # low and high halves of the data size or page number, flags, key length
_LMDB_MAGIC, _VERSION = 0xBEEFC0DE, 1
_BRANCH, _LEAF, _BIG = 1, 2, 1  # two page flags, and the node flag for a record that is stored in overflow pages
_NO_ROOT = 2**64 - 1

_MAGIC = b'\x93NUMPY\x01\x00'
_LENGTH_END = len(_MAGIC) + 2  # the magic string is followed by the length of the rest of the header


_Identity = tuple[str, int, int]
_environments: WeakValueDictionary[_Identity, lmdb.Environment] = WeakValueDictionary()


def _identity_of(root: str | Path) -> _Identity:
    """Return a key that differs if the dataset is replaced on disk. Raise OSError if it is missing."""
    state = Path(root, 'data.mdb').stat()
    return str(Path(root).resolve()), state.st_dev, state.st_ino


def open_environment(root: str | Path, **options: Any) -> lmdb.Environment:
    """Return the read-only environment that all readers of a dataset share, also in forked workers.

    The lmdb library opens a dataset only once per process. The environment closes with its last reference. ``options``
    are the arguments of ``lmdb.open``. They apply only if the dataset is not open yet.

    Raises:
        lmdb.Error: If the dataset cannot be opened.
    """
    try:
        identity = _identity_of(root)
    except OSError as error:
        raise lmdb.Error(f'{root}: {error.strerror}') from error
    with suppress(KeyError, lmdb.Error):
        (environment := _environments[identity]).info()  # fails if a reader has closed it
        return environment
    options = {'readonly': True, 'lock': False, 'readahead': False, **options}
    environment = _environments[identity] = lmdb.Environment(str(root), **options)
    return environment


def check_lmdb(root: Path) -> None:
    """Raise DataError if an LMDB is missing, corrupt or truncated. Reading past its end would crash the process."""
    check_regular(file := root / 'data.mdb')  # the lmdb library opens the file by name
    try:
        if problem := find_cut(open_environment(root), file):
            raise DataError(problem)
    except lmdb.Error as error:
        if 'already open' not in str(error):  # by the user's own code, which does not prevent listing the clips
            raise DataError(f'{file} cannot be read: {error}.') from error


def find_cut(env: lmdb.Environment, file: Path) -> str | None:
    """Return an error message if the file of an open LMDB is truncated, or None otherwise."""
    needed, found = (env.info()['last_pgno'] + 1) * env.stat()['psize'], file.stat().st_size
    return f'{file} is truncated: expected {needed} bytes, found {found}.' if found < needed else None


class LmdbFile:
    """A read-only LMDB dataset (``NAME.lmdb``). Opening it raises DataError if it is missing, corrupt or truncated."""

    def __init__(self, root: Path) -> None:
        self.root = root
        check_lmdb(root)
        try:
            self._env = open_environment(root)
        except lmdb.Error as error:
            raise DataError(f'{root} cannot be opened as an LMDB: {error}.') from error
        self._records = RecordMap(root / 'data.mdb')

    def get(self, key: str) -> memoryview | bytes:
        """Return a record. Large records are returned as views of the memory-mapped file.

        Raises:
            DataError: The key does not exist, or the file is corrupt.
        """
        found: memoryview | bytes | None = self._records.get(key.encode())
        if found is None:
            try:
                with self._env.begin() as transaction:
                    found = transaction.get(key.encode())
            except lmdb.Error as error:
                raise DataError(f'Failed to read key {key} from {self.root}: {error}.') from error
        if found is None:
            raise DataError(f'Key {key} is missing from {self.root}.')
        return found


_open_files: WeakValueDictionary[_Identity, LmdbFile] = WeakValueDictionary()


def open_lmdb(root: Path) -> LmdbFile:
    """Return a cached reader for an LMDB dataset, opening the dataset if necessary.

    Readers are shared because they index all records. If the file has been replaced on disk, a new reader is opened,
    and existing readers continue to use the old file.

    Raises:
        DataError: The LMDB is missing, corrupt or truncated.
    """
    try:
        key = _identity_of(root)
    except OSError as error:
        raise DataError(f'{root} cannot be opened as an LMDB: {error.strerror}.') from error
    if (opened := _open_files.get(key)) is None:
        opened = _open_files[key] = LmdbFile(root)
    return opened


class RecordMap:
    """A memory-mapped LMDB file with an index of large records. The file must not be modified while it is mapped."""

    def __init__(self, file: Path) -> None:
        with open_regular(file) as opened:
            self._map = mmap.mmap(opened.fileno(), 0, access=mmap.ACCESS_READ)
        if sys.platform != 'win32':
            self._map.madvise(mmap.MADV_RANDOM)
        self._content = memoryview(self._map)
        try:
            self._spans = self._read_spans()
        except (struct.error, ValueError):  # an unknown format, so fall back to the lmdb library
            self._spans = {}

    def get(self, key: bytes) -> memoryview | None:
        """Return a view of a record in the memory map, or None if its offset is unknown."""
        span = self._spans.get(key)
        return self._content[span[0] : span[1]] if span else None

    def _read_spans(self) -> dict[bytes, tuple[int, int]]:
        page_size, root = self._read_meta()
        spans, pages = {}, [root] if root != _NO_ROOT else []
        while pages:
            start = pages.pop() * page_size
            _, _, flags, end, _ = _PAGE_HEADER.unpack_from(self._map, start)
            if not flags & (_BRANCH | _LEAF):
                raise ValueError('not a branch or leaf page')
            for (offset,) in struct.iter_unpack('<H', self._map[start + _PAGE_HEADER.size : start + end]):
                node = start + offset
                low, high, node_flags, key_length = _NODE.unpack_from(self._map, node)
                key_start = node + _NODE.size
                if flags & _BRANCH:
                    pages.append(low | high << 16 | node_flags << 32)
                elif node_flags & _BIG:
                    key = self._map[key_start : key_start + key_length]
                    (number,) = struct.unpack_from('<Q', self._map, key_start + key_length)
                    begin = number * page_size + _PAGE_HEADER.size
                    spans[key] = (begin, begin + (low | high << 16))
        return spans

    def _read_meta(self) -> tuple[int, int]:
        """Return the page size and the root page number of the latest transaction."""
        newest, page_size, root = -1, 0, _NO_ROOT
        for number in range(2):
            start = number * page_size + _PAGE_HEADER.size
            magic, version, _, _ = _META.unpack_from(self._map, start)
            if (magic, version) != (_LMDB_MAGIC, _VERSION):
                raise ValueError('unknown LMDB format')
            databases = start + _META.size  # the free-page database (its padding is the page size), then the main one
            page_size = _DATABASE.unpack_from(self._map, databases)[0]
            _, transaction = _META_END.unpack_from(self._map, databases + 2 * _DATABASE.size)
            if transaction > newest:
                newest, root = transaction, _DATABASE.unpack_from(self._map, databases + _DATABASE.size)[-1]
        return page_size, root


def prefetch(arrays: Sequence[np.ndarray]) -> None:
    """Ask the operating system to read ahead the pages of memory-mapped arrays.

    Without this, pages are read one at a time on first access. Windows has no ``madvise``, so nothing is done there.
    """
    if sys.platform == 'win32':
        return
    for array in arrays:
        first = array.__array_interface__['data'][0]
        start = first - first % mmap.PAGESIZE
        length = sum((size - 1) * stride for size, stride in zip(array.shape, array.strides, strict=True))
        _madvise()(start, first + length + 1 - start, mmap.MADV_WILLNEED)  # only a hint, so errors are ignored


@functools.cache
def _madvise() -> Callable[[int, int, int], int]:
    madvise = ctypes.CDLL(None).madvise
    madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
    return madvise


def encode_raw(image: np.ndarray) -> bytes:
    """Encode an image (h, w, 3), BGR, uint8, as a raw record.

    >>> image = np.arange(12, dtype=np.uint8).reshape(2, 2, 3)
    >>> np.array_equal(decode_raw(encode_raw(image), 'the record'), image)
    True
    """
    return _encode_header(image.shape) + image.tobytes()


def is_raw(content: bytes | memoryview) -> bool:
    """Return True if the content of a record is in the raw ``.npy`` format."""
    return content[: len(_MAGIC)] == _MAGIC


def decode_raw(content: bytes | memoryview, source: str) -> np.ndarray:
    """Return a raw record as an image (h, w, 3), BGR, uint8, without copying the data.

    Raises:
        DataError: The record has the wrong dtype, shape or length. The message includes ``source``.
    """
    length = _LENGTH_END + int.from_bytes(content[len(_MAGIC) : _LENGTH_END], 'little')
    header = _decode_header(bytes(content[:length]))
    if header is None or header[0] != np.uint8 or len(header[1]) != 3 or header[1][2] != 3:
        found = 'a corrupt header' if header is None else f'{header[0]} {header[1]}'
        raise DataError(f'{source} is not a valid raw frame: expected a uint8 array of shape (h, w, 3), got {found}.')
    height, width, channels = header[1]
    if len(content) - length != height * width * channels:
        raise DataError(
            f'{source} is truncated or corrupt: expected {height * width * channels} bytes for a uint8 array of shape '
            f'{header[1]}, found {len(content) - length} bytes.'
        )
    return np.frombuffer(content, np.uint8, offset=length).reshape(height, width, channels)


class RawRecord:
    """An uncompressed frame backed by a memory-mapped LMDB file. ``source`` identifies it in error messages."""

    def __init__(self, content: memoryview | bytes, source: str) -> None:
        self.content, self.source = content, source

    def __len__(self) -> int:
        return len(self.content)

    def decode(self) -> np.ndarray:
        """Return the image (h, w, 3), BGR, uint8, as a view of the memory map."""
        return decode_raw(self.content, self.source)


@functools.lru_cache(maxsize=64)
def _encode_header(shape: tuple[int, ...]) -> bytes:
    header = io.BytesIO()
    np.lib.format.write_array_header_1_0(header, {'descr': '|u1', 'fortran_order': False, 'shape': shape})
    return header.getvalue()


@functools.lru_cache(maxsize=64)
def _decode_header(header: bytes) -> tuple[np.dtype, tuple[int, ...]] | None:
    """Return the dtype and shape from a ``.npy`` header, or None if the header is corrupt."""
    try:
        shape, fortran_order, dtype = np.lib.format.read_array_header_1_0(io.BytesIO(header[len(_MAGIC) :]))
    except (ValueError, SyntaxError, TokenError):
        return None
    return None if fortran_order else (dtype, shape)
