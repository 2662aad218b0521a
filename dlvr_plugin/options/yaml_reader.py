"""Reads an option file as plain values with line numbers, loads its imports, and reports its problems.

Tags that construct Python objects are rejected. A file may contain only strings, numbers, booleans, lists and mappings.
Anchors (``&name``), aliases (``*name``) and merge keys (``<<``) are supported.
"""

import itertools
import re
import unicodedata
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.regular_files import decode_text, read_regular
from dlvr_plugin.core.mistakes import Check
from dlvr_plugin.core.names import BACKSLASH_HINT, nearest_beside, shorten
from dlvr_plugin.core.user_modules import UserModuleError, load_user_classes
from dlvr_plugin.stored.options import upgrade_option_file

KeyPath = tuple[str | int, ...]
_MOST_SHOWN = 20
MOST_BYTES = 2**18  # the largest option file of BasicSR or the plugin has about 4,000 bytes
# After aliases are expanded, because a few lines of them can stand for billions of values.
_MOST_VALUES, _MOST_CHARACTERS, _DEEPEST = 20_000, 2**20, 50
# BasicSR uses libyaml if PyYAML has it. That parser is much faster, but rejects a few files that the other accepts.
_PARSERS = (getattr(yaml, 'CSafeLoader', yaml.SafeLoader), yaml.SafeLoader)
# Unicode spaces that are often pasted from web pages and word processors. YAML does not treat them as whitespace.
_ODD_SPACE = r'[\u00a0\u1680\u2000-\u200b\u202f\u205f\u3000\ufeff]'
# In other positions, such a space may be intentional.
_ODD_IN_VALUE = re.compile(rf'^{_ODD_SPACE}|{_ODD_SPACE}$|:{_ODD_SPACE}|{_ODD_SPACE}#')
_CORE = 'tag:yaml.org,2002:'
_KEY_TAGS = {_CORE + name for name in ('str', 'int', 'merge')}
_TAGS = _KEY_TAGS | {_CORE + name for name in ('null', 'bool', 'float', 'seq', 'map', 'timestamp')}


class OptionsError(InvalidValueError):
    """Raised when an option file is invalid. The message lists one validation error per line.

    The ``problems`` attribute contains the individual errors and their keys. It is empty if parsing the file failed.
    """

    def __init__(self, message: str, problems: Sequence['Problem'] = ()) -> None:
        super().__init__(message)
        self.problems = tuple(problems)


class DuplicateKeyError(OptionsError):
    """Raised for a key that a section has twice. BasicSR's parser would silently keep the last value."""


@dataclass(frozen=True)
class Problem:
    """A single validation problem."""

    key: KeyPath  # the offending or missing key
    message: str  # the expected value, the actual value and the fix
    is_missing: bool = False
    is_harmless: bool = False  # True if the problem is only a warning
    check: Check | None = None  # the entry of allow that overrides it
    is_loose: bool = False  # True for a value that BasicSR reads as intended, such as 1 for true


def dotted(key: KeyPath) -> str:
    """Format a key path in dotted notation, such as ``datasets.train.gt_size`` or ``betas[1]``."""
    return ''.join(f'[{part}]' if isinstance(part, int) else f'.{part}' for part in key).removeprefix('.')


def value_at(values: Any, key: KeyPath) -> Any:
    """Return the value at a key path, or None if the key does not exist."""
    for part in key:
        if isinstance(values, list) and isinstance(part, int):
            values = dict(enumerate(values))
        values = values.get(part) if isinstance(values, dict) else None
    return values


def sections_in(value: Any, key: str = '') -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Recursively yield the dotted key and the contents of every section that has a ``type``."""
    return ((dotted(path), section) for path, section in typed_sections(value, (key,) if key else ()))


def typed_sections(value: Any, key: KeyPath = ()) -> Iterator[tuple[KeyPath, Mapping[str, Any]]]:
    """Recursively yield the key path and the contents of every section that has a ``type``, also in lists."""
    if isinstance(value, Mapping) and isinstance(value.get('type'), str):
        yield key, value
    for name, each in value.items() if isinstance(value, Mapping) else enumerate(value):
        if isinstance(each, (Mapping, list)):
            yield from typed_sections(each, (*key, name))


def advise_on_missing(key: KeyPath) -> str:
    """Return a sentence, with a leading space, on how to work without a required option, or an empty string."""
    if len(key) != 3 or key[0] != 'datasets':
        return ''
    if key[1] == 'train':
        advice = ' To generate the input from the ground truth, use type: ClipDataset with a degradation.'
        return advice if key[2] == 'dataroot_lq' else ''
    switch = 'set type: ClipTestDataset, and'
    return {
        'dataroot_gt': f' To test without ground truth, {switch} remove the metrics that require it.',
        'dataroot_lq': f' To generate the input from the ground truth, {switch} add a degradation.',
    }.get(str(key[2]), '')


def format_report(title: str, lines: Sequence[str]) -> str:
    """Format a report with one problem per line, truncated to fit on one screen."""
    number = len(lines)
    shown = [*lines[:_MOST_SHOWN], *([f'... and {number - _MOST_SHOWN} more.'] if number > _MOST_SHOWN else [])]
    return '\n'.join([f'{number} problem{"s" * (number > 1)} in {title}:', *shown])


@dataclass
class Document:
    """A parsed YAML document with the source location of each key."""

    name: str  # file name or other label for error messages
    value: Any  # aliases are copied, so no list or section is shared between two keys
    places: dict[KeyPath, str] = field(default_factory=dict)  # ``FILE:LINE``, or an entry of ``--force_yml``
    anchors: Collection[KeyPath] = ()  # the top-level keys that contain the anchor of an alias under another one

    def place(self, key: KeyPath) -> str:
        """Return the source location of a key. For a missing key, return the location of its enclosing section."""
        while key not in self.places and key:
            key = key[:-1]
        return self.places.get(key, self.name)

    def set(self, key: KeyPath, value: Any, place: str) -> None:
        """Set the value and source location of a key, creating parent sections as needed.

        Raises:
            OptionsError: A parent of the key is not a section.
        """
        section = self.value
        for depth, part in enumerate(key[:-1], 1):
            section = section.setdefault(part, {})
            if not isinstance(section, dict):
                raise OptionsError(f'{place}: {dotted(key[:depth])} is not a section, got {_shorten(section)}.')
        section[key[-1]] = value
        for known in [each for each in self.places if each[: len(key)] == key]:
            del self.places[known]
        for length in range(1, len(key) + 1):
            self.places.setdefault(key[:length], place)


def read_file(path: str | Path, *, is_script: bool = False) -> Document:
    """Read an option file. BasicSR's scripts (``is_script``) also accept tuples, and duplicates that lose no value.

    Raises:
        OptionsError: The path is not a readable regular file, or the file is not a YAML mapping of plain values. The
            message includes the line number, if there is one.
    """
    path = Path(path)
    if not path.exists():
        raise OptionsError(
            f'{path} does not exist.{nearest_beside(path)} Paths are relative to the current folder, {Path.cwd()}.'
        )
    content = read_regular(path, most_bytes=MOST_BYTES, error=OptionsError)
    document = read_text(decode_options(content, path), str(path), is_script=is_script)
    if document.value is None:
        raise OptionsError(f'{path} is empty. Expected sections like datasets, network_g and path.')
    if not isinstance(document.value, dict):
        raise OptionsError(
            f'{path} is not an option file: expected "key: value" lines, got {_shorten(document.value)}.'
        )
    return document


def decode_options(content: bytes, path: str | Path) -> str:
    """Return the text of an option file. Raise OptionsError if its encoding is not UTF-8 or UTF-16."""
    return decode_text(upgrade_option_file(content), path, OptionsError)


def read_text(text: str, name: str, *, with_lines: bool = True, is_script: bool = False) -> Document:
    """Parse a YAML string. ``name`` identifies the source in error messages.

    Raises:
        OptionsError: The text is not valid YAML, or does not consist of plain values. The message includes the line.
    """
    check_limits(text, name, with_lines=with_lines)
    try:
        return _Loader(text, name, with_lines, is_script).read_document()
    except yaml.MarkedYAMLError as error:
        mark: Any = error.problem_mark or error.context_mark
        problem = '. '.join(' '.join(part.split()) for part in (error.context, error.problem) if part)
        where = f'{name}:{mark.line + 1}' if with_lines else name
        cause = _find_odd_space(text, mark) if with_lines else ''
        cause = BACKSLASH_HINT if 'escape' in problem else cause
        cause = ' Put a value that starts with * in quotes.' if 'alias' in problem else cause
        raise OptionsError(f'{where}, column {mark.column + 1}: invalid YAML: {problem}.{cause}') from error
    except yaml.YAMLError as error:
        raise OptionsError(f'{name}: invalid YAML: {" ".join(str(error).split())}.') from error


def check_limits(text: str, name: str, *, with_lines: bool = True) -> None:
    """Raise OptionsError if a text is too large or too deeply nested. Any tag and any invalid YAML passes.

    This builds no values, and reads only as far as the first excess.
    """
    for parser in _PARSERS:
        with suppress(yaml.YAMLError, UnicodeEncodeError):  # libyaml cannot encode an undecodable argument
            if found := _find_excess(yaml.parse(text, parser)):
                raise OptionsError(f'{name}:{found[0]}: {found[1]}' if with_lines else f'{name}: {found[1]}')
            return


def _find_excess(events: Iterable[Any]) -> tuple[int, str] | None:
    """Return the line at which YAML events exceed a limit, and the message. An alias counts like its anchor."""
    values = characters = 0
    sizes: dict[str | None, tuple[int, int, int]] = {}  # the values, characters and levels of each anchor
    opened: list[list[Any]] = []  # for each enclosing node: its anchor, the counts before it, and its deepest level
    for event in events:
        level = len(opened)
        if isinstance(event, yaml.AliasEvent):
            more_values, more_characters, levels = sizes.get(event.anchor, (0, 0, 0))
            values, characters, level = values + more_values, characters + more_characters, level + levels
        elif isinstance(event, yaml.NodeEvent):
            sizes[event.anchor] = (0, 0, _DEEPEST + 1)  # an alias inside its own anchor never ends
            opened.append([event.anchor, values, characters, level := level + 1])
            values, characters = values + 1, characters + len(getattr(event, 'value', ''))
        if isinstance(event, (yaml.ScalarEvent, yaml.CollectionEndEvent)):
            anchor, values_before, characters_before, level = opened.pop()
            sizes[anchor] = (values - values_before, characters - characters_before, level - len(opened))
        if opened:
            opened[-1][3] = max(opened[-1][3], level)
        if level > _DEEPEST:
            return event.start_mark.line + 1, f'sections, lists or aliases are nested more than {_DEEPEST} levels deep.'
        if values > _MOST_VALUES or characters > _MOST_CHARACTERS:
            limit = f'{_MOST_VALUES} keys and values' if values > _MOST_VALUES else f'{_MOST_CHARACTERS} characters'
            return event.start_mark.line + 1, f'the file has more than {limit}, including its aliases.'
    return None


def reject_duplicates(text: str, name: str, *, is_script: bool = False) -> None:
    """Raise DuplicateKeyError if a text within the limits repeats a key. Any tag and any invalid YAML passes."""
    with suppress(yaml.YAMLError):
        loader = _Loader(text, name, with_lines=True, is_script=is_script)
        loader.reject_duplicates(loader.get_single_node())


def _find_odd_space(text: str, mark: yaml.Mark) -> str:
    """Return a hint for YAML syntax errors that may be caused by Unicode whitespace, such as a no-break space.

    Searches backward from the line of the error, and returns an empty string if no such character is found.
    """
    lines = re.split('\r\n|[\r\n\x85\u2028\u2029]', text)[: mark.line + 1]
    for number, line in reversed(list(enumerate(lines, start=1))):
        if found := re.search(_ODD_SPACE, re.split(r'(?:^|\s)#', line)[0]):
            return f' Line {number} contains {_explain_space(found[0])}'
    return ''


def _explain_space(found: str) -> str:
    name = unicodedata.name(found).lower()
    return f'U+{ord(found):04X} ({name}), which YAML does not treat as whitespace. Replace it with a regular space.'


def _nodes_in(node: yaml.Node | None) -> Iterator[yaml.Node]:
    if node is not None:
        yield node
    if isinstance(node, yaml.CollectionNode):
        for child in itertools.chain(*node.value) if isinstance(node, yaml.MappingNode) else node.value:
            yield from _nodes_in(child)


def _find_anchors(root: yaml.Node) -> set[KeyPath]:
    owners: dict[yaml.Node, str] = {}  # an alias is the same node as its anchor
    entries = root.value if isinstance(root, yaml.MappingNode) else ()
    nodes = ((name.value, node) for name, value in entries for node in _nodes_in(value))
    return {(owners[node],) for name, node in nodes if owners.setdefault(node, name) != name}


class _Loader(yaml.SafeLoader):
    """Builds plain values from the nodes that PyYAML has parsed, and records the location of each key."""

    def __init__(self, text: str, source: str, with_lines: bool, is_script: bool) -> None:
        super().__init__(text)
        self.document, self.with_lines, self.is_script = Document(source, None), with_lines, is_script

    def read_document(self) -> Document:
        if (root := self.get_single_node()) is not None:
            self.reject_duplicates(root)
            for node in _nodes_in(root):
                self._check(node)
            self.document.anchors = _find_anchors(root)
            self.document.value = self._build(root, ())
        return self.document

    def _place(self, node: yaml.Node) -> str:
        return f'{self.document.name}:{node.start_mark.line + 1}' if self.with_lines else self.document.name

    def _error(self, node: yaml.Node, message: str) -> OptionsError:
        return OptionsError(f'{self._place(node)}: {message}')

    def reject_duplicates(self, root: yaml.Node | None) -> None:
        for section in (each for each in _nodes_in(root) if isinstance(each, yaml.MappingNode)):
            seen: dict[object, tuple[yaml.Node, yaml.Node]] = {}
            for name, value in (each for each in section.value if isinstance(each[0], yaml.ScalarNode)):
                key = self._build_scalar(name) if name.tag == f'{_CORE}int' else name.value  # 1 and 01 are one key
                first, earlier = seen.setdefault(key, (name, value))
                if first is not name and not (self.is_script and repr(earlier) == repr(value)):
                    raise DuplicateKeyError(
                        f'{self._place(name)}: duplicate key {name.value}, first defined at {self._place(first)}. '
                        'Remove one of them.'
                    )

    def _check(self, node: yaml.Node) -> None:
        """Check the tag of a node, and the keys of a section."""
        if node.tag not in _TAGS and not (self.is_script and node.tag == f'{_CORE}python/tuple'):
            raise self._error(
                node,
                f'the tag {node.tag.replace(_CORE, "!!")} is not allowed. Options may contain only strings, numbers, '
                'booleans, lists and sections. Nothing was executed.',
            )
        for name, _ in node.value if isinstance(node, yaml.MappingNode) else ():
            if not isinstance(name, yaml.ScalarNode):
                raise self._error(name, 'a key must be text, not a list or a section. Put it in quotes.')
            if name.tag not in _KEY_TAGS:
                raise self._error(name, f'the key {_shorten(name.value)} must be text. Put it in quotes.')

    def _build(self, node: yaml.Node, key: KeyPath) -> Any:
        if isinstance(node, yaml.ScalarNode):
            return self._build_scalar(node)
        if isinstance(node, yaml.MappingNode):
            self.flatten_mapping(node)
            entries = {self._build_scalar(name): (name, value) for name, value in node.value}
        else:
            entries = {index: (each, each) for index, each in enumerate(node.value)}
        self.document.places.update({(*key, name): self._place(start) for name, (start, _) in entries.items()})
        values = {name: self._build(value, (*key, name)) for name, (_, value) in entries.items()}
        return values if isinstance(node, yaml.MappingNode) else list(values.values())

    def _build_scalar(self, node: yaml.ScalarNode) -> Any:
        if node.style is None and (found := _ODD_IN_VALUE.search(node.value)):
            raise self._error(node, f'{_shorten(node.value)} contains {_explain_space(found[0].strip(":#"))}')
        try:
            return self.construct_object(node)
        except (ValueError, TypeError, LookupError, AttributeError, OverflowError, yaml.YAMLError) as error:
            tag = node.tag.replace(_CORE, '!!')
            raise self._error(node, f'{_shorten(node.value)} is not a valid {tag} value.') from error


def split_key(path: str, values: Any) -> tuple[str, ...]:
    """Split the key of an override at its colons or dots. Beside a colon, only the dot after a section separates.

    >>> split_key('train.optim_g.lr', {}), split_key('train:optim_g.lr', {'train': {'optim_g': {}}})
    (('train', 'optim_g', 'lr'), ('train', 'optim_g', 'lr'))
    >>> split_key('axes:train.total_iter', {'axes': {}})
    ('axes', 'train.total_iter')
    """
    key: tuple[str, ...] = ()
    for part in map(str.strip, path.split(':')):
        is_dotted = ':' not in path or isinstance(value_at(values, (*key, part.partition('.')[0])), dict)
        key += tuple(part.split('.')) if is_dotted and value_at(values, (*key, part)) is None else (part,)
    return key


def force(document: Document, entries: list[str]) -> None:
    """Apply ``--force_yml`` overrides of the form ``section:key=value`` to a document. Values are parsed as YAML."""
    for entry in entries:
        name = f'--force_yml {entry}'
        path, equals, text = entry.partition('=')
        key = split_key(path, document.value)
        if not equals or not all(key):
            raise OptionsError(f'{name}: expected SECTION:KEY=VALUE, such as train:total_iter=1000.')
        document.set(key, value := read_text(text, name, with_lines=False).value, name)
        if value is None and key[:-1] == ('datasets',):  # every entry of that section must be a dataset
            del document.value['datasets'][key[-1]]


def _shorten(value: Any) -> str:
    return shorten(repr(value))


def load_classes_of(document: Document, flags: Sequence[str] = ()) -> None:
    """Load custom classes from installed packages, from ``--import`` and from the ``imports`` option.

    Modules passed with ``--import`` are also added to the ``imports`` option.

    Raises:
        UserModuleError: A module passed on the command line cannot be loaded.
        OptionsError: A module listed in the option file cannot be loaded.
    """
    load_user_classes(flags)
    named = document.value.get('imports')
    if named is not None and not (isinstance(named, list) and all(isinstance(each, str) for each in named)):
        return  # validation reports this later
    for index, name in enumerate(named or ()):
        try:
            load_user_classes([name])
        except UserModuleError as error:
            raise OptionsError(f'{document.place(("imports", index))}: imports[{index}]: {error}') from error
    if flags:
        document.value['imports'] = list(dict.fromkeys([*flags, *(named or ())]))
