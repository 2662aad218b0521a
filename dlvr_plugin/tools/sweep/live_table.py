"""Reads the progress and errors of a sweep's runs from their logs, and displays them."""

import os
import re
import shutil
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TextIO

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import open_regular
from dlvr_plugin.core.names import shorten
from dlvr_plugin.tools.report.text_table import format_table
from dlvr_plugin.tools.sweep.scheduler import RunStatus
from dlvr_plugin.tools.sweep.sweep_folder import Sweep

_TAIL_BYTES = 2**16  # length of the log tail that is searched for the last progress line
_PROGRESS = re.compile(r'iter: *([\d,]+), lr: [^|]*\| ([^|]*?) \| .* samples/s, (.+) left$', re.MULTILINE)
_OTHERS = ('grad_norm', 'dcn_offset')
_LONGEST_LINE = 600
_HEADERS = ('case', 'seed', 'state', 'iteration', 'left', 'losses')
_ORDER = {'running': 0, 'stopping': 0, 'failed': 1, 'skipped': 2, 'waiting': 3, 'finished': 4}
_SECONDS_BETWEEN_TABLES = 1.0
_LINES_AROUND = 5  # header, separator, "... and N more" line, summary, and cursor line


@dataclass(frozen=True)
class Progress:
    """The most recent progress line of a training log."""

    iteration: int
    left: str  # estimated remaining time, as formatted in the log
    losses: str  # losses and accuracies, as formatted in the log


def read_progress(log: Path) -> Progress | None:
    """Return the latest training progress in a log, or None if none has been logged yet."""
    found = _PROGRESS.findall(_end_of(log))
    if not found:
        return None
    iteration, values, left = found[-1]
    pairs = re.findall(r'(\S+): (\S+)', values)
    losses = ' '.join(f'{name} {value}' for name, value in pairs if not name.startswith(_OTHERS))
    return Progress(int(iteration.replace(',', '')), left, losses)


def last_error(log: Path) -> str:
    """Extract the most recent error message from a log file.

    Returns:
        The error message, truncated to its first item if it lists several problems. Falls back to the last line of
        the log if no error is found, or to an empty string if the log is empty or missing.
    """
    lines = [line.strip() for line in _end_of(log).splitlines() if line.strip()]
    errors = [number for number, line in enumerate(lines) if 'Error: ' in line]
    number = errors[-1] if errors else len(lines) - 1
    num_shown = 2 if errors and lines[number].endswith(':') else 1
    return shorten(' '.join(lines[number : number + num_shown]), _LONGEST_LINE)


def _end_of(log: Path) -> str:
    try:
        with open_regular(log) as file:
            file.seek(max(0, file.seek(0, os.SEEK_END) - _TAIL_BYTES))
            return file.read().decode(errors='replace').replace('\r\n', '\n')
    except (DataError, OSError):
        return ''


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
