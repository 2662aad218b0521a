"""Detects whether the source of a prepared dataset has changed.

As in Git's index, each source clip has a cheap stamp of its file names, sizes and times, and a digest of its content.
Files are read only if the stamp differs, so a source that was copied or touched does not count as changed.
"""

import hashlib
import os
from collections.abc import Collection, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.data.clips.dataset_origin import PIXELS, REBUILD, SOURCE_FILES, Doubt, locate, read_description
from dlvr_plugin.data.clips.folder_contents import find_videos
from dlvr_plugin.data.clips.lmdb_records import RawRecord
from dlvr_plugin.data.clips.own_outputs import skip_restored
from dlvr_plugin.data.clips.store_writer import short_digest, stamp_files
from dlvr_plugin.data.preparation.frame_sources import choose_clips, choose_scenes

_MOST_LISTED = 3


class SourceFiles:
    """The files or LMDB records of each selected clip or video of a source, and their current stamps.

    ``root``, ``without`` and the keywords in ``selection`` are the arguments of ``find_source``.

    Raises:
        DataError: The source is invalid, or a selected clip does not exist.
    """

    def __init__(self, root: Path, selection: Mapping[str, Any], without: Collection[Path] = ()) -> None:
        chosen = selection.get('clips', ()), selection.get('exclude_clips', ()), root
        self._lmdb: ClipStore | None = None
        self._files: dict[str, tuple[str, ...]]
        self._folder = root if root.is_dir() else root.parent
        if videos := find_videos(root, without):
            taken = choose_scenes(videos, *chosen, are_split=True)
            self._files = {
                name: (path.relative_to(self._folder).as_posix(),) for name, path in videos.items() if path in taken
            }
        else:
            store = ClipStore(root, subfolder=selection.get('subfolder', ''), without=without)
            self._files = {name: store.clips[name].frames for name in choose_clips(list(store.clips), *chosen)}
            self._lmdb = store if store.is_lmdb else None
        self.stamps = {name: self._stamp(name) for name in self._files}

    def _stamp(self, name: str) -> str:
        files = self._files[name]
        paths = (os.path.join(self._folder, file) for file in (('data.mdb',) if self._lmdb else files))
        return stamp_files(files, paths)

    def digests(self, names: list[str]) -> dict[str, str]:
        """Return a digest of the names and contents of each clip's files."""
        pool = ThreadPoolExecutor()
        try:
            contents = self._hash_records(names) if self._lmdb else pool.map(self._hash_files, names)
            found = progress_bar(contents, total=len(names), desc='Checksums', unit='clip', leave=False, delay=2)
            return {name: short_digest([*self._files[name], *each]) for name, each in zip(names, found, strict=True)}
        finally:
            pool.shutdown(cancel_futures=True)

    def _hash_files(self, name: str) -> list[str]:
        return [hash_file(self._folder / file) for file in self._files[name]]

    def _hash_records(self, names: list[str]) -> Iterable[list[str]]:
        assert self._lmdb is not None
        pixels = read_description(self._folder).get(PIXELS, {})
        for name in names:
            clip = self._lmdb.clips[name]
            records = (self._lmdb.read_bytes(clip, index) for index in range(len(clip.frames)))
            contents = (each.content if isinstance(each, RawRecord) else each for each in records)
            yield [pixels[name]] if name in pixels else [hashlib.sha256(each).hexdigest() for each in contents]

    def record(self) -> dict[str, str]:
        """Return the ``SOURCE_FILES`` entry of a dataset that was built after this object was created."""
        digests = self.digests(list(self._files))
        # A clip that changed during the build gets no digest, because the dataset may contain either version.
        return {name: f'{stamp} {digests[name] * (stamp == self._stamp(name))}' for name, stamp in self.stamps.items()}

    def find_changes(self, recorded: Mapping[str, str]) -> dict[str, list[str]]:
        """Return the clips that were added or removed since ``record``, or else the clips that were changed."""
        touched = [name for name, stamp in self.stamps.items() if not recorded.get(name, '').startswith(f'{stamp} ')]
        changes = {
            'added': [name for name in touched if name not in recorded],
            'removed': [name for name in recorded if name not in self.stamps],
        }
        if not any(changes.values()):
            digests = self.digests(touched)
            changes['changed'] = [name for name in touched if not recorded[name].endswith(f' {digests[name]}')]
        return {kind: names for kind, names in changes.items() if names}


def compare_source(root: Path, source: Path | None = None) -> Doubt | None:
    """Compare a dataset with its source. Return None if it is up to date or ``dlvr data prepare`` did not write it.

    ``source`` replaces the recorded path, for a source that has been moved or copied.
    """
    description = read_description(root)
    if 'source' not in description:
        return None
    source = source or locate(root, description['source'])
    if SOURCE_FILES not in description:
        return Doubt('unverified', f'cannot be verified against {source}, because an earlier release prepared it.')
    if not source.exists():
        return Doubt('unverified', f'cannot be verified, because its source {source} no longer exists.')
    try:
        without = skip_restored(source, description[SOURCE_FILES], description.get('exclude_clips', ()))
        changes = SourceFiles(source, description, without).find_changes(description[SOURCE_FILES])
    except DataError as error:
        return Doubt('stale', f'is out of date, because its source has changed: {error} {REBUILD}')
    if not changes:
        return None
    listed = '; '.join(
        f'{kind}: {", ".join(names[:_MOST_LISTED])}{", ..." * (len(names) > _MOST_LISTED)}'
        for kind, names in changes.items()
    )
    what = f'is out of date: its source {source} has changed ({listed}). {REBUILD}'
    return Doubt('stale', what, changes.get('changed', ()))
