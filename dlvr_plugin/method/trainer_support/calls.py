"""Records the calls of the plugin's losses for a run, and inspects the call stack for a loss.

Forward hooks are not enough, because a model may call ``forward`` directly, or build a loss during its step.
"""

import sys
import warnings
from collections.abc import Callable, Iterator
from types import FrameType

from dlvr_plugin.core.versions import uncompiled

RECORDS: list[dict[int, type]] = []
"""Each dict in this list receives the class of every called loss, by the ``id`` of the loss."""
WAITING: list[Callable[[object], None]] = []
"""Each function in this list receives a loss at the start of its call."""


def note_call(loss: object) -> None:
    """Add a loss to the open records. This function must stay simple enough for ``torch.compile`` to trace."""
    for record in RECORDS:
        record[id(loss)] = type(loss)
    for notify in tuple(WAITING):
        uncompiled(notify)(loss)


def callers() -> Iterator[tuple[str, FrameType]]:
    """Yield the module name and the frame of each running function, from the innermost to the outermost."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        yield frame.f_globals.get('__name__') or '', frame
        frame = frame.f_back


def warn_caller(message: str) -> None:
    """Emit a warning that points to the innermost caller outside the method and PyTorch."""
    level = 1
    for module, _ in callers():
        if not module.startswith(('dlvr_plugin.method.', 'torch.')):
            break
        level += 1
    warnings.warn(message, stacklevel=level)
