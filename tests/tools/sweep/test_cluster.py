"""Tests of cluster job submission that do not require a real cluster."""

import logging
import multiprocessing
import os
import signal
import sys
import time
from importlib.util import find_spec

import pytest

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.tools.sweep import cluster
from dlvr_plugin.tools.sweep.cluster import ClusterJobs, ClusterRun
from dlvr_plugin.tools.sweep.scheduler import STOPPED
from dlvr_plugin.tools.sweep.sweep_folder import write_sweep
from tests.tools.sweep.inputs import small_sweep

pytestmark = pytest.mark.skipif(find_spec('submitit') is None, reason='submitit is not installed')


@pytest.mark.parametrize('level', [None, 'WARNING'])
def test_importing_submitit_keeps_log_handlers_open(tmp_path, monkeypatch, level):
    """By default, the logging setup of submitit closes all existing handlers."""
    for name in [each for each in sys.modules if each.split('.')[0] == 'submitit']:
        monkeypatch.delitem(sys.modules, name)
    if level is None:
        monkeypatch.delenv('SUBMITIT_LOG_LEVEL', raising=False)
    else:
        monkeypatch.setenv('SUBMITIT_LOG_LEVEL', level)
    handler = logging.FileHandler(tmp_path / 'log.txt')
    try:
        ClusterJobs('local', [])
        assert handler.stream is not None
        assert os.environ.get('SUBMITIT_LOG_LEVEL') == level
    finally:
        handler.close()


def stand_in_for_slurm(folder, monkeypatch, script):
    for name in ('sbatch', 'srun'):
        (folder / name).write_text(f'#!/bin/sh\n{script}\n')
        (folder / name).chmod(0o755)
    monkeypatch.setenv('PATH', str(folder), prepend=os.pathsep)


@pytest.mark.posix('shell scripts')
def test_sbatch_error_is_reported(tmp_path, monkeypatch):
    message = 'Batch job submission failed: Invalid partition name specified'
    stand_in_for_slurm(tmp_path, monkeypatch, f'echo "sbatch: error: {message}" >&2\nexit 1')
    sweep = small_sweep(tmp_path)
    start = ClusterJobs('slurm', ['partition=nowhere']).starter(sweep, lambda slot: {})
    case, run = next(iter(sweep.runs()))
    with pytest.raises(InvalidValueError, match=f'--cluster slurm: .*sbatch: error: {message}'):
        start(case, run, 0)


@pytest.mark.posix('shell scripts')
@pytest.mark.parametrize(
    ('parameters', 'seconds'),
    [(['timeout_min=600'], 300), (['timeout_min=4'], 120), (['timeout_min=600', 'signal_delay_s=20'], 20)],
)
def test_slurm_timeout_signal_leaves_time_to_checkpoint(tmp_path, monkeypatch, parameters, seconds):
    sent = tmp_path / 'sent'
    stand_in_for_slurm(tmp_path, monkeypatch, f'/bin/cat "$1" > {sent}\necho Submitted batch job 7')
    sweep = small_sweep(tmp_path)
    case, run = next(iter(sweep.runs()))
    ClusterJobs('slurm', parameters).starter(sweep, lambda slot: {})(case, run, 0)
    assert f'#SBATCH --signal=USR2@{seconds}\n' in sent.read_text()


class SavesWhenStopped:
    """A fake run that keeps running until it is stopped."""

    def __init__(self, *_):
        self.code = None

    def poll(self):
        os.write(2, b'works')
        return self.code

    def stop(self):
        os.write(2, b'saves')
        self.code = STOPPED


@pytest.mark.posix('signals')
def test_preempted_job_waits_to_be_requeued(tmp_path, monkeypatch, capfd):
    """If the job returned during the grace period, submitit would treat it as finished although SLURM requeues it."""
    monkeypatch.setattr(cluster, 'RunProcess', SavesWhenStopped)
    sweep = small_sweep(tmp_path)
    write_sweep(sweep)
    (_, run), *_ = sweep.runs()
    process = multiprocessing.get_context('fork').Process(target=ClusterRun(str(sweep.folder), run.name))
    process.start()
    try:
        wait_for('works', capfd)
        os.kill(process.pid, signal.SIGTERM)
        wait_for('saves', capfd)
        process.join(1)
        assert process.is_alive()
    finally:
        process.kill()
        process.join()


def wait_for(text, capfd):
    deadline = time.monotonic() + 60
    while text not in capfd.readouterr().err:
        assert time.monotonic() < deadline, text
        time.sleep(0.1)
