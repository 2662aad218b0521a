"""Process-wide settings for commands. They do not apply when the package is used as a library."""

import atexit
import gc
import os
import re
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
    """Set ``OMP_WAIT_POLICY=PASSIVE`` so that idle OpenMP threads sleep instead of busy-waiting.

    On a heavily loaded machine, busy-waiting threads starve the working threads and slow down training many times over.
    Call this function before importing PyTorch. It applies to this package's commands and to the training and test
    scripts of BasicSR and its forks. It has no effect if the variable is already set.
    """
    if _is_own_command() or _is_basicsr_script():
        os.environ.setdefault('OMP_WAIT_POLICY', 'PASSIVE')


@contextmanager
def garbage_collection_paused() -> Iterator[None]:
    """Disable garbage collection inside the context to speed up imports.

    The previous state is restored on exit. In ``dlvr`` commands, ``gc.freeze`` is also called so that later collections
    (including the one at interpreter shutdown) skip the imported objects.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if _is_own_command():
            freeze_objects()
        if was_enabled:
            gc.enable()


def freeze_objects() -> None:
    """Exclude all existing objects from later garbage collections."""
    gc.freeze()
    # Since 3.9, Triton prints 30 lines about leaks at exit if its objects are not collected. PyTorch imports it.
    version = getattr(sys.modules.get('triton'), '__version__', '')
    if tuple(map(int, re.findall(r'\d+', version))) >= (3, 9):
        atexit.register(gc.unfreeze)


def _is_own_command() -> bool:
    return is_dlvr_command() or _started().partition('.')[0] == _PACKAGE


def _is_basicsr_script() -> bool:
    """Return True for ``train.py`` or ``test.py``, as a file or a module, with BasicSR's flag ``-opt``."""
    name = _started().removesuffix('.py').rpartition('.')[2]
    return name in ('train', 'test') and any(word.partition('=')[0] == '-opt' for word in sys.orig_argv)


def _started() -> str:
    """Return the name of the module or script that Python was started with, or an empty string if there is none."""
    words = iter(sys.orig_argv[1:])
    for word in words:
        if flags := re.match(r'-[BEIOPSbdqsuv]*m', word):  # such as -m, -um or -mMODULE
            return word[flags.end() :] or next(words, '')
        if word in ('-W', '-X'):
            next(words, None)
        elif word == '-c' or not word.startswith('-'):
            return '' if word == '-c' else Path(word).name
    return ''


def describe_unlinked_tasks() -> str:
    """Return advice for a run without a launcher if srun has started several tasks, and otherwise ''."""
    if (tasks := os.environ.get('SLURM_STEP_NUM_TASKS', '1')) == '1':
        return ''
    return f'srun has started {tasks} tasks, but --launcher is not set. To run them together, add --launcher slurm.'
