"""Progress display for a sweep: a live table on a terminal, or plain log lines if the output is redirected."""

import shutil
import time
from collections import Counter
from collections.abc import Sequence
from typing import TextIO

from dlvr_plugin.tools.report.text_table import format_table
from dlvr_plugin.tools.sweep.run_log import read_progress
from dlvr_plugin.tools.sweep.scheduler import RunStatus
from dlvr_plugin.tools.sweep.sweep_folder import Sweep

_HEADERS = ('case', 'seed', 'state', 'iteration', 'left', 'losses')
_ORDER = {'running': 0, 'stopping': 0, 'failed': 1, 'skipped': 2, 'waiting': 3, 'finished': 4}
_SECONDS_BETWEEN_TABLES = 1.0
_LINES_AROUND = 5  # header, separator, "... and N more" line, summary, and cursor line


class LiveTable:
    """Displays the status of each run in a sweep."""

    def __init__(self, sweep: Sweep, out: TextIO) -> None:
        self._sweep, self._out, self._is_terminal = sweep, out, out.isatty()
        self._num_lines, self._shown_at = 0, 0.0
        self._last_states: dict[str, str] = {}

    def show(self, statuses: Sequence[RunStatus]) -> None:
        """Print status changes. On a terminal, redraw the table once per second and whenever a status changes."""
        changed = [status for status in statuses if self._last_states.get(status.run.name) != _state_of(status)]
        self._last_states = {status.run.name: _state_of(status) for status in statuses}
        if not self._is_terminal:
            for status in changed:
                if status.state != 'waiting':
                    label = f'{status.case.name}, {status.run.seed_label}'
                    self._out.write(f'{time.strftime("%H:%M:%S")} {label}: {_state_of(status)}\n')
            self._out.flush()
        elif changed or time.monotonic() > self._shown_at + _SECONDS_BETWEEN_TABLES:
            size = shutil.get_terminal_size()
            lines = [line[: size.columns - 1] for line in self.format(statuses, size.lines).splitlines()]
            up = f'\033[{self._num_lines}F\033[J' if self._num_lines else ''
            self._out.write(up + '\n'.join(lines) + '\n')
            self._out.flush()
            self._num_lines, self._shown_at = len(lines), time.monotonic()

    def format(self, statuses: Sequence[RunStatus], num_lines: int) -> str:
        """Format the status table, prioritizing active runs if not all runs fit in ``num_lines`` lines."""
        room = max(num_lines - _LINES_AROUND, 1)
        shown = list(statuses)
        if len(shown) > room:
            first = sorted(range(len(shown)), key=lambda index: _ORDER[shown[index].state])[:room]
            shown = [shown[index] for index in sorted(first)]
        text = format_table(_HEADERS, [self._row(status) for status in shown])
        if len(shown) < len(statuses):
            text += f'\n... and {len(statuses) - len(shown)} more'
        counts: Counter[str] = Counter(status.state for status in statuses)
        return text + '\n' + ', '.join(f'{counts[state]} {state}' for state in _ORDER if counts[state])

    def _row(self, status: RunStatus) -> list[str]:
        total = int(status.run.options['train']['total_iter']) if status.run.trains else 0
        iteration, left, losses = '', '', ''
        if total and status.state == 'finished':
            iteration = f'{total}/{total}'
        elif total and (progress := read_progress(self._sweep.log_file(status.run))):
            iteration, losses = f'{progress.iteration}/{total}', progress.losses
            left = progress.left if status.state == 'running' and progress.iteration < total else ''
        seed = 'all' if status.run.is_shared else str(status.run.seed)
        return [status.case.name, seed, _state_of(status), iteration, left, losses]


def _state_of(status: RunStatus) -> str:
    if status.state == 'running' and status.activity:
        return status.activity
    if status.state == 'skipped':
        return f'skipped: {status.activity}'
    return f'failed ({status.exit_code})' if status.state == 'failed' else status.state
