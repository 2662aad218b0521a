"""Traces an exception back to the section of the option file that caused it.

Classes in the traceback are matched against the ``type`` of each section, so third-party classes are also supported.
"""

import sys
import traceback
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Protocol

from dlvr_plugin.core.errors import DivergenceError, InUseError, InvalidValueError, UserError, message_of
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.system import LESS_MEMORY, explain_machine_error, is_out_of_memory

_PACKAGE = Path(__file__).resolve().parents[1]
_LONGEST_MESSAGE = 300


class Refuses(Protocol):
    """Protocol for option containers that can add a file name and line number to an error message."""

    values: dict[str, Any]
    """The options as plain Python values."""

    def refusal(self, section: tuple[str | int, ...], message: str) -> UserError | None:
        """Return an error with the file location of the invalid option, or None if the location is unknown."""


@contextmanager
def naming_sections(given: Refuses, *key: str) -> Iterator[None]:
    """Context manager that adds the relevant option file location to errors raised during setup or the first step.

    I/O errors, internal plugin errors and errors that already include a location are re-raised unchanged. ``key`` is
    the key path of the section to report. If omitted, the section is inferred from the traceback.
    """
    try:
        yield
    except (OSError, DivergenceError, InUseError):
        raise
    except Exception as error:
        if hasattr(error, 'problems'):  # the error already names its section
            raise
        if is_out_of_memory(error) and not isinstance(error, UserError):
            raise InvalidValueError(f'Out of memory. {LESS_MEMORY}') from error
        if problem := explain_machine_error(error):
            raise InvalidValueError(problem) from error
        found, cls = _find_section(error, given.values)
        if isinstance(error, UserError):
            raise (given.refusal(key or found, message_of(error)) or error) from error
        *_, (frame, line) = traceback.walk_tb(error.__traceback__)
        file = Path(frame.f_code.co_filename)
        if _is_ours(file) and (cls is None or _is_ours(_file_of(cls))):
            raise
        section = key or found or ('train' if 'train' in given.values else 'model_type',)
        raise (given.refusal(section, _describe(error, cls, file, line)) or error) from error


def _find_section(error: Exception, options: Mapping[str, Any]) -> tuple[tuple[str, ...], type | None]:
    """Return the key path and the class of the option section that caused an exception, or ``((), None)``.

    Walks the traceback from the outermost frame until it finds a method whose class name matches a section's ``type``.
    """
    sections: dict[tuple[str, ...], Any] = {
        (name,): section for name, section in options.items() if name.startswith('network_')
    }
    sections |= {('train', name): section for name, section in (options.get('train') or {}).items()}
    for frame, _ in traceback.walk_tb(error.__traceback__):
        cls, values = type(frame.f_locals.get('self')), frame.f_locals
        matches = {
            key: sum(name in values and values[name] == value for name, value in section.items())
            for key, section in sections.items()
            if isinstance(section, dict) and str(section.get('type')).removesuffix('_basicsr') == cls.__name__
        }
        if matches:
            return max(matches, key=lambda key: matches[key]), cls
    return (), None


def _file_of(cls: type) -> Path:
    return Path(getattr(sys.modules.get(cls.__module__), '__file__', None) or cls.__module__)


def _is_ours(file: Path) -> bool:
    return file.is_relative_to(_PACKAGE)


def _describe(error: Exception, cls: type | None, file: Path, line: int) -> str:
    """Return a one-line summary of an unexpected exception, including the file and line that raised it."""
    raw = message_of(error)
    text = f'{raw} is missing' if isinstance(error, KeyError) else shorten(' '.join(raw.split()), _LONGEST_MESSAGE)
    failed = f'{cls.__name__} does not work with these options' if cls is not None else 'the run cannot start'
    return f'{failed}: {text.rstrip(".")} ({type(error).__name__}, {file.name}:{line}).'
