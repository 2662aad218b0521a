"""One repair of one defect of BasicSR."""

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
    """One repair of one function of BasicSR."""

    defect: str  # what the function does wrong, in one line
    owner: Any  # class or module that has the function
    name: str
    source: str  # hash of its source in BasicSR 1.4.2, where it has the defect; see ``hash_source``
    build: Callable[[Function], Function]  # makes the repaired function of the broken one
    install: Callable[[Function, Function], None] | None = None  # by default it becomes the attribute of the owner

    def apply(self) -> bool:
        """Repair the function if it is the broken one, and tell whether it was.

        Warns where it is another one: then nobody knows whether it has the defect.
        """
        function = getattr(self.owner, self.name, None)
        if function is None or is_missing(self.owner):  # a fork has deleted it
            return False
        if self.defect in getattr(function, _MARK, ()):
            return False
        if hash_source(function) != self.source:
            warnings.warn(
                f'{self.place} is not that of BasicSR 1.4.2, and is left as it is. It may have this defect: '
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
        """Full name of the function."""
        if inspect.ismodule(self.owner):
            return f'{self.owner.__name__}.{self.name}'
        return f'{self.owner.__module__}.{self.owner.__qualname__}.{self.name}'


def mends(
    defect: str, *places: tuple[Any, str, str], install: Callable[[Function, Function], None] | None = None
) -> Callable[[Function], tuple[Repair, ...]]:
    """Make of a function the repairs of others, each of which it gets as its first argument when it is called.

    A place is the owner, the name and the source of a ``Repair``.
    """

    def repairs_by(function: Function) -> tuple[Repair, ...]:
        def build(broken: Function) -> Function:
            return lambda *args, **kwargs: function(broken, *args, **kwargs)

        return tuple(Repair(defect, *place, build, install) for place in places)

    return repairs_by
