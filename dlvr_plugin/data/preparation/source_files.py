"""Selects the clips of a source, and detects whether they have changed since a dataset was prepared.

As in Git's index, each source clip has a cheap stamp of its file names, sizes and times, and a digest of its content.
Files are read only if the stamp differs, so a source that was copied or touched does not count as changed.
"""

import hashlib
import os
import re
from collections.abc import Collection, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.clip_lists import choose_clips
from dlvr_plugin.data.clips.clip_folders import list_some
from dlvr_plugin.data.clips.clip_reader import find_clips
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.data.clips.provenance import (
    PIXELS,
    REBUILD,
    SOURCE_FILES,
    Doubt,
    locate,
    read_description,
    skip_restored,
)
from dlvr_plugin.data.clips.store_writer import short_digest, stamp_files
from dlvr_plugin.data.preparation.items import VISIBLE, safe_name


@dataclass(frozen=True)
class SceneChoice:
    """A video, and the scenes to extract from it."""

    path: Path
    chosen: frozenset[int]  # indices of the scenes to use; empty selects all
    excluded: frozenset[int]  # indices of the scenes to skip

    def takes(self, scene: int) -> bool:
        """Return True if the scene is selected."""
        return (not self.chosen or scene in self.chosen) and scene not in self.excluded


def _choose_scenes(videos: Mapping[str, Path], selection: Mapping[str, Any], root: Path) -> dict[str, SceneChoice]:
    """Return the videos and scenes that ``clips`` and ``exclude_clips`` select, by the name of the video."""
    by_name = {safe_name(name): path for name, path in videos.items()} | dict(videos)
    are_split = selection.get('scene_threshold', 1) > 0 or selection.get('seconds_per_minute') is not None

    def find(name: str) -> tuple[Path, int | None]:
        if name in by_name:
            return by_name[name], None
        match = re.fullmatch(r'(.+)_(\d{3,})', name) if are_split else None
        if match and match[1] in by_name:
            return by_name[match[1]], int(match[2])
        first = next(iter(videos))
        hint = f' Scenes of {first} are named {first}_000, {first}_001 and so on.' if are_split else ''
        raise DataError(f'{root} has no video or scene named {name}. Available videos: {list_some(videos, 20)}.{hint}')

    chosen, excluded = ([find(name) for name in selection.get(key, ())] for key in ('clips', 'exclude_clips'))
    taken = {}
    for name, video in videos.items():
        scenes = {scene for each, scene in chosen if each == video}
        if (video, None) in excluded or (chosen and not scenes):
            continue
        numbers = frozenset() if None in scenes else frozenset(scene for scene in scenes if scene is not None)
        without = frozenset(scene for each, scene in excluded if each == video and scene is not None)
        taken[name] = SceneChoice(video, numbers, without)
    if not taken:
        raise DataError(f'No videos in {root} remain after filtering.')
    return taken


class SourceFiles:
    """The files or LMDB records of each selected clip or video of a source, and their current stamps.

    ``root``, ``without`` and the keywords in ``selection`` are the arguments of ``prepare_store``.

    Attributes:
        store: The frames of the source, or None for videos.
        videos: The selected videos and scenes by clip name.
        stamps: The stamp of each selected clip or video by name.

    Raises:
        DataError: The source is invalid, or a selected clip does not exist.
    """

    def __init__(self, root: Path, selection: Mapping[str, Any], without: Collection[Path] = ()) -> None:
        self._folder = root if root.is_dir() else root.parent
        found = find_clips(root, subfolder=selection.get('subfolder', ''), without=without)
        self.store = found if isinstance(found, ClipStore) else None
        self.videos = _choose_scenes(found, selection, root) if isinstance(found, dict) else {}
        self._files: dict[str, tuple[str, ...]]
        if self.store:
            self._files = {
                name: self.store.clips[name].frames for name in choose_clips(self.store.clips, selection, root)
            }
        else:
            self._files = {
                name: (each.path.relative_to(self._folder).as_posix(),) for name, each in self.videos.items()
            }
        self._lmdb = self.store if self.store and self.store.is_lmdb else None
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
            yield [pixels[name]] if name in pixels else [hashlib.sha256(each).hexdigest() for each in records]

    def record(self) -> dict[str, str]:
        """Return the ``SOURCE_FILES`` entry of a dataset that was built after this object was created."""
        digests = self.digests(list(self._files))
        # A clip that changed during the build gets no digest, because the dataset may contain either version.
        return {
            name: f'{stamp} {VISIBLE} {digests[name] * (stamp == self._stamp(name))}'
            for name, stamp in self.stamps.items()
        }

    def hides_pixels(self, name: str) -> bool:
        """Return True if a clip is cropped by its container, or is transparent."""
        if self.store:
            return self.store.starts_transparent(self.store.clips[name])
        from dlvr_plugin.data.video.source import VideoSource

        return VideoSource(self.videos[name].path, allow_hdr=True).hides_pixels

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
    if not description[SOURCE_FILES]:
        return Doubt('unverified', f'cannot be verified against {source}, because it records no checksums.')
    if not source.exists():
        return Doubt('unverified', f'cannot be verified, because its source {source} no longer exists.')
    try:
        without = skip_restored(source, description[SOURCE_FILES], description.get('exclude_clips', ()))
        files = SourceFiles(source, description, without)
        changes = files.find_changes(recorded := description[SOURCE_FILES])
        if not changes and (shown := [n for n in recorded if VISIBLE not in recorded[n] and files.hides_pixels(n)]):
            what = f'is out of date: it shows cropped or transparent pixels of {list_some(shown, 3)}. {REBUILD}'
            return Doubt('stale', what)
    except DataError as error:
        return Doubt('stale', f'is out of date, because its source has changed: {error} {REBUILD}')
    if not changes:
        return None
    listed = '; '.join(f'{kind}: {list_some(names, 3)}' for kind, names in changes.items())
    what = f'is out of date: its source {source} has changed ({listed}). {REBUILD}'
    return Doubt('stale', what, changes.get('changed', ()))
