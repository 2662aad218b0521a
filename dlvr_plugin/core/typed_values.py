"""Validation of values against type annotations with pydantic, and readable descriptions of types and values.

>>> check_type([1, 2.5], Sequence[int])
Traceback (most recent call last):
...
dlvr_plugin.core.typed_values.MismatchError: expected an integer, got 2.5 (a number).
"""

import copy
import dataclasses
import datetime
import functools
import math
import types
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from operator import getitem, or_
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, Union, get_args, get_origin

from dlvr_plugin.core.names import nearest, shorten

if TYPE_CHECKING:
    from pydantic import TypeAdapter

LARGEST_FLOAT = 3.4028234663852886e38  # float32, the type used for tensors
LARGEST_INT = 2**63 - 1  # int64

_WORDS: dict[Any, str] = {
    bool: 'true or false',
    int: 'an integer',
    float: 'a number',
    str: 'a string',
    Path: 'a path',
    type(None): '~',
    None: '~',
}
_SECTION_TYPES = (dict, Mapping)
_LIST_TYPES = (list, tuple, Sequence)


class MismatchError(Exception):
    """Raised when a value does not match its type annotation.

    Attributes:
        rest: The error message without the leading "expected".
        place: The position of the invalid value within nested lists.
        is_of_type: True if the value has the correct type but violates a constraint.
    """

    def __init__(self, value: Any, annotation: Any, place: tuple[int, ...], *, is_of_type: bool) -> None:
        self.rest = f'{words_for(annotation)}, got {describe(value)}.{_hint(value, annotation)}'
        super().__init__(f'expected {self.rest}')
        self.place, self.is_of_type = place, is_of_type


def annotated(base: Any, *markers: Any) -> Any:
    """Build an ``Annotated`` type from a base type and markers at runtime."""
    return getitem(Annotated, (base, *markers)) if markers else base  # type: ignore[call-overload]


def one_of(values: Iterable[Any]) -> Any:
    """Build a ``Literal`` type from a collection of values at runtime."""
    return getitem(Literal, tuple(values))  # type: ignore[call-overload]


def list_of(entry: Any) -> Any:
    """Build a ``Sequence`` type with the given element type at runtime."""
    return getitem(Sequence, entry)  # type: ignore[call-overload]


def check_type(value: Any, annotation: Any, *, is_converted: bool = True) -> Any:
    """Return a value if it matches an annotation, and raise MismatchError otherwise.

    If ``is_converted`` is True, a float such as 5e3 is converted where an integer is expected. Supported annotations
    are plain types, ``Literal``, unions, sequences, mappings, ``annotated_types`` constraints and dataclasses (for
    option sections). Any other annotation accepts every value.
    """
    from pydantic import ValidationError  # slow to import, and not needed for --help

    # pydantic accepts infinity, also in a list.
    entries = {(index,): each for index, each in enumerate(value)} if isinstance(value, (list, tuple)) else {(): value}
    too_large = (place for place, each in entries.items() if _is_number(each) and is_too_large(each))
    problems: list[Any] = [{'type': 'out_of_range', 'loc': place} for place in too_large]
    if not problems:
        problems = [{'type': 'out_of_range', 'loc': ()}]
        try:
            found = _adapter(annotation).validate_python(value)
            if isinstance(found, bool) == isinstance(value, bool):  # pydantic accepts 1 for Literal[True]
                return found
        except ValidationError as error:
            problems = error.errors(include_url=False, include_context=False, include_input=False)
    if is_converted and isinstance(value, float) and value.is_integer() and not is_too_large(value):
        with suppress(MismatchError):
            return check_type(int(value), annotation)
    places = [tuple(part for part in problem['loc'] if isinstance(part, int)) for problem in problems]
    place = max(places, key=len) if isinstance(value, _LIST_TYPES) else ()
    if place:
        index, *_ = place
        try:
            entry = check_type(value[index], _entry_of(annotation), is_converted=is_converted)
        except MismatchError as error:
            error.place = (index, *error.place)
            raise
        if type(entry) is not type(value[index]):
            return check_type([*value[:index], entry, *value[index + 1 :]], annotation)
    is_of_type = not any(str(problem['type']).endswith(('_type', '_str', 'is_instance_of')) for problem in problems)
    raise MismatchError(value, annotation, (), is_of_type=is_of_type)


def json_schema_of(annotation: Any) -> dict[str, Any]:
    """Return the JSON Schema of an annotation."""
    return copy.deepcopy(_json_schema(annotation))


@functools.cache
def _json_schema(annotation: Any) -> dict[str, Any]:
    return _adapter(annotation).json_schema()


@functools.cache
def _adapter(annotation: Any) -> 'TypeAdapter[Any]':
    from pydantic import ConfigDict, TypeAdapter

    return TypeAdapter(_known(annotation), config=ConfigDict(strict=True))


def _known(annotation: Any) -> Any:
    """Convert an annotation to a form that pydantic supports and that matches the types that YAML produces."""
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Annotated:
        return annotated(_known(arguments[0]), *arguments[1:])
    if origin in (Union, types.UnionType):
        return functools.reduce(or_, map(_known, arguments))
    if origin is tuple and Ellipsis not in arguments:
        from annotated_types import Len

        return annotated(list_of(_known(arguments[0])), Len(len(arguments), len(arguments)))
    if origin in _LIST_TYPES:
        return list_of(_known(arguments[0]))
    if annotation is Path:
        return str | Path
    if dataclasses.is_dataclass(annotation):
        from pydantic import InstanceOf

        return getitem(InstanceOf, annotation) | Mapping[Any, Any]  # type: ignore[call-overload]
    if origin in _SECTION_TYPES or annotation in _SECTION_TYPES:
        return Mapping[Any, Any]
    return annotation if annotation in _WORDS or origin is Literal else Any


def _entry_of(annotation: Any) -> Any:
    """Return the element type of a list annotation. For a union, the first list type is used."""
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Annotated:
        return _entry_of(arguments[0])
    if origin in (Union, types.UnionType):
        return next((entry for each in arguments if (entry := _entry_of(each)) is not None), None)
    return arguments[0] if origin in _LIST_TYPES else None


def words_for(annotation: Any) -> str:
    """Describe the values that an annotation accepts, for error messages and documentation.

    >>> from dlvr_plugin.core.declarations import Range
    >>> words_for(Annotated[int, Range(minimum=1)] | None)
    'an integer of at least 1 or ~'
    """
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Annotated:
        own = [str(marker.expected) for marker in arguments[1:] if hasattr(marker, 'expected')]
        if own:
            return own[0]
        markers = () if arguments[0] is str else arguments[1:]  # do not mention that a string must not be empty
        limits = ''.join(getattr(marker, 'words', '') for marker in markers)
        noun, comma, entry = words_for(arguments[0]).partition(', each')
        return f'{noun}{limits}{comma}{entry}'
    if origin is Literal:
        return f'one of {", ".join(map(str, arguments))}'
    if origin in (Union, types.UnionType):
        return ' or '.join(dict.fromkeys(map(words_for, arguments)))
    if origin in _LIST_TYPES:
        length = f' of {len(arguments)} values' if origin is tuple and Ellipsis not in arguments else ''
        return f'a list{length}, each entry {words_for(arguments[0])}'
    if origin in _SECTION_TYPES or annotation in _SECTION_TYPES or dataclasses.is_dataclass(annotation):
        return 'a section'
    return _WORDS.get(annotation, 'any value')


def describe(value: Any) -> str:
    """Format a value and its type for an error message."""
    if value is None:
        return '~ (null)'
    if isinstance(value, bool):
        return f'{str(value).lower()} (a boolean)'
    if isinstance(value, str):
        return f'{shorten(repr(value))} (a string)'
    if isinstance(value, Mapping):
        return 'a section (' + shorten(', '.join(map(str, value)) or 'empty') + ')'
    if isinstance(value, Sequence):
        return f'{shorten(repr(list(value)))} (a list)'
    if isinstance(value, datetime.date):
        return f'{value} (a date)'
    return f'{show_number(value)} (a number)' if isinstance(value, (int, float)) else shorten(str(value))


def as_yaml(value: Any) -> str:
    """Format a value as single-line YAML, as it would appear in an option file.

    >>> as_yaml({'betas': [0.9, 0.99], 'fused': None, 'amsgrad': False})
    '{betas: [0.9, 0.99], fused: ~, amsgrad: false}'
    """
    if value is None:
        return '~'
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, (list, tuple)):
        return f'[{", ".join(map(as_yaml, value))}]'
    if isinstance(value, Mapping):
        return '{' + ', '.join(f'{name}: {as_yaml(each)}' for name, each in value.items()) + '}'
    return str(value)


def plain(value: Any) -> Any:
    """Recursively convert a value to strings, numbers, booleans, None, lists and dictionaries.

    >>> plain({'periods': (1, 2), 'dataroot_gt': Path('GT')})
    {'periods': [1, 2], 'dataroot_gt': 'GT'}
    """
    if isinstance(value, Mapping):
        return {str(name): plain(each) for name, each in value.items()}
    if isinstance(value, Sequence) and not isinstance(value, str):
        return [plain(each) for each in value]
    return value if value is None or isinstance(value, (bool, int, float, str)) else str(value)


def is_too_large(value: float) -> bool:
    """Return True if a number is NaN or is outside the range of float32 (for floats) or int64 (for integers).

    >>> is_too_large(1e40), is_too_large(-(2**70000)), is_too_large(1e38)
    (True, True, False)
    """
    return not abs(value) <= (LARGEST_INT if isinstance(value, int) else LARGEST_FLOAT)


def _is_number(value: Any) -> bool:
    return isinstance(value, (int, float)) and not isinstance(value, bool)


def show_number(value: float) -> str:
    """Format a number for an error message. A very long integer is replaced with its approximate digit count."""
    if isinstance(value, int) and value.bit_length() > 200:
        return f'a number with about {round(value.bit_length() * math.log10(2))} digits'
    return str(value)


def _hint(value: Any, annotation: Any) -> str:
    leaves = list(_leaves_of(annotation))
    if own := next((text for each in leaves if hasattr(each, 'hint') and (text := each.hint(value))), ''):
        return f' {own}'
    if isinstance(value, str):
        choices = [choice for each in leaves if get_origin(each) is Literal for choice in get_args(each)]
        if value.lower() == 'none' and type(None) in leaves:
            return ' Write ~ (YAML null) instead of None.'
        return nearest(value, choices) or (_number_hint(value) if {int, float} & {*leaves} else '')
    if _is_number(value) and is_too_large(value) and (isinstance(value, int) or math.isfinite(value)):
        return ' The value is too large to compute with.'
    if any(get_origin(each) is Literal for each in leaves):  # the quoted value would not be one of the choices
        return ''
    return ' Put it in quotes.' if str in leaves and isinstance(value, (int, float, datetime.date)) else ''


def _leaves_of(annotation: Any) -> Any:
    """Recursively flatten ``Union`` and ``Annotated`` types, yielding their member types and metadata."""
    if get_origin(annotation) in (Union, types.UnionType, Annotated):
        for each in get_args(annotation):
            yield from _leaves_of(each)
    else:
        yield annotation


def _number_hint(value: str) -> str:
    """Suggest a fix for a value that looks like a number but that YAML parses as a string, such as 1e-4."""
    try:
        float(value)
    except ValueError:
        return ''
    if 'e' not in value.lower():
        return ' Write it without quotes.'
    mantissa, exponent = value.strip().lower().split('e')
    mantissa += '' if '.' in mantissa else '.0'
    sign = '' if exponent[:1] in '+-' else '+'
    return f' Write {mantissa}e{sign}{exponent} or !!float {value}.'
