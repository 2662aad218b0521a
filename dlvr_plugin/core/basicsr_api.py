"""A compatibility layer for BasicSR APIs that some forks remove or modify.

Modules that must be importable with any fork use these functions instead of importing BasicSR's classes directly.
"""

import functools
import importlib
import inspect
import logging
import sys
from types import CodeType
from typing import Any, ClassVar, NoReturn

from dlvr_plugin.core.errors import UserError
from dlvr_plugin.core.syntax import hash_syntax


class MissingInBasicSRError(UserError, ImportError):
    """Raised when a feature requires a class or function that is missing from the installed BasicSR."""


class Missing:
    """Base class for placeholders that stand in for missing BasicSR classes. Instantiating one raises an error."""

    missing_name: ClassVar[str]

    def __new__(cls, *args: Any, **kwargs: Any) -> NoReturn:  # noqa: D102
        user = 'This feature' if Missing in cls.__bases__ else cls.__name__
        raise MissingInBasicSRError(
            f'{user} requires {cls.missing_name}, which is missing from the installed BasicSR. Copy it from BasicSR '
            '1.4.2 into your fork, or install basicsr==1.4.2.'
        )


@functools.cache
def from_basicsr(module: str, name: str = '') -> Any:
    """Return a BasicSR module or one of its attributes, or a ``Missing`` placeholder if the fork does not have it.

    >>> from_basicsr('archs.edvr_arch', 'EDVR').__name__
    'EDVR'
    >>> is_missing(from_basicsr('archs.edvr_arch', 'Other'))
    True
    """
    path = f'basicsr.{module}'
    try:
        found = importlib.import_module(path)
    except ModuleNotFoundError as error:
        if (error.name or '').partition('.')[0] != 'basicsr':  # BasicSR is installed, but a dependency is missing
            raise
    else:
        if not name or hasattr(found, name):
            return getattr(found, name) if name else found
    return type(name or module, (Missing,), {'missing_name': f'{path}.{name}'.rstrip('.')})


def is_missing(value: Any) -> bool:
    """Return True if a value is a placeholder returned by ``from_basicsr``."""
    return isinstance(value, type) and issubclass(value, Missing)


def get_logger() -> logging.Logger:
    """Return BasicSR's root logger, or a plain logger named ``basicsr`` if the program has not imported BasicSR."""
    get_root_logger = getattr(sys.modules.get('basicsr.utils'), 'get_root_logger', None)
    logger: logging.Logger = get_root_logger() if get_root_logger else logging.getLogger('basicsr')
    return logger


def hash_source(function: Any) -> str:
    """Return the hash of a function's syntax tree, or an empty string if it has no source.

    For a wrapped function, the source of the innermost function is used.
    """
    code = function if isinstance(function, CodeType) else getattr(inspect.unwrap(function), '__code__', None)
    return '' if code is None else _hash_code(code, code.co_filename)


@functools.cache
def _hash_code(code: CodeType, file: str) -> str:
    try:
        return hash_syntax(inspect.getsource(code))
    except OSError:
        return ''


@functools.cache
def source_of(definition: Any) -> str:
    """Return the source of a class, function or module, or an empty string if it is not available."""
    try:
        return inspect.getsource(definition)
    except (OSError, TypeError):
        return ''
