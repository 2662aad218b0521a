"""Utilities for parsing the training progress and the last error message from a run's log file."""

import os
import re
from dataclasses import dataclass
from pathlib import Path

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import open_regular
from dlvr_plugin.core.names import shorten

_TAIL_BYTES = 2**16  # length of the log tail that is searched for the last progress line
_PROGRESS = re.compile(r'iter: *([\d,]+), lr: [^|]*\| ([^|]*?) \| .* samples/s, (.+) left$', re.MULTILINE)
_OTHERS = ('grad_norm', 'dcn_offset')
_LONGEST_LINE = 600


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
