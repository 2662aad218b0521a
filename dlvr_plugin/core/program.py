"""Process-wide settings that apply only when this package is run as a command, not when it is used as a library."""

import gc
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

_NAMES = ('dlvr', 'dlvr.exe')
_PACKAGE, _MODULE = 'dlvr_plugin', 'dlvr_plugin.cli'


def is_dlvr_command() -> bool:
    """Return True if Python was started as the console script ``dlvr`` or as ``python -m dlvr_plugin.cli``.

    The result is False in worker processes that the command has spawned.
    """
    return _started() in (*_NAMES, _MODULE)


def let_threads_sleep() -> None:
    """Make idle OpenMP threads sleep instead of spinning, if this process is one of the package's commands.

    On a busy machine, spinning threads take CPU time from the thread they are waiting for, which makes a training step
    many times slower. This function must be called before PyTorch is imported. It does not override the user's
    ``OMP_WAIT_POLICY`` and does not affect programs that only import the package.
    """
    if _is_own_command():
        os.environ.setdefault('OMP_WAIT_POLICY', 'PASSIVE')


@contextmanager
def garbage_collection_paused() -> Iterator[None]:
    """Pause garbage collection inside the context, to avoid the many unnecessary collections that imports trigger.

    When running as a ``dlvr`` command, ``gc.freeze`` is also called, so that later collections (including at exit) skip
    the imported objects. When used as a library, the garbage collector is restored to its previous state.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if _is_own_command():
            gc.freeze()
        if was_enabled:
            gc.enable()


def _is_own_command() -> bool:
    return is_dlvr_command() or _started().partition('.')[0] == _PACKAGE


def _started() -> str:
    """Return the name of the module or script that Python was started with, or an empty string if there is none."""
    words = iter(sys.orig_argv[1:])
    for word in words:
        if word == '-m':
            return next(words, '')
        if word in ('-W', '-X'):
            next(words, None)
        elif word == '-c' or not word.startswith('-'):
            return '' if word == '-c' else Path(word).name
    return ''
