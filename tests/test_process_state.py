"""Tests that the state of the process is restored after each test."""

import importlib
import logging
import os
import signal
import sys
from pathlib import Path

import pytest
import torch
from basicsr.utils import get_root_logger
from basicsr.utils import logger as basicsr_logger
from basicsr.utils.registry import ARCH_REGISTRY

from dlvr_plugin.core.log import set_up_log
from dlvr_plugin.core.program import RUN_RESOURCES
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.data.clips.clip_folders import log_once
from tests.own_classes import SOURCE
from tests.process_state import CACHES, restored_state


def observe():
    logger = logging.getLogger('basicsr')
    return {
        'handlers': [each for each in logger.handlers if not type(each).__module__.startswith('_pytest')],
        'filters': list(logger.filters),
        'level': logger.level,
        'initialized': dict(basicsr_logger.initialized_logger),
        'variables': (os.environ.get('DLVR_LEFT_OVER'), os.environ.get('DLVR_MPS')),
        'folder': Path.cwd(),
        'argv': list(sys.argv),
        'path': list(sys.path),
        'module': 'left_over' in sys.modules,
        'networks': set(ARCH_REGISTRY.keys()),
        'excepthook': sys.excepthook,
        'signal': signal.getsignal(signal.SIGTERM),
        'dtype': torch.get_default_dtype(),
        'gradients': torch.is_grad_enabled(),
        'threads': torch.get_num_threads(),
        'benchmark': torch.backends.cudnn.benchmark,
        'tf32': torch.backends.cudnn.allow_tf32,
    }


def change_everything(folder):
    (folder / 'left_over.py').write_text(SOURCE)
    load_user_classes([str(folder / 'left_over.py')])
    set_up_log(folder / 'run.log').addFilter(lambda record: True)
    get_root_logger('left_over')
    os.environ['DLVR_LEFT_OVER'] = '1'
    del os.environ['DLVR_MPS']
    os.chdir(folder)
    sys.argv.append('--left-over')
    sys.excepthook = lambda *error: None
    signal.signal(signal.SIGTERM, lambda *_: None)
    torch.set_default_dtype(torch.float64)
    torch.set_grad_enabled(False)
    torch.set_num_threads(torch.get_num_threads() + 1)
    torch.backends.cudnn.benchmark ^= True
    torch.backends.cudnn.allow_tf32 ^= True


@pytest.fixture(scope='module')
def state_of_module():
    """The state after a module-scoped fixture has changed it."""
    os.environ['DLVR_LEFT_OVER'] = 'module'
    logging.getLogger('basicsr').addHandler(logging.NullHandler())
    return observe()


@pytest.mark.parametrize('attempt', range(2))
def test_each_test_starts_with_the_state_that_module_fixtures_have_set(attempt, state_of_module, tmp_path):
    """In either order, the later attempt sees whatever the earlier one has left behind."""
    assert observe() == state_of_module
    change_everything(tmp_path)
    assert [name for name, value in observe().items() if value == state_of_module[name]] == []


@pytest.mark.parametrize('attempt', range(2))
def test_message_that_appears_once_appears_in_each_test(attempt, host_log):
    log_once('once')
    assert host_log == ['once']


def test_state_is_restored_if_the_test_and_the_end_of_its_run_fail(tmp_path):
    def fail():
        with restored_state(tmp_path):
            change_everything(tmp_path)
            RUN_RESOURCES.callback(int, 'no number')
            raise KeyError

    before = observe()
    with pytest.raises(ValueError, match='no number'):
        fail()
    assert observe() == before


def test_log_file_of_a_failed_run_is_closed(tmp_path):
    with restored_state(tmp_path):
        with pytest.raises(KeyError), RUN_RESOURCES:  # noqa: PT012
            stream = set_up_log(tmp_path / 'run.log').handlers[-1].stream
            raise KeyError
        assert not stream.closed
    assert stream.closed


def test_module_that_stays_imported_keeps_its_classes(tmp_path, monkeypatch):
    (tmp_path / 'library.py').write_text(SOURCE)
    monkeypatch.syspath_prepend(tmp_path)
    with restored_state(tmp_path / 'elsewhere'):
        library = importlib.import_module('library')
    assert ARCH_REGISTRY.get('MyNet') is library.MyNet


def test_every_listed_cache_exists():
    for module, name in (each.split(':') for each in CACHES):
        assert hasattr(getattr(importlib.import_module(module), name), 'cache_clear')
