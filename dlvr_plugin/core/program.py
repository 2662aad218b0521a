"""The process-wide settings, the root folder of the outputs, and the resources of the current run."""

import atexit
import functools
import gc
import os
import re
import sys
import traceback
import weakref
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from types import FrameType

AROUND_PACKAGE = Path(__file__).resolve().parents[2]
_OPT_OUTS = ('OPENVINO_TELEMETRY_OPTOUT', 'ORT_DISABLE_TELEMETRY')
_NAMES = ('dlvr', 'dlvr.exe')
_PACKAGE, _MODULE = 'dlvr_plugin', 'dlvr_plugin.cli'
RUN_RESOURCES = ExitStack()
"""Releases the lock, the signal handlers, the log file and the datasets of the current run when it is closed."""


def project_root() -> Path:
    """Return the root folder for experiments and results.

    The ``DLVR_ROOT`` environment variable takes precedence. If it is not set, the repository root is used when running
    from a source checkout, and the working directory is used otherwise.
    """
    if os.environ.get('DLVR_ROOT'):
        return Path(os.environ['DLVR_ROOT']).resolve()
    return AROUND_PACKAGE if (AROUND_PACKAGE / 'setup.py').is_file() else Path.cwd()


def disable_telemetry() -> None:
    """Disable OpenVINO and ONNX Runtime telemetry, unless the user has set the corresponding environment variables.

    Both libraries read the environment when they are imported, and child processes inherit it.
    """
    for name in _OPT_OUTS:
        os.environ.setdefault(name, '1')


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


def close_with_caller(frame: FrameType) -> None:
    """End the run when a running function returns, or when the notebook cell ends.

    A script that runs as ``__main__``, as with ``%run``, has its own copy of the pipeline, which cannot be wrapped.
    """
    token = frame.f_locals['_dlvr_run'] = set[None]()  # released with the frame
    RUN_RESOURCES.callback(weakref.finalize(token, RUN_RESOURCES.close).detach)
    # After an error or an interrupt, the notebook's traceback keeps the variables alive.
    if shell := getattr(sys.modules.get('IPython'), 'get_ipython', lambda: None)():
        _free_stopped_run()
        shell.events.register('post_execute', close := functools.partial(RUN_RESOURCES.close))
        RUN_RESOURCES.callback(shell.events.unregister, 'post_execute', close)


def _free_stopped_run() -> None:
    """Clear the variables of the notebook's last traceback, which keep a stopped run's model on the GPU."""
    error = getattr(sys, 'last_value', None)
    while error:
        traceback.clear_frames(error.__traceback__)
        for frame, _ in traceback.walk_tb(error.__traceback__):
            len(frame.f_locals)  # up to Python 3.12, this access refreshes a copy of the variables
        error = error.__context__
    gc.collect()
