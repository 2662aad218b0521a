"""Logging setup for a run: progress goes to the console, and all messages go to the log file."""

import io
import logging
import logging.handlers
import os
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import torch
import torchvision
from basicsr.utils import get_root_logger
from basicsr.utils.dist_util import get_dist_info
from basicsr.utils.options import dict2str

from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.program import RUN_RESOURCES
from dlvr_plugin.core.system import explain_full_tensorboard
from dlvr_plugin.core.version import __version__

_RUN_LOG = 'dlvr_run_log'  # the name of the handler


def shows_next_steps() -> bool:
    """Return False if ``DLVR_NEXT=0``, which scripts set because they run the next step themselves."""
    return os.environ.get('DLVR_NEXT') != '0'


def log_start(opt: Mapping[str, Any]) -> None:
    """Log the run name and the library versions, and start buffering messages for the log file.

    Buffering is needed because networks and datasets are built before the log file exists. See ``set_up_log``.
    """
    logger = _without_file()
    if get_dist_info()[0] == 0:
        logger.setLevel(logging.DEBUG)
        logger.addHandler(_BufferHandler())
    basicsr_version = getattr(from_basicsr('version'), '__version__', '(unknown version)')
    logger.info(
        f'{opt["name"]}: dlvr_plugin {__version__}, BasicSR {basicsr_version}, PyTorch {torch.__version__}, '
        f'torchvision {torchvision.__version__}, Python {sys.version.split()[0]}'
    )
    for note in opt.get('_notes', ()):
        logger.info(note)
    for warning in opt.get('_warnings', ()):
        logger.warning(warning)
    logger.debug(dict2str(opt))


@contextmanager
def muted() -> Iterator[None]:
    """Suppress all log messages below the ERROR level inside the context."""
    before = logging.root.manager.disable
    logging.disable(logging.WARNING)
    try:
        yield
    finally:
        logging.disable(before)


def set_up_log(file: Path) -> logging.Logger:
    """Attach a log file to BasicSR's logger on rank 0, and write the messages buffered since ``log_start``.

    The handler is added explicitly because BasicSR's ``get_root_logger`` only adds one on its first call, which may
    already have happened. Network structures and DEBUG messages are written to the file but not to the console. Any
    log file left open by a previous run in this process is closed.
    """
    handlers = get_root_logger().handlers
    buffered = [record for handler in handlers if isinstance(handler, _BufferHandler) for record in handler.buffer]
    logger = _without_file()
    if get_dist_info()[0] != 0:
        return logger
    logger.setLevel(logging.DEBUG)
    _close_after_run(to_file := _open_file(file))
    for record in buffered:
        to_file.handle(record)
    logger.addHandler(to_file)
    if buffered:
        logger.info(f'The full options and network structures are logged to {file}.')
    return logger


def open_script_log(
    get_logger: Callable[..., logging.Logger], /, *args: Any, hides_listings: bool = False, **kwargs: Any
) -> logging.Logger:
    """Call a script's ``get_root_logger``, which opens ``log_file`` only in the first run of a process.

    With ``hides_listings``, the options and the network structures go only to that file, as in the ``dlvr`` commands.
    """
    logger, file = get_logger(*args, **kwargs), kwargs.get('log_file')
    if file is not None and get_dist_info()[0] == 0:
        close_run_log()
        opened = (each for each in logger.handlers if getattr(each, 'baseFilename', '') == os.path.abspath(file))
        logger.addHandler(handler := next(opened, None) or _open_file(file))
        if isinstance(stream := getattr(handler, 'stream', None), io.TextIOWrapper):
            stream.reconfigure(encoding='utf-8', errors='backslashreplace')  # BasicSR opens it in the locale's
        logger.setLevel(kwargs.get('log_level', logging.INFO))
        _close_after_run(handler)
        if hides_listings:
            for console in (each for each in logger.handlers if type(each) is logging.StreamHandler):
                console.addFilter(_is_no_listing)
                RUN_RESOURCES.callback(console.removeFilter, _is_no_listing)
            logger.info(f'The full options and network structures are logged to {file}.')
    return logger


def close_run_log() -> None:
    """Close the log file that a failed run has left open for its error."""
    for handler in list(logging.getLogger('basicsr').handlers):
        if isinstance(handler, _BufferHandler) or handler.name == _RUN_LOG:
            _close(handler)


def _open_file(file: str | Path) -> logging.Handler:
    handler = logging.FileHandler(file, encoding='utf-8', errors='backslashreplace')  # for odd file names
    handler.setFormatter(logging.Formatter('%(asctime)s %(levelname)s: %(message)s'))
    return handler


def _close_after_run(handler: logging.Handler) -> None:
    """Close a log file when its run ends. After a failure, it stays open for the error until the next run starts."""
    handler.name = _RUN_LOG
    vars(handler)['handleError'] = partial(_warn_of_failed_write, handler)
    if threading.excepthook is threading.__excepthook__:
        threading.excepthook = _report_thread
    RUN_RESOURCES.push(lambda kind, error, trace: None if isinstance(error, Exception) else _close(handler))


def _close(handler: logging.Handler) -> None:
    logging.getLogger('basicsr').removeHandler(handler)
    with suppress(OSError):  # a full disk has been reported at the first write
        handler.close()


def _warn_of_failed_write(handler: logging.Handler, record: logging.LogRecord) -> None:
    """Warn once if the log file cannot be written. The run continues, because the disk may be freed in time."""
    if not isinstance(error := sys.exc_info()[1], OSError):
        logging.Handler.handleError(handler, record)
    elif record.levelno < logging.ERROR and not vars(handler).get('has_failed'):
        vars(handler)['has_failed'] = True
        file = getattr(handler, 'baseFilename', '')
        logging.getLogger('basicsr').warning(f'Cannot write {file}: {error.strerror}. Checkpoints may fail too.')


def _report_thread(failure: threading.ExceptHookArgs) -> None:
    if not explain_full_tensorboard(failure.exc_value):  # TensorBoard raises that error again in the main thread
        threading.__excepthook__(failure)


class _BufferHandler(logging.handlers.MemoryHandler):
    """A handler that buffers all log records in memory."""

    def __init__(self) -> None:
        super().__init__(capacity=sys.maxsize, flushLevel=sys.maxsize, flushOnClose=False)


def _without_file() -> logging.Logger:
    """Remove the file and buffer handlers from BasicSR's logger, add the console filter, and return the logger."""
    logger = get_root_logger()
    if get_dist_info()[0] != 0:  # BasicSR does this only on the first call, before the process group is initialized
        logger.setLevel(logging.ERROR)
    for handler in list(logger.handlers):
        if isinstance(handler, (logging.FileHandler, _BufferHandler)):
            _close(handler)
        elif isinstance(handler, logging.StreamHandler) and _belongs_on_screen not in handler.filters:
            handler.addFilter(_belongs_on_screen)
    return logger


def _belongs_on_screen(record: logging.LogRecord) -> bool:
    """Return True if a log record should be printed to the console. DEBUG messages and network structures are not."""
    return record.levelno >= logging.INFO and _is_no_listing(record)


def _is_no_listing(record: logging.LogRecord) -> bool:
    """Return False for a network's structure, and for the banner and the options that BasicSR's scripts log."""
    return not (record.funcName in ('print_network', 'train_pipeline', 'test_pipeline') and '\n' in record.getMessage())
