import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock, call

import numpy as np
import pytest

from dlvr_plugin.core import workers
from dlvr_plugin.core.platforms import peak_memory


@pytest.fixture
def _without_proc(monkeypatch):
    monkeypatch.setattr(Path, 'read_text', Mock(side_effect=FileNotFoundError))


@pytest.mark.usefixtures('_without_proc')
@pytest.mark.parametrize(('platform', 'unit'), [('freebsd', 2**10), ('darwin', 2**20)])
def test_peak_memory_converts_platform_units(monkeypatch, platform, unit):
    monkeypatch.setattr(sys, 'platform', platform)
    usage = type('Usage', (), {'ru_maxrss': 300 * unit})
    resource = pytest.importorskip('resource', reason='requires POSIX resource limits')
    monkeypatch.setattr(resource, 'getrusage', lambda who: usage)
    assert peak_memory() == 300


def test_peak_memory_of_current_process_is_plausible():
    assert 50 < peak_memory() < 50_000


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != 'linux', reason='other systems include the memory of the parent process')
def test_peak_memory_excludes_parent_process():
    held = np.ones(2**30, dtype=np.uint8)
    code = 'from dlvr_plugin.core.platforms import peak_memory; print(peak_memory())'
    printed = subprocess.run([sys.executable, '-c', code], check=True, capture_output=True, text=True).stdout
    assert float(printed) < 1024 <= peak_memory()
    del held


@pytest.mark.skipif(sys.platform != 'linux', reason='requires glibc')
def test_keep_freed_memory_avoids_page_faults():
    code = """
import resource
import numpy as np
from dlvr_plugin.core.platforms import keep_freed_memory

def page_faults():
    begin = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
    for _ in range(5):
        np.ones(2**24, np.uint8), np.ones(2**23, np.uint8)
    return resource.getrusage(resource.RUSAGE_SELF).ru_minflt - begin

before = page_faults()
keep_freed_memory()
page_faults()
print(before, page_faults())
"""
    printed = subprocess.run([sys.executable, '-c', code], check=True, capture_output=True, text=True).stdout
    before, after = map(int, printed.split())
    assert after < 100 < before


@pytest.mark.skipif(sys.platform != 'linux', reason='requires glibc')
def test_worker_malloc_thresholds_are_valid_for_all_glibc_versions(monkeypatch):
    """Up to version 2.34, glibc rejects an mmap threshold above 32 MiB, and the next call freezes the current value."""
    library = Mock()
    monkeypatch.setattr('ctypes.CDLL', lambda name: library)
    monkeypatch.setattr('cv2.setNumThreads', Mock())
    workers._set_up_worker(0)
    assert library.mallopt.call_args_list == [call(-3, 2**25), call(-1, 2**31 - 1), call(-4, 2**16)]
