"""Progress reporting: a progress bar on terminals, or one line per minute if the output is redirected."""

import sys
from typing import Any

from tqdm import tqdm

_SECONDS = 60.0  # the interval between lines in redirected output


def progress_bar(*args: Any, **options: Any) -> 'tqdm[Any]':
    """Return a tqdm progress bar. All arguments are passed to tqdm.

    If stderr is not a terminal, tasks that take less than a minute print nothing.
    """
    if not sys.stderr.isatty():
        options |= {'file': _Lines(), 'delay': _SECONDS, 'mininterval': _SECONDS, 'maxinterval': 2 * _SECONDS}
    return tqdm(*args, **options)


class _Lines:
    """A stream that prints each progress bar update on a new line."""

    def write(self, text: str) -> None:
        if text := text.strip():
            sys.stderr.write(f'{text}\n')

    def flush(self) -> None:
        sys.stderr.flush()
