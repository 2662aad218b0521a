import os
import signal
import sys

import pytest

from dlvr_plugin.core.filesystem.files import atomic_folder, partial_path, write_atomic


@pytest.mark.parametrize('sync', [True, False])
def test_interrupted_atomic_write_leaves_file_unchanged(tmp_path, monkeypatch, sync):
    path = tmp_path / 'a.txt'
    write_atomic(path, b'first', sync=sync)
    assert path.read_bytes() == b'first'

    def interrupted(self, target):
        raise KeyboardInterrupt

    monkeypatch.setattr('pathlib.Path.replace', interrupted)
    with pytest.raises(KeyboardInterrupt):
        write_atomic(path, b'second', sync=sync)
    assert path.read_bytes() == b'first'
    assert [each.name for each in tmp_path.iterdir()] == ['a.txt']


def test_atomic_write_syncs_file_and_folder(tmp_path, monkeypatch):
    synced = []
    monkeypatch.setattr('os.fsync', lambda descriptor: synced.append(os.fstat(descriptor).st_ino))
    write_atomic(tmp_path / 'a.txt', b'content')
    folders = [] if sys.platform == 'win32' else [tmp_path.stat().st_ino]  # Windows cannot sync a folder
    assert synced == [(tmp_path / 'a.txt').stat().st_ino, *folders]


def test_atomic_folder_appears_only_when_complete(tmp_path):
    target = tmp_path / 'clips'

    def fail_while_writing():
        with atomic_folder(target) as partial:
            (partial / 'a').touch()
            raise RuntimeError

    with pytest.raises(RuntimeError):
        fail_while_writing()
    assert not target.exists()
    with atomic_folder(target) as partial:
        (partial / 'b').touch()  # the leftovers of the failed attempt are removed
    assert [path.name for path in target.iterdir()] == ['b']
    with pytest.raises(FileExistsError, match='clips already exists'), atomic_folder(target):
        pass


@pytest.mark.parametrize('make_link', [pytest.param('symlink_to', marks=pytest.mark.posix('symlinks')), 'hardlink_to'])
def test_atomic_write_does_not_follow_temp_symlink(tmp_path, make_link):
    precious, target = tmp_path / 'precious', tmp_path / 'a.txt'
    precious.write_bytes(b'precious')
    getattr(partial_path(target), make_link)(precious)
    write_atomic(target, b'content')
    assert precious.read_bytes() == b'precious'
    assert target.read_bytes() == b'content'
    assert not target.is_symlink()
    assert sorted(path.name for path in tmp_path.iterdir()) == ['a.txt', 'precious']


@pytest.mark.posix('symlinks')
def test_atomic_folder_does_not_follow_temp_symlink(tmp_path):
    (tmp_path / 'precious').mkdir()
    (tmp_path / 'precious/file').touch()
    partial_path(tmp_path / 'clips').symlink_to(tmp_path / 'precious')
    with atomic_folder(tmp_path / 'clips') as partial:
        (partial / 'a').touch()
    assert [path.name for path in (tmp_path / 'precious').iterdir()] == ['file']
    assert [path.name for path in (tmp_path / 'clips').iterdir()] == ['a']


def test_full_disk_error_includes_file_name(tmp_path):
    """A file size limit simulates the full disk."""
    path = tmp_path / 'a.txt'
    resource = pytest.importorskip('resource', reason='requires POSIX resource limits')
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    handler = signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1000, limits[1]))
    try:
        with pytest.raises(OSError, match='File too large') as caught:
            write_atomic(path, bytes(2000))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        signal.signal(signal.SIGXFSZ, handler)
    assert caught.value.filename == str(path)
    assert not list(tmp_path.iterdir())
