"""Exclusive folder locks that are released automatically when the owning process exits or is killed.

The locks are native file locks, so they also work across machines if the shared file system supports locking. Forked
processes do not inherit them, so a worker that outlives a killed run does not block other runs.
"""

import errno
import os
import re
import socket
import time
from contextlib import suppress
from pathlib import Path

from filelock import FileLock, Timeout

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError, InUseError
from dlvr_plugin.core.filesystem.files import make_folder, remove_made
from dlvr_plugin.core.filesystem.regular_files import read_regular
from dlvr_plugin.core.filesystem.removal import remove_own
from dlvr_plugin.core.platforms import IS_WINDOWS

_GRACE_SECONDS = 0.5  # a killed process takes a moment to exit
_RETRIES = 20
_UNSUPPORTED = {errno.ENOLCK, errno.ENOSYS, errno.ENOTSUP, errno.EOPNOTSUPP}
_HOLDER = re.compile(rb'p?rocess (\d+ on .*)\n')
_START = 1  # of the holder's name in the file, because Windows bars access to the locked first byte


def lock_beside(target: Path) -> Path:
    """Return a lock file path next to a folder. Use this if the folder may be renamed or replaced while locked.

    >>> lock_beside(Path('experiments/my_run')).as_posix()
    'experiments/.my_run.lock'
    """
    return target.with_name(f'.{target.name}.lock')


def lock_inside(folder: Path) -> Path:
    """Return a lock file path inside a folder. Use this only if the folder is never moved.

    >>> lock_inside(Path('results/comparison')).as_posix()
    'results/comparison/.lock'
    """
    return folder / '.lock'


class FolderLock:
    """A context manager that holds an exclusive lock. If the file system has no locking, it logs a warning instead.

    Args:
        file: The lock file. On release, it is removed along with any empty folders that were created for it. If the
            process is killed, the file remains but the lock is released.
        what: The name of the locked resource, for error messages.
        advice: The suggested fix if another process holds the lock.

    Raises:
        InUseError: Another process holds the lock. The message includes its process ID, host and start time.
        OSError: The lock file cannot be created.

    >>> import tempfile
    >>> with tempfile.TemporaryDirectory() as root, FolderLock(lock_inside(Path(root) / 'out'), 'out') as lock:
    ...     lock.file.is_file()
    True
    """

    def __init__(self, file: Path, what: object, advice: str = 'Wait for that process to finish, or stop it.') -> None:
        self.file, self.what, self.advice = file, what, advice
        # On Windows, filelock would also delete another program's file of this name.
        self._lock = FileLock(file, timeout=_GRACE_SECONDS, thread_local=False, preserve_lock_file=True)
        self._holder = ''
        self._made: list[Path] = []

    def __enter__(self) -> 'FolderLock':
        self.acquire()
        return self

    def __exit__(self, *error: object) -> None:
        self.release()

    def acquire(self) -> None:
        """Acquire the lock, or raise InUseError if another process holds it."""
        before = b''
        with suppress(DataError):
            before = read_regular(self.file)
        try:
            self._lock_file(_RETRIES)
        except Timeout:
            holder = f'process {name}' if (name := _read_holder(self.file)) else 'another process'
            raise InUseError(f'{self.what} is in use by {holder}. {self.advice}') from None
        except OSError as error:
            if error.errno not in _UNSUPPORTED:
                raise type(error)(f'Cannot write to {self.what}: {error}') from error
            get_logger().warning(
                f'Failed to lock {self.what} ({error.strerror}). Make sure that no other process is using it.'
            )
        self._holder = f'{os.getpid()} on {socket.gethostname()}, since {time.strftime("%Y-%m-%d %H:%M:%S")}'
        with suppress(OSError), self.file.open('r+b') as file:  # the lock also works without the name
            is_empty = not self.file.stat().st_size
            if is_empty and before and not _HOLDER.fullmatch(before, _START):  # filelock before 4.2.1 has emptied it
                file.write(before)
            elif is_empty or _read_holder(self.file):  # otherwise, the file is another program's
                file.seek(_START)
                file.write(f'process {self._holder}\n'.encode())
                file.truncate()

    def release(self) -> None:
        """Release the lock if this process holds it."""
        holder, self._holder = self._holder, ''
        if not holder.startswith(f'{os.getpid()} '):  # never acquired, or acquired by the parent before a fork
            return
        if IS_WINDOWS:  # it cannot remove an open file, whereas POSIX needs the file to be removed while it is locked
            self._lock.release()
        with suppress(OSError):  # on Windows, the next holder may have opened it already
            remove_own(self.file, lambda file: _read_holder(file) == holder or not file.stat().st_size, wait=False)
        self._lock.release()
        remove_made(self._made)

    def _lock_file(self, retries: int) -> None:
        try:
            self._made += make_folder(self.file.parent)
            self._lock.acquire()
        except FileNotFoundError:  # usually, the previous holder has just removed the folder
            if not retries:
                raise
            self._lock_file(retries - 1)


def _read_holder(path: Path) -> str:
    """Return the process ID, host and start time in a lock file, or '' if it has other content."""
    with suppress(OSError), path.open('rb', buffering=0) as file:
        file.seek(_START)
        if match := _HOLDER.fullmatch(file.read(1000)):
            return match[1].decode(errors='replace')
    return ''
