"""Utilities for finding clips and frames in a directory tree."""

import functools
import logging
import os
import posixpath
import re
from collections.abc import Collection, Iterable, Sequence
from itertools import islice
from pathlib import Path

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import check_name
from dlvr_plugin.core.platforms import format_command

IMAGE_SUFFIXES = ('.png', '.jpg', '.jpeg', '.bmp', '.tif', '.tiff', '.webp', '.ppm')
DESCRIPTION = '.prepare.json'  # the file in which ``dlvr data prepare`` describes a dataset
PREVIEW_PAGE, PREVIEW_MARK = 'index.html', '<meta name="generator" content="dlvr restore">'

_DEEPEST = 3  # the number of folder levels that are searched for images, so that errors can point to them
_SHARP = 'sharp', 'gt'  # common name prefixes of ground-truth folders
_INSIDE_TOKEN = re.compile(r'\d\d|[^\W\d_]{2}')  # two digits or two letters, so that frame1 does not match frame10


class FlatFolderError(DataError):
    """Raised when a folder contains images directly instead of one subfolder per clip."""


def list_visible(folder: str | Path) -> list['os.DirEntry[str]']:
    """Return the non-hidden entries of a folder in arbitrary order. An unreadable folder is skipped with a warning.

    Names that start with a dot are excluded, such as macOS ``._NAME`` files and this package's temporary files.
    """
    try:
        with os.scandir(folder) as entries:
            return [entry for entry in entries if not entry.name.startswith('.')]
    except PermissionError as error:  # for example, lost+found at the root of a file system
        log_once(f'Skipping the unreadable folder {folder}: {error.strerror}.')
        return []


@functools.cache
def log_once(message: str, level: int = logging.WARNING) -> None:
    """Log a message only once, even if a folder is scanned repeatedly."""
    logging.getLogger('basicsr').log(level, message)


def list_some(names: Collection[object], most: int = 5) -> str:
    """Join the first ``most`` names for a message, and count the rest.

    >>> list_some('abcd', 2)
    'a, b and 2 more'
    """
    return ', '.join(map(str, islice(names, most))) + (f' and {len(names) - most} more' if len(names) > most else '')


def list_folders(folder: str | Path) -> list[str]:
    """Return the names of the subfolders of a folder, in arbitrary order."""
    return [entry.name for entry in list_visible(folder) if os.path.isdir(entry)]


def list_frames(folder: str | Path, without: Collection[Path] = ()) -> list[str]:
    """Return the names of the images in a folder, in natural sort order, except for the paths in ``without``."""
    names = [entry.name for entry in list_visible(folder) if entry.name.lower().endswith(IMAGE_SUFFIXES)]
    if without:
        names = [name for name in names if Path(folder, name) not in without]
    return sorted(names, key=lambda name: (*frame_order(name.rpartition('.')[0]), name))


def is_preview(folder: Path) -> bool:
    """Return True if a folder contains the HTML page of ``dlvr restore --preview``."""
    page = folder / PREVIEW_PAGE
    return os.path.isfile(page) and PREVIEW_MARK in page.read_text(encoding='utf-8', errors='replace')[:1000]


def by_number(name: str) -> list[tuple[int, str]]:
    """Return a key for natural sorting, so that ``frame10`` comes after ``frame9``.

    >>> sorted(['frame10', 'frame9', 'cover'], key=by_number)
    ['cover', 'frame9', 'frame10']
    """
    return [(int(part), '') if part.isdecimal() else (-1, part) for part in re.split(r'(\d+)', name)]


def frame_order(name: str) -> tuple[list[tuple[int, str]], str]:
    """Return the sort key of a frame name without its extension, so that folders and LMDBs have the same order.

    >>> sorted(['shot (1)', 'shot'], key=frame_order)
    ['shot', 'shot (1)']
    """
    return by_number(name), name


def common_suffix(known: Iterable[str], names: Sequence[str]) -> str:
    """Return the suffix that was appended to the ``known`` names to form ``names``, or '' if there is no such suffix.

    >>> common_suffix(['00000000', '00000001'], ['00000000x4', '00000001x4'])
    'x4'
    """
    known = set(known)
    for name in names:
        for end in range(len(name), 0, -1):
            if name[:end] in known and not _INSIDE_TOKEN.fullmatch(name[end - 1 : end + 1]):
                return name[end:] if all(other.endswith(name[end:]) for other in names) else ''
    return ''


def find_clip_folders(root: Path, subfolder: str = '', without: Collection[Path] = ()) -> dict[str, list[str]]:
    """Find the clips under ``root`` and return a mapping from each clip's relative path to its frame file names.

    A clip is a folder that contains images, either directly or in ``subfolder``. If no clips are found at the top
    level, the search continues in the subfolders to support nested layouts such as ``00001/0001``. Previews and the
    paths in ``without`` are ignored.

    Raises:
        DataError: The nested folders are ambiguous (for example, sharp and blurry versions of one clip), the root
            itself is a clip, or a name is not valid UTF-8.
    """
    folders = ['']
    for depth in range(_DEEPEST):
        folders = sorted(posixpath.join(above, name) for above in folders for name in list_folders(root / above))
        folders = [name for name in folders if root / name not in without and (depth or not is_preview(root / name))]
        if depth == 0 and folders and list_frames(root):  # a dataset prepared inside its source is not part of it
            folders = [name for name in folders if not os.path.isfile(root / name / DESCRIPTION)]
        clips = {}
        for folder in folders:
            place = root / folder / subfolder
            if names := list_frames(place, without) if os.path.isdir(place) else []:
                clips[folder] = names
                for name in names:
                    check_name(os.path.join(place, name))
        if clips:
            if not subfolder and not (root / DESCRIPTION).is_file():  # prepared clips are not versions of each other
                _check_nested_folders(root, list(clips))
            return clips
    if list_frames(root):
        raise FlatFolderError(
            f'{root} contains frames at the top level, but each clip must be in its own subfolder. Pass the parent '
            'folder instead.'
        )
    return {}


def find_images(root: Path, without: Collection[Path] = ()) -> dict[str, str]:
    """Return the file names of the images in a flat folder, keyed by their stems.

    Raises:
        DataError: Two images differ only in their extension, or a name is not UTF-8.
    """
    images: dict[str, str] = {}
    for name in list_frames(root, without):
        check_name(root / name)
        if (other := images.setdefault(Path(name).stem, name)) != name:
            raise DataError(f'{root} contains two images with the same name: {other} and {name}. Rename one of them.')
    return images


def _check_nested_folders(root: Path, folders: list[str]) -> None:
    """Raise DataError if a nested folder layout is ambiguous.

    Nested folders can be either separate clips or versions of one clip, such as ``sharp`` and ``blur``. A two-level
    layout is treated as separate clips if all folder names are numeric (as in Vimeo90K) or if the parent folders have
    no subfolder name in common.
    """
    if '/' not in folders[0]:
        return
    parts: dict[str, set[str]] = {}
    for folder in folders:
        above, _, part = folder.partition('/')
        parts.setdefault(above, set()).add(part)
    above, first_parts = next(iter(parts.items()))
    common = sorted(set.intersection(*parts.values()))
    is_numbered = all(folder.replace('/', '').isdecimal() for folder in folders)
    if folders[0].count('/') == 1 and (is_numbered or not common):
        return
    found = common or sorted(first_parts)
    hint = ''
    if common:
        common.sort(key=lambda part: 'raw' in part.lower().split('/'))  # sensor data, as in the BSD dataset
        wanted = next((part for part in common if part.lower().startswith(_SHARP)), common[0])
        command = format_command('dlvr', 'data', 'prepare', root, 'NEW_FOLDER', '--subfolder', wanted)
        hint = f' If they are versions of the same clip, select one: {command}'
        if other := next((part for part in common if not part.lower().startswith(_SHARP) and part != wanted), None):
            hint = f' For pairs, also prepare --subfolder {other}, and pass both results as --gt and --lq.{hint}'
    raise DataError(
        f'{root} contains no clips. The images are nested deeper, for example in {list_some(found)} under '
        f'{root / above}. If these folders are the clips, pass {root / above}.{hint}'
    )
