"""Declare an argument or an option once, as a typed field, and derive its check from that.

A field of a dataclass, or an argument of a constructor, is declared by its annotation, its default and its line in the
docstring. What a type cannot say stands in the annotation, too: ``delta: Annotated[float, Range(above=0)] = 0.01``.
What reads the declaration: the checks here, and the description of options for files, editors and the documentation.
"""

import dataclasses
import functools
import types
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from importlib.util import find_spec
from typing import Annotated, Any, ClassVar, Literal, get_args, get_origin, get_type_hints

from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.core.names import LONGEST_NAME, why_not_a_folder
from dlvr_plugin.core.typed_values import MismatchError, check_type

# The losses also run in environments that have only PyTorch. There, they make only their own checks.
_HAS_PYDANTIC = find_spec('pydantic') is not None


class _GroupedMetadata:
    """Implements the protocol ``annotated_types.GroupedMetadata`` without importing that package."""

    __is_annotated_types_grouped_metadata__ = True


@dataclass(frozen=True)
class Range(_GroupedMetadata):
    """Which numbers an argument takes."""

    minimum: float | None = None
    above: float | None = None
    maximum: float | None = None
    below: float | None = None

    def __iter__(self) -> Iterator[Any]:
        """Yield the limits as pydantic knows them."""
        from annotated_types import Ge, Gt, Le, Lt

        limits = ((Ge, self.minimum), (Gt, self.above), (Le, self.maximum), (Lt, self.below))
        return (constraint(limit) for constraint, limit in limits if limit is not None)

    @property
    def words(self) -> str:
        """What to say behind the name of the type."""
        named = {'of at least': self.minimum, 'above': self.above, 'of at most': self.maximum, 'below': self.below}
        return ' and'.join(f' {words} {limit}' for words, limit in named.items() if limit is not None)


POSITIVE = Range(minimum=1)  # of counts
NOT_NEGATIVE = Range(minimum=0)  # of weights, and of counts that may be none
CHANNELS = Range(minimum=1, maximum=65536)  # of the features of a network
BLOCKS = Range(minimum=0, maximum=1000)  # of the blocks of a network that follow one another


@dataclass(frozen=True)
class Length(_GroupedMetadata):
    """How many entries a list takes, or characters a text."""

    minimum: int

    def __iter__(self) -> Iterator[Any]:
        """Yield the limit as pydantic knows it."""
        from annotated_types import MinLen

        if self.minimum:
            yield MinLen(self.minimum)

    @property
    def words(self) -> str:
        """What to say behind the name of the type."""
        return ' that is not empty' if self.minimum else ''


NOT_EMPTY = Length(minimum=1)  # of lists


@dataclass(frozen=True)
class Refused:
    """Says why a value that somebody may write is none of the choices."""

    value: str
    reason: str  # why not, and what to do instead

    def hint(self, value: object) -> str:
        """Return what to say of a value that is refused."""
        return self.reason if value == self.value else ''


@dataclass(frozen=True)
class FolderNameOnly(_GroupedMetadata):
    """Marks text that becomes the name of a folder, or a part of a file's name."""

    expected: ClassVar[str] = f'a plain name of at most {LONGEST_NAME} characters'

    def __iter__(self) -> Iterator[Any]:
        """Yield the check, and its pattern for editors."""
        from annotated_types import Predicate
        from pydantic import WithJsonSchema

        yield Predicate(lambda value: not why_not_a_folder(value))
        pattern = r'^[^\s./\\]([^/\\\x00-\x1f\x7f]*[^\s/\\])?$'
        yield WithJsonSchema({'type': 'string', 'minLength': 1, 'maxLength': LONGEST_NAME, 'pattern': pattern})

    def hint(self, value: object) -> str:
        """Return what is wrong with a name."""
        return f'As a name, {why_not_a_folder(value)}.' if isinstance(value, str) else ''


FolderName = Annotated[str, FolderNameOnly()]


@dataclass(frozen=True)
class NoOption:
    """Marks a field that the program sets; options do not name it.

    >>> @dataclass
    ... class Options:
    ...     scale: Annotated[int, NoOption()] = 4
    """


@dataclass(frozen=True)
class OnResume:
    """Says what becomes of an option where a run is resumed with another value of it.

    An option without this mark has the rule of the section around it. That of a whole file is to apply what differs.

    Attributes:
        rule: 'applied' from the next iteration on; 'refused', because the training state holds what came of the old
            value; 'free', where the run is the same with any value, so that nothing is to be said of it.
        note: What to say beside it, in the log or in the refusal, and in the documentation.

    >>> @dataclass
    ... class Options:
    ...     width: Annotated[int, OnResume('refused', 'the weights have this width')] = 64
    """

    rule: Literal['applied', 'refused', 'free'] = 'applied'
    note: str = ''


FREE = OnResume('free')  # of options that do not shape a run


@dataclass(frozen=True)
class FieldsOf:
    """Marks ``**keywords``, or a mapping, that are the fields of a dataclass: they are declared there alone.

    >>> @dataclass
    ... class Options:
    ...     radius: int = 1
    >>> def loss(path: str, **options: Annotated[Any, FieldsOf(Options)]) -> Options:
    ...     return Options(**options)
    """

    declared: type[Any]


@dataclass(frozen=True)
class Built:
    """Marks a mapping that is a section of which something registered is built, by its ``type``.

    >>> def loss(network_t: Annotated[Mapping[str, Any], Built('network')]) -> None: ...
    """

    what: Literal['network', 'loss', 'optimizer', 'scheduler', 'io_backend']


ANOTHER_ORDER = OnResume(note='samples come in the order of a run that had it from the start')
"""Of options that say how many samples an epoch or an iteration has: a resumed run counts in these from iteration 1."""


def check_fields(instance: Any, where: str = '') -> None:
    """Check the fields of a dataclass by their annotations; ``where`` and errors as those of ``check_arguments``.

    >>> @dataclass(frozen=True)
    ... class Options:
    ...     radius: Annotated[int, Range(minimum=0)] = 1
    >>> check_fields(Options(-1), 'train')
    Traceback (most recent call last):
    ...
    dlvr_plugin.core.errors.InvalidValueError: train.radius must be a whole number of at least 0, got -1 (a number).
    """
    values = {field.name: getattr(instance, field.name) for field in dataclasses.fields(instance)}
    check_arguments(type(instance), values, where)


def check_arguments(declared: Any, arguments: Mapping[str, Any], where: str = '') -> None:
    """Check arguments of a constructor, or fields of a dataclass, by their annotations.

    Args:
        declared: Class or function; of a class that is no dataclass its constructor counts.
        arguments: Values by name; those without annotation are not looked at.
        where: What an error puts in front of a name, such as 'train.divergence'.

    Raises:
        InvalidValueError: A value out of range, or none of the choices. InvalidTypeError: of another type.
    """
    for name, annotation in annotations_of(declared).items():
        if name in arguments:
            check_value(f'{where}.{name}' if where else name, arguments[name], annotation)


@functools.cache
def annotations_of(declared: Any) -> Mapping[str, Any]:
    """Return the annotations, ranges included, of what ``check_arguments`` takes."""
    if isinstance(declared, type) and not dataclasses.is_dataclass(declared):
        declared = declared.__init__  # type: ignore[misc]
    found = get_type_hints(declared, include_extras=True)
    return types.MappingProxyType({name: each for name, each in found.items() if name != 'return'})


def markers_of(annotation: Any) -> tuple[Any, ...]:
    """Return what an annotation says beside the type, such as a ``Range``."""
    return get_args(annotation)[1:] if get_origin(annotation) is Annotated else ()


def check_value(name: str, value: Any, annotation: Any) -> None:
    """Check one value by its annotation, as ``typed_values.check_type`` takes it; errors as ``check_arguments``."""
    if not _HAS_PYDANTIC:
        return
    try:
        check_type(value, annotation, is_converted=False)
    except MismatchError as mismatch:
        entry = ''.join(f'[{index}]' for index in mismatch.place)
        kind = InvalidValueError if mismatch.is_of_type else InvalidTypeError
        raise kind(f'{name}{entry} must be {mismatch.rest}') from None
