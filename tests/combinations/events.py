"""Runs a combination in new processes, and causes its event there."""

import errno
import gc
import itertools
import os
import runpy
import signal
from pathlib import Path

from dlvr_plugin.data.clip_test_dataset import RecentFrames
from dlvr_plugin.runs.training.safeguards import Safeguards
from tests.combinations.factors import PERIOD, TOTAL_ITER
from tests.helpers import REPOSITORY
from tests.runs.training.runs import finish, start, start_together

LAST_SAFE = TOTAL_ITER - PERIOD  # every event happens after this iteration has been saved
BROKEN_FRAME = 'val/GT/001/00000002.png'


def run(opt, root, *, entry, devices, event='none'):
    """Train or resume in ``root``, and return the exit code and the output of each process."""
    variables = {'ENTRY_POINT': entry, 'EVENT': event, 'BEFORE_RUN': f'{__name__}:prepare'}
    if devices == 'gpu':
        variables |= {'SIM_MACHINE': '1', 'CUDA_VISIBLE_DEVICES': '0'}
    if devices == 'two_ranks':
        processes, logs = start_together(opt, root, '--auto_resume', number=2, **variables), ['0', '1']
    else:
        processes, logs = [start(opt, root, '--auto_resume', environment=variables)], ['run']
    try:
        codes = list(map(finish, processes))
    finally:
        for each in processes:
            each.kill()
    return codes, [(root / f'{name}.log').read_text() for name in logs]


def prepare():
    """Simulate the GPU, and make the event happen at its iteration. This runs in the training process."""
    if os.environ.get('SIM_MACHINE'):
        runpy.run_path(str(REPOSITORY / 'tests/gpu/machine/sitecustomize.py'), run_name='sitecustomize')
    start_iteration, event = Safeguards.start_iteration, os.environ['EVENT']
    # Only the first rank writes files. Other events hit the last rank, so that the ranks must agree on them.
    rank = 0 if event in ('kill', 'failed_save') else int(os.environ.get('WORLD_SIZE', '1')) - 1
    iteration = {'failed_validation': LAST_SAFE - 1, 'kill': TOTAL_ITER, 'failed_save': TOTAL_ITER}

    def start_and_disturb(guards, batches):
        start_iteration(guards, batches)
        if (guards.model.opt['rank'], guards.position.current_iter) == (rank, iteration.get(event, LAST_SAFE + 1)):
            _disturb(event, batches[0])

    Safeguards.start_iteration = start_and_disturb


def _disturb(event, batch):
    calls = itertools.count(1)

    def sync(_):
        if next(calls) > 2:  # one file and its folder have been synced
            if event == 'kill':
                os.kill(os.getpid(), signal.SIGKILL)
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    if event == 'overflow':
        batch['lq'] = batch['lq'] * 1e25  # too large for float16, and its square also for the other types
    elif event == 'nan_sample':
        batch['gt'] = batch['gt'].clone()
        batch['gt'][0, ..., 12, 12] = float('nan')
    elif event == 'signal':
        os.kill(os.getpid(), signal.SIGTERM)
    elif event == 'failed_validation':
        Path(os.environ['DLVR_ROOT'], BROKEN_FRAME).write_bytes(b'not an image')
        for reader in (each for each in gc.get_objects() if type(each) is RecentFrames):
            reader._start('')  # a rank with one clip would still have that frame
    elif event != 'none':
        os.fsync = sync
