"""The job script, with stand-ins for Slurm's commands that print what Slurm 22.05 prints."""

import os
import signal
import subprocess

import pytest

from tests.helpers import REPOSITORY
from tests.runs.training.runs import TIMEOUT, wait_for

pytestmark = pytest.mark.posix('signals')

TERM, USR1 = 128 + signal.SIGTERM, 128 + getattr(signal, 'SIGUSR1', 0)
STARTED, SAVED = 'Start training from epoch: 0, iter: 0', 'Stopped and saved at iteration 3.'
PREEMPTED = '2020-01-01T00:00:00'


@pytest.fixture
def submit(tmp_path):
    """Start the script with the given body for srun. The calls that change the job are written to ``calls``."""

    def submit(srun, state='RUNNING', preempted='None', **variables):
        details = f'JobState={state} Reason=None\n   PreemptEligibleTime={PREEMPTED} PreemptTime={preempted}'
        commands = {
            'srun': srun,
            'scontrol': f'if [ $1 = show ]; then echo "{details}"; else echo "$@" >>calls; fi',
            'scancel': 'echo "$@" >>signals',
            'sleep': 'command -p sleep 0.05',
        }
        for folder in ('bin', 'tmp'):
            (tmp_path / folder).mkdir()
        for name, body in commands.items():
            (tmp_path / 'bin' / name).write_text(f'#!/usr/bin/env bash\n{body}\n')
            (tmp_path / 'bin' / name).chmod(0o755)
        (tmp_path / 'calls').touch()
        variables |= {'PATH': f'{tmp_path / "bin"}:{os.environ["PATH"]}', 'TMPDIR': str(tmp_path / 'tmp')}
        return subprocess.Popen(
            ['bash', REPOSITORY / 'scripts/slurm_train.sh', 'a.yml'],
            cwd=tmp_path,
            env={'SLURM_JOB_ID': '7', 'SLURM_CPUS_PER_TASK': '1', **variables},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )

    return submit


def until(file):
    return f'for _ in $(seq 200); do [ -e {file} ] || sleep; done'


@pytest.mark.parametrize(
    ('code', 'log', 'state', 'preempted', 'is_requeued', 'advice'),
    [
        (0, SAVED, 'RUNNING', 'None', False, ''),
        (1, SAVED, 'RUNNING', 'None', False, ''),
        (TERM, SAVED, 'RUNNING', 'None', False, ''),
        (USR1, SAVED, 'RUNNING', 'None', True, ''),
        (USR1, 'Saving models and training states.', 'RUNNING', 'None', True, ''),
        (USR1, STARTED, 'RUNNING', 'None', False, 'save_checkpoint_freq'),
        (USR1, '', 'RUNNING', 'None', False, 'had not started'),
        (USR1, SAVED, 'COMPLETING', 'None', False, ''),  # cancelled while it saves
        (TERM, SAVED, 'RUNNING', PREEMPTED, True, ''),
        (TERM, '', 'RUNNING', PREEMPTED, True, ''),  # preempted while it starts
        (USR1, '', 'RUNNING', PREEMPTED, True, ''),  # with PreemptParameters=send_user_signal
        (0, SAVED, 'RUNNING', PREEMPTED, False, ''),  # finished within the grace time
        (TERM, SAVED, 'COMPLETING', PREEMPTED, False, ''),  # cancelled within the grace time
    ],
)
def test_job_is_requeued_after_preemption_or_a_save_at_the_time_limit(
    submit, tmp_path, code, log, state, preempted, is_requeued, advice
):
    job = submit(f'echo "{log}" >&2; exit {code}', state, preempted)
    output = job.communicate(timeout=TIMEOUT)[0]
    assert (job.returncode, (tmp_path / 'calls').read_text()) == ((0, 'requeue 7\n') if is_requeued else (code, ''))
    assert advice in output if advice else output == f'{log}\n'


def test_only_the_own_job_of_an_array_is_requeued(submit, tmp_path):
    job = submit(f'exit {TERM}', preempted=PREEMPTED, SLURM_ARRAY_JOB_ID='7', SLURM_ARRAY_TASK_ID='0')
    job.communicate(timeout=TIMEOUT)
    assert (tmp_path / 'calls').read_text() == 'requeue 7_0\n'


@pytest.mark.parametrize('state', ['COMPLETING', 'RUNNING'], ids=['scancel', 'only a signal'])
def test_cancelled_job_reports_its_save_and_leaves_no_file(submit, tmp_path, state):
    job = submit(f'trap "" TERM; touch started; {until("cancelled")}; echo "{SAVED}" >&2; exit {USR1}', state)
    wait_for(tmp_path / 'started')
    os.killpg(job.pid, signal.SIGTERM)
    (tmp_path / 'cancelled').touch()
    assert SAVED in job.communicate(timeout=TIMEOUT)[0]
    assert (job.returncode, (tmp_path / 'calls').read_text(), list((tmp_path / 'tmp').iterdir())) == (USR1, '', [])
    assert (tmp_path / 'signals').exists() == (state == 'RUNNING')


@pytest.mark.parametrize(('end', 'code'), [('task 1: Exited with exit code 3', 3), ('tasks 1-2: Killed', 1)])
def test_failed_task_stops_the_others(submit, tmp_path, end, code):
    job = submit(f'echo "srun: error: node2: {end}" >&2; {until("signals")}; exit {TERM}')
    job.communicate(timeout=TIMEOUT)
    assert job.returncode == code
    assert (tmp_path / 'signals').read_text() == '--quiet --signal=TERM 7\n'


def test_task_that_has_stopped_cleanly_lets_the_others_finish(submit, tmp_path):
    job = submit(f'echo "srun: error: node2: task 1: Exited with exit code {USR1}" >&2; sleep; sleep; sleep')
    job.communicate(timeout=TIMEOUT)
    assert not (tmp_path / 'signals').exists()
