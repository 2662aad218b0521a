"""A safe YAML reader that records the line number of every key.

Tags that construct Python objects are rejected. A file may contain only strings, numbers, booleans, lists and mappings.
Anchors (``&name``), aliases (``*name``) and merge keys (``<<``) are supported.
"""

import codecs
import locale
import math
import re
import unicodedata
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from dlvr_plugin.core.filesystem import regular_files
from dlvr_plugin.core.names import BACKSLASH_HINT, nearest_beside, shorten
from dlvr_plugin.options.problems import KeyPath, OptionsError, dotted

_MOST_BYTES = 2**18  # the largest bundled option file has about 3,000 bytes
_MOST_NODES = 5_000  # keys and values before aliases are expanded; parsing this many takes half a second
_MOST_VALUES = 20_000  # after aliases are expanded; protects against files crafted to exhaust memory
_DEEPEST = 50
_MOST_DIGITS = 100  # per number; 310 digits would overflow a float
# Unicode spaces that are often pasted from web pages and word processors. YAML does not treat them as whitespace.
_ODD_SPACE = r'[\u00a0\u1680\u2000-\u200b\u202f\u205f\u3000\ufeff]'
# In other positions, such a space may be intentional.
_ODD_IN_VALUE = re.compile(rf'^{_ODD_SPACE}|{_ODD_SPACE}$|:{_ODD_SPACE}|{_ODD_SPACE}#')
_CORE = 'tag:yaml.org,2002:'
_TAGS = {_CORE + name for name in ('null', 'bool', 'int', 'float', 'str', 'seq', 'map', 'merge', 'timestamp')}


@dataclass
class Document:
    """A parsed YAML document with the source location of each key."""

    name: str  # file name or other label for error messages
    value: Any  # aliases are copied, so no list or section is shared between two keys
    places: dict[KeyPath, str] = field(default_factory=dict)  # ``FILE:LINE``, or an entry of ``--force_yml``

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


def read_file(path: str | Path) -> Document:
    """Read an option file.

    Raises:
        OptionsError: The path is not a readable regular file, or the file is not a YAML mapping of plain values. The
            message includes the line number, if there is one.
    """
    path = Path(path)
    if not path.exists():
        raise OptionsError(
            f'{path} does not exist.{nearest_beside(path)} Paths are relative to the current folder, {Path.cwd()}.'
        )
    if path.is_dir():
        raise OptionsError(f'{path} is a folder. Pass an option file (.yml).')
    content = regular_files.read_regular(path, most_bytes=_MOST_BYTES, error=OptionsError)
    document = read_text(decode_options(content, path), str(path))
    if document.value is None:
        raise OptionsError(f'{path} is empty. Expected sections like datasets, network_g and path.')
    if not isinstance(document.value, dict):
        raise OptionsError(
            f'{path} is not an option file: expected "key: value" lines, got {_shorten(document.value)}.'
        )
    return document


def decode_options(content: bytes, path: str | Path) -> str:
    """Decode an option file as UTF-8, as UTF-16 if it has a byte order mark, or else in the locale's encoding.

    Raises:
        OptionsError: None of these encodings fits.
    """
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        with suppress(UnicodeDecodeError):
            return content.decode('utf-16')
        raise OptionsError(f'{path} is corrupt or truncated: it has a UTF-16 byte order mark, but is not valid UTF-16.')
    try:
        return content.decode('utf-8-sig')
    except UnicodeDecodeError as problem:
        with suppress(UnicodeDecodeError):
            return content.decode(_locale_encoding())
        line = content.count(b'\n', 0, problem.start) + 1
        raise OptionsError(
            f'{path}: byte {problem.start} is not valid UTF-8 (line {line}). Save the file as UTF-8.'
        ) from problem


def _locale_encoding() -> str:
    # Only getencoding, which Python 3.11 added, ignores the UTF-8 mode that the subprocesses of a sweep run in.
    return str(getattr(locale, 'getencoding', locale.getpreferredencoding)())


def read_text(text: str, name: str, *, with_lines: bool = True) -> Document:
    """Parse a YAML string. ``name`` identifies the source in error messages.

    Raises:
        OptionsError: The text is not valid YAML, or does not consist of plain values. The message includes the line.
    """
    places: dict[KeyPath, str] = {}
    try:
        loader = _Loader(text, name, with_lines, places)
        node = loader.get_single_node()
        return Document(name, None if node is None else loader.build(node, ()), places)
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


class _Loader(yaml.SafeLoader):
    """A YAML loader that builds only plain values, and fails fast on oversized or deeply nested input."""

    def __init__(self, text: str, source: str, with_lines: bool, places: dict[KeyPath, str]) -> None:
        super().__init__(text)
        self.source, self.with_lines, self.places = source, with_lines, places
        self.num_nodes = self.num_values = self.depth = 0
        self.extents: dict[yaml.Node, tuple[int, int]] = {}  # number of values and nesting depth of each node

    def place(self, node: yaml.Node | yaml.Event) -> str:
        mark: Any = node.start_mark
        return f'{self.source}:{mark.line + 1}' if self.with_lines else self.source

    def error(self, node: yaml.Node | yaml.Event, message: str) -> OptionsError:
        return OptionsError(f'{self.place(node)}: {message}')

    def compose_node(self, parent: yaml.Node | None, index: Any) -> yaml.Node:
        """Compose a YAML node while enforcing the size and nesting limits, counting aliases at their expanded size."""
        event = self.peek_event()
        self.num_nodes, self.depth = self.num_nodes + 1, self.depth + 1
        if self.depth > _DEEPEST:
            raise self.error(event, f'sections and lists are nested more than {_DEEPEST} levels deep.')
        if self.num_nodes > _MOST_NODES:
            raise self.error(event, f'the file is too large: it has more than {_MOST_NODES} keys and values.')
        node: Any = super().compose_node(parent, index)
        is_alias = isinstance(event, yaml.AliasEvent)
        if not is_alias:
            parts = node.value if isinstance(node, yaml.SequenceNode) else []
            parts = [each for entry in node.value for each in entry] if isinstance(node, yaml.MappingNode) else parts
            sizes, heights = zip((0, 0), *(self.extents[each] for each in parts), strict=True)
            self.extents[node] = 1 + sum(sizes), 1 + max(heights)
        elif node not in self.extents:
            raise self.error(event, f'the section or list {event.anchor} contains itself.')
        size, height = self.extents[node]
        self.num_values += size if is_alias else 1
        if self.num_values > _MOST_VALUES:
            raise self.error(event, f'aliases expand to more than {_MOST_VALUES} values.')
        self.depth -= 1
        if self.depth + height > _DEEPEST:
            raise self.error(event, f'aliases expand to sections that are nested more than {_DEEPEST} levels deep.')
        return node

    def build(self, node: yaml.Node, key: KeyPath) -> Any:
        """Convert a node to a plain Python value, and record the locations of its keys."""
        if node.tag not in _TAGS:
            raise self.error(
                node,
                f'the tag {node.tag.replace(_CORE, "!!")} is not allowed. Options may contain only strings, numbers, '
                'booleans, lists and sections. Nothing was executed.',
            )
        if isinstance(node, yaml.ScalarNode):
            return self._build_scalar(node)
        if isinstance(node, yaml.MappingNode):
            entries = self._entries(node)
        else:
            entries = {index: (each, each) for index, each in enumerate(node.value)}
        values = {}
        for name, (named_at, value) in entries.items():
            inner = (*key, name)
            self.places[inner], values[name] = self.place(named_at), self.build(value, inner)
        return values if isinstance(node, yaml.MappingNode) else list(values.values())

    def _entries(self, node: yaml.MappingNode) -> dict[str | int, tuple[yaml.Node, yaml.Node]]:
        """Return the items of a YAML mapping with merge keys (``<<``) resolved. Explicit keys take precedence."""
        own: dict[str | int, tuple[yaml.Node, yaml.Node]] = {}
        merged: dict[str | int, tuple[yaml.Node, yaml.Node]] = {}
        for name_node, value_node in node.value:
            if name_node.tag == _CORE + 'merge':
                for each in value_node.value if isinstance(value_node, yaml.SequenceNode) else [value_node]:
                    if not isinstance(each, yaml.MappingNode):
                        raise self.error(value_node, 'the merge key << requires a section or a list of sections.')
                    for name, entry in self._entries(each).items():
                        merged.setdefault(name, entry)
                continue
            name = self.build(name_node, ())
            if isinstance(name, bool) or not isinstance(name, (str, int)):
                message = f'a key must be a string or an integer, got {_shorten(name)}. Put the key in quotes.'
                raise self.error(name_node, message)
            if name in own:
                first = self.place(own[name][0])
                message = f'duplicate key {name}, first defined at {first}. Remove one of them.'
                raise self.error(name_node, message)
            own[name] = (name_node, value_node)
        return {**merged, **own}

    def _build_scalar(self, node: yaml.ScalarNode) -> Any:
        tag, shown = node.tag.replace(_CORE, '!!'), _shorten(node.value)
        if node.style is None and (found := _ODD_IN_VALUE.search(node.value)):
            raise self.error(node, f'{shown} contains {_explain_space(found[0].strip(":#"))}')
        if tag in ('!!int', '!!float') and len(node.value) > _MOST_DIGITS:
            raise self.error(
                node,
                f'{shown} is too long for a number ({len(node.value)} characters, the limit is {_MOST_DIGITS}). '
                'If the value is a string, put it in quotes.',
            )
        try:
            value = self.construct_object(node)
        except (ValueError, TypeError, KeyError, AttributeError, OverflowError, yaml.YAMLError) as error:
            raise self.error(node, f'{shown} is not a valid {tag} value.') from error
        if isinstance(value, float) and math.isinf(value) and 'inf' not in node.value.lower():
            raise self.error(node, f'{shown} is too large for a floating-point number.')
        return value


def force(document: Document, entries: list[str]) -> None:
    """Apply ``--force_yml`` overrides of the form ``section:key=value`` to a document. Values are parsed as YAML."""
    for entry in entries:
        name = f'--force_yml {entry}'
        path, equals, text = entry.partition('=')
        key: KeyPath = tuple(part.strip() for part in path.split(':'))
        if not equals or not all(key):
            raise OptionsError(f'{name}: expected SECTION:KEY=VALUE, such as train:total_iter=1000.')
        document.set(key, read_text(text, name, with_lines=False).value, name)


def _shorten(value: Any) -> str:
    return shorten(repr(value))
