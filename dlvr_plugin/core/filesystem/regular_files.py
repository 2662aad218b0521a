"""Utilities for reading input files safely, with file type and size checks and errors that include the path.

Only regular files are accepted, because a FIFO can block forever and a device such as ``/dev/zero`` never ends. The
checks run on the open file descriptor, because the file could otherwise be replaced between checking and opening it.
"""

import codecs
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

MOST_BYTES_OF_TEXT = 2**28  # for clip and frame lists; a list of a million frames needs about a quarter of this

MOST_BYTES_OF_IMAGE = 2**30
"""The size limit for an image file. An uncompressed 8K frame with 16 bits per channel needs about a fifth of this."""

_MOST_BYTES_OF_JSON = 2**30
_IN_SHAPE = re.compile(r'\s*,\s*(?=[\d\s,]*\))')  # the commas in a shape such as (720, 1280, 3)
_KINDS = (
    (stat.S_ISDIR, 'a folder'),
    (stat.S_ISFIFO, 'a FIFO'),
    (stat.S_ISCHR, 'a device'),
    (stat.S_ISBLK, 'a device'),
    (stat.S_ISSOCK, 'a socket'),
)


@contextmanager
def open_regular(
    path: str | Path, *, most_bytes: int | None = None, error: type[UserError] = DataError
) -> Iterator[BinaryIO]:
    """Open a regular file for reading. Symlinks are followed, and special files are rejected without blocking.

    Raises:
        UserError: The path is missing, not a regular file, too large or unreadable. ``error`` selects the subclass.
    """
    try:
        # Without O_NONBLOCK, opening a FIFO blocks until there is a writer. The flag has no effect on regular files.
        descriptor = os.open(path, os.O_RDONLY | getattr(os, 'O_NONBLOCK', 0) | getattr(os, 'O_BINARY', 0))
    except (OSError, ValueError) as problem:  # a name with a NUL is a ValueError
        raise error(_why_not_opened(path, problem)) from problem
    status = os.fstat(descriptor)
    if not stat.S_ISREG(status.st_mode):
        os.close(descriptor)
        raise error(f'{path} is {_kind_of(status.st_mode)}, not a file.')
    with os.fdopen(descriptor, 'rb') as file:
        if most_bytes is not None and status.st_size > most_bytes:
            raise error(f'{path} is too large: {status.st_size} bytes exceeds the limit of {most_bytes} bytes.')
        yield file


def read_regular(path: str | Path, *, most_bytes: int | None = None, error: type[UserError] = DataError) -> bytes:
    """Return the contents of a regular file. See ``open_regular`` for the arguments and exceptions."""
    with open_regular(path, most_bytes=most_bytes, error=error) as file:
        try:
            # read(n) allocates n bytes first, so the limit is requested only if the file has grown.
            size = os.fstat(file.fileno()).st_size
            content = file.read(size + 1)
            if len(content) > size:
                content += file.read(-1 if most_bytes is None else max(most_bytes - size, 0))
        except OSError as problem:
            raise error(f'{path} cannot be read: {problem.strerror}.') from problem
    if most_bytes is not None and len(content) > most_bytes:  # the file grew while it was being read
        raise error(f'{path} is too large: the limit is {most_bytes} bytes.')
    return content


def read_text(path: str | Path, *, most_bytes: int = MOST_BYTES_OF_TEXT, error: type[UserError] = DataError) -> str:
    """Return the contents of a UTF-8 or UTF-16 text file, without the byte order mark."""
    content = read_regular(path, most_bytes=most_bytes, error=error)
    is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        return content.decode('utf-16' if is_utf16 else 'utf-8-sig')
    except UnicodeDecodeError as problem:
        if is_utf16:
            raise error(
                f'{path} is corrupt or truncated: it has a UTF-16 byte order mark, but is not valid UTF-16.'
            ) from problem
        line = content.count(b'\n', 0, problem.start) + 1
        raise error(
            f'{path}: byte {problem.start} is not valid UTF-8 (line {line}). Save the file as UTF-8.'
        ) from problem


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
    """Parse a JSON file. Raise DataError if it is not valid JSON or is nested too deeply."""
    try:
        return json.loads(read_regular(path, most_bytes=_MOST_BYTES_OF_JSON), parse_constant=_read_constant)
    except DataError:  # a subclass of ValueError
        raise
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


def _kind_of(mode: int) -> str:
    return next((name for is_kind, name in _KINDS if is_kind(mode)), 'a special file')


def _why_not_opened(path: str | Path, problem: OSError | ValueError) -> str:
    if isinstance(problem, ValueError):
        return f'{str(path)!r} is not a valid file name: {problem}.'
    if isinstance(problem, FileNotFoundError):
        return f'{path} does not exist.{nearest_beside(Path(path))}'
    try:
        mode = os.stat(path).st_mode
    except OSError:
        mode = stat.S_IFREG
    if not stat.S_ISREG(mode):  # a socket cannot be opened at all
        return f'{path} is {_kind_of(mode)}, not a file.'
    return f'{path} cannot be read: {problem.strerror}.'


def hash_file(path: Path) -> str:
    """Return the SHA-256 hex digest of a file."""
    with open_regular(path) as file:
        return hash_open(file)
