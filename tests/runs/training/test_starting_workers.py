"""A stop signal to the whole job while the data loader's workers start is a clean stop, through both entry points."""

import multiprocessing
import os
import signal
import sys
from unittest.mock import Mock

import pytest
from basicsr.data.prefetch_dataloader import CPUPrefetcher
from torch.utils.data import DataLoader

from dlvr_plugin.runs.training import loaders
from tests.helpers import tiny_options
from tests.runs.training.runs import TIMEOUT, finish, start

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != 'linux', reason='needs inherited signal masks')]


def signal_the_starting_worker():
    """Send the signal just before the worker ignores it, and without the handler that only a forked one inherits."""
    ignore, number = loaders.ignore_stop_signals, signal.Signals[os.environ['SIGNAL']]

    def start_worker():
        signal.signal(number, signal.SIG_DFL)
        os.kill(multiprocessing.parent_process().pid, number)
        os.kill(os.getpid(), number)
        ignore()

    loaders.ignore_stop_signals = start_worker


def lose_the_starting_worker():
    """Behave like a system on which the workers cannot inherit blocked signals."""

    def fail():
        signal.raise_signal(signal.SIGUSR1)
        raise RuntimeError('DataLoader worker (pid(s) 1) exited unexpectedly')

    CPUPrefetcher.reset = CPUPrefetcher.next = Mock(side_effect=fail)


def run(opt, root, entry, before, name='SIGUSR1'):
    variables = {'ENTRY_POINT': entry, 'BEFORE_RUN': f'{__name__}:{before.__name__}', 'SIGNAL': name}
    code, log = finish(start(opt, root, environment=variables)), (root / 'run.log').read_text()
    assert code == 128 + signal.Signals[name], log[-2000:]
    assert 'Traceback' not in log
    return log


@pytest.mark.parametrize('entry', ['script', 'dlvr'])
@pytest.mark.parametrize(('is_persistent', 'name'), [(True, 'SIGUSR1'), (False, 'SIGTERM')])
def test_starting_worker_survives_a_stop_signal(clip_root, tmp_path, entry, is_persistent, name):
    opt = tiny_options(clip_root)
    opt['datasets']['train'].update(num_worker_per_gpu=1, persistent_workers=is_persistent)
    assert 'Stopped and saved' in run(opt, tmp_path, entry, signal_the_starting_worker, name)


@pytest.mark.parametrize('entry', ['script', 'dlvr'])
def test_worker_that_a_stop_signal_kills_is_no_failure(clip_root, tmp_path, entry):
    assert 'Stopped' in run(tiny_options(clip_root), tmp_path, entry, lose_the_starting_worker)


def blocked_signals(_):
    return signal.pthread_sigmask(signal.SIG_BLOCK, [])


def test_started_worker_blocks_only_sigterm():
    loader = DataLoader([0], num_workers=1, collate_fn=blocked_signals, multiprocessing_context='fork')
    with loaders.starting_workers(loaders.protect_workers(loader)):
        batches = iter(loader)
    assert list(batches) == [{signal.SIGTERM}]


def test_discarded_worker_that_is_still_importing_ends_silently(monkeypatch, capfd):
    monkeypatch.setattr('torch.utils.data._utils.MP_STATUS_CHECK_INTERVAL', 0.01)  # the wait before terminate()
    monkeypatch.setattr(multiprocessing, 'get_start_method', lambda allow_none=False: 'spawn')
    loader = loaders.protect_workers(DataLoader([0], num_workers=1, multiprocessing_context='spawn'))
    with loaders.starting_workers(loader):
        batches = iter(loader)
    (worker,) = batches._workers
    del batches
    worker.join(TIMEOUT)
    assert 'Traceback' not in capfd.readouterr().err
    assert worker.exitcode < 0
