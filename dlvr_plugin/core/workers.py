"""Worker processes: how they load items, how they end with their parent, and which signals they leave to it."""

import multiprocessing
import os
import signal
import sys
import threading
from typing import Any

import cv2
from torch.utils.data import DataLoader, Dataset

from dlvr_plugin.core.system import keep_freed_memory

STOP_SIGNALS = tuple(
    getattr(signal, name) for name in ('SIGINT', 'SIGTERM', 'SIGUSR1', 'SIGUSR2') if hasattr(signal, name)
)
"""Ctrl-C, what ends processes, and what clusters send to all processes of a job in front of its time limit."""


def load_items(dataset: Dataset[Any], num_workers: int) -> DataLoader[Any]:
    """Return a loader of the items of a dataset, one by one, in order and as they are.

    The processes that make them end with this one; without any, they are made here.
    """
    return DataLoader(
        dataset,
        batch_size=None,
        num_workers=num_workers,
        collate_fn=_unchanged,
        worker_init_fn=_set_up_worker,
        # Python 3.14 starts others by default, which know nothing of the metrics that a program has registered.
        multiprocessing_context='fork' if num_workers and sys.platform == 'linux' else None,
    )


def _unchanged(item: Any) -> Any:
    return item


def _set_up_worker(_: int) -> None:
    """Let a worker process use one thread, and end with its parent, however that ends."""
    cv2.setNumThreads(0)  # 1 would wait for the threads of the parent process, which a fork leaves behind
    keep_freed_memory()  # fresh pages for each frame cost about a tenth of the work
    end_with_parent()


def end_with_parent() -> None:
    """Let this process, which ``multiprocessing`` has started, end as soon as its parent has, even by a kill."""

    def wait() -> None:
        parent = multiprocessing.parent_process()
        if parent is not None:
            parent.join()
            os._exit(1)  # a plain exit would wait for the parent to take what is in the queue

    threading.Thread(target=wait, daemon=True).start()


def ignore_stop_signals() -> None:
    """Let a worker process live until its parent ends it, though signals reach the whole group.

    Only the SIGTERM of the process that started it ends it: the one that Python sends, and waits for, when it exits.
    """
    for number in STOP_SIGNALS:
        if number != signal.SIGTERM:
            signal.signal(number, signal.SIG_IGN)
    if hasattr(signal, 'sigwaitinfo'):  # not on macOS
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
        threading.Thread(target=_end_at_parents_signal, args=(os.getppid(),), daemon=True).start()


def _end_at_parents_signal(parent: int) -> None:
    while signal.sigwaitinfo({signal.SIGTERM}).si_pid != parent:
        pass
    os._exit(0)


def describe_dead_worker(error: BaseException) -> str | None:
    """Return a message with advice if an error reports the death of a data loader's worker, else None."""
    if not isinstance(error, RuntimeError) or not str(error).startswith('DataLoader worker'):
        return None
    return (
        f'A process that reads data has died: {str(error).strip().rstrip(".")}. It was probably out of memory: lower '
        'num_worker_per_gpu or batch_size_per_gpu.'
    )
