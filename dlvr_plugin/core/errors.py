"""Exceptions for errors that the user can fix, and for stop requests.

A ``UserError`` is reported as a short message. Any other exception is a bug and is reported with its traceback. Each
subclass also derives from a built-in exception, such as ``ValueError``, so that callers can catch either type.
"""

import signal


class UserError(Exception):
    """An error that the user can fix. The message states the problem, its location and the fix."""


class InvalidValueError(UserError, ValueError):
    """An argument or option is out of range or conflicts with another setting."""


class InvalidTypeError(UserError, TypeError):
    """An argument or option has the wrong type."""


class DataError(UserError, ValueError):
    """A file, record or clip is invalid. The message includes its name."""


class CheckpointError(UserError, ValueError):
    """A checkpoint or training state is missing, is corrupt, or belongs to a different network."""


class InUseError(UserError, RuntimeError):
    """A folder is in use by another process. The message identifies the process."""


class DivergenceError(UserError, ArithmeticError):
    """A training step produced unusable values, so the weights were not updated."""


class NonFiniteOutputError(UserError, ArithmeticError):
    """A network returned NaN or infinity. The only argument is the frame number."""

    def __str__(self) -> str:
        return f'The network returned NaN or infinity for frame {self.args[0]}.'


class StopRequested(BaseException):
    """The run saved its progress and stopped because of a signal. The exit code is 128 plus the signal number."""

    def __init__(self, signal_number: int) -> None:
        super().__init__(signal.Signals(signal_number).name)
        self.exit_code = 128 + signal_number
