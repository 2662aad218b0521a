"""The process-wide state of the current run, which must not reach the next run in the same process."""

import functools
import sys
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
        shell.events.register('post_execute', close := functools.partial(RUN_RESOURCES.close))
        RUN_RESOURCES.callback(shell.events.unregister, 'post_execute', close)
