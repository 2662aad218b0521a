"""Folders as people have them: what they show, and which folders below them hold the frames of clips."""

import functools
import logging
import os
import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.regular_files import check_name
from dlvr_plugin.video.reader import VIDEO_SUFFIXES

IMAGE_SUFFIXES = ('.png', '.jpg', '.jpeg', '.bmp', '.tif', '.tiff', '.webp', '.ppm')

_DEEPEST = 3  # levels below a root where images are looked for, to say where they are
_SHARP = 'sharp', 'gt'  # what sharp versions of clips are called
_SHOWN = 3  # names in an error
_GOES_ON = re.compile(r'\d\d|[^\W\d_]{2}')  # two digits, or two letters: frame 1 is not the beginning of frame 10


class FlatFolderError(DataError):
    """A folder contains images directly, instead of one folder per clip."""


def list_visible(folder: str | Path) -> list['os.DirEntry[str]']:
    """Return what a folder shows, in any order; nothing of one that may not be listed, with a warning.

    Names that begin with a dot are left out: macOS writes ``._NAME`` beside files, and unfinished work is hidden.
    """
    try:
        with os.scandir(folder) as entries:
            return [entry for entry in entries if not entry.name.startswith('.')]
    except PermissionError as error:  # such as lost+found, where a disk begins
        _warn(f'{folder} is left out, because it cannot be listed: {error.strerror}.')
        return []


@functools.cache
def _warn(message: str) -> None:
    """Warn once, however often a folder is looked at."""
    logging.getLogger('basicsr').warning(message)


def list_folders(folder: str | Path) -> list[str]:
    """Return the names of the folders in a folder, in any order."""
    return [entry.name for entry in list_visible(folder) if os.path.isdir(entry)]


def list_frames(folder: str | Path) -> list[str]:
    """Return the names of the images in a folder, in the order of time."""
    names = [entry.name for entry in list_visible(folder) if entry.name.lower().endswith(IMAGE_SUFFIXES)]
    return sorted(names, key=by_number)


def list_videos(folder: Path) -> list[Path]:
    """Return the video files in a folder, by name; a name that is not UTF-8 is a DataError."""
    names = [entry.name for entry in list_visible(folder) if entry.name.lower().endswith(VIDEO_SUFFIXES)]
    videos = [folder / name for name in sorted(names) if not (folder / name).is_dir()]
    for video in videos:
        check_name(video)
    return videos


def check_one_kind(folder: Path) -> None:
    """Demand of a folder with video files that no folders of frames lie beside them; else it is a DataError."""
    beside = sorted(name for name in list_folders(folder) if list_frames(folder / name))
    if beside:
        raise DataError(
            f'{folder} holds video files and folders of frames ({beside[0]}). Which are the clips? Move the others to '
            'another folder.'
        )


def by_number(name: str) -> list[tuple[int, str]]:
    """Return a key that sorts numbers in names by value, so that frame 10 follows frame 9.

    >>> sorted(['frame10', 'frame9', 'cover'], key=by_number)
    ['cover', 'frame9', 'frame10']
    """
    return [(int(part), '') if part.isdecimal() else (-1, part) for part in re.split(r'(\d+)', name)]


def common_suffix(known: Iterable[str], names: Sequence[str]) -> str:
    """Return what follows known names in all names, empty for nothing or where it is not the same.

    >>> common_suffix(['00000000', '00000001'], ['00000000x4', '00000001x4'])
    'x4'
    """
    known = set(known)
    for name in names:
        for end in range(len(name), 0, -1):
            if name[:end] in known and not _GOES_ON.fullmatch(name[end - 1 : end + 1]):
                return name[end:] if all(other.endswith(name[end:]) for other in names) else ''
    return ''


def find_clip_folders(root: Path, subfolder: str = '') -> dict[str, list[str]]:
    """Return the names of the frames of all clips, by the clip's folder below a root.

    Clips are the folders with images, or with images in a ``subfolder``; where the root has none, those one further
    down, such as ``00001/0001``.

    Raises:
        DataError: The folders further down may be something else than clips, such as sharp and blurry versions of one.
            Or the root is a clip itself. Or a name is not UTF-8.
    """
    folders = ['']
    for _ in range(_DEEPEST):
        folders = sorted(os.path.join(above, name) for above in folders for name in list_folders(root / above))
        clips = {}
        for folder in folders:
            place = root / folder / subfolder
            if names := list_frames(place) if os.path.isdir(place) else []:
                clips[folder] = names
                for name in names:
                    check_name(os.path.join(place, name))
        if clips:
            if not subfolder:
                _check_further_down(root, list(clips))
            return clips
    if list_frames(root):
        raise FlatFolderError(f'{root} holds frames; expected a folder for each clip. Give the folder above.')
    return {}


def find_images(root: Path) -> dict[str, str]:
    """Return the file names of the images in a flat folder, by their names without the extension.

    Raises:
        DataError: Two images differ only in their extension, or a name is not UTF-8.
    """
    images: dict[str, str] = {}
    for name in list_frames(root):
        check_name(root / name)
        if (other := images.setdefault(Path(name).stem, name)) != name:
            raise DataError(f'{root} contains two images with one name: {other} and {name}. Rename one of them.')
    return images


def _check_further_down(root: Path, folders: list[str]) -> None:
    """Refuse folders further down of which it is not clear that they are clips, and together those of one set.

    It is where each folder has others of its own, or all are numbered, as in Vimeo90K.
    """
    if '/' not in folders[0]:
        return
    parts: dict[str, set[str]] = {}
    for folder in folders:
        above, _, part = folder.partition('/')
        parts.setdefault(above, set()).add(part)
    above, of_first = next(iter(parts.items()))
    common = sorted(set.intersection(*parts.values()))
    is_numbered = all(folder.replace('/', '').isdecimal() for folder in folders)
    if folders[0].count('/') == 1 and (is_numbered or not common):
        return
    found = common or sorted(of_first)
    hint = ''
    if common:
        wanted = next((part for part in common if part.lower().startswith(_SHARP)), common[0])
        command = f'dlvr data prepare {root} NEW_FOLDER --subfolder {wanted}'
        hint = f' If they are versions of one clip, take one of them: {command}'
    raise DataError(
        f'{root} holds no clips: images lie further down, such as in {", ".join(found[:_SHOWN])} of {root / above}. If '
        f'these are clips, give {root / above}.{hint}'
    )
