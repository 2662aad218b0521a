"""Graceful handling of stop signals, so that a run can finish its current step and save before it exits."""

import errno
import functools
import os
import signal
import sys
import threading
from collections.abc import Callable
from types import FrameType
from typing import Any

import torch
import torch.distributed as dist

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.workers import STOP_SIGNALS, protect_resource_tracker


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
