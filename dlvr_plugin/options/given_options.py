"""Saves the user's options with each training state, and checks for incompatible changes when training is resumed.

Each option declares whether it may change on resume (see ``core.declarations.OnResume``). The comparison uses the same
schema as validation, so it covers every declared option.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import zip_longest
from pathlib import Path
from typing import Any

from dlvr_plugin.core.declarations import OnResume
from dlvr_plugin.core.mistakes import is_allowed, with_opt_out
from dlvr_plugin.core.typed_values import as_yaml, plain
from dlvr_plugin.options.defaults import defaults_of, restore_defaults
from dlvr_plugin.options.run import run_options
from dlvr_plugin.options.sections import NOT_DECLARED, Option, Section, Variants
from dlvr_plugin.options.yaml_reader import Document, KeyPath, OptionsError, Problem, dotted, format_report, value_at
from dlvr_plugin.stored.states import upgrade_defaults
from dlvr_plugin.weights.training_state import advise_new_run

_NOT_DESCRIBED = Option()
_SAME_MOMENTS = ('Adam', 'AdamW')


class GivenOptions:
    """The options that the user set in the option file and on the command line, excluding derived values.

    ``is_script`` is true under BasicSR's scripts, where ``checked`` is empty if the options cannot be checked.

    Attributes:
        values: The validated options as plain strings, numbers, booleans, lists and dictionaries.
        defaults: The defaults in effect, which ``keep_defaults`` sets. See ``options.defaults`` for their names.
        kept: The values among them that differ from the current defaults, by key.
    """

    def __init__(self, document: Document, checked: Mapping[str, Any], *, is_script: bool = False) -> None:
        self._document, self._is_script = document, is_script
        self.values: dict[str, Any] = plain(checked)
        self.defaults: dict[str, Any] = {}
        self.kept: dict[KeyPath, Any] = {}

    def keep_defaults(self, opt: dict[str, Any], state: Mapping[str, Any] | None) -> None:
        """Record the defaults of a run. If it resumes, write those that have changed since its start into ``opt``.

        Nothing must have been built from ``opt`` yet.
        """
        saved = upgrade_defaults(state, is_script=self._is_script) if state else {}
        self.defaults = defaults_of(opt, saved)
        self.kept = restore_defaults(opt, saved)

    def refusal(self, section: KeyPath, message: str) -> OptionsError | None:
        """Build an OptionsError that includes the file name and line number of the invalid option.

        Args:
            section: Key path of the section that caused the error, or an empty tuple if unknown.
            message: Error message. If it starts with an option's key (absolute or relative to ``section``) or value,
                the location of that option is reported instead of the location of the section.

        Returns:
            The error, or None if no location can be determined.
        """
        key, message = self._find_key(section, ' '.join(message.split()))
        if not key:
            return None
        line = f'{self._document.place(key)}: {dotted(key)}: {message}'
        return OptionsError(format_report(self._document.name, [line]), [Problem(key, message)])

    def _find_key(self, section: KeyPath, message: str) -> tuple[KeyPath, str]:
        # A colon before a slash belongs to a Windows drive, not to a key.
        match = re.match(r'([\w.]+)(?::(?![\\/])|(?= must| is| has| names)) *(.*)', message)
        parts = tuple(match[1].split('.')) if match else ()
        # A message may use the name of a dataset in place of its section.
        for key in (parts, (*section, *parts), (*section, *parts[1:])):
            if match and key and value_at(self.values, key) is not None:
                return key, match[2]
        for key in (section, ('path',)):
            values = value_at(self.values, key)
            for name, value in values.items() if isinstance(values, dict) else ():
                if name != 'type' and isinstance(value, str) and re.match(_path_pattern(value), message):
                    return (*key, name), message
        return section, message

    def changes_since(self, state: Mapping[str, Any]) -> list[str] | None:
        """Return a log message for each option that has changed since a training state was saved.

        Returns None if the training state has no saved options. BasicSR's script then assumes that none has changed.
        """
        if _options_in(state) is None and not self._is_script:
            return None
        first = f'from iteration {state["iter"] + 1}'
        return [
            f'{each}, {first}{f" ({each.on_resume.note})" if each.on_resume.note else ""}.'
            for each in _find_changes(state, self.values)
        ]

    def check_resumable(self, state: Mapping[str, Any], file: Path) -> None:
        """Check that the current options are compatible with the training state being resumed.

        Raises:
            OptionsError: An option that must stay fixed has changed. The message shows the old and new values.
        """
        found = [each for each in _find_changes(state, self.values) if each.on_resume.rule == 'refused']
        if not found or is_allowed(self.values, 'changed_options'):
            return
        lines = [f'{self._document.place(each.key)}: {each}: {each.on_resume.note}.' for each in found]
        report = format_report(f'{self._document.name} ({file} cannot be resumed with these changes)', lines)
        advice = f'Revert these changes to resume, or {advise_new_run(file, state["iter"])} (the saved generator).'
        raise OptionsError(
            f'{report}\n{with_opt_out(advice, "changed_options")}',
            [Problem(each.key, each.on_resume.note) for each in found],
        )


@dataclass(frozen=True)
class Difference:
    """An option whose value has changed."""

    key: KeyPath
    before: Any  # None if the option was ``~`` or absent
    after: Any
    on_resume: OnResume

    def __str__(self) -> str:
        return f'{dotted(self.key)}: {as_yaml(self.before)} -> {as_yaml(self.after)}'


def find_differences(before: Mapping[str, Any], after: Mapping[str, Any]) -> list[Difference]:
    """Return the differences between two sets of training options, in file order.

    An absent option is treated as its declared default, or as ``~`` if it has no default.
    """
    return list(_differences(run_options(True), before, after, (), OnResume()))


def changed_keys(state: Mapping[str, Any], values: Mapping[str, Any]) -> list[str]:
    """Return the dotted keys of the options that affect training and are known to differ from a training state's."""
    return [dotted(each.key) for each in _find_changes(state, values)]


def _find_changes(state: Mapping[str, Any], values: Mapping[str, Any]) -> list[Difference]:
    """Return the differences from a state's options that affect training. An absent option has the run's default."""
    if not (before := _options_in(state)) or not values:
        return []
    after = plain(values)
    for options in (before, after):
        restore_defaults(options, upgrade_defaults(state))
    found = (each for each in find_differences(before, after) if each.on_resume.rule != 'free')
    return [replace(each, on_resume=OnResume()) if _keeps_moments(each) else each for each in found]


def _keeps_moments(change: Difference) -> bool:
    """Return True for a change of the optimizer after which each tensor can continue with its saved moments."""
    is_type = re.fullmatch(r'train\.optim_\w+\.type', dotted(change.key))
    absent = 'Adam' if change.key[1:2] == ('optim_t',) else None
    return bool(is_type) and all((each or absent) in _SAME_MOMENTS for each in (change.before, change.after))


def _differences(
    section: Section | Variants | None, before: Any, after: Any, key: KeyPath, on_resume: OnResume
) -> Iterator[Difference]:
    kinds = {type(each) for each in (before, after)}
    if key == ('train', 'freeze_g') and _as_names(before) == _as_names(after):
        return
    if section is None or dict not in kinds or not kinds <= {dict, type(None)}:
        if before != after or (isinstance(before, bool) != isinstance(after, bool)):
            yield Difference(key, before, after, on_resume)
        return
    before, after = before or {}, after or {}
    for name in dict.fromkeys([*after, *before]):
        option_before, option_after = section.find_in(before, name), section.find_in(after, name)
        option = option_after or option_before or _NOT_DESCRIBED
        old, new = _value(before, name, option_before), _value(after, name, option_after)
        rule = option.on_resume or on_resume
        if option.entries is not None and isinstance(old, list) and isinstance(new, list):
            for index, entries in enumerate(zip_longest(old, new)):
                yield from _differences(option.entries(), *entries, (*key, name, index), rule)
        else:
            yield from _differences(option.section, old, new, (*key, name), rule)


def _as_names(value: Any) -> set[str]:
    return {str(each) for each in (value if isinstance(value, list) else [value]) if each}


def _value(section: Mapping[str, Any], name: str, option: Option | None) -> Any:
    if name in section or option is None or option.default is NOT_DECLARED:
        return section.get(name)
    return plain(option.default)


def _options_in(state: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the options saved in a training state, or None if it has none, as with BasicSR's states."""
    options = state.get('options')
    return plain(options) if isinstance(options, dict) else None


def _path_pattern(value: str) -> str:
    """Return a regular expression for a message that starts with a value. Both path separators are accepted."""
    return r'[/\\]'.join(map(re.escape, re.split(r'[/\\]', value))) + r'[ ,/\\]'
