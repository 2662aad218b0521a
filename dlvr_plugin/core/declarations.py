"""``Annotated`` markers for declaring options and arguments, and functions that validate values against them.

A dataclass field or constructor argument is declared once, by its annotation, its default and its docstring entry.
Constraints are part of the annotation: ``delta: Annotated[float, Range(above=0)] = 0.01``. The declarations are used
for validation and to generate option files, the JSON Schema and the documentation.
"""

import dataclasses
import functools
import math
import types
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from operator import ge, gt, le, lt
from typing import Annotated, Any, ClassVar, Literal, get_args, get_origin, get_type_hints

from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.core.names import LONGEST_NAME, why_not_a_folder
from dlvr_plugin.core.typed_values import MismatchError, check_type


class _GroupedMetadata:
    """Implements the protocol ``annotated_types.GroupedMetadata`` without importing that package."""

    __is_annotated_types_grouped_metadata__ = True


@dataclass(frozen=True)
class Range(_GroupedMetadata):
    """The valid range of a number. ``minimum`` and ``maximum`` are inclusive, and the other bounds are exclusive."""

    minimum: float | None = None
    above: float | None = None
    maximum: float | None = None
    below: float | None = None

    def __iter__(self) -> Iterator[Any]:
        """Yield the bounds as pydantic constraints."""
        from annotated_types import Ge, Gt, Le, Lt

        limits = ((Ge, self.minimum), (Gt, self.above), (Le, self.maximum), (Lt, self.below))
        return (constraint(limit) for constraint, limit in limits if limit is not None)

    def __contains__(self, value: float) -> bool:
        """Return True if a number is finite and within the bounds."""
        tests = {ge: self.minimum, gt: self.above, le: self.maximum, lt: self.below}
        return abs(value) < math.inf and all(test(value, limit) for test, limit in tests.items() if limit is not None)

    @property
    def words(self) -> str:
        """A description of the range to append to the type name, such as ``' of at least 1 and at most 9'``."""
        named = {'of at least': self.minimum, 'above': self.above, 'of at most': self.maximum, 'below': self.below}
        phrase = ' and'.join(f' {words} {limit}' for words, limit in named.items() if limit is not None)
        return phrase.replace(' and of ', ' and ')


POSITIVE = Range(minimum=1)  # for counts
NOT_NEGATIVE = Range(minimum=0)  # for weights, and for counts that can be zero
CHANNELS = Range(minimum=1, maximum=65536)  # for the number of feature channels in a network
BLOCKS = Range(minimum=0, maximum=1000)  # for the number of consecutive blocks in a network


@dataclass(frozen=True)
class Length(_GroupedMetadata):
    """The valid length of a list or a string."""

    minimum: int
    maximum: int | None = None

    def __iter__(self) -> Iterator[Any]:
        """Yield the bounds as pydantic constraints."""
        from annotated_types import Len

        return iter(Len(self.minimum, self.maximum))

    @property
    def words(self) -> str:
        """A description of the minimum length to append to the type name in error messages."""
        return ' that is not empty' if self.minimum else ''


NOT_EMPTY = Length(minimum=1)  # for lists


@dataclass(frozen=True)
class Refused:
    """Marks a specific option value as unsupported and provides the reason to show in the error message."""

    value: str
    reason: str  # why the value is not supported, and what to use instead

    def hint(self, value: object) -> str:
        """Return the reason if ``value`` is the unsupported value, or an empty string otherwise."""
        return self.reason if value == self.value else ''


@dataclass(frozen=True)
class FolderNameOnly(_GroupedMetadata):
    """Marks a string that is used as a folder name or as part of a file name."""

    expected: ClassVar[str] = f'a valid folder name of at most {LONGEST_NAME} characters'

    def __iter__(self) -> Iterator[Any]:
        """Yield the validator and the equivalent JSON Schema pattern."""
        from annotated_types import Predicate
        from pydantic import WithJsonSchema

        yield Predicate(lambda value: not why_not_a_folder(value))
        pattern = r'^[^\s./\\]([^/\\\x00-\x1f\x7f]*[^\s/\\])?$'
        yield WithJsonSchema({'type': 'string', 'minLength': 1, 'maxLength': LONGEST_NAME, 'pattern': pattern})

    def hint(self, value: object) -> str:
        """Return a sentence that explains why a folder name is invalid."""
        return f'The name is invalid because {why_not_a_folder(value)}.' if isinstance(value, str) else ''


FolderName = Annotated[str, FolderNameOnly()]


@dataclass(frozen=True)
class NoOption:
    """Marks a field that is set by the program and cannot be set in an option file.

    >>> @dataclass
    ... class Options:
    ...     scale: Annotated[int, NoOption()] = 4
    """


@dataclass(frozen=True)
class OnResume:
    """Specifies what happens if a run is resumed with a different value for an option.

    An option without this marker inherits the rule of its parent option. The top-level default is 'applied'.

    Attributes:
        rule: 'applied' uses the new value from the next iteration. 'refused' raises an error, because the training
            state depends on the old value. 'free' accepts the change silently, because it does not affect the run.
        note: An explanation that is shown in the log or the error message, and in the documentation.

    >>> @dataclass
    ... class Options:
    ...     width: Annotated[int, OnResume('refused', 'the weights have this width')] = 64
    """

    rule: Literal['applied', 'refused', 'free'] = 'applied'
    note: str = ''


FREE = OnResume('free')  # for options that do not affect the result of a run


@dataclass(frozen=True)
class FieldsOf:
    """Marks ``**kwargs`` or a mapping whose keys are declared as the fields of a dataclass.

    >>> @dataclass
    ... class Options:
    ...     radius: int = 1
    >>> def loss(path: str, **options: Annotated[Any, FieldsOf(Options)]) -> Options:
    ...     return Options(**options)
    """

    declared: type[Any]


@dataclass(frozen=True)
class Built:
    """Marks a nested option dict that is used to instantiate the registered class named by its ``type`` key.

    >>> def loss(network_t: Annotated[Mapping[str, Any], Built('network')]) -> None: ...
    """

    what: Literal['network', 'loss', 'optimizer', 'scheduler', 'io_backend']


ANOTHER_ORDER = OnResume(note='the sample order becomes the same as if the new value had been used from the start')
"""For options that set the number of samples per epoch or iteration. A resumed run recounts from iteration 1."""


def check_fields(instance: Any, where: str = '') -> None:
    """Validate the fields of a dataclass against their annotations. See ``check_arguments`` for details.

    >>> @dataclass(frozen=True)
    ... class Options:
    ...     radius: Annotated[int, Range(minimum=0)] = 1
    >>> check_fields(Options(-1), 'train')
    Traceback (most recent call last):
    ...
    dlvr_plugin.core.errors.InvalidValueError: train.radius must be an integer of at least 0, got -1 (a number).
    """
    values = {field.name: getattr(instance, field.name) for field in dataclasses.fields(instance)}
    check_arguments(type(instance), values, where)


def check_arguments(declared: Any, arguments: Mapping[str, Any], where: str = '') -> None:
    """Validate constructor arguments or dataclass fields against their annotations.

    Args:
        declared: A class or function. For a class that is not a dataclass, the constructor's annotations are used.
        arguments: The values by name. Arguments without an annotation are not checked.
        where: The prefix for names in error messages, such as 'train.divergence'.

    Raises:
        InvalidValueError: A value is out of range or is not one of the choices.
        InvalidTypeError: A value has the wrong type.
    """
    for name, annotation in annotations_of(declared).items():
        if name in arguments:
            check_value(f'{where}.{name}' if where else name, arguments[name], annotation)


@functools.cache
def annotations_of(declared: Any) -> Mapping[str, Any]:
    """Return the annotations of a dataclass, constructor or function, including their ``Annotated`` markers."""
    if isinstance(declared, type) and not dataclasses.is_dataclass(declared):
        declared = declared.__init__  # type: ignore[misc]
    found = get_type_hints(declared, include_extras=True)
    return types.MappingProxyType({name: each for name, each in found.items() if name != 'return'})


def markers_of(annotation: Any) -> tuple[Any, ...]:
    """Return the markers of an ``Annotated`` type, such as a ``Range``."""
    return get_args(annotation)[1:] if get_origin(annotation) is Annotated else ()


def check_value(name: str, value: Any, annotation: Any) -> None:
    """Raise InvalidValueError or InvalidTypeError if a value does not match its annotation."""
    from dlvr_plugin.core.versions import has_pydantic  # imports PyTorch

    try:
        if has_pydantic():
            check_type(value, annotation, is_converted=False)
        else:
            _check_without_pydantic(value, annotation)
    except MismatchError as mismatch:
        entry = ''.join(f'[{index}]' for index in mismatch.place)
        kind = InvalidValueError if mismatch.is_of_type else InvalidTypeError
        raise kind(f'{name}{entry} must be {mismatch.rest}') from None


def _check_without_pydantic(value: Any, annotation: Any, place: tuple[int, ...] = ()) -> None:
    """Check the numbers, strings, choices and lists that the losses declare, using only the standard library."""
    kind = get_args(annotation)[0] if markers_of(annotation) else annotation
    if type(None) in get_args(kind):
        if value is not None:
            _check_without_pydantic(value, get_args(kind)[0], place)
    elif get_origin(kind) is Sequence and isinstance(value, (list, tuple)):
        for index, entry in enumerate(value):
            _check_without_pydantic(entry, get_args(kind)[0], (*place, index))
    elif get_origin(kind) is Literal and value not in get_args(kind):
        raise MismatchError(value, annotation, place, is_of_type=True)
    elif kind is str and not isinstance(value, str):
        raise MismatchError(value, annotation, place, is_of_type=False)
    elif kind in (bool, int, float):
        is_of_type = isinstance(value, (int, kind)) and isinstance(value, bool) == (kind is bool)
        ranges = (each for each in (Range(), *markers_of(annotation)) if type(each) is Range)
        if not is_of_type or not all(value in each for each in ranges):
            raise MismatchError(value, annotation, place, is_of_type=is_of_type)
