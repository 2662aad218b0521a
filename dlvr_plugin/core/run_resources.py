"""The process-wide state of the current run, which must not reach the next run in the same process."""

import functools
import sys
import weakref
from contextlib import ExitStack

RUN_RESOURCES = ExitStack()
"""Releases the lock, the signal handlers, the log file and the datasets of the current run when it is closed."""


def close_with_caller(local: object) -> None:
    """End the run when a function releases one of its local variables, or when the notebook cell ends.

    A script that runs as ``__main__``, as with ``%run``, has its own copy of the pipeline, which cannot be wrapped.
    """
    RUN_RESOURCES.callback(weakref.finalize(local, RUN_RESOURCES.close).detach)
    # After an error or an interrupt, the notebook's traceback keeps the variables alive.
    if shell := getattr(sys.modules.get('IPython'), 'get_ipython', lambda: None)():
        shell.events.register('post_execute', close := functools.partial(RUN_RESOURCES.close))
        RUN_RESOURCES.callback(shell.events.unregister, 'post_execute', close)
