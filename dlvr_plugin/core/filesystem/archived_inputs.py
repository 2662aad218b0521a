"""Finds the inputs of a new run that are inside the folder of an earlier run of its name, which it archives."""

import os
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import InvalidValueError


@dataclass(frozen=True)
class Input:
    """The option ``section[name]``, whose dotted key is ``key``, and whose path is ``folder / inside``."""

    section: Any
    name: str | int
    key: str
    folder: Path
    inside: Path


def find_inputs(opt: Mapping[str, Any], folder: Path) -> list[Input]:
    """Return the paths in the sections of the options that lead into a folder.

    They need not exist, so that all processes get the same result while the first one moves the folder.
    """
    sections = ((key, each) for key, each in opt.items() if isinstance(each, (dict, list)))
    return [found for key, each in sections for found in _inputs_in(each, str(key), folder)]


def _inputs_in(section: Any, key: str, folder: Path) -> Iterator[Input]:
    for name, value in section.items() if isinstance(section, dict) else enumerate(section):
        is_output = key == 'path' and 'pretrain' not in str(name)
        if isinstance(value, (dict, list)):
            yield from _inputs_in(value, f'{key}.{name}', folder)
        elif isinstance(value, str) and len(Path(value).parts) > 1 and '\0' not in value and not is_output:
            for resolve in (os.path.abspath, os.path.realpath):  # a link may lead into the folder, or out of it
                if (path := Path(resolve(os.path.expanduser(value)))).is_relative_to(resolve(folder)):
                    yield Input(section, name, f'{key}.{name}', folder, path.relative_to(resolve(folder)))
                    break


def reject_inputs(inputs: Iterable[Input], *, can_follow: bool = True) -> None:
    """Raise InvalidValueError for data, which is read until the run ends, and without ``can_follow`` for any file."""
    for each in inputs:
        path = each.folder / each.inside
        if (each.key.startswith('datasets.') and os.path.exists(path)) or (not can_follow and os.path.isfile(path)):
            raise InvalidValueError(
                f'{each.key}: {each.section[each.name]} is inside {each.folder}, which a new run of the same name '
                'renames. Give this run a different name.'
            )
