"""What of a folder is restored: its videos, those of its subfolders, or pictures that are the frames of one."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from dlvr_plugin.clips.clip_folders import IMAGE_SUFFIXES, by_number, list_visible
from dlvr_plugin.restoration.preview import is_preview
from dlvr_plugin.video.reader import VIDEO_SUFFIXES

_OF_SYSTEMS = ('$RECYCLE.BIN', '@eaDir', 'lost+found', 'System Volume Information')  # what their programs hide
_BESIDE_VIDEOS = 24  # so many pictures in a row are frames, even where videos lie beside them
_MOST_NAMED = 3


class Contents(NamedTuple):
    """What was found."""

    videos: list[Path]
    frames: list[Path]  # folders of frames
    left_out: list[Path]  # what is neither


class _Folder(NamedTuple):
    path: Path
    videos: list[Path]
    pictures: list[Path]
    others: list[Path]


def look_into(folder: Path) -> Contents:
    """Return what of a folder is to be restored.

    Pictures are frames where no video lies beside them, or where they are numbered without a gap for a second or more.
    """
    top, *below = _walk(folder)
    has_videos = any(each.videos for each in (top, *below))
    if top.pictures and (
        _are_numbered(top.pictures, _BESIDE_VIDEOS)
        if has_videos
        else _are_numbered(top.pictures) or not any(_are_numbered(each.pictures) for each in below)
    ):
        subfolders = [each.path for each in below if each.path.parent == folder]
        return Contents([], [folder], [*top.videos, *top.others, *subfolders])
    found = Contents([], [], [])
    for each in (top, *below):
        found.videos.extend(each.videos)
        is_clip = each is not top and not each.videos and (not has_videos or _are_numbered(each.pictures))
        if each.pictures and is_clip:
            found.frames.append(each.path)
        else:
            found.left_out.extend(each.pictures)
        found.left_out.extend(each.others)
    return found


def _walk(top: Path) -> Iterator[_Folder]:
    """Return a folder and all below it, each in front of its own; a link that leads back is not followed."""
    waiting, seen = [top], set()
    while waiting:
        path = waiting.pop(0)
        if (real := path.resolve()) in seen:
            continue
        seen.add(real)
        found = _Folder(path, [], [], [])
        below = []
        names = sorted((entry.name for entry in list_visible(path)), key=by_number)
        for each in (path / name for name in names if name not in _OF_SYSTEMS):
            if each.is_dir() and each.suffix != '.lmdb':
                below.append(each)
            elif each.suffix.lower() in VIDEO_SUFFIXES:
                found.videos.append(each)
            else:
                (found.pictures if each.suffix.lower() in IMAGE_SUFFIXES else found.others).append(each)
        waiting[:0] = [each for each in below if not is_preview(each)]
        yield found


def _are_numbered(pictures: Sequence[Path], at_least: int = 2) -> bool:
    numbers = _numbers([each.stem for each in pictures])
    steps = {after - before for before, after in pairwise(numbers)}
    return len(numbers) >= at_least and len(steps) == 1 and min(steps) > 0


def _numbers(names: Sequence[str]) -> list[int]:
    """Return the last number of each name; none at all where a name has none."""
    found = [re.findall(r'[0-9]+', name) for name in names]
    return [int(each[-1]) for each in found] if all(found) else []


def missing_numbers(names: Sequence[str]) -> str:
    """Return which numbers are missing in the names of frames, in words; nothing where they do not count.

    >>> missing_numbers(['f1', 'f2', 'f3', 'f6', 'f7', 'f9'])
    '4 to 5, 8'
    >>> missing_numbers(['f10', 'f20', 'f30'])
    ''
    """
    steps = list(pairwise(_numbers(names)))
    if not steps:
        return ''
    (usual, count), *_ = Counter(after - before for before, after in steps).most_common(1)
    gaps = [(before + usual, after - usual) for before, after in steps if after - before > usual]
    if usual < 1 or 2 * count < len(steps):
        return ''
    named = [str(first) if first == last else f'{first} to {last}' for first, last in gaps]
    return ', '.join(named[:10]) + (f' and {len(named) - 10} more gaps' if len(named) > 10 else '')


def name_some(paths: Sequence[Path]) -> str:
    """Return names of files, or how many there are of each kind where they are many.

    >>> name_some([Path('a/folder.jpg'), Path('a/notes.txt')])
    'folder.jpg, notes.txt'
    >>> name_some([Path(f'{number}.jpg') for number in range(4)])
    '4 x .jpg'
    """
    if len(paths) <= _MOST_NAMED:
        return ', '.join(path.name for path in paths)
    kinds = Counter(path.suffix.lower() or path.name for path in paths)
    return ', '.join(f'{count} x {kind}' for kind, count in kinds.most_common())
