"""Reads input files, with errors that include the path.

Only regular files are accepted, because a FIFO can block forever and a device such as ``/dev/zero`` never ends.
"""

import hashlib
import json
import os
import re
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, BinaryIO

from dlvr_plugin.core.errors import DataError, UserError
from dlvr_plugin.core.names import nearest_beside

MOST_BYTES_OF_IMAGE = 2**30
"""The size limit for an image file. An uncompressed 8K frame with 16 bits per channel needs about a fifth of this."""

_IN_SHAPE = re.compile(r'\s*,\s*(?=[\d\s,]*\))')  # the commas in a shape such as (720, 1280, 3)
_KINDS = {stat.S_IFDIR: 'a folder', stat.S_IFIFO: 'a FIFO', stat.S_IFSOCK: 'a socket'}


@contextmanager
def open_regular(
    path: str | Path, *, most_bytes: int | None = None, error: type[UserError] = DataError
) -> Iterator[BinaryIO]:
    """Open a regular file for reading. Symlinks are followed, and special files are rejected without blocking.

    Raises:
        UserError: The path is missing, not a regular file, too large or unreadable. ``error`` selects the subclass.
    """
    try:
        status = os.stat(path)
        if not stat.S_ISREG(status.st_mode):
            raise error(f'{path} is {_KINDS.get(stat.S_IFMT(status.st_mode), "a device")}, not a file.')
        if most_bytes is not None and status.st_size > most_bytes:
            raise error(f'{path} is too large: {status.st_size} bytes exceeds the limit of {most_bytes} bytes.')
        file = open(path, 'rb')  # noqa: SIM115  # the errors of the caller's block must not be caught here
    except UserError:  # a ValueError
        raise
    except FileNotFoundError as problem:
        raise error(f'{path} does not exist.{nearest_beside(Path(path))}') from problem
    except OSError as problem:
        raise error(f'{path} cannot be read: {problem.strerror}.') from problem
    except ValueError as problem:  # in YAML, "data\0" has a NUL
        raise error(f'{str(path)!r} is not a valid file name: {problem}.') from problem
    with file:
        yield file


def read_regular(path: str | Path, *, most_bytes: int | None = None, error: type[UserError] = DataError) -> bytes:
    """Return the contents of a regular file. See ``open_regular`` for the arguments and exceptions."""
    with open_regular(path, most_bytes=most_bytes, error=error) as file:
        try:
            return file.read()
        except OSError as problem:
            raise error(f'{path} cannot be read: {problem.strerror}.') from problem


def decode_text(content: bytes, path: str | Path, error: type[UserError] = DataError) -> str:
    """Decode a text file as ``json.loads`` does: UTF-8 or UTF-16, without the byte order mark. Else raise ``error``."""
    try:
        return content.decode(json.detect_encoding(content))
    except UnicodeDecodeError as problem:
        line = content.count(b'\n', 0, problem.start) + 1
        raise error(
            f'{path}: byte {problem.start} is not valid {problem.encoding.upper()} (line {line}). Save the file as '
            'UTF-8.'
        ) from problem


def read_text(path: str | Path, *, most_bytes: int | None = None) -> str:
    """Return the contents of a text file. Raise DataError if it cannot be read."""
    return decode_text(read_regular(path, most_bytes=most_bytes), path)


def read_lines(path: str | Path) -> list[str]:
    """Return the lines of a text file. Raise DataError if it cannot be read."""
    return read_text(path).splitlines()


def read_list(path: str | Path) -> dict[int, str]:
    """Return the non-empty lines of a meta info file by line number, with normalized whitespace."""
    lines = enumerate(read_lines(path), start=1)
    # Only lines that contain a shape have columns. Other lines can be file names with spaces.
    tidy = ((number, ' '.join(line.split()) if _IN_SHAPE.search(line) else line.strip()) for number, line in lines)
    return {number: _IN_SHAPE.sub(',', line) for number, line in tidy if line}


def read_json(path: str | Path) -> Any:
    """Parse a JSON file. Raise DataError if it is not valid JSON."""
    content = read_regular(path)
    try:
        return json.loads(content, parse_constant=_read_constant)
    except RecursionError as problem:
        raise DataError(f'{path} is corrupt: lists or objects are nested too deeply.') from problem
    except ValueError as problem:
        raise DataError(f'{path} is corrupt: {problem}.') from problem


def check_regular(path: str | Path, *, error: type[UserError] = DataError) -> None:
    """Raise ``error`` if a path is not a readable regular file. Call this just before a library opens the path."""
    with open_regular(path, error=error):
        pass


def hash_open(file: BinaryIO) -> str:
    """Return the SHA-256 hex digest of an open file, and rewind the file."""
    digest = hashlib.sha256()
    while block := file.read(2**20):
        digest.update(block)
    file.seek(0)
    return digest.hexdigest()


def hash_file(path: Path, *, error: type[UserError] = DataError) -> str:
    """Return the SHA-256 hex digest of a file. Raise ``error`` if it cannot be opened."""
    with open_regular(path, error=error) as file:
        return hash_open(file)


def check_name(path: str | Path) -> None:
    """Raise DataError if a path is not valid UTF-8, since such paths cannot be written to meta files or reports."""
    try:
        os.fspath(path).encode()
    except UnicodeEncodeError as problem:
        shown = os.fspath(path).encode(errors='backslashreplace').decode()
        raise DataError(f'The name of {shown} is not valid UTF-8. Rename it.') from problem


def _read_constant(name: str) -> float:
    if name == 'NaN':  # this package never writes NaN
        raise ValueError('NaN is not a valid JSON value')
    return float(name)
