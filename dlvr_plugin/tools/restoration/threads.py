"""Background threads with bounded queues, for prefetching inputs and writing outputs during inference."""

from collections import deque
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from typing import Any, TypeVar

_Item = TypeVar('_Item')
_END: Any = object()


@contextmanager
def made_ahead(items: Iterator[_Item], size: int) -> Iterator[Iterator[_Item]]:
    """Prefetch up to ``size`` items in a background thread. Errors are re-raised in the consuming thread."""
    pool = ThreadPoolExecutor(1)

    def take() -> Iterator[_Item]:
        waiting = deque(pool.submit(next, items, _END) for _ in range(size))
        while (item := waiting.popleft().result()) is not _END:
            waiting.append(pool.submit(next, items, _END))
            yield item

    try:
        yield take()
    finally:
        pool.shutdown(cancel_futures=True)
        if isinstance(items, Generator):
            items.close()  # it may have open files


@contextmanager
def done_behind(size: int) -> Iterator[Callable[..., None]]:
    """Provide a task queue that runs functions sequentially in a background thread.

    The queue holds at most ``size`` tasks, and the context manager waits for them on exit. Pending tasks still run if
    the ``with`` block raises an exception, so that finished work is saved, but they are canceled on Ctrl-C.

    Yields:
        A function ``put(function, *args)`` that submits a task. If a task fails, its exception is re-raised by a later
        ``put`` call or on exit.
    """
    pool, waiting = ThreadPoolExecutor(1), deque[Future[None]]()

    def work(before: Future[None] | None, function: Callable[..., Any], *args: Any) -> None:
        if before is not None:
            before.result()  # re-raises the error of an earlier call
        function(*args)

    def put(function: Callable[..., Any], *args: Any) -> None:
        before = waiting[-1] if waiting else None
        if len(waiting) > size:
            waiting.popleft().result()
        waiting.append(pool.submit(work, before, function, *args))

    try:
        yield put
        for each in waiting:
            each.result()
    except Exception:
        wait(waiting)
        raise
    finally:
        pool.shutdown(cancel_futures=True)
