"""Which program this process was started as."""

import gc
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

_NAMES = ('dlvr', 'dlvr.exe')
_PACKAGE, _MODULE = 'dlvr_plugin', 'dlvr_plugin.cli'


def is_dlvr_command() -> bool:
    """Tell whether Python was started as the console script ``dlvr`` or as ``python -m dlvr_plugin.cli``.

    Workers that such a process has spawned are not the command.
    """
    return _started() in (*_NAMES, _MODULE)


def let_threads_sleep() -> None:
    """Let the threads of a command of this package sleep while they wait for one another.

    By default they spin for a while. Beside another busy process that takes the processor from the thread that the
    others wait for, and a training step takes many times as long. It counts only before PyTorch is loaded; what the
    user has set stays, and so do programs that import the package.
    """
    if _is_own_command():
        os.environ.setdefault('OMP_WAIT_POLICY', 'PASSIVE')


@contextmanager
def garbage_collection_paused() -> Iterator[None]:
    """Pause the garbage collector while modules load: it would search their many objects again and again, in vain.

    A command of this package leaves them out of later collections, too, such as those at its exit. Programs that import
    the package get their collector back as it was.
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
    """Return the name of the module or the file that Python was started with, '' for neither."""
    words = iter(sys.orig_argv[1:])
    for word in words:
        if word == '-m':
            return next(words, '')
        if word in ('-W', '-X'):
            next(words, None)
        elif word == '-c' or not word.startswith('-'):
            return '' if word == '-c' else Path(word).name
    return ''
