"""Exceptions for errors that the user can fix, and for stop requests.

A ``UserError`` is reported as a short message. Any other exception is a bug and is reported with its traceback. Each
subclass also derives from a built-in exception, such as ``ValueError``, so that callers can catch either type.
"""

import signal
from collections.abc import Iterator


def with_causes(error: BaseException | None) -> Iterator[BaseException]:
    """Yield an error and then its causes, each once. After ``raise error from error``, the chain is a cycle."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__cause__


def message_of(error: Exception) -> str:
    """Return the message of an exception, without the traceback that a worker process prepends."""
    return str(error).rsplit(f'{type(error).__name__}: ', 1)[-1]


class UserError(Exception):
    """Base class for errors that the user can fix. The message describes the problem and how to fix it."""


class InvalidValueError(UserError, ValueError):
    """Raised when an argument or option is out of range or conflicts with another setting."""


class FailedStepError(InvalidValueError, RuntimeError):
    """Raised when options cause a step to fail. A training script can still catch it as PyTorch's RuntimeError."""


class InvalidTypeError(UserError, TypeError):
    """Raised when an argument or option has the wrong type."""


class DataError(UserError, ValueError):
    """Raised when a file, LMDB record or clip is invalid. The message includes its name."""


class InterlacedError(DataError):
    """Raised when interlaced video would be read as whole frames."""


class CheckpointError(UserError, ValueError):
    """Raised when a checkpoint or training state is missing, is corrupt, or belongs to a different network."""


class InUseError(UserError, RuntimeError):
    """Raised when a folder is in use by another process. The message identifies the process."""


class DivergenceError(UserError, ArithmeticError):
    """Raised when training diverges. The weights are not updated in the failing step."""


class NotDifferentiableError(UserError, RuntimeError):
    """Raised when a derivative is requested that a loss cannot provide."""


class NonFiniteOutputError(UserError, ArithmeticError):
    """Raised when a network outputs NaN or infinity. The only argument is the frame number."""

    def __str__(self) -> str:
        return f'The network returned NaN or infinity for frame {self.args[0]}.'


class StopRequested(BaseException):
    """Raised after a run has saved its progress in response to a signal. The exit code is 128 + the signal number."""

    def __init__(self, signal_number: int) -> None:
        super().__init__(signal.Signals(signal_number).name)
        self.exit_code = 128 + signal_number
