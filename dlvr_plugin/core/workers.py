"""Worker processes, and the stop signals that let a run and its workers exit cleanly."""

import errno
import functools
import gc
import multiprocessing
import os
import signal
import sys
import threading
from collections.abc import Callable, Sized
from multiprocessing import resource_tracker
from types import FrameType
from typing import Any

import cv2
import torch
import torch.distributed as dist
from torch.utils.data import DataLoader, Dataset

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.platforms import FORKS_WORKERS, accept_sigterm_only_from_parent, keep_freed_memory

STOP_SIGNALS = tuple(
    getattr(signal, name)
    for name in ('SIGINT', 'SIGTERM', 'SIGHUP', 'SIGUSR1', 'SIGUSR2', 'SIGBREAK')
    if hasattr(signal, name)
)
"""Ctrl-C, termination, a closed terminal, and the signals that cluster schedulers send before a job's time limit."""


def load_items(dataset: Dataset[Any], num_workers: int, *, items_per_worker: int = 100) -> DataLoader[Any]:
    """Return a data loader that yields the items of a dataset in order, without batching or conversion.

    The workers exit when this process exits. With ``num_workers=0``, the items are loaded in this process.
    On Windows and macOS, a worker is started only for every ``items_per_worker`` items.
    """
    if not FORKS_WORKERS and isinstance(dataset, Sized):  # starting a worker takes longer than loading a few items
        num_workers = min(num_workers, len(dataset) // items_per_worker)
    if num_workers and FORKS_WORKERS:
        _keep_inherited_garbage()
    return DataLoader(
        dataset,
        batch_size=None,
        num_workers=num_workers,
        collate_fn=_unchanged,
        worker_init_fn=_set_up_worker,
        # Python 3.14 no longer forks by default, and other start methods lose the metrics registered at runtime.
        multiprocessing_context='fork' if num_workers and FORKS_WORKERS else None,
    )


@functools.cache
def _keep_inherited_garbage() -> None:
    """Stop forked processes from collecting their parent's garbage.

    A closed video decoder remains in a reference cycle. Freeing it in a child would wait forever for its threads, which
    exist only in the parent.
    """
    if sys.platform != 'win32':
        os.register_at_fork(after_in_child=gc.freeze)


def _unchanged(item: Any) -> Any:
    return item


def _set_up_worker(_: int) -> None:
    """Configure a worker process to use one thread and to exit when its parent exits."""
    cv2.setNumThreads(0)  # 1 would wait for the parent's threads, which do not exist after a fork
    keep_freed_memory()  # allocating new pages for each frame takes about 10% of the time
    end_with_parent()


def end_with_parent() -> None:
    """Make this ``multiprocessing`` child exit as soon as its parent exits, even if the parent is killed."""

    def wait() -> None:
        parent = multiprocessing.parent_process()
        if parent is not None:
            parent.join()
            os._exit(1)  # a normal exit would wait for the parent to drain the queue

    threading.Thread(target=wait, daemon=True).start()


def ignore_stop_signals() -> None:
    """Make a worker ignore stop signals that are sent to the whole process group.

    The worker exits only on a SIGTERM from its parent, which Python sends at exit before it joins the worker.
    """
    for number in STOP_SIGNALS:
        if number != signal.SIGTERM:
            signal.signal(number, signal.SIG_IGN)
    accept_sigterm_only_from_parent()


def protect_resource_tracker() -> None:
    """Start the helper process of spawned workers with blocked stop signals. Its death would print tracebacks."""
    if multiprocessing.parent_process() is not None:  # the helper belongs to the parent
        return
    if sys.platform != 'win32' and multiprocessing.get_start_method(allow_none=True) not in (None, 'fork'):
        blocked = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
        try:
            resource_tracker.ensure_running()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, blocked)


def describe_dead_worker(error: BaseException) -> str | None:
    """Return a message with advice if an error was caused by a dead data loader worker, or None otherwise."""
    if not isinstance(error, RuntimeError) or not str(error).startswith('DataLoader worker'):
        return None
    return (
        f'A data loading process has died: {str(error).strip().rstrip(".")}. It probably ran out of memory, so lower '
        'num_worker_per_gpu or batch_size_per_gpu.'
    )


class StopRequest:
    """A context manager that defers stop signals so that the caller can exit cleanly. A second Ctrl-C exits at once.

    ``what_follows`` describes the work to finish before exiting. It is logged when a signal is received.
    """

    def __init__(self, what_follows: str = 'finishing this iteration and saving a checkpoint') -> None:
        self._signal, self._what_follows = 0, what_follows
        self._handlers: dict[int, Any] = {}

    def __enter__(self) -> 'StopRequest':
        if threading.current_thread() is not threading.main_thread():  # only that thread can handle signals
            return self
        protect_resource_tracker()
        for number in STOP_SIGNALS:
            if number.name != 'SIGHUP' or signal.getsignal(number) != signal.SIG_IGN:  # nohup ignores it
                self._handlers[number] = signal.signal(number, self._remember)
        return self

    def __exit__(self, *error: object) -> None:
        for number, handler in self._handlers.items():
            signal.signal(number, handler)

    def _remember(self, number: int, frame: FrameType | None) -> None:
        if self._signal == number == signal.SIGINT:
            raise KeyboardInterrupt
        self._signal = self._signal or number
        _tolerate_closed_output()
        get_logger().warning(
            f'Received {signal.Signals(number).name}: {self._what_follows}. Press Ctrl-C again to exit immediately.'
        )

    @property
    def is_seen(self) -> bool:
        """Whether this process has received a stop signal."""
        return bool(self._signal)

    def agreed(self, device: torch.device) -> int:
        """Return the stop signal that any rank has received, or 0 if there is none. All ranks must call this method."""
        if not dist.is_initialized():
            return self._signal
        seen = torch.tensor(self._signal, device=device)
        dist.all_reduce(seen, dist.ReduceOp.MAX)
        return int(seen)


@functools.cache
def _tolerate_closed_output() -> None:
    """Keep printing from aborting the last step. The signal may also end the terminal, or a reader such as tee."""
    for descriptor, stream in enumerate((sys.__stdout__, sys.__stderr__), 1):
        for name in ('write', 'flush') if stream else ():
            setattr(stream, name, functools.partial(_call_or_discard, getattr(stream, name), descriptor))


def _call_or_discard(method: Callable[..., Any], descriptor: int, *args: str) -> Any:
    try:
        return method(*args)
    except OSError as error:
        if error.errno not in (errno.EPIPE, errno.EIO, errno.EINVAL):  # Windows reports a closed pipe as EINVAL
            raise
    with open(os.devnull, 'wb') as nowhere:
        os.dup2(nowhere.fileno(), descriptor)
    return method(*args)


def gather(value: Any) -> list[Any]:
    """Gather a value from all processes and return the values in rank order."""
    if not dist.is_initialized():
        return [value]
    values = [None] * dist.get_world_size()
    dist.all_gather_object(values, value)
    return values
