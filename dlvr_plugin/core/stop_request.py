"""Graceful handling of stop signals, so that a run can finish its current step and save before it exits."""

import os
import signal
import stat
import threading
from contextlib import suppress
from types import FrameType
from typing import Any

import torch
import torch.distributed as dist
from basicsr.utils import get_root_logger

from dlvr_plugin.core.workers import STOP_SIGNALS, protect_resource_tracker


class StopRequest:
    """A context manager that defers stop signals so that the caller can exit cleanly. A second Ctrl-C exits at once.

    Args:
        what_follows: A description of the work to finish before exiting. It is logged when a signal is received.
    """

    def __init__(self, what_follows: str = 'finishing this iteration and saving a checkpoint') -> None:
        self._signal, self._what_follows = 0, what_follows
        self._handlers: dict[int, Any] = {}
        self._terminals = [descriptor for descriptor in (1, 2) if os.isatty(descriptor)]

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
        get_root_logger().warning(
            f'Received {signal.Signals(number).name}: {self._what_follows}. Press Ctrl-C again to exit immediately.'
        )
        # Printing to a closed terminal would abort the step. A hangup also ends the reader of a pipe, such as tee.
        for descriptor in (1, 2):
            with suppress(OSError), open(os.devnull, 'wb') as nowhere:
                is_cut = signal.Signals(number).name == 'SIGHUP' and stat.S_ISFIFO(os.fstat(descriptor).st_mode)
                if is_cut or (descriptor in self._terminals and not os.isatty(descriptor)):
                    os.dup2(nowhere.fileno(), descriptor)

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
