"""Type validation for JSON data. Error messages include the key path of the first invalid value."""

import functools
from typing import TYPE_CHECKING, Any

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.typed_values import describe

if TYPE_CHECKING:
    from pydantic import TypeAdapter


def read_content(content: Any, kind: Any, *, is_strict: bool = True) -> Any:
    """Return decoded JSON data parsed as the type ``kind``, or raise DataError if it does not match.

    ``is_strict`` disables coercion, such as from strings to numbers. Types declared as strict are never coerced.

    >>> read_content({'a': [1, 'x']}, dict[str, list[int]])
    Traceback (most recent call last):
    ...
    dlvr_plugin.core.errors.DataError: a.1: Input should be a valid integer, got 'x' (a string)
    """
    from pydantic import ValidationError  # slow to import, and not needed for --help

    try:
        return _adapter(kind).validate_python(content, strict=is_strict or None)
    except ValidationError as error:
        problem = error.errors(include_url=False)[0]
        got = '' if problem['type'] == 'missing' else f', got {describe(problem["input"])}'
        message = f'{".".join(map(str, problem["loc"]))}: {problem["msg"]}{got}'.removeprefix(': ')
        raise DataError(message.encode(errors='backslashreplace').decode()) from error  # escapes lone surrogates


@functools.cache
def _adapter(kind: Any) -> 'TypeAdapter[Any]':
    from pydantic import TypeAdapter

    return TypeAdapter(kind)
