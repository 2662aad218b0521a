"""Utilities for applying option overrides from a sweep file while tracking the file and line of each value."""

import copy
import re
from collections.abc import Mapping
from typing import Any

from dlvr_plugin.core.names import nearest
from dlvr_plugin.options.problems import KeyPath, OptionsError, dotted, value_at
from dlvr_plugin.options.yaml_reader import Document

_RUN_BEFORE = re.compile(r'\{([^{}:]+)\}')  # does not match frame name templates such as ``{}`` and ``{:08d}``


class ChangedOptions:
    """A copy of the base options with sweep overrides applied.

    Args:
        base: The parsed base option file. It is copied, not modified.
        name: Display name to use in error messages.
        folders: Mapping from prerequisite run names to experiment folders, used to expand ``{NAME}`` placeholders.
        seed: Value of the ``{seed}`` placeholder. A prerequisite run named "seed" takes precedence.

    Attributes:
        document: The merged options, including the file and line where each key was last set.
        awaited: A ``(key, run_name)`` pair for each option that refers to the output of a prerequisite run.
    """

    def __init__(self, base: Document, name: str, folders: Mapping[str, str], seed: int | None = None) -> None:
        self.document = Document(name, copy.deepcopy(base.value), dict(base.places))
        self.awaited: list[tuple[KeyPath, str]] = []
        self._folders, self._seed = folders, seed

    @property
    def needs(self) -> list[str]:
        """Names of the earlier runs, such as pretraining, whose outputs these options depend on."""
        return list(dict.fromkeys(name for _, name in self.awaited))

    def find(self, key: KeyPath) -> Any:
        """Return the value at a key path, or None if it is missing."""
        return value_at(self.document.value, key)

    def set(self, key: KeyPath, value: Any, place: str) -> None:
        """Set a single option. See ``Document.set``."""
        self.document.set(key, value, place)
        self.awaited = [each for each in self.awaited if each[0][: len(key)] != key]

    def remove(self, key: KeyPath) -> None:
        """Remove an option if it is present."""
        section = self.find(key[:-1])
        if isinstance(section, dict):
            section.pop(key[-1], None)

    def apply(self, changes: Mapping[Any, Any] | None, source: Document, where: KeyPath, into: KeyPath = ()) -> None:
        """Recursively merge overrides into the options.

        If an override changes the ``type`` of a nested mapping, the whole mapping is replaced instead of merged.

        Args:
            changes: Overrides with nested or dotted keys.
            source: The parsed sweep file, used for error reporting.
            where: Key path of ``changes`` in the sweep file.
            into: Key path of the options to merge into. Defaults to the top level.
        """
        for name, value in (changes or {}).items():
            at, key = (*where, name), (*into, *str(name).split('.'))
            if not all(key):
                raise OptionsError(f'{source.place(at)}: {dotted(at)}: {name!r} is not a valid option key.')
            old = self.find(key)
            if (
                isinstance(value, dict)
                and isinstance(old, dict)
                and value.get('type', old.get('type')) == old.get('type')
            ):
                self.apply(value, source, at, key)
            else:
                self.assign(key, value, source, at)

    def assign(self, key: KeyPath, value: Any, source: Document, at: KeyPath) -> None:
        """Set an option to a value from the sweep file, expanding ``{NAME}`` and ``{seed}`` placeholders."""
        awaited: list[tuple[KeyPath, str]] = []
        self.set(key, self._fill(value, source, at, key, awaited), source.place(at))
        self.awaited += awaited

    def _fill(self, value: Any, source: Document, at: KeyPath, key: KeyPath, awaited: list[tuple[KeyPath, str]]) -> Any:
        """Return a copy of a value with its ``{NAME}`` and ``{seed}`` placeholders expanded."""
        if isinstance(value, dict):
            return {name: self._fill(each, source, (*at, name), (*key, name), awaited) for name, each in value.items()}
        if isinstance(value, list):
            entries = enumerate(value)
            return [self._fill(each, source, (*at, index), (*key, index), awaited) for index, each in entries]
        if not isinstance(value, str):
            return value

        def folder_of(match: re.Match[str]) -> str:
            name = match[1]
            if name not in self._folders:
                if name == 'seed' and self._seed is not None:
                    return str(self._seed)
                known = f' Available runs: {", ".join(self._folders) or "none"}.'
                hint = nearest(name, self._folders) or known
                raise OptionsError(
                    f"{source.place(at)}: {dotted(at)}: {match[0]} does not refer to an earlier run in the 'before' "
                    f'section.{hint}'
                )
            awaited.append((key, name))
            return self._folders[name]

        return _RUN_BEFORE.sub(folder_of, value)
