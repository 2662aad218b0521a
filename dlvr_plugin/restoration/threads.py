"""Work that goes on in a thread beside the one that restores, a few items ahead of it or behind."""

from collections import deque
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from typing import Any, TypeVar

_Item = TypeVar('_Item')
_END: Any = object()


@contextmanager
def made_ahead(items: Iterator[_Item], size: int) -> Iterator[Iterator[_Item]]:
    """Let a thread make up to ``size`` items ahead of those who take them; errors are raised where they are taken."""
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
            items.close()  # it may hold files


@contextmanager
def done_behind(size: int) -> Iterator[Callable[..., None]]:
    """Let a thread do work, in its order, while other work is made; up to ``size`` calls wait.

    Yields:
        What takes a function and its arguments; the error of an earlier call is raised there, or at the end, which
        waits for all of them. If the caller fails, the waiting calls are still done, so that finished
        work is saved. After Ctrl-C, they are cancelled.
    """
    pool, waiting = ThreadPoolExecutor(1), deque[Future[None]]()

    def work(before: Future[None] | None, function: Callable[..., Any], *args: Any) -> None:
        if before is not None:
            before.result()  # raises what ended the work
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
