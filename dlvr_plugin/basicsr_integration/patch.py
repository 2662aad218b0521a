"""Infrastructure for patching individual BasicSR functions."""

import functools
import inspect
import logging
import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from dlvr_plugin.core.basicsr_api import hash_source, is_missing
from dlvr_plugin.core.program import RUN_RESOURCES
from dlvr_plugin.core.stock_functions import STOCK_FUNCTIONS, stock_hash
from dlvr_plugin.core.wrappers import Function, wrap

_MARK = '_patch_of_dlvr_plugin'
_is_logged: dict[str, bool] = {}  # by the name of each skipped function


@dataclass(frozen=True)
class Patch:
    """A patch for one bug in one BasicSR function."""

    defect: str  # one-line description of the bug
    owner: Any  # the class or module that defines the function
    name: str
    source: str  # hash of the buggy code in BasicSR 1.4.2; see ``hash_source``
    build: Callable[[Function], Function]  # takes the original function and returns the patched function
    install: Callable[[Function, Function], None] | None = None  # by default, the attribute of the owner is replaced

    @classmethod
    def of_stock(cls, defect: str, owner: Any, name: str, build: Callable[[Function], Function]) -> 'Patch':
        """Return a patch for a function that ``STOCK_FUNCTIONS`` lists."""
        return cls(defect, *_with_hash(owner, name), build)

    def apply(self) -> bool:
        """Patch the function if its source matches BasicSR 1.4.2, and return True if it was patched.

        A changed function may or may not have the bug, so it is only noted for ``log_skipped``.
        """
        function = getattr(self.owner, self.name, None)
        if function is None or is_missing(self.owner):  # a fork has deleted it
            return False
        if self.defect in getattr(function, _MARK, ()):
            return False
        if hash_source(function) != self.source:
            note_skipped(self.name if inspect.ismodule(self.owner) else f'{self.owner.__name__}.{self.name}')
            return False
        patched = functools.wraps(function)(self.build(function))
        setattr(patched, _MARK, (*getattr(function, _MARK, ()), self.defect))
        if self.install is None:
            setattr(self.owner, self.name, patched)
        else:
            self.install(function, patched)
        return True

    @property
    def place(self) -> str:
        """The fully qualified name of the function."""
        if inspect.ismodule(self.owner):
            return f'{self.owner.__name__}.{self.name}'
        return f'{self.owner.__module__}.{self.owner.__qualname__}.{self.name}'


def patches(
    defect: str, *places: tuple[Any, ...], install: Callable[[Function, Function], None] | None = None
) -> Callable[[Function], tuple[Patch, ...]]:
    """Return a decorator that turns a wrapper function into one ``Patch`` per target function.

    The wrapper receives the original function as its first argument. Each target in ``places`` is a tuple
    ``(module or class, function name)`` that ``STOCK_FUNCTIONS`` lists, or also has the expected source hash.
    """

    def patches_for(function: Function) -> tuple[Patch, ...]:
        build = functools.partial(wrap, around=function)
        return tuple(Patch(defect, *_with_hash(*place), build, install) for place in places)

    return patches_for


def _with_hash(owner: Any, name: str, source: str = '') -> tuple[Any, str, str]:
    keys = (name, *(f'{each.__name__}.{name}' for each in getattr(owner, '__mro__', ())))
    hashes = (stock_hash(key) for key in keys if key in STOCK_FUNCTIONS)
    return owner, name, source or next(hashes, 'unknown')  # a fork may alias another class


def replace_everywhere(old: Function, new: Function) -> None:
    """Replace the function ``old`` with ``new`` in every loaded BasicSR module that defines or imports it."""
    for module_name, module in list(sys.modules.items()):
        if module_name.startswith('basicsr') and getattr(module, old.__name__, None) is old:
            setattr(module, old.__name__, new)


def note_skipped(name: str) -> None:
    """Record that a function was not patched. Logging must wait until a script has created its log file."""
    _is_logged.setdefault(name, False)


def log_skipped() -> None:
    """Log one line with the functions that were skipped, once per run."""
    if names := [name for name, is_logged in _is_logged.items() if not is_logged]:
        _is_logged.update(dict.fromkeys(names, True))
        RUN_RESOURCES.callback(_is_logged.update, dict.fromkeys(names, False))
        logging.getLogger('basicsr').warning(  # the first call of get_root_logger must be left to the program
            f'dlvr_plugin: not patched, because they differ from BasicSR 1.4.2: {", ".join(names)}. See '
            'docs/patches.md for the effects.'
        )
