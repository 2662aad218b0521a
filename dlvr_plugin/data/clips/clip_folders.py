"""Finds the videos, clips and frames in a folder tree, in the same way for every command."""

import functools
import logging
import os
import posixpath
import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import islice, pairwise
from pathlib import Path
from typing import NamedTuple

from dlvr_plugin.core.choices import VIDEO_SUFFIXES
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import free_name, what_is_wrong_with
from dlvr_plugin.core.filesystem.regular_files import check_name
from dlvr_plugin.core.platforms import format_command

IMAGE_SUFFIXES = ('.png', '.jpg', '.jpeg', '.bmp', '.tif', '.tiff', '.webp', '.ppm')
DESCRIPTION = '.prepare.json'  # the file in which ``dlvr data prepare`` describes a dataset
PREVIEW_PAGE, PREVIEW_MARK = 'index.html', '<meta name="generator" content="dlvr restore">'
_DEEPEST = 3  # the number of folder levels that are searched for images, so that errors can point to them
_SHARP = 'sharp', 'gt'  # common name prefixes of ground-truth folders
_INSIDE_TOKEN = re.compile(r'\d\d|[^\W\d_]{2}')  # two digits or two letters, so that frame1 does not match frame10
_SYSTEM_FOLDERS = ('$RECYCLE.BIN', '@eaDir', 'lost+found', 'System Volume Information')  # hidden by file managers
_PREPARATION_PAGES = {
    **dict.fromkeys(('REDS', 'REDS4'), 'docs/train.md'),
    'DVD': 'docs/paper_experiments.md',
    'DF2K': 'docs/training_reference.md',
    'Vid4': 'docs/models.md',
    'demo_video': 'docs/tutorial.md',
}
_MIN_SEQUENCE = 24  # this many consecutively numbered images count as frames even if there are also videos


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


def find_missing(names: Sequence[str]) -> str:
    """List the gaps in sorted frame names, which can have any prefix and suffix, and any step. Return '' for none.

    The frame number is the number that most often is the only difference between two consecutive names. A gap is at
    least twice the smallest step, so that rounded timestamps are not gaps.

    >>> find_missing(['f01_x4', 'f02_x4', 'f05_x4', 'f07_x4'])
    'f03_x4 to f04_x4, f06_x4'
    >>> find_missing(['t0', 't33', 't67', 't100']), find_missing(['f10', 'f20', 'f30'])
    ('', '')
    """
    steps: dict[int, list[tuple[list[str], int, int]]] = defaultdict(list)
    for before, after in pairwise(re.split('([0-9]+)', name) for name in names):
        changed = [place for place, (one, other) in enumerate(zip(before, after, strict=False)) if one != other]
        if len(before) == len(after) and len(changed) == 1 and (place := changed[0]) % 2:
            steps[place].append((before, int(before[place]), int(after[place])))
    if not steps:
        return ''
    place = max(steps, key=lambda place: (len(steps[place]), place))
    step = max(1, min(last - first for _, first, last in steps[place]))
    gaps = []
    for parts, first, last in steps[place]:
        if numbers := range(first + step, last - step + 1, step):
            prefix, width, suffix = ''.join(parts[:place]), len(parts[place]), ''.join(parts[place + 1 :])
            gaps.append(' to '.join(f'{prefix}{end:0{width}d}{suffix}' for end in sorted({numbers[0], numbers[-1]})))
    return list_some(gaps, 10)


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
