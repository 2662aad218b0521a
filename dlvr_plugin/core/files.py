"""Atomic writes: files and folders that are whole as soon as they have their name."""

import contextlib
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from dlvr_plugin.core.names import nearest_beside
from dlvr_plugin.core.removal import remove_own


def partial_path(target: Path) -> Path:
    """Return the hidden name under which a file or a folder is made until it is complete.

    It ends in ``.partial``, so that no search by extension finds it.

    >>> partial_path(Path('models/net_g.pth')).as_posix()
    'models/.net_g.pth.partial'
    """
    return target.with_name(f'.{target.name}.partial')


def what_is_wrong_with(path: Path, *, wanted: str) -> str:
    """Return why a path cannot be used, in words that go on after its name and end the sentence.

    >>> what_is_wrong_with(Path('nowhere'), wanted='a folder')
    'does not exist.'
    """
    return f'is not {wanted}.' if path.exists() else f'does not exist.{nearest_beside(path)}'


def free_name(path: Path, addition: str) -> Path:
    """Return an unused path that has ``addition``, and if necessary a number, after the stem of ``path``."""
    found, number = path.with_stem(path.stem + addition), 1
    while os.path.lexists(found):
        number += 1
        found = path.with_stem(f'{path.stem}{addition}_{number}')
    return found


def append_line(path: Path, line: str) -> None:
    """Append a line to a file, creating it if necessary. Links are not followed.

    The line starts with a line break, in case a killed process left an incomplete line.
    """
    flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | getattr(os, 'O_NOFOLLOW', 0) | getattr(os, 'O_NONBLOCK', 0)
    with naming(path), os.fdopen(os.open(path, flags, 0o666), 'w', encoding='utf-8') as file:
        file.write(f'\n{line}\n' if line else '')


def make_folder(path: Path) -> list[Path]:
    """Make a folder, and those above it, where they are not there; return the new ones, the innermost first.

    Raises:
        FileExistsError: One of them is something else. OSError: One cannot be made.
    """
    made: list[Path] = []
    for folder in reversed([path, *path.parents]):
        if folder.is_dir():
            continue
        try:
            folder.mkdir()
            made.insert(0, folder)
        except FileExistsError as error:
            if not folder.is_dir():  # else another process has made it just now
                raise FileExistsError(f'{path} cannot be a folder: {folder} is none. Choose another place.') from error
    return made


def remove_made(folders: Sequence[Path]) -> None:
    """Remove what ``make_folder`` returned, as far as nothing was put into it."""
    for folder in folders:
        with contextlib.suppress(OSError):
            folder.rmdir()


@contextmanager
def naming(path: Path) -> Iterator[None]:
    """Let errors of the system name a file: that of a full disk names none, others that of a partial one.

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


def _open_partial(target: Path) -> BinaryIO:
    """Open the partial file of a target for writing, a new one always.

    What a killed process has left is removed. A link is never followed, and nothing that exists is written through.
    """
    partial = partial_path(target)
    remove_own(partial)
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | getattr(os, 'O_NOFOLLOW', 0) | getattr(os, 'O_BINARY', 0)
    return os.fdopen(os.open(partial, flags, 0o666), 'wb')


def write_atomic(path: Path, content: bytes, *, sync: bool = True) -> None:
    """Write a file by way of another name, so that no stop leaves a part of it under its own.

    With ``sync`` it is on the disk afterwards, and outlives the machine, too, not only the process. Where it cannot be
    written, what stood there before still stands there.

    >>> import tempfile
    >>> with tempfile.TemporaryDirectory() as folder:
    ...     write_atomic(Path(folder) / 'table.md', b'one')
    ...     write_atomic(Path(folder) / 'table.md', b'two')
    ...     [(path.name, path.read_bytes()) for path in Path(folder).iterdir()]
    [('table.md', b'two')]
    """
    partial = partial_path(path)
    with naming(path):
        file = _open_partial(path)
        try:
            with file:
                file.write(content)
                if sync:
                    file.flush()
                    os.fsync(file.fileno())
            partial.replace(path)
        except BaseException:
            remove_own(partial)
            raise
    if sync:
        _sync_names(path.parent)


def _sync_names(folder: Path) -> None:
    """Wait until the names in a folder are on the disk, too, where the system and the disk can do that."""
    if hasattr(os, 'O_DIRECTORY'):  # not on Windows
        with contextlib.suppress(OSError):  # what has these names is there in any case
            descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
            try:
                os.fsync(descriptor)
            finally:
                os.close(descriptor)


@contextmanager
def atomic_folder(target: Path) -> Iterator[Path]:
    """Yield a new folder to fill, which gets its name only when it is complete; FileExistsError where that is taken."""
    if os.path.lexists(target):
        raise FileExistsError(f'{target} exists already. Remove it, or choose another name.')
    partial = make_partial_folder(target)
    yield partial
    partial.rename(target)


def make_partial_folder(target: Path) -> Path:
    """Make the partial folder of a target, an empty one always; a link in its place is removed, not followed."""
    partial = partial_path(target)
    remove_own(partial)
    partial.mkdir(parents=True)
    return partial
