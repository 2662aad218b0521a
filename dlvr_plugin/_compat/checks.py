"""The checks of single arguments that version 0.1 offered, for classes that were written with them.

New classes declare their arguments: see ``core.declarations``.
"""

from typing import Annotated, Any

from dlvr_plugin.core.declarations import Range, check_value


def check_number(name: str, value: Any, *, minimum: float | None = None, above: float | None = None) -> float:
    """Return a number within its range."""
    check_value(name, value, Annotated[float, Range(minimum=minimum, above=above)])
    return value


def check_integer(name: str, value: Any, *, minimum: int) -> int:
    """Return a whole number within its range."""
    check_value(name, value, Annotated[int, Range(minimum=minimum)])
    return value


def check_choice(name: str, value: Any, literal: Any) -> Any:
    """Return one of the values of a ``Literal``."""
    check_value(name, value, literal)
    return value
