"""Exit codes, error reporting and subprocess environment setup shared by all commands.

User errors are reported as short messages. Bugs are reported with a traceback.
"""

import errno
import os
import traceback
from collections.abc import Callable
from pathlib import Path

from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import StopRequested, UserError, message_of
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.platforms import set_up_console
from dlvr_plugin.core.program import AROUND_PACKAGE
from dlvr_plugin.core.requirements import explain_missing_package, explain_other_versions
from dlvr_plugin.core.system import LESS_MEMORY, explain_machine_error, is_out_of_memory
from dlvr_plugin.core.workers import describe_dead_worker

_INTERRUPTED = 130  # the shell convention for Ctrl-C
_INSTALLED = ('site-packages', 'dist-packages')  # already on sys.path, after the standard library


def environment_for_commands(root: Path) -> dict[str, str]:
    """Return the environment variables for running one of this package's commands in a subprocess.

    The subprocess writes its results under ``root`` and imports the same copy of the package as this process. On
    Python 3.10, which lacks ``PYTHONSAFEPATH``, a copy in the working directory still takes precedence.
    """
    paths = [str(AROUND_PACKAGE)] if AROUND_PACKAGE.name not in _INSTALLED else []
    if before := os.environ.get('PYTHONPATH'):
        paths.append(before)
    variables = {'DLVR_ROOT': str(root), 'PYTHONSAFEPATH': '1', 'PYTHONUTF8': '1'}
    return {**variables, 'PYTHONPATH': os.pathsep.join(paths)} if paths else variables


def exit_code_of(action: Callable[[], int | None]) -> int:
    """Run a command, log any error, and return the exit code.

    The exit code is the return value of ``action``, 0 if it returns None, or 1 after an error. A ``UserError``, an
    ``OSError`` or a problem of the machine is logged as a short message. Any other exception is a bug and is logged
    with its traceback. Ctrl-C returns 130, and a graceful stop on a signal returns 128 plus the signal number.

    >>> exit_code_of(lambda: None)
    0
    """
    # BasicSR's networks and losses call torch.load themselves. Make sure that loading a file never executes code.
    os.environ.pop('TORCH_FORCE_NO_WEIGHTS_ONLY_LOAD', None)
    os.environ['TORCH_FORCE_WEIGHTS_ONLY_LOAD'] = '1'
    # The first call binds the logger to stderr. Make it now, because classes are later built with stderr muted.
    get_root_logger()
    set_up_console()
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
        elif explain_environment(error):
            report_error(error)
        elif is_out_of_memory(error):
            get_root_logger().error(f'Out of memory ({shorten(str(error), 200)}). {LESS_MEMORY}')
        elif versions := explain_other_versions():
            report_error(UserError(f'{shorten(repr(error), 200)}. {versions}').with_traceback(error.__traceback__))
        else:
            get_root_logger().critical('Unexpected error. This is a bug, not a problem with your input:', exc_info=True)
    return 1


def explain_environment(error: Exception) -> str:
    """Return the cause and the fix if an error comes from the machine or a missing package, and otherwise ''."""
    is_unwritable = isinstance(error, OSError) and error.errno in (errno.EROFS, errno.EACCES)
    if is_unwritable and 'tb_logger' in str(error):
        return f'{error}. path.experiments_root does not move tb_logger. Set DLVR_ROOT to a writable folder instead.'
    return explain_missing_package(error) or explain_machine_error(error)


def report_error(error: Exception) -> None:
    """Log an error as a short message, or with its traceback if ``DLVR_TRACEBACK=1`` is set."""
    name = type(error).__name__
    # An error from a worker process contains the worker's traceback as text. The message is its last part.
    message = explain_environment(error) or message_of(error)
    if os.environ.get('DLVR_TRACEBACK') == '1':
        message = ''.join(traceback.format_exception(error))
    message = message.encode(errors='backslashreplace').decode()  # file names are not always valid UTF-8
    get_root_logger().error(f'{name}: {message.strip()}\n(Set DLVR_TRACEBACK=1 to see the traceback.)')
