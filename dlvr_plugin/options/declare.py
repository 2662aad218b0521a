"""Derives the schema of an option section from the signature and docstring of a class or function.

Types and ranges come from annotations (see ``core.declarations``). BasicSR has no annotations, so its types come from
docstrings (``num_feat (int): ...``) or, as a last resort, from default values.
"""

import dataclasses
import inspect
import re
import types
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import reduce
from operator import or_
from typing import Annotated, Any, Union, get_args, get_origin

from dlvr_plugin.core.declarations import (
    NOT_EMPTY,
    POSITIVE,
    Built,
    FieldsOf,
    Length,
    NoOption,
    OnResume,
    annotations_of,
    markers_of,
)
from dlvr_plugin.core.typed_values import list_of
from dlvr_plugin.options.sections import NOT_DECLARED, Option, Section, Variants

TEXT = Annotated[str, NOT_EMPTY]
COUNT = Annotated[int, POSITIVE]

_ANY_TEXT = Annotated[str, Length(0)]

BUILT: dict[str, Callable[[], Variants]] = {}  # schemas of networks, losses etc., keyed by the name passed to ``Built``
_KNOWN_PACKAGES = ('basicsr', 'dlvr_plugin', 'torch')  # in these packages, **kwargs would only hide misspelled keys
_DOCUMENTED = {'bool': bool, 'int': int, 'float': float, 'str': TEXT, 'list': Sequence[Any], 'tuple': Sequence[Any]}
_DOCUMENTED |= {'dict': Mapping, 'None': type(None), 'none': type(None)}
# Matches one argument in a docstring: the name, an optional type in parentheses, and the description.
_DOC_ARGUMENT = re.compile(r'^( +)(\w+)(?: \(([^:]*)\))?: *(.*(?:\n\1 +.*)*)', re.MULTILINE)


def section_of(
    function: Callable[..., Any], *, skip: Collection[str] = (), types_of: Mapping[str, Any] | None = None
) -> Section:
    """Build an option schema from the signature and docstring of a class or function.

    The parameters in ``skip`` are excluded. ``types_of`` overrides declared types with annotations or ``Option``s.
    """
    annotations, docs = _annotations(function), _docs(function)
    fields = dataclasses.fields(function) if dataclasses.is_dataclass(function) else ()
    made = [each.name for each in fields if each.default_factory is not dataclasses.MISSING]  # no default to show
    options: dict[str, Option] = {}
    takes_any = False
    for name, parameter in inspect.signature(function).parameters.items():
        annotation = annotations.get(name)
        markers = markers_of(annotation)
        if parameter.kind in (parameter.VAR_KEYWORD, parameter.VAR_POSITIONAL):
            inner = _fields_of(markers, skip=skip, types_of=types_of)
            options.update(inner)
            takes_any = takes_any or (parameter.kind is parameter.VAR_KEYWORD and not inner)
        elif name not in skip and not any(isinstance(marker, NoOption) for marker in markers):
            doc_type, doc = docs.get(name, ('', ''))
            known = (types_of or {}).get(name)
            if not isinstance(known, Option):
                known = _option_of(known or annotation or _documented(doc_type, parameter.default))
            is_required = parameter.default is parameter.empty
            if dataclasses.is_dataclass(annotation) and not is_required:
                known = dataclasses.replace(known, type=known.type | None)
            on_resume = next((marker for marker in markers if isinstance(marker, OnResume)), None)
            default = NOT_DECLARED if name in made else parameter.default
            options[name] = dataclasses.replace(
                known, doc=doc, is_required=is_required, default=default, on_resume=on_resume
            )
    package = (inspect.getmodule(function) or inspect).__name__.partition('.')[0]
    return Section(options, is_open=takes_any and package not in _KNOWN_PACKAGES)


def declared_by(owner: Any, attribute: str) -> type[Any] | None:
    """Return the options dataclass stored in a class attribute, or None if the class does not define one.

    Inherited attributes are ignored. To add options, a subclass must define its own dataclass with the full set of
    options, for example by inheriting from the parent's dataclass.
    """
    declared = vars(owner).get(attribute) if isinstance(owner, type) else None
    return declared if isinstance(declared, type) and dataclasses.is_dataclass(declared) else None


def _fields_of(markers: Sequence[Any], **arguments: Any) -> dict[str, Option]:
    found: dict[str, Option] = {}
    for marker in markers:
        if isinstance(marker, FieldsOf):
            found.update(section_of(marker.declared, **arguments).options)
    return found


def _option_of(annotation: Any) -> Option:
    """Convert a type annotation to an ``Option``.

    Dataclasses, and mappings annotated with ``Built`` or ``FieldsOf``, get a nested schema. So does each entry of a
    list that is annotated with ``Built``.
    """
    markers = markers_of(annotation)
    parts = [annotation]
    if get_origin(annotation) in (Union, types.UnionType):
        parts = list(get_args(annotation))
        markers = tuple(marker for part in parts for marker in markers_of(part))
    kinds = [part for part in parts if dataclasses.is_dataclass(part)]
    content: Section | Variants | None = None
    if built := next((marker for marker in markers if isinstance(marker, Built)), None):
        if markers_of(annotation) and get_origin(get_args(annotation)[0]) is Sequence:
            return Option(annotation, entries=BUILT[built.what])
        content = BUILT[built.what]()
    elif fields := _fields_of(markers):
        content = Section(fields)
    elif kinds:
        content = section_of(kinds[0]) if len(kinds) == 1 else _variants(kinds)  # type: ignore[arg-type]
    # An empty string is never a valid value for a string option.
    plain = [Mapping if part in kinds or _is_mapping(part) else TEXT if part is str else part for part in parts]
    return Option(reduce(or_, dict.fromkeys(plain)), section=content)


def _is_mapping(annotation: Any) -> bool:
    if get_origin(annotation) is Annotated:
        return _is_mapping(get_args(annotation)[0])
    return annotation in (dict, Mapping) or get_origin(annotation) in (dict, Mapping)


def _variants(kinds: Sequence[Any]) -> Variants:
    """Build a schema for a tagged union of dataclasses, using the ``type`` field as the discriminator.

    The ``Literal`` annotation on each dataclass's ``type`` field lists the values that select that dataclass.
    """
    sections: dict[str, Section] = {}
    for kind in kinds:
        found = section_of(kind)
        rest = {name: option for name, option in found.options.items() if name != 'type'}
        choices = found.options['type'].type
        choices = get_args(choices)[0] if get_origin(choices) is Annotated else choices
        sections.update(dict.fromkeys(get_args(choices), dataclasses.replace(found, options=rest)))
    return Variants(' or '.join(kind.__name__ for kind in kinds), sections, section_of(kinds[0]).options['type'].doc)


def _annotations(function: Callable[..., Any]) -> Mapping[str, Any]:
    try:
        return annotations_of(function)
    except (NameError, TypeError):  # the annotations use names that exist only during type checking
        return {}


def _docs(function: Callable[..., Any]) -> dict[str, tuple[str, str]]:
    """Extract parameter documentation from docstrings as a mapping from names to ``(type, summary)`` tuples.

    Both the class and ``__init__`` docstrings are parsed. For dataclasses, base class docstrings are included to cover
    inherited fields.
    """
    found: dict[str, tuple[str, str]] = {}
    described: Sequence[Any] = (getattr(function, '__init__', None) if inspect.isclass(function) else None, function)
    if inspect.isclass(function) and dataclasses.is_dataclass(function):
        described = [each for each in reversed(function.__mro__) if dataclasses.is_dataclass(each)]
    for each in described:
        text = inspect.getdoc(each) if each is not None else None
        for part in re.findall(r'^(?:Args|Attributes):\n((?:(?: .*)?\n?)*)', text or '', re.MULTILINE):
            for _, name, doc_type, doc in _DOC_ARGUMENT.findall(part):
                found[name] = (doc_type, _first_sentence(doc))
    return found


def _first_sentence(text: str) -> str:
    """Return the first sentence of a description, with ``None`` replaced by YAML's ``~``."""
    text = ' '.join(re.sub(r'\bDefaults?: .*', '', text, flags=re.DOTALL).split())
    text = re.split(r'(?<=\w[\w)\]])\.(?= [A-Z]|$)', text)[0].rstrip('.') if text else ''
    return re.sub(r'\bNone\b', '~', text)


def _documented(doc_type: str, default: Any) -> Any:
    """Convert a docstring type to an annotation. If the type is not recognized, infer it from the default value."""
    parts = [part.strip() for part in re.split(r'[|,]| or ', doc_type) if part.strip() not in ('', 'optional')]
    found: list[Any] = []
    for part in parts:
        match = re.fullmatch(r'(?:list|tuple)[\[(](\w+)[\])]', part)
        if match and match[1] in _DOCUMENTED:
            found.append(list_of(_DOCUMENTED[match[1]]))
        elif part in _DOCUMENTED:
            found.append(_DOCUMENTED[part])
        else:
            return _typed_by(default)
    if not found:
        return _typed_by(default)
    return reduce(or_, [*found, *([type(None)] if default is None else [])])


def _typed_by(default: Any) -> Any:
    if isinstance(default, str):
        return (TEXT if default else _ANY_TEXT) | None
    if isinstance(default, (bool, int, float)):
        return type(default)
    if isinstance(default, (list, tuple)) and default:
        kinds = {type(each) for each in default}
        if kinds <= {int, float}:  # an integer in a default does not mean that floats are invalid
            return Sequence[float]
        if kinds <= {str, bool}:
            return list_of(type(default[0]))
    return Any
