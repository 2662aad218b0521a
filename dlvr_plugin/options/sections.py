"""The schema classes of option files, and their derivation from the signature and docstring of a class."""

import dataclasses
import inspect
import re
import types
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from difflib import SequenceMatcher
from functools import partial, reduce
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
    Refused,
    annotations_of,
    markers_of,
)
from dlvr_plugin.core.mistakes import Check
from dlvr_plugin.core.names import nearest
from dlvr_plugin.core.typed_values import (
    MismatchError,
    annotated,
    check_type,
    describe,
    json_schema_of,
    list_of,
    one_of,
    words_for,
)
from dlvr_plugin.options.yaml_reader import KeyPath, Problem, advise_on_missing

JsonSchema = dict[str, Any]
Define = Callable[[str, Callable[[], JsonSchema]], JsonSchema]
"""Turns a schema that is used in several places into a reference."""
NOT_DECLARED: Any = inspect.Parameter.empty
_SUFFIX = '_basicsr'  # BasicSR's registries retry an unknown name with this suffix
_MIN_KEY_SIMILARITY = 0.9  # for treating a key as a misspelling of another key
_MIN_WORD_SIMILARITY = 0.6  # for treating one word of a key as a misspelling
TEXT = Annotated[str, NOT_EMPTY]
COUNT = Annotated[int, POSITIVE]
_OFF_IF_FALSE = ('resume_state', 'resume_id', 'pixel_opt', 'perceptual_opt', 'ldl_opt', 'fix_flow', 'tsa_iter')
_ANY_TEXT = Annotated[str, Length(0)]
_KNOWN_PACKAGES = ('basicsr', 'dlvr_plugin', 'torch')  # in these packages, **kwargs would only hide misspelled keys
_DOCUMENTED = {'bool': bool, 'int': int, 'float': float, 'str': TEXT, 'list': Sequence[Any], 'tuple': Sequence[Any]}
# Matches one argument in a docstring: the name, an optional type in parentheses, and the description.
_DOC_ARGUMENT = re.compile(r'^( +)(\w+)(?: \(([^:]*)\))?: *(.*(?:\n\1 +.*)*)', re.MULTILINE)


@dataclass(frozen=True)
class Option:
    """The schema of a single option."""

    type: Any = Any  # type annotation of the value, or ``Mapping`` for a section
    doc: str = ''  # one-line description
    is_required: bool = False
    default: Any = NOT_DECLARED  # set only if the code declares a default
    on_resume: OnResume | None = None  # None inherits the rule of the enclosing section
    section: 'Section | Variants | None' = None  # schema of the nested section; None accepts any keys
    # Returns the schema of each section in a list. It is called late, because a loss can contain a list of losses.
    entries: 'Callable[[], Variants] | None' = None

    def check(self, value: Any, key: KeyPath, problems: list[Problem]) -> Any:
        """Validate a value and return it converted to the declared type. Errors are appended to ``problems``."""
        if self.section is not None and isinstance(value, dict):
            return self.section.check(value, key, problems)
        if self.entries is not None and isinstance(value, list) and value:
            return [self.entries().check(each, (*key, index), problems) for index, each in enumerate(value)]
        try:
            return check_type(value, self.type)
        except MismatchError as mismatch:
            advice = advise_on_missing(key) if value is None else ''
            problems.append(
                Problem((*key, *mismatch.place), f'{mismatch}{advice}', is_loose=self._is_loose(value, key))
            )
            return value

    def _is_loose(self, value: Any, key: KeyPath) -> bool:
        if key == ('val', 'suffix') or key[::2] == ('datasets', 'name'):  # BasicSR only formats them
            return isinstance(value, (str, int, float))
        if self.type is bool:
            return value in (None, 0, 1)
        return bool(key) and key[-1] in _OFF_IF_FALSE and value in ('', False)

    def json_schema(self, define: Define) -> JsonSchema:
        """Return the JSON Schema."""
        if self.entries is not None:
            schema = {**json_schema_of(self.type), 'items': self.entries().json_schema(define)}
        elif self.section is None:
            schema = json_schema_of(self.type)
        else:
            others = [each for each in get_args(self.type) if each is not Mapping]
            schema = self.section.json_schema(define)
            if others:
                schema = {'anyOf': [schema, json_schema_of(reduce(or_, others))]}
        return {'description': self.doc, **schema} if self.doc else schema


def section(content: 'Section | Variants', doc: str = '', *, or_nothing: bool = False, **others: Any) -> Option:
    """Create an ``Option`` for a nested section. If ``or_nothing`` is True, the section may also be null (``~``)."""
    return Option(Mapping | None if or_nothing else Mapping, doc, section=content, **others)


@dataclass(frozen=True)
class Section:
    """The schema of a section, which maps keys to options."""

    options: Mapping[str, Option]
    patterns: Mapping[str, Option] = field(default_factory=dict)  # regular expressions for user-chosen keys
    is_open: bool = False  # accept unknown keys, because the code that reads the section is unknown
    elsewhere: Mapping[str, str] = field(default_factory=dict)  # hints for keys that belong somewhere else
    note: str = ''  # appended to the error for an unknown key
    name: str = ''  # unique name in the JSON Schema; empty if the section is used only once
    # Ignored BasicSR keys, and the class that ignores each. A key that no class reads has '' and gets no warning.
    unread: Mapping[str, str] = field(default_factory=dict)
    is_constructor: bool = False  # an unknown key is an unknown argument, so no run can continue with it

    def with_options(self, options: Mapping[str, Option], **changes: Any) -> 'Section':
        """Return a copy of this section with additional options."""
        return replace(self, options={**self.options, **options}, name='', **changes)

    def merged(self) -> 'Section':
        """Return ``self``. A plain section has no sub-schemas to merge, unlike ``Variants``."""
        return self

    def find_in(self, value: Mapping[Any, Any], name: Any) -> Option | None:
        """Look up a key and return its ``Option``, or None if the key is unknown.

        ``value`` is unused and is only accepted for compatibility with ``Variants.find_in``.
        """
        if name in self.options:
            return self.options[name]
        return next((each for pattern, each in self.patterns.items() if re.fullmatch(pattern, str(name))), None)

    def check(self, value: Any, key: KeyPath, problems: list[Problem]) -> Any:
        """Validate all keys, check that the required keys are present, and return the converted section."""
        if not isinstance(value, dict):
            problems.append(Problem(key, f'expected a section, got {describe(value)}.'))
            return value
        checked = {}
        for name, each in value.items():
            if (option := self.find_in(value, name)) is not None:
                checked[name] = option.check(each, (*key, name), problems)
            elif name in self.unread:
                message = f'has no effect, because {self.unread[name]} does not use it. You can remove it.'
                problems += [Problem((*key, name), message, is_harmless=True)] * bool(self.unread[name])
            else:
                checked[name] = each
                if not self.is_open:
                    check: Check | None = None if self.is_constructor else 'unknown_options'
                    problems.append(Problem((*key, name), self.describe_unknown(name, value), check=check))
        for name, option in self.options.items():
            if option.is_required and name not in value:
                doc = f' ({option.doc})' if option.doc else ''
                expected = f'is missing{doc}. Expected {words_for(option.type)}.{advise_on_missing((*key, name))}'
                problems.append(Problem((*key, name), expected, is_missing=True))
        return checked

    def describe_unknown(self, name: Any, value: Mapping[Any, Any]) -> str:
        """Return the error message for a key that the section does not accept."""
        if name in self.elsewhere:
            return f'is not supported here. {self.elsewhere[name]}'
        alike = [each for each in self.options if _is_misspelt(str(name), each)]
        near = nearest(name, [each for each in alike if each not in value]) or nearest(name, alike)
        known = f' Valid options are {", ".join(self.options)}.'
        return f'unknown option.{near or known}{" " * bool(self.note)}{self.note}'

    def json_schema(self, define: Define) -> JsonSchema:
        """Return the JSON Schema."""
        return define(self.name, lambda: self._keys(define)) if self.name else self._keys(define)

    def _keys(self, define: Define) -> JsonSchema:
        schema: JsonSchema = {'type': 'object', 'properties': _schemas(self.options, define)}
        if required := [name for name, option in self.options.items() if option.is_required]:
            schema['required'] = required
        patterns = {f'^({pattern})$': option for pattern, option in self.patterns.items()}
        if unread := '|'.join(name for name in self.unread if name not in self.options):
            patterns[f'^({unread})$'] = Option(doc='has no effect')
        if patterns:
            schema['patternProperties'] = _schemas(patterns, define)
        if not self.is_open:
            schema['additionalProperties'] = False
        return schema


@dataclass(frozen=True)
class Variants:
    """The schema of a section whose valid keys depend on a selector key, such as ``type``."""

    name: str  # unique name for this group of sections
    sections: 'Mapping[str, Section | Variants]'  # the schema for each value of the selector
    doc: str  # description of the selector; if it starts with 'class', errors also mention ``imports``
    key: str = 'type'
    refused: Mapping[str, str] = field(default_factory=dict)  # unsupported selector values, with the reasons
    on_resume: OnResume | None = None  # resume rule for the selector

    @property
    def selector(self) -> Option:
        """The schema of the key that selects the sub-schema, such as ``type`` or ``model_type``."""
        refused = [
            Refused(name, why) for each, why in self.refused.items() for name in {each, each.removesuffix(_SUFFIX)}
        ]
        names = one_of(dict.fromkeys(each.removesuffix(_SUFFIX) for each in self.sections))
        return Option(annotated(names, *refused), self.doc, is_required=True, on_resume=self.on_resume)

    @property
    def names(self) -> dict[str, str]:
        """A mapping from each accepted class name (the ``_basicsr`` suffix is optional) to its ``sections`` key."""
        return {each.removesuffix(_SUFFIX): each for each in self.sections} | {each: each for each in self.sections}

    def merged(self) -> Section:
        """Merge all sub-schemas into a single schema. Keys with conflicting types accept any value."""
        parts = [each.merged() for each in self.sections.values()]
        options = {self.key: self.selector}
        for name, option in [each for part in parts for each in part.options.items()]:
            known = options.setdefault(name, replace(option, is_required=False))
            if (known.type, known.section, known.entries) != (option.type, option.section, option.entries):
                options[name] = Option(doc=option.doc)
        unread = {name: reader for part in parts for name, reader in part.unread.items() if name not in options}
        return Section(options, is_open=any(part.is_open for part in parts), unread=unread)

    def _chosen(self, value: Any) -> 'Section | Variants | None':
        name = self.names.get(str(value.get(self.key))) if isinstance(value, dict) else None
        return None if name is None else self.sections[name].with_options({self.key: replace(self.selector, type=Any)})

    def find_in(self, value: Mapping[Any, Any], name: Any) -> Option | None:
        """Return the definition of the option ``name``, or None if the option is unknown.

        The ``type`` (or other selector key) of the section ``value`` determines the valid options.
        """
        found = self._chosen(value) or Section({self.key: self.selector})
        return found.find_in(value, name)

    def with_options(self, options: Mapping[str, Option], **changes: Any) -> 'Variants':
        """Return a copy of this schema with the given options added to every sub-schema."""
        sections = {name: each.with_options(options, **changes) for name, each in self.sections.items()}
        return replace(self, sections=sections)

    def check(self, value: Any, key: KeyPath, problems: list[Problem]) -> Any:
        """Validate a section against the sub-schema that its selector key, such as ``type``, specifies.

        If the selector is missing or invalid, the section is validated against the union of all sub-schemas.
        """
        if (found := self._chosen(value)) is not None:
            return found.check({**value, self.key: self.names[value[self.key]]}, key, problems)
        merged = self.merged()
        is_open = merged.is_open and isinstance(value, dict) and self.key in value
        found_problems: list[Problem] = []
        checked = replace(merged, is_open=is_open).check(value, key, found_problems)
        for each in found_problems:
            if each.key == (*key, self.key) and not each.is_missing and self.doc.startswith('class'):
                each = replace(each, message=f'{each.message} To use a custom class, list its file under imports.')
            problems.append(each)
        return checked

    def json_schema(self, define: Define) -> JsonSchema:
        """Return the JSON Schema, with an if/then condition for each value of the selector key."""
        return define(self.name, lambda: self._conditions(define))

    def _conditions(self, define: Define) -> JsonSchema:
        conditions = []
        for written, name in self.names.items():
            keys = self.sections[name].with_options({self.key: Option()})
            conditions.append(
                {
                    'if': {'properties': {self.key: {'const': written}}, 'required': [self.key]},
                    'then': define(f'{self.name}.{name}', partial(keys.json_schema, define)),
                }
            )
        selector = {'description': self.doc, 'enum': list(self.names)}
        return {'type': 'object', 'properties': {self.key: selector}, 'required': [self.key], 'allOf': conditions}


def _is_misspelt(name: str, known: str) -> bool:
    """Return True if ``name`` looks like a misspelling of ``known``.

    Keys are also compared word by word, so that ``use_shuffle`` does not match ``use_hflip``.
    """
    one, other = (each.replace('_', '').lower() for each in (name, known))
    if SequenceMatcher(a=one, b=other).ratio() >= _MIN_KEY_SIMILARITY:
        return True
    few, many = sorted((name.lower().split('_'), known.lower().split('_')), key=len)
    others = iter(many)
    return all(any(SequenceMatcher(a=word, b=each).ratio() >= _MIN_WORD_SIMILARITY for each in others) for word in few)


def _schemas(options: Mapping[str, Option], define: Define) -> JsonSchema:
    return {name: option.json_schema(define) for name, option in options.items()}


# Derives the schema of an option section from the signature and docstring of a class or function.
# Types and ranges come from annotations (see core.declarations). BasicSR has no annotations, so its types come from
# docstrings (num_feat (int): ...) or, as a last resort, from default values.


BUILT: dict[str, Callable[[], Variants]] = {}  # schemas of networks, losses etc., keyed by the name passed to ``Built``
_DOCUMENTED |= {'dict': Mapping, 'None': type(None), 'none': type(None)}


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
    is_constructor = inspect.isclass(function) and not (takes_any or fields)
    return Section(options, is_open=takes_any and package not in _KNOWN_PACKAGES, is_constructor=is_constructor)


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
