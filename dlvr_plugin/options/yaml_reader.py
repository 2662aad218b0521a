"""Read YAML without running what it says, and keep the line of every key.

YAML can name Python objects to make; nothing here does so. A file must be plain text, numbers, truth values, lists and
sections; anchors (``&name``), aliases (``*name``) and merge keys (``<<``) are fine.
"""

import math
import re
import unicodedata
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from dlvr_plugin.core import regular_files
from dlvr_plugin.core.names import nearest_beside, shorten
from dlvr_plugin.options.problems import KeyPath, OptionsError, dotted

_MOST_BYTES = 2**18  # the longest of ours has 3,000
_MOST_NODES = 5_000  # values and keys as they are written: reading them takes half a second
_MOST_VALUES = 20_000  # aliases written out; a file that says more is made to exhaust the memory
_DEEPEST = 50
_MOST_DIGITS = 100  # of a number; no float holds one of 310
# Spaces of web pages and word processors, which YAML takes for letters.
_ODD_SPACE = r'[\u00a0\u1680\u2000-\u200b\u202f\u205f\u3000\ufeff]'
_ODD_IN_VALUE = re.compile(rf'^{_ODD_SPACE}|{_ODD_SPACE}$|:{_ODD_SPACE}|{_ODD_SPACE}#')  # elsewhere it may be meant
_CORE = 'tag:yaml.org,2002:'
_TAGS = {_CORE + name for name in ('null', 'bool', 'int', 'float', 'str', 'seq', 'map', 'merge', 'timestamp')}


@dataclass
class Document:
    """What a YAML text says."""

    name: str  # file, or what else the text is called
    value: Any  # lists and sections are never shared between two places
    places: dict[KeyPath, str] = field(default_factory=dict)  # ``FILE:LINE``, or an entry of ``--force_yml``

    def place(self, key: KeyPath) -> str:
        """Return where a key stands; for one that is not there, where the section around it begins."""
        while key not in self.places and key:
            key = key[:-1]
        return self.places.get(key, self.name)

    def set(self, key: KeyPath, value: Any, place: str) -> None:
        """Set what a place says, whatever stood there; sections around it are made. OptionsError: one is a value."""
        section = self.value
        for depth, part in enumerate(key[:-1], 1):
            section = section.setdefault(part, {})
            if not isinstance(section, dict):
                raise OptionsError(f'{place}: {dotted(key[:depth])} is no section, it is {_shorten(section)}.')
        section[key[-1]] = value
        for known in [each for each in self.places if each[: len(key)] == key]:
            del self.places[known]
        for length in range(1, len(key) + 1):
            self.places.setdefault(key[:length], place)


def read_file(path: str | Path) -> Document:
    """Read an option file.

    Raises:
        OptionsError: It does not exist, is no regular file, cannot be read, is no YAML of plain values, or no section;
            the message names the line.
    """
    path = Path(path)
    if not path.exists():
        raise OptionsError(
            f'{path} does not exist.{nearest_beside(path)} Relative paths count from the current folder, {Path.cwd()}.'
        )
    if path.is_dir():
        raise OptionsError(f'{path} is a folder. Give an option file (.yml).')
    document = read_text(regular_files.read_text(path, most_bytes=_MOST_BYTES, error=OptionsError), str(path))
    if document.value is None:
        raise OptionsError(f'{path} is empty. Expected sections like datasets, network_g and path.')
    if not isinstance(document.value, dict):
        raise OptionsError(f'{path} is no option file: expected lines "key: value", got {_shorten(document.value)}.')
    return document


def read_text(text: str, name: str, *, with_lines: bool = True) -> Document:
    """Read a YAML text; ``name`` is what errors call it, such as a file.

    Raises:
        OptionsError: It is no YAML of plain values; the message names the line.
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
        raise OptionsError(f'{where}, column {mark.column + 1}: no YAML: {problem}.{cause}') from error
    except yaml.YAMLError as error:
        raise OptionsError(f'{name}: no YAML: {" ".join(str(error).split())}.') from error


def _find_odd_space(text: str, mark: yaml.Mark) -> str:
    """Return a sentence on the last space that YAML does not know, up to the line of an error; empty without one."""
    lines = re.split('\r\n|[\r\n\x85\u2028\u2029]', text)[: mark.line + 1]
    for number, line in reversed(list(enumerate(lines, start=1))):
        if found := re.search(_ODD_SPACE, re.split(r'(?:^|\s)#', line)[0]):
            return f' Line {number} has {_explain_space(found[0])}'
    return ''


def _explain_space(found: str) -> str:
    name = unicodedata.name(found).lower()
    return f'the character U+{ord(found):04X} ({name}), which YAML takes for a letter. Type an ordinary space instead.'


class _Loader(yaml.SafeLoader):
    """Makes plain values of a text, and stops at once where it goes deep or on and on."""

    def __init__(self, text: str, source: str, with_lines: bool, places: dict[KeyPath, str]) -> None:
        super().__init__(text)
        self.source, self.with_lines, self.places = source, with_lines, places
        self.num_nodes = self.num_values = self.depth = 0
        self.extents: dict[yaml.Node, tuple[int, int]] = {}  # values in a node, and how deep they are nested

    def place(self, node: yaml.Node | yaml.Event) -> str:
        mark: Any = node.start_mark
        return f'{self.source}:{mark.line + 1}' if self.with_lines else self.source

    def error(self, node: yaml.Node | yaml.Event, message: str) -> OptionsError:
        return OptionsError(f'{self.place(node)}: {message}')

    def compose_node(self, parent: yaml.Node | None, index: Any) -> yaml.Node:
        """Make a node, and count what it holds with all aliases written out."""
        event = self.peek_event()
        self.num_nodes, self.depth = self.num_nodes + 1, self.depth + 1
        if self.depth > _DEEPEST:
            raise self.error(event, f'sections and lists are nested more than {_DEEPEST} deep.')
        if self.num_nodes > _MOST_NODES:
            raise self.error(event, f'no option file says so much: more than {_MOST_NODES} keys and values.')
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
            raise self.error(event, f'aliases make more of this text than {_MOST_VALUES} values.')
        self.depth -= 1
        if self.depth + height > _DEEPEST:
            raise self.error(event, f'aliases make sections of this text that are nested more than {_DEEPEST} deep.')
        return node

    def build(self, node: yaml.Node, key: KeyPath) -> Any:
        """Return the value of a node."""
        if node.tag not in _TAGS:
            raise self.error(
                node,
                f'the tag {node.tag.replace(_CORE, "!!")} is not allowed; options are plain text, numbers, truth '
                'values, lists and sections. Nothing was executed.',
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
        """Return the entries of a section, those of merged sections included, own ones first in rank."""
        own: dict[str | int, tuple[yaml.Node, yaml.Node]] = {}
        merged: dict[str | int, tuple[yaml.Node, yaml.Node]] = {}
        for name_node, value_node in node.value:
            if name_node.tag == _CORE + 'merge':
                for each in value_node.value if isinstance(value_node, yaml.SequenceNode) else [value_node]:
                    if not isinstance(each, yaml.MappingNode):
                        raise self.error(value_node, '<< takes a section, or a list of sections.')
                    for name, entry in self._entries(each).items():
                        merged.setdefault(name, entry)
                continue
            name = self.build(name_node, ())
            if isinstance(name, bool) or not isinstance(name, (str, int)):
                raise self.error(name_node, f'a key must be text or a whole number, got {_shorten(name)}. Quote it.')
            if name in own:
                first = self.place(own[name][0])
                message = f'the key {name} stands here for the second time; the first is at {first}. Remove one.'
                raise self.error(name_node, message)
            own[name] = (name_node, value_node)
        return {**merged, **own}

    def _build_scalar(self, node: yaml.ScalarNode) -> Any:
        tag, shown = node.tag.replace(_CORE, '!!'), _shorten(node.value)
        if node.style is None and (found := _ODD_IN_VALUE.search(node.value)):
            raise self.error(node, f'{shown} has {_explain_space(found[0].strip(":#"))}')
        if tag in ('!!int', '!!float') and len(node.value) > _MOST_DIGITS:
            raise self.error(
                node,
                f'{shown} has {len(node.value)} characters, too many for a number; expected at most {_MOST_DIGITS}. '
                'Quote it where it is text.',
            )
        try:
            value = self.construct_object(node)
        except (ValueError, TypeError, KeyError, AttributeError, OverflowError, yaml.YAMLError) as error:
            raise self.error(node, f'{shown} cannot be read as {tag}.') from error
        if isinstance(value, float) and math.isinf(value) and 'inf' not in node.value.lower():
            raise self.error(node, f'{shown} is larger than any number here.')
        return value


def force(document: Document, entries: list[str]) -> None:
    """Set values in a document, by entries ``section:key=value`` of ``--force_yml``, each read as in a file."""
    for entry in entries:
        name = f'--force_yml {entry}'
        path, equals, text = entry.partition('=')
        key: KeyPath = tuple(part.strip() for part in path.split(':'))
        if not equals or not all(key):
            raise OptionsError(f'{name}: expected SECTION:KEY=VALUE, such as train:total_iter=1000.')
        document.set(key, read_text(text, name, with_lines=False).value, name)


def _shorten(value: Any) -> str:
    return shorten(repr(value))
