"""Fingerprints of the weights, test sets and frames that the scores of a sweep come from."""

import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import hash_file, read_list
from dlvr_plugin.data.clips.own_outputs import find_restored, not_named
from dlvr_plugin.data.clips.store_writer import stamp_files
from dlvr_plugin.data.preparation.source_files import SourceFiles
from dlvr_plugin.tools.scoring.journal import digest_of

_Found = tuple[str, Callable[[], str]]  # a stamp of names, sizes and times, and a function that hashes the content


class Fingerprints:
    """Compares files and datasets with their records. Each path is examined once, so use a new object per check.

    The content is read only if sizes or times differ, and a copy counts as unchanged. The ``dataset`` arguments are the
    options of the test set, which may select a few clips of a large dataset.
    """

    def __init__(self) -> None:
        self._found: dict[tuple[Path, str], _Found | None] = {}

    def record(self, path: Path, dataset: Mapping[str, Any]) -> dict[str, str]:
        """Return the JSON-serializable fingerprint of a path, which is empty if there are no files."""
        found = self._find(path, dataset)
        return {'path': str(path.resolve()), 'stamp': found[0], 'digest': found[1]()} if found else {}

    def has_changed(self, path: Path, dataset: Mapping[str, Any], record: Mapping[str, str]) -> bool:
        """Return True if a path has other content than its record. Deleting it does not make a score wrong."""
        if not path.is_absolute() and not os.path.exists(path):  # the command runs in another working directory
            path = Path(record.get('path', path))
        found = self._find(path, dataset)
        return found is not None and found[0] != record.get('stamp') and found[1]() != record.get('digest')

    def _find(self, path: Path, dataset: Mapping[str, Any]) -> _Found | None:
        key = path, digest_of(dataset)
        if key not in self._found:
            self._found[key] = _of_clips(path, dataset) or _of_files(path)
        return self._found[key]


def _of_clips(root: Path, dataset: Mapping[str, Any]) -> _Found | None:
    if not os.path.isdir(root):
        return None
    try:
        restored, has_originals = find_restored(root)
        named = [str(name) for name in dataset.get('clips') or ()]
        files = SourceFiles(root, {}, not_named(root, restored, named) if has_originals else ())
    except DataError:  # the layout of a custom dataset
        return None
    stamps = {name: files.stamps[name] for name in selected_clips(list(files.stamps), dataset)}
    return digest_of(stamps), cache(lambda: digest_of(files.digests(list(stamps))))


def selected_clips(names: list[str], dataset: Mapping[str, Any]) -> list[str]:
    """Return the clips that the options of a test set select, or all clips if the options use other names."""
    chosen, excluded = ({str(name) for name in dataset.get(key) or ()} for key in ('clips', 'exclude_clips'))
    if not chosen and dataset.get('meta_info_file'):
        with suppress(DataError):  # reported by the dataset
            chosen = {line.split()[0] for line in read_list(dataset['meta_info_file']).values()}
    if not chosen or not chosen <= set(names):
        chosen = set(names)
    return [name for name in names if name in chosen and name not in excluded]


def _of_files(path: Path) -> _Found | None:
    paths = sorted(path.rglob('[!.]*')) if os.path.isdir(path) else [path]
    files = [each for each in paths if os.path.isfile(each) and each.name != 'lock.mdb']
    names = [each.relative_to(path).as_posix() for each in files]
    return (stamp_files(names, files), cache(lambda: digest_of([*names, *map(hash_file, files)]))) if files else None
