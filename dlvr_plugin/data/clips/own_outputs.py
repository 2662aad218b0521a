"""Recognizes this program's outputs among source clips, so that they never become ground truth unnoticed."""

import os
import re
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import NamedTuple

from dlvr_plugin.core.choices import VIDEO_SUFFIXES
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.stamps import has_stamp
from dlvr_plugin.data.clips.clip_folders import log_once
from dlvr_plugin.data.clips.folder_contents import Folder, list_below, walk_sources
from dlvr_plugin.data.clips.png_metadata import read_software

_MARK = re.compile(r'dlvr ([0-9a-f]{12}) ([0-9a-f]{12})')  # MP4 allows 31 characters


class Mark(NamedTuple):
    """A provenance tag, consisting of hashes of the input and the options that produced an output.

    >>> str(Mark('0123456789ab', 'ba9876543210'))
    'dlvr 0123456789ab ba9876543210'
    """

    source: str  # hash of the input
    options: str  # hash of everything else that affects the output, including the network

    def __str__(self) -> str:
        return f'dlvr {self.source} {self.options}'


def read_mark(path: Path) -> Mark | None:
    """Read the provenance tag of a video, image or frame folder. Return None if it is not a restored output."""
    if path.is_dir():
        text = next((read_software(each) for each in sorted(path.glob('[!.]*.png'))), None)
    else:
        text = read_software(path) if path.suffix.lower() == '.png' else _encoder_of(path)
    match = _MARK.fullmatch(text or '')
    return Mark(*match.groups()) if match else None


def _encoder_of(path: Path) -> str | None:
    try:
        from dlvr_plugin.data.video.probe import open_video

        with open_video(path) as (_, stream):
            facts = {name.lower(): text for name, text in stream.metadata.items()}  # Matroska uses uppercase tags
    except (DataError, ImportError):  # not a video, corrupt, or in a dataset of frames that is used without PyAV
        return None
    return facts.get('encoder')


def find_restored(root: Path) -> tuple[list[Path], bool]:
    """Return the videos, images and frame folders that ``dlvr restore`` wrote, and whether ``root`` has other clips."""
    if not os.path.isdir(root):
        return [root] * _is_restored(root), False
    restored: list[Path] = []
    others: list[Path] = []
    for folder in walk_sources(root):
        found: list[Path] = []
        for names in _group_files(folder, is_top=folder.path == root):
            if _is_restored(first := folder.path / min(names)):
                for path in folder.paths(*names):
                    (found if path == first or _is_restored(path) else others).append(path)
            else:
                others.append(first)
        is_clip = folder.path != root and not folder.videos and 0 < len(found) == len(folder.images)
        restored += [folder.path] if is_clip else found
    if not all(map(_is_generated, others)) and (generated := list(filter(_is_generated, others))):
        log_once(  # these are not skipped, because the frames of a prepared dataset have the same stamp
            f'{root} contains images that dlvr wrote: {list_below(root, generated)}. If they are test results or '
            'figures, move them elsewhere.'
        )
    return restored, bool(others)


def _group_files(folder: Folder, *, is_top: bool) -> Iterator[list[str]]:
    """Group the frames whose names differ only in numbers, so that one header is read per clip and not per frame."""
    groups: dict[str, list[str]] = {}
    for name in folder.images:
        groups.setdefault(name if is_top else re.sub('[0-9]+', '0', name), []).append(name)
    yield from ([name] for name in folder.videos)
    yield from groups.values()


def _is_restored(path: Path) -> bool:
    may_have_mark = path.suffix.lower() in ('.png', *VIDEO_SUFFIXES)
    return may_have_mark and os.path.isfile(path) and read_mark(path) is not None


def _is_generated(path: Path) -> bool:
    try:
        return has_stamp(path)
    except OSError:  # reported when the frame is read
        return False


def not_named(root: Path, paths: Collection[Path], clips: Collection[str]) -> list[Path]:
    """Return the paths that none of the clip or scene names refers to. Datasets replace punctuation in these names."""

    def key(name: object) -> str:
        return re.sub(r'[\W_]+', '_', str(name)).strip('_')

    named = {key(name) for clip in clips for name in (clip, re.sub(r'_\d{3,}$', '', clip))}
    return [
        path for path in paths if key((path if path.is_dir() else path.with_suffix('')).relative_to(root)) not in named
    ]


def skip_restored(root: Path, clips: Collection[str] = (), excluded: Collection[str] = ()) -> list[Path]:
    """Return the outputs of ``dlvr restore`` that lie among their originals, and warn about all outputs in ``root``.

    Outputs that the user names in ``clips`` or ``excluded`` are not returned, so that their names remain valid.
    """
    restored, has_originals = find_restored(root)
    if has_originals:
        restored = not_named(root, restored, excluded)
    skipped = not_named(root, restored, clips) if has_originals else []
    log_restored(root, restored, skipped)
    return skipped


def log_restored(root: Path, restored: Collection[Path], skipped: Collection[Path] = ()) -> None:
    """Log the outputs of ``dlvr restore`` that are skipped, and warn about the outputs that are used as a source."""
    if skipped:
        log_once(f'Skipping outputs of dlvr restore in {root}: {list_below(root, skipped)}.')
    if used := set(restored).difference(skipped):
        log_once(
            f'{root}: using outputs of dlvr restore as source clips: {list_below(root, used)}. They contain the '
            "model's artifacts. If that is not intended, use only the originals."
        )
