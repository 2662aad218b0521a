"""The argument checks of version 0.1, preserved for custom classes that still use them.

New classes should declare their arguments instead (see ``core.declarations``).
"""

from typing import Annotated, Any

from dlvr_plugin.core.declarations import Range, check_value


def check_number(name: str, value: Any, *, minimum: float | None = None, above: float | None = None) -> float:
    """Check that a value is a number within the given range, and return it."""
    check_value(name, value, Annotated[float, Range(minimum=minimum, above=above)])
    return value


def check_integer(name: str, value: Any, *, minimum: int) -> int:
    """Check that a value is an integer of at least ``minimum``, and return it."""
    check_value(name, value, Annotated[int, Range(minimum=minimum)])
    return value


def check_choice(name: str, value: Any, literal: Any) -> Any:
    """Check that a value is one of the choices of a ``Literal``, and return it."""
    check_value(name, value, literal)
    return value
