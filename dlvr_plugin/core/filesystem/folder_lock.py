"""Exclusive folder locks that are released automatically when the owning process exits or is killed.

The locks are native file locks, so they also work across machines if the shared file system supports locking. Forked
processes do not inherit them, so a worker that outlives a killed run does not block other runs.
"""

import contextlib
import errno
import os
import re
import socket
import time
from pathlib import Path

import filelock

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InUseError
from dlvr_plugin.core.filesystem.files import make_folder, remove_made
from dlvr_plugin.core.filesystem.removal import remove_own
from dlvr_plugin.core.platforms import IS_WINDOWS

_GRACE_SECONDS = 0.5  # a killed process takes a moment to exit
_OPEN_SECONDS = 1.0
_UNSUPPORTED = {errno.ENOLCK, errno.ENOSYS, errno.ENOTSUP, errno.EOPNOTSUPP}
_HOLDER = re.compile(rb'(process \d+ on .*\n)?')
_held: set[int] = set()  # file descriptors


def _close_inherited_locks() -> None:
    """Close inherited lock file descriptors in a forked child, so that the child does not keep the locks held."""
    for descriptor in _held:
        os.close(descriptor)
    _held.clear()


if hasattr(os, 'register_at_fork'):
    os.register_at_fork(after_in_child=_close_inherited_locks)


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
        self._descriptor: int | None = None
        self._made: list[Path] = []

    def __enter__(self) -> 'FolderLock':
        self.acquire()
        return self

    def __exit__(self, *error: object) -> None:
        self.release()

    def acquire(self) -> None:
        """Acquire the lock, or raise InUseError if another process holds it."""
        deadline = time.monotonic() + _GRACE_SECONDS
        while self._descriptor is None:
            descriptor = self._open()
            try:
                is_mine = self._try(descriptor)
                # The previous holder may have removed the file since it was opened. Such a lock would block no one.
                if is_mine and self._is_in_place(descriptor):
                    self._descriptor = descriptor
                elif not is_mine and time.monotonic() > deadline:
                    raise InUseError(f'{self.what} is in use by {_holder(descriptor)}. {self.advice}')
            finally:
                if self._descriptor is None:
                    os.close(descriptor)
            if not is_mine:
                time.sleep(_GRACE_SECONDS / 10)
        _held.add(self._descriptor)
        if _HOLDER.fullmatch(_read(self._descriptor)):  # another program's file of this name is locked, but not changed
            _write_holder(self._descriptor)

    def release(self) -> None:
        """Release the lock if this process holds it."""
        descriptor, self._descriptor = self._descriptor, None
        if descriptor not in _held:  # never acquired, or acquired by the parent before a fork
            return
        _held.remove(descriptor)
        # POSIX needs the file to be removed while it is locked. Windows cannot remove a file that is open.
        is_removable = self._is_in_place(descriptor) and _HOLDER.fullmatch(_read(descriptor))
        if IS_WINDOWS:
            os.close(descriptor)
        with contextlib.suppress(OSError):  # on Windows, the next holder may have opened it already
            remove_own(self.file, lambda _: bool(is_removable), wait=False)
        if not IS_WINDOWS:
            os.close(descriptor)
        remove_made(self._made)

    def _open(self) -> int:
        flags = os.O_RDWR | os.O_CREAT | getattr(os, 'O_NOFOLLOW', 0) | getattr(os, 'O_BINARY', 0)
        deadline = time.monotonic() + _OPEN_SECONDS
        while True:
            try:
                self._made += make_folder(self.file.parent)
                if self.file.is_symlink():  # Windows has no O_NOFOLLOW
                    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), str(self.file))
                return os.open(self.file, flags, 0o666)
            except FileNotFoundError as error:  # usually, the previous holder has just removed the folder
                if time.monotonic() > deadline:
                    raise FileNotFoundError(
                        f'Cannot write to {self.what}: failed to create {error.filename}. Check that the drive is '
                        'connected and that the path is not too long.'
                    ) from error
            except PermissionError as error:  # Windows also reports this while the previous holder deletes the file
                if not IS_WINDOWS or time.monotonic() > deadline:
                    raise PermissionError(
                        f'Cannot write to {self.what}: permission denied while creating {error.filename}.'
                    ) from error

    def _try(self, descriptor: int) -> bool:
        """Try to lock the open file, and return False if another process holds the lock."""
        try:
            return filelock.lock_descriptor(descriptor, blocking=False)
        except OSError as error:
            if error.errno not in _UNSUPPORTED:
                raise OSError(error.errno, error.strerror, str(self.file)) from error
            get_logger().warning(
                f'Failed to lock {self.what} ({error.strerror}). Make sure that no other process is using it.'
            )
        return True

    def _is_in_place(self, descriptor: int) -> bool:
        try:
            return os.path.samestat(os.fstat(descriptor), os.lstat(self.file))
        except FileNotFoundError:
            return False


def _write_holder(descriptor: int) -> None:
    """Record the process ID, host and time in the lock file. Write errors are ignored, as the lock still works."""
    text = f'process {os.getpid()} on {socket.gethostname()}, since {time.strftime("%Y-%m-%d %H:%M:%S")}\n'
    with contextlib.suppress(OSError):
        os.ftruncate(descriptor, 0)
        os.lseek(descriptor, 0, os.SEEK_SET)
        os.write(descriptor, text.encode())


def _holder(descriptor: int) -> str:
    """Identify the process that holds a lock. The file's first byte is skipped because Windows cannot read it."""
    line = _read(descriptor, start=1).decode(errors='replace').partition('\n')[0]
    match = re.search(r'\d+ on .*', ''.join(filter(str.isprintable, line)))
    return f'process {match[0]}' if match else 'another process'


def _read(descriptor: int, start: int = 0) -> bytes:
    os.lseek(descriptor, start, os.SEEK_SET)
    return os.read(descriptor, 1000)
