"""Say of an error in which section of the options its cause stands.

A class that a section names as its type is found among the calls that led to the error, whoever made it.
"""

import sys
import traceback
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Protocol

from dlvr_plugin.core.errors import DivergenceError, InUseError, InvalidValueError, UserError
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.system import LESS_MEMORY, is_out_of_memory

_PACKAGE = Path(__file__).resolve().parents[1]
_LONGEST_MESSAGE = 300


class Refuses(Protocol):
    """The options of a run as they were given."""

    values: dict[str, Any]
    """Plain ones."""

    def refusal(self, section: tuple[str | int, ...], message: str) -> UserError | None:
        """Return the error of a section that a run cannot begin with; None where no place is known."""


@contextmanager
def naming_sections(given: Refuses, *key: str) -> Iterator[None]:
    """Turn what building a run and its first step raise into an error of the options, with file and line.

    Defects of the plugin, files that cannot be read, and what says itself where it belongs are left as they are. The
    ``key`` is that of the section that is read, where that is known.
    """
    try:
        yield
    except (OSError, DivergenceError, InUseError):
        raise
    except Exception as error:
        if hasattr(error, 'problems'):  # it names its section already
            raise
        if is_out_of_memory(error) and not isinstance(error, UserError):
            raise InvalidValueError(f'Out of memory. {LESS_MEMORY}') from error
        found, made = _find_section(error, given.values)
        if isinstance(error, UserError):
            raise (given.refusal(key or found, _said_by(error)) or error) from error
        if _is_ours(_last_file(error)) and (made is None or _is_ours(_file_of(made))):
            raise
        section = key or found or ('train' if 'train' in given.values else 'model_type',)
        raise (given.refusal(section, _describe(error, made)) or error) from error


def _find_section(error: Exception, options: Mapping[str, Any]) -> tuple[tuple[str, ...], type | None]:
    """Return the section whose class the outermost call of one belongs to, and the class."""
    sections: dict[tuple[str, ...], Any] = {
        (name,): section for name, section in options.items() if name.startswith('network_')
    }
    sections |= {('train', name): section for name, section in (options.get('train') or {}).items()}
    for frame, _ in traceback.walk_tb(error.__traceback__):
        made, values = type(frame.f_locals.get('self')), frame.f_locals
        fitting = {
            key: sum(name in values and values[name] == value for name, value in section.items())
            for key, section in sections.items()
            if isinstance(section, dict) and str(section.get('type')).removesuffix('_basicsr') == made.__name__
        }
        if fitting:
            return max(fitting, key=lambda key: fitting[key]), made
    return (), None


def _last_file(error: Exception) -> Path:
    *_, (frame, _) = traceback.walk_tb(error.__traceback__)
    return Path(frame.f_code.co_filename)


def _file_of(made: type) -> Path:
    return Path(getattr(sys.modules.get(made.__module__), '__file__', None) or made.__module__)


def _is_ours(file: Path) -> bool:
    return file.is_relative_to(_PACKAGE)


def _said_by(error: Exception) -> str:
    """Return what an error says; that of a worker process has its traceback in front of it."""
    return str(error).rsplit(f'{type(error).__name__}: ', 1)[-1]


def _describe(error: Exception, made: type | None) -> str:
    """Return in a line what an error says that is not for people, and where its code stands."""
    *_, (_, line) = traceback.walk_tb(error.__traceback__)
    said = _said_by(error)
    text = f'{said} is missing' if isinstance(error, KeyError) else shorten(' '.join(said.split()), _LONGEST_MESSAGE)
    failed = f'{made.__name__} does not work with these options' if made is not None else 'the run cannot begin'
    return f'{failed}: {text.rstrip(".")} ({type(error).__name__}, {_last_file(error).name}:{line}).'
