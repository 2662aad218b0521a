"""Restores the state of the process, so that no test depends on the tests that ran before it.

``conftest.py`` applies ``restored_state`` to every test and to every test file. If the plugin gets a new global
variable, or a cache that suppresses repeated messages, add it to ``GLOBALS`` or ``CACHES``.
"""

import copy
import gc
import logging
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import cv2
import torch
from basicsr.utils import logger as basicsr_logger

from dlvr_plugin.basicsr_integration import patch
from dlvr_plugin.core import user_modules
from dlvr_plugin.core.program import RUN_RESOURCES
from dlvr_plugin.core.registries import REGISTRIES
from dlvr_plugin.losses import loss_lookup
from dlvr_plugin.method.trainer_support import calls
from dlvr_plugin.metrics.spec import METRICS

GLOBALS = (
    (sys, 'argv'),
    (sys, 'excepthook'),
    (threading, 'excepthook'),
    (basicsr_logger, 'initialized_logger'),
    (patch, '_is_logged'),
    (calls, 'WAITING'),
    (loss_lookup, '_fork_registry'),
    (user_modules, '_loaded'),
    (user_modules, '_added_paths'),
    (user_modules, '_requested'),
)
# Cached functions that log only on their first call, or whose results depend on what tests replace.
CACHES = (
    'dlvr_plugin.basicsr_integration.hidden_fork:warn_of_hidden_fork',
    'dlvr_plugin.core.system:_kernel_problem',
    'dlvr_plugin.core.torch_builds:find_cards',
    'dlvr_plugin.core.versions:_warn_once',
    'dlvr_plugin.data.clips.clip_folders:log_once',
    'dlvr_plugin.data.video.probe:_assume_matrix',
    'dlvr_plugin.metrics.spec:load_network',
    'dlvr_plugin.runs.training.processes:_warn_once',
    'dlvr_plugin.weights.model_zoo:_log_credit',
)
# PyTorch installs its handler for dead workers only once per process, so SIGCHLD must keep it.
_SIGNALS = [each for each in signal.Signals if each.name != 'SIGCHLD']


def _attribute(owner: Any, name: str) -> tuple[Callable[[], Any], Callable[[Any], Any]]:
    return partial(getattr, owner, name), partial(setattr, owner, name)


_cudnn = torch.backends.cudnn
# Since PyTorch 2.9, these have the attribute fp32_precision. Setting it on an earlier one can change the later ones.
_PRECISIONS = (torch.backends, _cudnn, *(getattr(_cudnn, name, None) for name in ('conv', 'rnn')))
_SETTINGS = (  # a getter and a setter each
    (lambda: logging.root.manager.disable, logging.disable),
    (gc.isenabled, lambda is_enabled: gc.enable() if is_enabled else gc.disable()),
    (cv2.getNumThreads, cv2.setNumThreads),
    (torch.get_num_threads, torch.set_num_threads),
    (torch.get_default_dtype, torch.set_default_dtype),
    (torch.is_grad_enabled, torch.set_grad_enabled),
    (torch.is_anomaly_enabled, torch.set_anomaly_enabled),
    (torch.get_deterministic_debug_mode, torch.set_deterministic_debug_mode),
    (torch.get_float32_matmul_precision, torch.set_float32_matmul_precision),
    *(_attribute(_cudnn, name) for name in ('enabled', 'benchmark', 'deterministic', 'allow_tf32')),
    *(_attribute(each, 'fp32_precision') for each in _PRECISIONS if hasattr(each, 'fp32_precision')),
    *((partial(signal.getsignal, each), partial(signal.signal, each)) for each in _SIGNALS),
)


@contextmanager
def restored_state(temporary_root: Path) -> Iterator[None]:
    """On exit, end any open run and undo the changes to the process. Modules from ``temporary_root`` are unloaded."""
    _clear_caches()
    with ExitStack() as stack:  # runs every step in reverse order, even if one fails
        stack.callback(os.chdir, Path.cwd())
        stack.enter_context(_restored_environment())
        stack.enter_context(_restored_settings())
        for owner, name in GLOBALS:
            stack.enter_context(_restored_global(owner, name))
        stack.enter_context(_restored_imports(temporary_root))
        for logger in (logging.root, logging.getLogger('basicsr')):
            stack.enter_context(_restored_logger(logger))
        stack.callback(RUN_RESOURCES.close)
        yield


def forget_console() -> None:
    """Undo any logging outside of a test, as by a finalizer, which binds BasicSR's logger to an earlier stderr."""
    logger = logging.getLogger('basicsr')
    logger.handlers, logger.propagate = list(filter(_is_of_pytest, logger.handlers)), True
    basicsr_logger.initialized_logger.clear()


def _clear_caches() -> None:
    for module, name in (each.split(':') for each in CACHES):
        if module in sys.modules:
            getattr(sys.modules[module], name).cache_clear()


@contextmanager
def _restored_environment() -> Iterator[None]:
    before = dict(os.environ)
    try:
        yield
    finally:
        for name in os.environ.keys() - before.keys():
            del os.environ[name]
        os.environ.update({name: value for name, value in before.items() if os.environ.get(name) != value})


def _read(get: Callable[[], Any]) -> Any:
    with suppress(RuntimeError):  # PyTorch rejects reading a TF32 switch after its two APIs have been mixed
        return get()
    return None


@contextmanager
def _restored_settings() -> Iterator[None]:
    before = [_read(get) for get, _ in _SETTINGS]
    try:
        yield
    finally:
        for (get, set_to), value in zip(_SETTINGS, before, strict=True):
            if value is not None and _read(get) != value:
                set_to(value)


@contextmanager
def _restored_global(owner: Any, name: str) -> Iterator[None]:
    """Restore a variable, and the content of a container in place, because other code may refer to the container."""
    value = getattr(owner, name)
    content = copy.copy(value) if isinstance(value, (list, dict, set)) else None
    try:
        yield
    finally:
        setattr(owner, name, value)
        if content is not None:
            value.clear()
            (value.extend if isinstance(value, list) else value.update)(content)


@contextmanager
def _restored_imports(temporary_root: Path) -> Iterator[None]:
    """Unload a test's own modules, and restore ``sys.path`` and the registries.

    Any other module stays imported and cannot repeat its side effects, so its classes and library paths are kept.
    """
    paths, modules = list(sys.path), set(sys.modules)
    tables = [(table, dict(table)) for table in (METRICS, *(each._obj_map for each in REGISTRIES))]
    try:
        yield
    finally:
        libraries = [each for each in sys.path if each not in paths and 'site-packages' in Path(each).parts]
        sys.path[:] = paths + [each for each in libraries if not Path(each).is_relative_to(temporary_root)]
        kept = sys.modules.keys() - modules
        for name in [each for each in kept if _is_of_test(each, temporary_root)]:
            kept.remove(name)
            del sys.modules[name]
        for table, before in tables:
            for name in table.keys() - before.keys():
                if getattr(table[name].measure if table is METRICS else table[name], '__module__', None) not in kept:
                    del table[name]
            table.update(before)


def _is_of_test(name: str, temporary_root: Path) -> bool:
    attributes = getattr(sys.modules[name], '__dict__', {})  # getattr would trigger the imports of lazy modules
    return name in user_modules._loaded or str(attributes.get('__file__')).startswith(str(temporary_root))


def _is_of_pytest(handler: logging.Handler) -> bool:
    """Return True for the handlers that capture the log, which pytest adds and removes in each phase of a test."""
    return type(handler).__module__.startswith('_pytest.')


@contextmanager
def _restored_logger(logger: logging.Logger) -> Iterator[None]:
    handlers = [each for each in logger.handlers if not _is_of_pytest(each)]
    settings = [(each, each.level, list(each.filters)) for each in (logger, *handlers)]
    switches = logger.propagate, logger.disabled
    try:
        yield
    finally:
        for handler in logger.handlers:
            if handler not in handlers and not _is_of_pytest(handler):
                with suppress(OSError):  # the test may have filled the disk
                    handler.close()
        logger.handlers = handlers + list(filter(_is_of_pytest, logger.handlers))
        logger.propagate, logger.disabled = switches
        for each, level, filters in settings:
            each.filters = filters
            if each.level != level:
                each.setLevel(level)
