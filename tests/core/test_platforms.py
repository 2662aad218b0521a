"""Platform differences. Windows errors are simulated, so these tests run on every system."""

import io
import os
import subprocess
import sys
import tracemalloc
from pathlib import Path
from unittest.mock import Mock

import numpy as np
import psutil
import pytest
import torch

from dlvr_plugin.basicsr_integration.patches.unicode_paths import UnicodeOpenCV
from dlvr_plugin.core import platforms, system, workers
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem import folder_lock
from dlvr_plugin.core.filesystem.regular_files import read_regular


def sharing_violation():
    error = PermissionError(13, 'The process cannot access the file')
    error.winerror = 32
    return error


def test_file_operation_is_retried_after_sharing_violation(tmp_path):
    action = Mock(side_effect=[sharing_violation(), sharing_violation(), None])
    platforms.retry_if_open(action, tmp_path / 'out.mp4')
    assert action.call_count == 3


def test_rename_fails_safely_if_target_is_open(tmp_path, monkeypatch):
    monkeypatch.setattr(platforms, '_OPEN_FILE_SECONDS', 0.05)
    new, old = tmp_path / 'new.mp4', tmp_path / 'out.mp4'
    new.write_bytes(b'new')
    old.write_bytes(b'old')
    if not platforms.IS_WINDOWS:
        monkeypatch.setattr(Path, 'replace', Mock(side_effect=sharing_violation()))
    with old.open('rb'), pytest.raises(platforms.FileInUseError, match='out.mp4'):
        platforms.rename(new, old)
    assert (new.read_bytes(), old.read_bytes()) == (b'new', b'old')


def test_ordinary_permission_error_is_not_retried(tmp_path):
    action = Mock(side_effect=PermissionError(13, 'Permission denied'))
    with pytest.raises(PermissionError):
        platforms.retry_if_open(action, tmp_path)
    assert action.call_count == 1


def test_relative_path_handles_separators_and_drives(tmp_path, monkeypatch):
    assert platforms.relative_path(tmp_path / 'a/b', tmp_path / 'c') == '../a/b'
    monkeypatch.setattr(os.path, 'relpath', Mock(side_effect=ValueError("path is on mount 'C:'")))
    assert platforms.relative_path(tmp_path / 'a', tmp_path) == (tmp_path / 'a').resolve().as_posix()


def test_lock_on_a_missing_drive_fails_instead_of_hanging(tmp_path, monkeypatch):
    monkeypatch.setattr(folder_lock, 'make_folder', Mock(side_effect=FileNotFoundError(2, 'No such path', 'Q:')))
    with pytest.raises(FileNotFoundError, match='Q:'):
        folder_lock.FolderLock(tmp_path / '.lock', 'the output').acquire()


def test_redirected_output_is_utf8(monkeypatch):
    monkeypatch.delenv('PYTHONIOENCODING', raising=False)
    monkeypatch.setattr(sys, 'stdout', stream := io.TextIOWrapper(io.BytesIO(), encoding='cp1252', write_through=True))
    platforms.set_up_console()
    stream.write('PSNR↑ 日本')
    assert stream.buffer.getvalue() == 'PSNR↑ 日本'.encode()


@pytest.mark.parametrize(
    ('is_windows', 'expected'),
    [(True, r'dlvr data\a.lmdb "my clips" "R&D"'), (False, r"dlvr 'data\a.lmdb' 'my clips' 'R&D'")],
)
def test_commands_are_quoted_for_the_native_shell(monkeypatch, is_windows, expected):
    monkeypatch.setattr(platforms, 'IS_WINDOWS', is_windows)
    assert platforms.format_command('dlvr', r'data\a.lmdb', 'my clips', 'R&D') == expected


def test_reading_small_file_uses_little_memory(tmp_path):
    (tmp_path / 'small').write_bytes(b'12345')
    tracemalloc.start()
    try:
        assert read_regular(tmp_path / 'small', most_bytes=2**30) == b'12345'
        assert tracemalloc.get_traced_memory()[1] < 2**20
    finally:
        tracemalloc.stop()


def test_unicode_opencv_reads_and_writes_non_ascii_paths(tmp_path):
    image, path = np.arange(48, dtype=np.uint8).reshape(4, 4, 3), str(tmp_path / 'Jürgen 日本.png')
    assert UnicodeOpenCV().imread(path) is None
    assert UnicodeOpenCV().imwrite(path, image)
    np.testing.assert_array_equal(UnicodeOpenCV().imread(path), image)


def test_worker_count_is_limited_with_spawn_start_method(monkeypatch):
    monkeypatch.setattr(os, 'cpu_count', lambda: 32)
    for module in (platforms, workers):
        monkeypatch.setattr(module, 'FORKS_WORKERS', False)
    assert platforms.default_num_workers() == 4
    assert [workers.load_items(range(length), 2).num_workers for length in (5, 500)] == [0, 2]


def test_wait_for_exit_does_not_reap_child_process():
    process = platforms.start_in_new_group([sys.executable, '-c', 'raise SystemExit(3)'], stdin=subprocess.DEVNULL)
    platforms.wait_for_exit(process.pid)
    assert process.wait(10) == 3


@pytest.mark.parametrize(
    ('groups', 'files', 'expected'),
    [
        # SLURM with version 2: the limit is set on an ancestor, and 100 bytes of cache can be reclaimed.
        (
            '0::/slurm/job/step\n',
            {
                'slurm/job/step': {'memory.max': 'max', 'memory.current': '300', 'memory.stat': 'inactive_file 0'},
                'slurm/job': {'memory.max': '1000', 'memory.current': '400', 'memory.stat': 'inactive_file 100'},
            },
            [700],
        ),
        # A version 1 container, which sees its own group as the root.
        (
            '5:cpu,cpuacct:/docker/abc\n4:memory:/docker/abc\n',
            {
                'memory': {
                    'memory.limit_in_bytes': '500',
                    'memory.usage_in_bytes': '450',
                    'memory.stat': 'cache 40\ntotal_inactive_file 30',
                }
            },
            [80],
        ),
        ('0::/\n', {}, []),
    ],
)
def test_cgroup_headroom_returns_remaining_memory_per_limit(tmp_path, groups, files, expected):
    (tmp_path / 'proc/self').mkdir(parents=True)
    (tmp_path / 'proc/self/cgroup').write_text(groups)
    for group, contents in files.items():
        (folder := tmp_path / 'sys/fs/cgroup' / group).mkdir(parents=True, exist_ok=True)
        for name, text in contents.items():
            (folder / name).write_text(f'{text}\n')
    assert list(platforms.cgroup_headroom(tmp_path)) == expected


def test_available_memory_is_capped_by_cgroups(monkeypatch):
    assert 0 < platforms.available_memory() <= psutil.virtual_memory().total
    monkeypatch.setattr(platforms, 'cgroup_headroom', lambda: [900, 700])
    assert platforms.available_memory() == 700


def test_peak_memory_measurement_includes_temporary_allocations():
    used = [100]
    reads = Mock(side_effect=lambda: used[0])

    def allocate_and_free():
        used[0], before = 350, reads.call_count
        while reads.call_count < before + 2:
            pass
        used[0] = 100

    assert platforms.measure_added_memory(allocate_and_free, reads) == 250


@pytest.fixture
def no_cuda(monkeypatch):
    monkeypatch.setattr(torch.cuda, 'is_available', lambda: False)
    monkeypatch.setattr(torch.cuda, 'device_count', lambda: 0)
    monkeypatch.setattr(torch.backends.mps, 'is_available', lambda: False)


@pytest.mark.usefixtures('no_cuda')
def test_unused_gpu_warning_suggests_reinstalling_pytorch(monkeypatch, host_log):
    monkeypatch.setattr(platforms.shutil, 'which', lambda name: name if name == 'nvidia-smi' else None)
    monkeypatch.delenv('CUDA_VISIBLE_DEVICES', raising=False)
    monkeypatch.setattr(system, 'find_cards', list)
    monkeypatch.setattr(torch.version, 'cuda', None)
    assert system.choose_device(None, '--devices') == 'cpu'
    assert 'pip uninstall -y torch' in host_log[-1]
    assert 'pip uninstall -y torch' in system.name_device(torch.device('cpu'))
    with pytest.raises(InvalidValueError, match='(?s)--devices cuda .*pip uninstall -y torch'):
        system.choose_device('cuda', '--devices')


@pytest.mark.usefixtures('no_cuda')
def test_mps_is_selected_only_if_available(monkeypatch):
    with pytest.raises(InvalidValueError, match='--device mps'):
        system.choose_device('mps', '--device')
    monkeypatch.setattr(torch.backends.mps, 'is_available', lambda: True)
    monkeypatch.setenv('DLVR_MPS', '0')
    assert [system.choose_device(name, '--device') for name in (None, 'mps')] == ['cpu', 'mps']
    monkeypatch.delenv('DLVR_MPS')
    assert [system.choose_device(name, '--device') for name in (None, 'mps', 'cpu')] == ['mps', 'mps', 'cpu']
