"""Finds the videos and image sequences in a folder tree, in the same way for every command."""

import logging
import os
import re
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from dlvr_plugin.core.choices import VIDEO_SUFFIXES
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import free_name, what_is_wrong_with
from dlvr_plugin.core.filesystem.regular_files import check_name
from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.data.clips.clip_folders import (
    DESCRIPTION,
    IMAGE_SUFFIXES,
    by_number,
    is_preview,
    list_frames,
    list_some,
    list_visible,
    log_once,
)

_SYSTEM_FOLDERS = ('$RECYCLE.BIN', '@eaDir', 'lost+found', 'System Volume Information')  # hidden by file managers
_PREPARATION_PAGES = {
    **dict.fromkeys(('REDS', 'REDS4', 'DVD'), 'docs/train.md'),
    'DF2K': 'docs/training_reference.md',
    'Vid4': 'docs/pretrained.md',
    'demo_video': 'docs/tutorial.md',
}
_MIN_SEQUENCE = 24  # this many consecutively numbered images count as frames even if there are also videos


class Contents(NamedTuple):
    """The videos, frame folders and skipped entries that were found in a folder."""

    videos: list[Path]
    frames: list[Path]  # folders of frames
    left_out: list[Path]  # everything else


class Folder(NamedTuple):
    """The file names in a folder. They are unsorted strings, because a dataset can have a million frames."""

    path: Path
    videos: list[str]
    images: list[str]
    others: list[str]

    def paths(self, *names: str) -> list[Path]:
        """Return the paths of some files, in natural sort order."""
        return [self.path / name for name in sorted(names, key=by_number)]

    def is_numbered(self, at_least: int = 2) -> bool:
        """Return True if there are enough images, and their numbers have a constant step."""
        found = [re.findall('[0-9]+', os.path.splitext(name)[0]) for name in sorted(self.images, key=by_number)]
        numbers = [int(each[-1]) for each in found] if all(found) else []
        steps = {after - before for before, after in pairwise(numbers)}
        return len(numbers) >= at_least and len(steps) == 1 and min(steps) > 0


def look_into(folder: Path) -> Contents:
    """Recursively search a folder for videos and image sequences.

    A folder of images is treated as an image sequence if it contains no videos, or if it contains at least 24
    consecutively numbered images.
    """
    return _sort_out(*_walk(folder))


def _sort_out(top: Folder, *below: Folder) -> Contents:
    is_mixed = any(each.videos for each in (top, *below))
    if top.images and (
        top.is_numbered(_MIN_SEQUENCE)
        if is_mixed
        else top.is_numbered() or not any(each.is_numbered() for each in below)
    ):
        subfolders = [each.path for each in below if each.path.parent == top.path]
        return Contents([], [top.path], [*top.paths(*top.videos), *top.paths(*top.others), *subfolders])
    found = Contents([], [], [])
    for each in (top, *below):
        found.videos.extend(each.paths(*each.videos))
        if each.images and each is not top and not each.videos and (not is_mixed or each.is_numbered()):
            found.frames.append(each.path)
        else:
            found.left_out.extend(each.paths(*each.images))
        found.left_out.extend(each.paths(*each.others))
    return found


def find_videos(root: Path, without: Collection[Path] = ()) -> dict[str, Path]:
    """Return the videos in a folder tree, or ``root`` if it is a video, keyed by clip name. Log all skipped files.

    The result is empty if ``root`` is a dataset of frames. That includes frame folders with videos in subfolders.
    The files and folders in ``without`` are ignored.

    Raises:
        DataError: The root is neither a folder nor a video, has both videos and frame folders at its top level, or
            contains two videos with the same name.
    """
    check_name(root)
    if not root.is_dir():
        if root.exists() and is_video(root):
            return {root.stem: root}
        raise DataError(describe_invalid_root(root, wanted='a folder or a video'))
    folders = list(walk_sources(root, without))
    everywhere = [path for each in folders for path in each.paths(*each.videos)]
    if not everywhere:
        return {}
    top, *below = folders
    found = _sort_out(top, *below)
    if top.videos and (beside := [path for path in found.frames if path.parent == root != path]):
        raise DataError(
            f'{root} contains both video files and frame folders ({beside[0].name}). Mixing the two formats is not '
            'supported. Move the videos and the frame folders into separate folders.'
        )
    if not found.videos or (not top.videos and (found.frames or any(map(_has_many_images, (top, *below))))):
        _log_unused_videos(root, everywhere)
        return {}
    if skipped := [*found.frames, *found.left_out]:
        log_once(f'Skipping other files in {root}: {list_below(root, skipped)}.', logging.INFO)
    if subfolders := {path.parent for path in found.videos} - {root}:
        level = logging.WARNING if top.videos else logging.INFO  # next to videos, they may be results or rejects
        log_once(f'Including the videos in subfolders of {root}: {list_below(root, subfolders)}.', level)
    return _name_videos(root, found.videos)


def _name_videos(root: Path, paths: Sequence[Path]) -> dict[str, Path]:
    """Key videos by clip name. The top-level videos come first in ``paths``, and subfolders never invalidate them."""
    videos: dict[str, Path] = {}
    for path in paths:
        check_name(path)
        if (other := videos.setdefault(name_below(root, path, path.stem), path)) != path:
            problem = (
                f'{root} contains two videos with the same name: {other.relative_to(root)} and '
                f'{path.relative_to(root)}. Rename one of them.'
            )
            if path.parent == root or paths[0].parent != root:
                raise DataError(problem)
            log_once(f'{problem} Skipping the second.')
    return dict(sorted(videos.items(), key=lambda item: by_number(str(item[1]))))


def has_videos(root: Path) -> bool:
    """Return True if ``root`` is a video or a folder of videos, and not a dataset of frames."""
    try:
        return bool(find_videos(root))
    except DataError:  # reported by the code that opens it
        return False


def describe_invalid_root(root: Path, *, wanted: str = 'a folder') -> str:
    """Return the error message for an unusable path, with advice for the datasets of the included option files."""
    message = f'{root} {what_is_wrong_with(root, wanted=wanted)}'
    for name, page in _PREPARATION_PAGES.items():
        if root.parts[:2] == ('datasets', name) and not root.exists():
            message += f' Paths are relative to the current folder, {Path.cwd()}. To prepare the data, see {page}.'
    return message


def reject_videos(root: Path) -> None:
    """Raise DataError with the command that converts them, if ``root`` is a video or a folder of videos."""
    if os.path.isdir(root) and len(list_frames(root)) > 1:  # photographs, and not just a cover image
        if videos := [path for each in walk_sources(root) for path in each.paths(*each.videos)]:
            _log_unused_videos(root, videos)
    elif has_videos(root):
        target = free_name(Path('datasets', f'{root.resolve().stem}.lmdb'), '')
        raise DataError(
            f'{root} {"contains videos" if root.is_dir() else "is a video"}, but frames are required. Convert it '
            f'first: {format_command("dlvr", "data", "prepare", root, target)}'
        )


def _log_unused_videos(root: Path, videos: Sequence[Path]) -> None:
    log_once(f'Using the images in {root}, and skipping its videos: {list_below(root, videos)}.')


def _has_many_images(folder: Folder) -> bool:
    return folder.is_numbered(_MIN_SEQUENCE) if folder.videos else len(folder.images) >= _MIN_SEQUENCE


def name_below(folder: Path, path: Path, name: str) -> str:
    """Prefix the name of a clip with its subfolders under ``folder``, to keep it unique.

    >>> name_below(Path('videos'), Path('videos/2023/b.mp4'), 'b')
    '2023_b'
    """
    return '_'.join([*path.relative_to(folder).parent.parts, name])


def walk_sources(root: Path, without: Collection[Path] = ()) -> Iterator[Folder]:
    """Yield a folder and its subfolders, except for the paths in ``without`` and the datasets prepared inside it."""
    ignored = set(without)
    for folder in _walk(root, lambda path: path in ignored or os.path.isfile(path / DESCRIPTION)):
        for names in (folder.videos, folder.images) if ignored else ():
            names[:] = [name for name in names if folder.path / name not in ignored]
        yield folder


def _walk(top: Path, is_ignored: Callable[[Path], bool] = lambda folder: False) -> Iterator[Folder]:
    """Yield a folder and its subfolders, parents first. Symlink loops are not followed."""
    waiting, seen = [top], set()
    while waiting:
        path = waiting.pop()
        if (real := path.resolve()) in seen:
            continue
        seen.add(real)
        found = Folder(path, [], [], [])
        below = []
        for entry in list_visible(path):
            name = entry.name.lower()
            if entry.name in _SYSTEM_FOLDERS:
                continue
            if (os.path.isdir(entry) if entry.is_symlink() else entry.is_dir()) and not name.endswith('.lmdb'):
                below.append(entry.name)
            elif name.endswith(IMAGE_SUFFIXES):
                found.images.append(entry.name)
            else:
                (found.videos if name.endswith(VIDEO_SUFFIXES) else found.others).append(entry.name)
        waiting += [each for each in reversed(found.paths(*below)) if not (is_preview(each) or is_ignored(each))]
        yield found


def is_image(path: Path) -> bool:
    """Return True if a path is a file with the extension of an image."""
    return path.is_file() and path.suffix.lower() in IMAGE_SUFFIXES


def is_video(path: Path) -> bool:
    """Return True if a file is a video. It is opened only if its extension is unknown."""
    suffix = path.suffix.lower()
    if suffix in VIDEO_SUFFIXES or suffix in IMAGE_SUFFIXES:
        return suffix in VIDEO_SUFFIXES
    from dlvr_plugin.data.video.probe import open_video  # datasets of frames work without PyAV

    try:
        with open_video(path):
            return True
    except DataError:
        return False


def list_below(root: Path, paths: Collection[Path]) -> str:
    """List up to 20 paths relative to ``root``, and count the rest."""
    names = sorted((path.name if path == root else path.relative_to(root).as_posix() for path in paths), key=by_number)
    return list_some(names, 20)
