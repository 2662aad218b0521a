"""The process-wide state of the current run, which must not reach the next run in the same process."""

import functools
import gc
import sys
import traceback
import weakref
from contextlib import ExitStack
from types import FrameType

RUN_RESOURCES = ExitStack()
"""Releases the lock, the signal handlers, the log file and the datasets of the current run when it is closed."""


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
