"""Infrastructure for patching individual BasicSR functions."""

import functools
import inspect
import warnings
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from dlvr_plugin.core.basicsr_api import hash_source, is_missing

Function = Callable[..., Any]

_MARK = '_repair_of_dlvr_plugin'


@dataclass(frozen=True)
class Repair:
    """A patch for one bug in one BasicSR function."""

    defect: str  # one-line description of the bug
    owner: Any  # the class or module that defines the function
    name: str
    source: str  # hash of the buggy source code in BasicSR 1.4.2; see ``hash_source``
    build: Callable[[Function], Function]  # takes the original function and returns the patched function
    install: Callable[[Function, Function], None] | None = None  # by default, the attribute of the owner is replaced

    def apply(self) -> bool:
        """Patch the function if its source matches BasicSR 1.4.2, and return True if it was patched.

        If the source differs, emit a warning instead, because the function may or may not have the bug.
        """
        function = getattr(self.owner, self.name, None)
        if function is None or is_missing(self.owner):  # a fork has deleted it
            return False
        if self.defect in getattr(function, _MARK, ()):
            return False
        if hash_source(function) != self.source:
            warnings.warn(
                f'{self.place} differs from BasicSR 1.4.2 and was not patched. It may have this bug: '
                f'{self.defect}. Install basicsr==1.4.2.',
                RuntimeWarning,
                stacklevel=2,
            )
            return False
        repaired = functools.wraps(function)(self.build(function))
        setattr(repaired, _MARK, (*getattr(function, _MARK, ()), self.defect))
        if self.install is None:
            setattr(self.owner, self.name, repaired)
        else:
            self.install(function, repaired)
        return True

    @property
    def place(self) -> str:
        """The fully qualified name of the function."""
        if inspect.ismodule(self.owner):
            return f'{self.owner.__name__}.{self.name}'
        return f'{self.owner.__module__}.{self.owner.__qualname__}.{self.name}'


def patches(
    defect: str, *places: tuple[Any, str, str], install: Callable[[Function, Function], None] | None = None
) -> Callable[[Function], tuple[Repair, ...]]:
    """Return a decorator that turns a wrapper function into one ``Repair`` patch per target function.

    The wrapper receives the original function as its first argument. Each target in ``places`` is a tuple
    ``(module or class, function name, expected source hash)``.
    """

    def repairs_by(function: Function) -> tuple[Repair, ...]:
        def build(broken: Function) -> Function:
            return lambda *args, **kwargs: function(broken, *args, **kwargs)

        return tuple(Repair(defect, *place, build, install) for place in places)

    return repairs_by
