"""Records the defaults of a training run, so that it resumes with them after a release has changed one.

A default is named after its class, as in ``HuberLoss.delta``, or else after its section, as in ``train.accum_iter``.
Its name therefore does not depend on the position of a loss in a list.
"""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from dlvr_plugin.core.registries import REGISTRIES, is_of_plugin
from dlvr_plugin.core.typed_values import plain
from dlvr_plugin.options.run import run_options
from dlvr_plugin.options.sections import NOT_DECLARED, Section, Variants
from dlvr_plugin.options.yaml_reader import KeyPath

_IN_STATE = ('optimizer', 'scheduler')  # the training state already has all their settings


class _Unset(NamedTuple):
    """An option that is left to its default."""

    key: KeyPath
    name: str
    default: Any  # NOT_DECLARED if the schema does not determine it


def defaults_of(options: Mapping[str, Any], saved: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``defaults`` entry of a training state. ``saved`` is that entry of the resumed state, or empty."""
    found = {each.name: saved.get(each.name, each.default) for each in _find_unset(options)}
    return {name: value for name, value in found.items() if value is not NOT_DECLARED}


def restore_defaults(options: dict[str, Any], saved: Mapping[str, Any]) -> dict[KeyPath, Any]:
    """Set each unset option whose saved default differs from the current one, and return these values by key."""
    changed = {
        each.key: saved[each.name]
        for each in _find_unset(options)
        if saved.get(each.name, each.default) != each.default
    }
    for (*parents, name), value in changed.items():
        section: Any = options
        for part in parents:
            if isinstance(section, dict) and section.get(part) is None:
                section[part] = {}
            section = section[part]
        section[name] = plain(value)
    return changed


def _find_unset(options: Mapping[str, Any]) -> Iterator[_Unset]:
    return _unset_in(run_options(True), options, (), '')


def _unset_in(schema: Section | Variants, values: Any, key: KeyPath, prefix: str) -> Iterator[_Unset]:
    if not isinstance(values, Mapping):
        return
    while isinstance(schema, Variants):
        kind = schema.names.get(str(values.get(schema.key)))
        if kind is None or schema.name in _IN_STATE or (schema.key == 'type' and _is_foreign(kind)):
            return
        prefix, schema = f'{kind}.' if schema.key == 'type' else prefix, schema.sections[kind]
    has_preset = 'preset' in schema.options  # which replaces the declared defaults of the other options
    for name in dict.fromkeys([*schema.options, *values]):
        if (option := schema.find_in(values, name)) is None:
            continue
        value, default = values.get(name), option.default
        if value is None and (name not in values or default is None or default is NOT_DECLARED):
            is_known = _is_plain(default) and (name == 'preset' or not has_preset)
            yield _Unset((*key, name), f'{prefix}{name}', plain(default) if is_known else NOT_DECLARED)
        if option.entries is not None and isinstance(value, list):
            for index, entry in enumerate(value):
                yield from _unset_in(option.entries(), entry, (*key, name, index), '')
        elif option.section is not None and not has_preset and (value or key == ('train',)):  # others may be off
            yield from _unset_in(option.section, value or {}, (*key, name), f'{prefix}{name}.')


def _is_foreign(kind: str) -> bool:
    """Return True for a registered class that is not the plugin's. Its defaults are its author's to change."""
    return any(kind in registry and not is_of_plugin(registry.get(kind)) for registry in REGISTRIES)


def _is_plain(value: Any) -> bool:
    """Return True if an option file can express a value."""
    if isinstance(value, (list, tuple)):
        return all(map(_is_plain, value))
    return value is None or isinstance(value, (bool, int, float, str))
