"""Atomic writes of files and folders, and related path utilities."""

import contextlib
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import takewhile
from pathlib import Path

from dlvr_plugin.core.filesystem.removal import remove_own
from dlvr_plugin.core.names import nearest_beside
from dlvr_plugin.core.platforms import rename


def partial_path(target: Path) -> Path:
    """Return the hidden temporary path that is used while a file or folder is being written.

    The name ends in ``.partial``, so searches by file extension do not match it.

    >>> partial_path(Path('models/net_g.pth')).as_posix()
    'models/.net_g.pth.partial'
    """
    return target.with_name(f'.{target.name}.partial')


def what_is_wrong_with(path: Path, *, wanted: str) -> str:
    """Return the end of an error message about an invalid path: either "does not exist" or "is not <wanted>".

    >>> what_is_wrong_with(Path('nowhere'), wanted='a folder')
    'does not exist.'
    """
    return f'is not {wanted}.' if path.exists() else f'does not exist.{nearest_beside(path)}'


def free_name(path: Path, addition: str) -> Path:
    """Return an unused path by appending ``addition`` to the stem of ``path``, plus a counter if needed."""
    found, number = path.with_stem(path.stem + addition), 1
    while os.path.lexists(found):
        number += 1
        found = path.with_stem(f'{path.stem}{addition}_{number}')
    return found


def append_line(path: Path, line: str) -> None:
    """Append a line to a file, creating it if necessary. Links are not followed.

    A newline is written first, in case a killed process left the last line incomplete.
    """
    flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | getattr(os, 'O_NOFOLLOW', 0) | getattr(os, 'O_NONBLOCK', 0)
    with naming(path), os.fdopen(os.open(path, flags, 0o666), 'w', encoding='utf-8') as file:
        file.write(f'\n{line}\n' if line else '')


def make_folder(path: Path) -> list[Path]:
    """Create a folder and any missing parents, and return the created folders, innermost first.

    Raises:
        FileExistsError: The path or one of its parents exists and is not a folder.
        OSError: A folder cannot be created.
    """
    missing = list(takewhile(lambda folder: not folder.is_dir(), (path, *path.parents)))
    try:
        path.mkdir(parents=True, exist_ok=True)
    except (FileExistsError, NotADirectoryError) as error:
        raise FileExistsError(
            f'Cannot create the folder {path}: {(missing or [path])[-1]} is not a folder. Choose a different path.'
        ) from error
    return missing


def remove_made(folders: Sequence[Path]) -> None:
    """Remove the folders that ``make_folder`` created, if they are still empty."""
    for folder in folders:
        with contextlib.suppress(OSError):
            folder.rmdir()


@contextmanager
def naming(path: Path) -> Iterator[None]:
    """Catch any OSError raised inside the context and re-raise it with ``path`` as its file name.

    >>> with naming(Path('table.md')):
    ...     raise OSError(28, 'No space left on device')
    Traceback (most recent call last):
    ...
    OSError: [Errno 28] No space left on device: 'table.md'
    """
    try:
        yield
    except OSError as error:
        if error.errno is None:
            raise
        raise OSError(error.errno, error.strerror, str(path)) from error


def write_atomic(path: Path, content: bytes, *, sync: bool = True) -> None:
    """Write a file atomically, by writing a temporary file and renaming it.

    With ``sync``, the data is also flushed to disk, so that it survives a system crash. If the write fails, an existing
    file is left unchanged.

    >>> import tempfile
    >>> with tempfile.TemporaryDirectory() as folder:
    ...     write_atomic(Path(folder) / 'table.md', b'one')
    ...     write_atomic(Path(folder) / 'table.md', b'two')
    ...     [(path.name, path.read_bytes()) for path in Path(folder).iterdir()]
    [('table.md', b'two')]
    """
    partial = partial_path(path)
    with naming(path):
        remove_own(partial)  # a stale temporary file from a killed process
        file = partial.open('xb')  # always a new file, so symbolic links are never followed
        try:
            with file:
                file.write(content)
                if sync:
                    file.flush()
                    os.fsync(file.fileno())
            rename(partial, path)
        except BaseException:
            remove_own(partial)
            raise
    if sync:
        _sync_names(path.parent)


def _sync_names(folder: Path) -> None:
    """Flush the directory entries of a folder to disk, if the operating system and the file system support it."""
    if hasattr(os, 'O_DIRECTORY'):  # not on Windows
        with contextlib.suppress(OSError):  # the files have been written either way
            descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
            try:
                os.fsync(descriptor)
            finally:
                os.close(descriptor)


@contextmanager
def atomic_folder(target: Path) -> Iterator[Path]:
    """Yield an empty temporary folder, and rename it on success. Raise FileExistsError if ``target`` exists."""
    if os.path.lexists(target):
        raise FileExistsError(f'{target} already exists. Remove it or choose a different name.')
    partial = make_partial_folder(target)
    yield partial
    rename(partial, target)


def make_partial_folder(target: Path) -> Path:
    """Create an empty temporary folder for writing ``target`` atomically. Existing symlinks are never followed."""
    partial = partial_path(target)
    remove_own(partial)
    partial.mkdir(parents=True)
    return partial
