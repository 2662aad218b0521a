"""Builds wrappers that callers cannot tell from the wrapped function, even if a fork has changed its parameters."""

import functools
import inspect
from collections.abc import Callable
from types import MethodType
from typing import Any

Function = Callable[..., Any]

_POSITIONAL = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)


def wrap(original: Function, around: Function) -> Function:
    """Return a function with the name and signature of ``original`` that calls ``around(original, ...)``.

    The positional-only parameters of ``around`` receive the first arguments, even if the caller passes them under the
    names that ``original`` gives them. If the call has fewer, ``original`` is called directly. The wrapper of a bound
    method is a bound method, so a deep copy of its object runs its own, unwrapped method.

    >>> def scale(value, factor=2):
    ...     return value * factor
    >>> wrap(scale, lambda original, x, /, *args, **kwargs: original(x + 1, *args, **kwargs))(factor=3, value=1)
    6
    """
    count = max(sum(each.kind is each.POSITIONAL_ONLY for each in _parameters_of(around)) - 1, 0)
    names = positional_names(original)[:count]

    # The attributes of a class are its methods, which a function must not get.
    @functools.wraps(original, updated=() if isinstance(original, type) else functools.WRAPPER_UPDATES)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        missing = names[len(args) :]
        if len(args) + len([name for name in missing if name in kwargs]) < count:
            return original(*args, **kwargs)
        first = [*args, *[kwargs.pop(name) for name in missing]]
        return around(original, *first, **kwargs)

    return _bound_like(original, wrapper) if isinstance(original, MethodType) else wrapper


def _bound_like(original: MethodType, wrapper: Function) -> Function:
    """``deepcopy`` binds a method to the copy, but keeps a function, which would still act on the first object."""

    @functools.wraps(original.__func__)
    def method(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        return wrapper(*args, **kwargs) if self is original.__self__ else original.__func__(self, *args, **kwargs)

    return MethodType(method, original.__self__)


def positional_names(function: Function) -> list[str]:
    """Return the names of the parameters that a function accepts by position."""
    return [each.name for each in _parameters_of(function) if each.kind in _POSITIONAL]


def name_arguments(function: Function, args: tuple[Any, ...]) -> dict[str, Any]:
    """Return the positional arguments of a call by name. Those that ``*args`` receives are named by their position.

    >>> name_arguments(lambda a, *others: None, (5, 6))
    {'a': 5, '1': 6}
    """
    names = dict(enumerate(positional_names(function)))
    return {names.get(index, str(index)): each for index, each in enumerate(args)}


def with_arguments(function: Function, args: tuple[Any, ...], kwargs: dict[str, Any], **values: Any) -> Function:
    """Return the call of a function in which ``values`` replace the arguments of the same names, where it has them.

    >>> with_arguments(lambda a, b, c: (a, b, c), (1, 2), {'c': 3}, b=0, c=0, d=0)()
    (1, 0, 0)
    """
    changed = [values.get(name, each) for name, each in name_arguments(function, args).items()]
    return functools.partial(function, *changed, **{name: values.get(name, each) for name, each in kwargs.items()})


def _parameters_of(function: Function) -> list[inspect.Parameter]:
    try:
        return list(inspect.signature(function).parameters.values())
    except (TypeError, ValueError):  # a compiled extension has no signature
        return []
