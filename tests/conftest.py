"""Fixtures and helpers that several test files share."""

import gc
import logging
import os
import random
import shutil
import sys
from collections import Counter
from pathlib import Path
from urllib.error import URLError
from urllib.parse import urlparse

import cv2
import numpy as np
import pytest
import torch

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.basicsr_integration.patches import speedups
from dlvr_plugin.core.program import freeze_objects, garbage_collection_paused
from tests.process_state import forget_console, restored_state

_CONVENIENCE = ('tests/benchmarks/', 'tests/cli/', 'tests/tools/', 'tests/data/video/')
# Instructions for enabling skipped tests, keyed by a substring of the skip reason.
_REMEDIES = {
    'Chromium': 'install Chromium: apt-get install chromium',
    'pdflatex': 'install LaTeX: apt-get install texlive-latex-base',
    'Playwright': "pip install --editable '.[test]'",
    'mmcv': "pip install --editable '.[mmcv]'",
    'wandb': "pip install --editable '.[wandb]'",
    'ffmpeg': "pip install --editable '.[vmaf]'",
    'GPU': 'DLVR_TEST_GPU=1 pytest -m "" tests/gpu tests/runs/training/test_on_gpu.py, with an NVIDIA GPU',
    'root': 'use a non-root user',
    'DLVR_TEST_DATA': 'see "Test data" in .github/CONTRIBUTING.md',
}

# Tests run on the CPU, also in subprocesses. Virtual Macs report an Apple GPU that does not work.
os.environ.setdefault('DLVR_MPS', '0')
sys.modules.pop('_dlvr_plugin_hook', None)  # the printed commands must not depend on dlvr register
if sys.platform == 'linux':
    # Syncing takes a tenth of the suite's time. It matters only if the system crashes, not if a test kills a process.
    os.fsync = os.fstat
# Patches cannot be undone, so applying them first keeps the tests independent of their order. test_commands_patch.py
# checks that the commands apply them.
apply_patches()
speedups.install()


def pytest_runtest_setup(item):
    if sys.platform == 'win32' and (marker := item.get_closest_marker('posix')):
        pytest.skip(f'requires POSIX {marker.args[0]}')


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    with garbage_collection_paused():
        return (yield)


@pytest.fixture(scope='module', autouse=True)
def _restored_after_file(tmp_path_factory):
    """Undo the changes of module-scoped fixtures after the last test of their file."""
    forget_console()
    with restored_state(tmp_path_factory.getbasetemp()):
        yield


@pytest.fixture(autouse=True)
def _restored_after_test(tmp_path_factory):
    """Undo the changes of a test and its fixtures. Fixtures with a wider scope are set up earlier, and keep theirs."""
    with restored_state(tmp_path_factory.getbasetemp()):
        yield


@pytest.fixture(scope='module', autouse=True)
def _frozen_objects():
    """Keep the garbage collection in each option check from scanning all modules, tests and earlier reports."""
    gc.collect()
    freeze_objects()


@pytest.hookimpl(wrapper=True, optionalhook=True)
def pytest_xdist_auto_num_workers():
    """Use one more worker than cores, because many tests wait for a timer, a lock or a browser."""
    number = yield
    return number if 'PYTEST_XDIST_AUTO_NUM_WORKERS' in os.environ else number + 1


def pytest_itemcollected(item):
    """Leave the convenience commands out of the first tier, which covers the method and BasicSR's scripts."""
    if item.nodeid.startswith(_CONVENIENCE):
        item.add_marker('extended')


def pytest_collection_modifyitems(config, items):
    """In a parallel run, start with the files that have slow tests, so that all workers finish together."""
    if hasattr(config, 'workerinput'):
        slow = {item.path for item in items if item.get_closest_marker('slow')}
        items.sort(key=lambda item: item.path not in slow)


def pytest_terminal_summary(terminalreporter):
    """Print the reason for each group of skipped tests, and how to enable them."""
    skipped = terminalreporter.stats.get('skipped', ())
    # A skipped file is reported twice, once for its tests and once for its doctests.
    distinct = {(report.nodeid, report.longrepr[2].removeprefix('Skipped: ')) for report in skipped}
    for line in skip_lines(Counter(reason for _, reason in distinct)):
        terminalreporter.write_line(line)


def skip_lines(reasons: Counter[str]) -> list[str]:
    """Return one line per skip reason, with the number of skipped tests."""
    lines = []
    for reason, count in sorted(reasons.items()):
        remedy = next((how for part, how in _REMEDIES.items() if part in reason), None)
        lines.append(f'{count} skipped: {reason}.' + (f' To run: {remedy}.' if remedy else ''))
    return lines


@pytest.fixture(autouse=True)
def _seeded():
    random.seed(0)
    np.random.seed(0)
    # For each device type that it seeds later, torch.manual_seed records a stack trace, which is slow.
    (torch if torch.cuda.is_available() else torch.default_generator).manual_seed(0)


@pytest.fixture(autouse=True)
def _offline():
    """Keep downloads on this machine."""
    urlopen = torch.hub.urlopen

    def open_local(request):
        if urlparse(request.full_url).hostname not in (None, '127.0.0.1'):
            raise URLError('the tests are offline')
        return urlopen(request)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(torch.hub, 'urlopen', open_local)
        yield


def make_clip(folder: Path, num_frames: int, size: tuple[int, int], suffix: str = '.png', seed: int = 0) -> None:
    """Write a clip of smooth noise that moves by one pixel per frame."""
    folder.mkdir(parents=True, exist_ok=True)
    noise = np.random.default_rng(seed).integers(0, 256, (size[0] + 8, size[1] + num_frames + 8, 3)).astype(np.uint8)
    texture = cv2.GaussianBlur(noise, (0, 0), 1.5)
    for index in range(num_frames):
        frame = texture[4 : 4 + size[0], 4 + index : 4 + index + size[1]]
        assert cv2.imwrite(str(folder / f'{index:08d}{suffix}'), np.ascontiguousarray(frame))


def make_clips(root: Path, *, number: int = 3, length: int = 7, size: tuple[int, int] = (64, 80)) -> Path:
    """Write clips to ``GT``, and their bicubic downscaled versions to ``X4``."""
    from tests.helpers import make_lq

    for index in range(number):
        make_clip(root / 'GT' / f'{index:03d}', length, size, seed=index)
    make_lq(root / 'GT', root / 'X4')
    return root


@pytest.fixture(scope='session')
def _original_clips(tmp_path_factory):
    with restored_state(tmp_path_factory.getbasetemp()):
        return make_clips(tmp_path_factory.mktemp('original_clips'))


@pytest.fixture
def clip_root(_original_clips, tmp_path):
    """A folder with three 7-frame clips of 64x80 pixels in ``GT``, and their bicubic downscaled versions in ``X4``."""
    return shutil.copytree(_original_clips, tmp_path, dirs_exist_ok=True)


@pytest.fixture
def no_legacy_loader(monkeypatch):
    """Fail if PyTorch's own loader for the format from before 1.6 is used, which recent versions restrict."""
    monkeypatch.setattr(torch.serialization, '_legacy_load', lambda *args, **kwargs: pytest.fail('legacy loader'))


@pytest.fixture
def host_log():
    """The messages that BasicSR's logger receives during the test, including those that appear once per process."""
    messages: list[str] = []
    handler = logging.Handler()
    handler.emit = lambda record: messages.append(record.getMessage())
    logger = logging.getLogger('basicsr')
    logger.setLevel(logging.INFO)
    logger.addHandler(handler)
    return messages


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Escape file names that are not UTF-8 in the captured log, because a worker could not send them."""
    report = yield
    report.sections = [(name, text.encode(errors='backslashreplace').decode()) for name, text in report.sections]
    return report
