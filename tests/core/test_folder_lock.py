"""Tests for folder locks: mutual exclusion, release on exit, and cleanup."""

import contextlib
import errno
import os
import re
import signal
import socket
import time

import pytest

from dlvr_plugin.core.errors import InUseError
from dlvr_plugin.core.filesystem import folder_lock
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_beside, lock_inside


def fork(action):
    """Run an action in a forked process and return the process ID."""
    process = os.fork()
    if process == 0:
        code = 1
        try:
            action()
            code = 0
        finally:
            os._exit(code)
    return process


def end(process):
    os.kill(process, signal.SIGKILL)
    os.waitpid(process, 0)


def hold(file):
    """Acquire a lock in a forked process and return the process ID."""
    receiver, sender = os.pipe()

    def acquire_and_stay():
        with FolderLock(file, 'it'):
            os.write(sender, b'held')
            time.sleep(60)

    process = fork(acquire_and_stay)
    assert os.read(receiver, 4) == b'held'
    os.close(receiver)
    os.close(sender)
    return process


@pytest.mark.posix('fork')
def test_lock_is_held_until_owner_is_killed(tmp_path):
    file = lock_inside(tmp_path / 'out')
    process = hold(file)
    try:
        with pytest.raises(InUseError) as caught, FolderLock(file, 'out', 'Choose another.'):
            pass
        name = rf'process {process} on {re.escape(socket.gethostname())}, since \d{{4}}-\d\d-\d\d \d\d:\d\d:\d\d'
        assert re.fullmatch(rf'out is in use.*{name}\. Choose another\.', str(caught.value))
    finally:
        end(process)
    assert file.exists()  # the leftover file of a killed process does not block other processes
    with FolderLock(file, 'out'):
        assert f'process {os.getpid()} on' in file.read_text()
    assert not file.exists()


@pytest.mark.posix('fork')
def test_orphaned_worker_does_not_hold_the_lock(tmp_path):
    file = lock_beside(tmp_path / 'run')
    receiver, sender = os.pipe()

    def acquire_and_fork():
        with FolderLock(file, 'run'):
            worker = fork(lambda: time.sleep(60))
            os.write(sender, str(worker).encode())
            time.sleep(60)

    holder = fork(acquire_and_fork)
    worker = int(os.read(receiver, 20))
    try:
        with pytest.raises(InUseError, match=f'process {holder} on'), FolderLock(file, 'run'):
            pass
        end(holder)
        with FolderLock(file, 'run'):
            os.kill(worker, 0)  # the worker is still alive
    finally:
        os.kill(worker, signal.SIGKILL)
        os.close(receiver)
        os.close(sender)


@pytest.mark.posix('fork')
def test_forked_child_does_not_release_parent_lock(tmp_path):
    lock = FolderLock(lock_beside(tmp_path / 'run'), 'run')
    with lock:
        assert os.waitpid(fork(lock.release), 0)[1] == 0
        assert lock.file.exists()
        with pytest.raises(InUseError), FolderLock(lock.file, 'run'):
            pass


@pytest.mark.posix('fork')
def test_lock_is_exclusive_under_contention(tmp_path, monkeypatch):
    """Each process reads a counter, waits and increments it, so two concurrent holders would lose an increment."""
    monkeypatch.setattr(folder_lock, '_GRACE_SECONDS', 0.001)
    count = tmp_path / 'count'
    count.write_text('0')

    def count_to_forty():
        done = 0
        while done < 40:
            with contextlib.suppress(InUseError), FolderLock(tmp_path / 'made' / '.lock', 'it'):
                number = int(count.read_text())
                time.sleep(0.0005)
                count.write_text(str(number + 1))
                done += 1

    processes = [fork(count_to_forty) for _ in range(3)]
    assert [os.waitpid(process, 0)[1] for process in processes] == [0, 0, 0]
    assert count.read_text() == '120'
    assert not list(tmp_path.rglob('.lock'))


def test_leftover_file_with_the_name_in_its_first_byte_is_removed(tmp_path):
    lock_inside(tmp_path).write_bytes(b'process 12 on node, since 2026-01-01 00:00:00\n')
    with FolderLock(lock_inside(tmp_path), tmp_path):
        pass
    assert not any(tmp_path.iterdir())


def test_release_removes_created_folders_only_if_empty(tmp_path):
    with FolderLock(lock_inside(tmp_path / 'a' / 'b'), 'b'):
        assert (tmp_path / 'a' / 'b').is_dir()
    assert list(tmp_path.iterdir()) == []
    with FolderLock(lock_inside(tmp_path / 'a' / 'b'), 'b'):
        (tmp_path / 'a' / 'c').touch()
    assert [path.name for path in (tmp_path / 'a').iterdir()] == ['c']


@pytest.mark.parametrize('number', [errno.ENOLCK, errno.ENOSYS, errno.EOPNOTSUPP])
@pytest.mark.posix('flock')
def test_file_system_without_locking_logs_warning(tmp_path, monkeypatch, host_log, number):
    def unsupported_flock(descriptor, operation):
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr('fcntl.flock', unsupported_flock)
    with FolderLock(lock_beside(tmp_path / 'run'), tmp_path / 'run'):
        pass
    assert any(str(tmp_path / 'run') in message and os.strerror(number) in message for message in host_log)
    assert not any(tmp_path.iterdir())


@pytest.mark.posix('symlinks')
def test_lock_does_not_follow_symlink(tmp_path):
    (tmp_path / 'precious').write_text('precious')
    lock_beside(tmp_path / 'run').symlink_to(tmp_path / 'precious')
    with pytest.raises(OSError, match=r'\.run\.lock'), FolderLock(lock_beside(tmp_path / 'run'), 'run'):
        pass
    assert (tmp_path / 'precious').read_text() == 'precious'


def test_file_of_another_program_that_resembles_a_lock_is_kept(tmp_path):
    (file := tmp_path / '.lock').write_bytes(b'worker 12 on host\n')
    with FolderLock(file, tmp_path):
        pass
    assert file.read_bytes() == b'worker 12 on host\n'


@pytest.mark.posix('flock')
@pytest.mark.parametrize(
    ('content', 'is_kept'), [(b'state of another program\n', True), (b'\0process 12 on node, since 2026\n', False)]
)
def test_file_of_another_program_survives_a_filelock_that_empties_it(tmp_path, monkeypatch, content, is_kept):
    """Versions before 4.2.1 do so, and Python 3.10 has no later one."""

    def acquire_and_empty(lock):
        acquire(lock)
        os.truncate(lock.lock_file, 0)

    acquire = folder_lock.FileLock.acquire
    monkeypatch.setattr(folder_lock.FileLock, 'acquire', acquire_and_empty)
    (file := lock_inside(tmp_path)).write_bytes(content)
    with FolderLock(file, tmp_path):
        assert (file.read_bytes() == content) == is_kept
    assert [path.read_bytes() for path in tmp_path.iterdir()] == [content] * is_kept
