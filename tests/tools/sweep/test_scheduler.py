import signal

import pytest

from dlvr_plugin.core.errors import StopRequested
from dlvr_plugin.tools.sweep.live_table import LiveTable, last_error, read_progress
from dlvr_plugin.tools.sweep.scheduler import Scheduler
from tests.tools.sweep.inputs import small_sweep


class Steps:
    """A fake run that exits with the given code after a number of polls."""

    def __init__(self, polls, code):
        self.polls, self.code = polls, code

    def poll(self):
        self.polls -= 1
        return self.code if self.polls < 0 else None

    def stop(self):
        self.polls, self.code = 1, 143

    def activity(self):
        return 'training'


def schedule(sweep, codes, num_slots=2, on_start=lambda name: None):
    """Return a scheduler for fake runs with the given exit codes, and a list that records each (run name, slot)."""
    started = []

    def start(case, run, slot):
        started.append((run.name, slot))
        on_start(run.name)
        return Steps(1, codes.get(run.name, 0))

    scheduler = Scheduler(sweep, sweep.runs(), num_slots=num_slots, start=start, show=lambda statuses: None)
    return scheduler, started


@pytest.fixture
def sweep(tmp_path):
    sweep = small_sweep(tmp_path)
    for _, run in sweep.runs():
        run.options['train'] = {'total_iter': 10}  # type: ignore[index]
    return sweep


def test_scheduler_respects_dependencies_and_uses_all_workers(sweep):
    scheduler, started = schedule(sweep, {})
    assert {status.state for status in scheduler.run()} == {'finished'}
    assert started[0] == ('s_pre_shared', 0)
    assert dict(started[1:3]) == {'s_Pretrained_shared': 0, 's_Ours_seed0': 1}
    assert started[3][0] == 's_Ours_seed7'


def test_failed_run_only_blocks_its_dependents(sweep):
    scheduler, started = schedule(sweep, {'s_Ours_seed0': 3})
    states = {status.run.name: (status.state, status.exit_code) for status in scheduler.run()}
    assert states['s_Ours_seed0'] == ('failed', 3)
    assert states['s_Ours_seed7'] == states['s_Pretrained_shared'] == ('finished', 0)
    scheduler, started = schedule(sweep, {'s_pre_shared': 1})
    assert [status.state for status in scheduler.run()] == ['failed', 'skipped', 'skipped', 'skipped']
    assert [name for name, _ in started] == ['s_pre_shared']


def test_sigterm_stops_active_runs_and_starts_no_new_ones(sweep):
    scheduler, started = schedule(sweep, {}, on_start=lambda name: signal.raise_signal(signal.SIGTERM))
    with pytest.raises(StopRequested) as stopped:
        scheduler.run()
    assert stopped.value.exit_code == 143
    assert [name for name, _ in started] == ['s_pre_shared']
    assert scheduler.statuses['s_pre_shared'].state == 'waiting'


LINE = (
    '2026-01-01 10:00:00,000 INFO: [s_Ours_seed0] epoch: 0, iter:   1,234, lr: 1.00e-04 1.00e-05 | l_g_pix: 0.004273 '
    't_acc_real: 0.93 grad_norm_g: 1.5 | 0.123 s/iter (data 0.001), 16.2 samples/s, 2 days, 1:02:03 left\n'
)


def test_latest_progress_and_error_are_read_from_log(tmp_path):
    log = tmp_path / 'run.log'
    assert read_progress(log) is None
    log.write_text(LINE.replace('1,234', '1,200') + LINE + 'DataError: a frame cannot be read.\nmore\n')
    progress = read_progress(log)
    assert (progress.iteration, progress.left) == (1234, '2 days, 1:02:03')
    assert progress.losses == 'l_g_pix 0.004273 t_acc_real 0.93'
    assert last_error(log) == 'DataError: a frame cannot be read.'
    log.write_text('OptionsError: 1 problem in a.yml:\na.yml:3: scale: is missing.\nmore\n')
    assert last_error(log) == 'OptionsError: 1 problem in a.yml: a.yml:3: scale: is missing.'


class Terminal(list):
    def isatty(self):
        return True

    def write(self, text):
        self.append(text)

    def flush(self):
        pass


def test_live_table_is_redrawn_in_place_on_terminal(sweep):
    scheduler, _ = schedule(sweep, {})
    statuses = list(scheduler.statuses.values())
    statuses[2].state, statuses[2].activity = 'running', 'training'
    log = sweep.log_file(statuses[2].run)
    log.parent.mkdir(parents=True)
    log.write_text(LINE.replace('1,234', '4'))
    out = Terminal()
    table = LiveTable(sweep, out)
    table.show(statuses)
    rows = out[0].splitlines()
    assert rows[4].split() == ['Ours', '0', 'training', '4/10', '2', 'days,', '1:02:03', *rows[4].split()[7:]]
    assert rows[-1] == '1 running, 3 waiting'
    statuses[2].state = 'finished'
    table.show(statuses)
    assert out[1].startswith(f'\033[{len(rows)}F\033[J')
    assert '10/10' in out[1]


def test_live_table_prioritizes_active_runs_on_small_terminal(sweep):
    scheduler, _ = schedule(sweep, {})
    statuses = list(scheduler.statuses.values())
    statuses[3].state, statuses[3].activity = 'running', 'training'
    lines = LiveTable(sweep, Terminal()).format(statuses, num_lines=6).splitlines()
    assert [line.split()[:3] for line in lines[2:4]] == [['Ours', '7', 'training'], ['...', 'and', '3']]
