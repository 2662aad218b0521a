"""Reports the errors of BasicSR's scripts as the ``dlvr`` commands do: only a bug gets a traceback."""

import os
import sys
import sysconfig
import traceback
from contextlib import suppress
from types import FrameType, TracebackType

from dlvr_plugin.basicsr_integration.scripts.command_line import describe_option_problems
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.command import explain_environment, report_error
from dlvr_plugin.core.errors import UserError, message_of, with_causes
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.system import DISK_FULL, LESS_MEMORY, is_out_of_memory
from dlvr_plugin.options.yaml_reader import OptionsError

_LIBRARY_FOLDERS = (*map(sysconfig.get_path, ('stdlib', 'purelib', 'platlib')), '<frozen')


def shorten_user_errors() -> None:
    """Install an exception hook that prints user errors and machine problems without a traceback."""
    if sys.excepthook is sys.__excepthook__:
        sys.excepthook = _report


def _report(kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
    is_full = any(getattr(each, 'errno', None) in DISK_FULL for each in with_causes(error))
    if not isinstance(error, Exception):
        sys.__excepthook__(kind, error, trace)
    elif isinstance(error, UserError) or is_full or explain_environment(error):
        report_error(error)
        if 'TypeError' in str(error):  # a quoted number in a dataset is reported as a bad sample
            _log_suspects(_find_problems(error))
    elif is_out_of_memory(error):
        sys.__excepthook__(kind, error, trace)
        get_logger().error(f'Out of memory. {LESS_MEMORY}')
    elif (problems := _find_problems(error)) and _is_of_known_code(trace) and os.environ.get('DLVR_TRACEBACK') != '1':
        failure = shorten(' '.join(message_of(error).split()), 200)
        report_error(OptionsError(f'{problems}\nThe script stopped with {kind.__name__}: {failure}'))
    else:
        sys.__excepthook__(kind, error, trace)
        _log_suspects(problems)


def _find_problems(error: Exception) -> str:
    with suppress(Exception):  # a second traceback would hide the first
        return describe_option_problems(sys.argv[1:], error)
    return ''


def _log_suspects(problems: str) -> None:
    if problems:
        get_logger().error(f'The options may have caused the error above. {problems}')


def _is_of_known_code(trace: TracebackType | None) -> bool:
    """Return False if a user's code has failed, or has called the library that failed. Its author needs the line."""
    frames = [frame for frame, _ in traceback.walk_tb(trace)]
    if any(each.f_code.co_name == 'parse_options' for each in frames):
        return True
    last = next((each for each in reversed(frames) if not _is_of_library(each)), None)
    if last is None or _package_of(last) == 'dlvr_plugin':
        return True
    if 'self' in last.f_locals:
        return is_known_code(type(last.f_locals['self']))
    return callable(function := last.f_globals.get(last.f_code.co_name)) and is_known_code(function)


def _is_of_library(frame: FrameType) -> bool:
    is_installed = frame.f_code.co_filename.startswith(_LIBRARY_FOLDERS)
    return is_installed and _package_of(frame) not in ('basicsr', 'dlvr_plugin', '__main__')


def _package_of(frame: FrameType) -> str:
    return str(frame.f_globals.get('__name__')).partition('.')[0]
