"""What all commands share: what those that they start get, and how they end.

They end with an exit code, readable errors for what a person can fix, and tracebacks for defects.
"""

import os
import traceback
from collections.abc import Callable
from pathlib import Path

from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import StopRequested, UserError
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.project_root import AROUND_PACKAGE
from dlvr_plugin.core.system import LESS_MEMORY, is_out_of_memory
from dlvr_plugin.core.workers import describe_dead_worker

_INTERRUPTED = 130  # as shells have it for Ctrl-C
_INSTALLED = ('site-packages', 'dist-packages')  # where pip installs; in Python's own path, behind its library


def environment_for_commands(root: Path) -> dict[str, str]:
    """Return variables with which ``python -m dlvr_plugin...`` is this package, and leaves its results below a root.

    Python puts the current folder in front of all others. (Python 3.10 does so in spite of these variables.)
    """
    paths = [str(AROUND_PACKAGE)] if AROUND_PACKAGE.name not in _INSTALLED else []
    if before := os.environ.get('PYTHONPATH'):
        paths.append(before)
    variables = {'DLVR_ROOT': str(root), 'PYTHONSAFEPATH': '1'}
    return {**variables, 'PYTHONPATH': os.pathsep.join(paths)} if paths else variables


def exit_code_of(action: Callable[[], int | None]) -> int:
    """Run a command's work, and return what it returns, 0 for nothing, or 1 after an error that was logged.

    What a person can fix (a ``UserError``, or an ``OSError``: files, rights, disks) is told on one screen. Anything
    else is a defect: its traceback goes to the log. Ctrl-C gives 130, a signal that a run obeyed 128 and its number.

    >>> exit_code_of(lambda: None)
    0
    """
    # Networks and losses of the framework load files of their own; nothing in a file is ever executed.
    os.environ.pop('TORCH_FORCE_NO_WEIGHTS_ONLY_LOAD', None)
    os.environ['TORCH_FORCE_WEIGHTS_ONLY_LOAD'] = '1'
    # The first call decides where all messages go, and may else be that of a class which is tried with stderr muted.
    get_root_logger()
    try:
        return action() or 0
    except (UserError, OSError) as error:
        report_error(error)
    except StopRequested as stop:
        return stop.exit_code
    except KeyboardInterrupt:
        get_root_logger().warning('Interrupted.')
        return _INTERRUPTED
    except Exception as error:
        if message := describe_dead_worker(error):  # PyTorch raises this error at any point of a command
            get_root_logger().error(f'{message} Resume with --auto_resume.')
        elif is_out_of_memory(error):
            get_root_logger().error(f'Out of memory ({shorten(str(error), 200)}). {LESS_MEMORY}')
        else:
            get_root_logger().critical('This is a defect, not a mistake of yours:', exc_info=True)
    return 1


def report_error(error: Exception) -> None:
    """Log an error on one screen; with ``DLVR_TRACEBACK=1`` with where it was raised."""
    name = type(error).__name__
    # An error of a worker process carries the worker's traceback as text; its last part is the message.
    message = str(error).rsplit(f'{name}: ', 1)[-1]
    if os.environ.get('DLVR_TRACEBACK') == '1':
        message = ''.join(traceback.format_exception(error))
    message = message.encode(errors='backslashreplace').decode()  # names of files may be no text
    get_root_logger().error(f'{name}: {message.strip()}\n(DLVR_TRACEBACK=1 shows where this was raised.)')
