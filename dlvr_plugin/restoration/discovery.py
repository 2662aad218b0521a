"""Resolves input paths and glob patterns to videos, frame folders and LMDB clips."""

import glob
import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from fractions import Fraction
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from dlvr_plugin.clips.clip_folders import IMAGE_SUFFIXES, by_number, list_visible
from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import FieldMode
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import check_name
from dlvr_plugin.core.names import nearest_beside
from dlvr_plugin.restoration.preview import is_preview
from dlvr_plugin.restoration.sources import FrameSource, ImageSource, VideoSource
from dlvr_plugin.video.decoder import FieldOrder
from dlvr_plugin.video.probe import open_video
from dlvr_plugin.video.reader import VIDEO_SUFFIXES

_SYSTEM_FOLDERS = ('$RECYCLE.BIN', '@eaDir', 'lost+found', 'System Volume Information')  # hidden by file managers
_MIN_SEQUENCE = 24  # this many consecutively numbered images count as frames even if there are also videos
_MAX_LISTED = 3


class Contents(NamedTuple):
    """The videos, frame folders and skipped entries that were found in a folder."""

    videos: list[Path]
    frames: list[Path]  # folders of frames
    left_out: list[Path]  # everything else


class _Folder(NamedTuple):
    path: Path
    videos: list[Path]
    images: list[Path]
    others: list[Path]


def look_into(folder: Path) -> Contents:
    """Recursively search a folder for videos and image sequences to restore.

    A folder of images is treated as an image sequence if it contains no videos, or if it contains at least 24
    consecutively numbered images.
    """
    top, *below = _walk(folder)
    has_videos = any(each.videos for each in (top, *below))
    if top.images and (
        _are_numbered(top.images, _MIN_SEQUENCE)
        if has_videos
        else _are_numbered(top.images) or not any(_are_numbered(each.images) for each in below)
    ):
        subfolders = [each.path for each in below if each.path.parent == folder]
        return Contents([], [folder], [*top.videos, *top.others, *subfolders])
    found = Contents([], [], [])
    for each in (top, *below):
        found.videos.extend(each.videos)
        is_clip = each is not top and not each.videos and (not has_videos or _are_numbered(each.images))
        if each.images and is_clip:
            found.frames.append(each.path)
        else:
            found.left_out.extend(each.images)
        found.left_out.extend(each.others)
    return found


def _walk(top: Path) -> Iterator[_Folder]:
    """Yield a folder and its subfolders, parents first. Symlink loops are not followed."""
    waiting, seen = [top], set()
    while waiting:
        path = waiting.pop(0)
        if (real := path.resolve()) in seen:
            continue
        seen.add(real)
        found = _Folder(path, [], [], [])
        below = []
        names = sorted((entry.name for entry in list_visible(path)), key=by_number)
        for each in (path / name for name in names if name not in _SYSTEM_FOLDERS):
            if each.is_dir() and each.suffix != '.lmdb':
                below.append(each)
            elif each.suffix.lower() in VIDEO_SUFFIXES:
                found.videos.append(each)
            else:
                (found.images if each.suffix.lower() in IMAGE_SUFFIXES else found.others).append(each)
        waiting[:0] = [each for each in below if not is_preview(each)]
        yield found


def _are_numbered(images: Sequence[Path], at_least: int = 2) -> bool:
    numbers = _numbers([each.stem for each in images])
    steps = {after - before for before, after in pairwise(numbers)}
    return len(numbers) >= at_least and len(steps) == 1 and min(steps) > 0


def _numbers(names: Sequence[str]) -> list[int]:
    """Return the last number in each name, or an empty list if any name has no number."""
    found = [re.findall(r'[0-9]+', name) for name in names]
    return [int(each[-1]) for each in found] if all(found) else []


def missing_numbers(names: Sequence[str]) -> str:
    """Describe the gaps in the numbering of frame names. Return an empty string if the numbering is irregular.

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
    """List the file names, or summarize them as counts per extension if there are many.

    >>> name_some([Path('a/folder.jpg'), Path('a/notes.txt')])
    'folder.jpg, notes.txt'
    >>> name_some([Path(f'{number}.jpg') for number in range(4)])
    '4 x .jpg'
    """
    if len(paths) <= _MAX_LISTED:
        return ', '.join(path.name for path in paths)
    kinds = Counter(path.suffix.lower() or path.name for path in paths)
    return ', '.join(f'{count} x {kind}' for kind, count in kinds.most_common())


def find_sources(
    words: Sequence[str],
    *,
    frame_rate: Fraction = Fraction(24),
    deinterlace: bool = False,
    allow_cut: bool = False,
    tonemap: bool = False,
    field_order: FieldOrder | None = None,
    field_mode: FieldMode | None = None,
    on_problem: Callable[[DataError], None] | None = None,
) -> list[FrameSource]:
    """Resolve input paths and patterns to an ordered list of frame sources, and log any skipped files.

    Args:
        words: Paths or glob patterns.
        frame_rate: The frames per second to assume for frame folders and LMDB datasets.
        deinterlace: Deinterlace interlaced videos.
        allow_cut: Accept truncated or corrupt videos, and use their readable frames.
        tonemap: Tone-map HDR videos to standard dynamic range.
        field_order: The field order for ``deinterlace`` and ``field_mode``, or None to detect it.
        field_mode: Output one frame per field, or reverse telecine.
        on_problem: Called with the error for each unusable input, which is then skipped. If None, the error is raised.

    Raises:
        DataError: A path does not exist, is passed twice, or contains nothing to restore.
    """
    video = partial(
        VideoSource,
        deinterlace=deinterlace,
        allow_cut=allow_cut,
        tonemap=tonemap,
        field_order=field_order,
        field_mode=field_mode,
    )
    images = partial(ImageSource, frame_rate=frame_rate)
    found: dict[tuple[Path, str], FrameSource] = {}
    for path in _expand(words):
        check_name(path)
        for make in _sources_in(path.absolute(), video, images):
            try:
                source = make()
            except DataError as error:
                if on_problem is None:
                    raise
                on_problem(error)
                continue
            if (source.path, source.name) in found:
                raise DataError(f'{source.path} was passed twice. Remove the duplicate input.')
            found[source.path, source.name] = source
    return list(found.values())


def _expand(words: Sequence[str]) -> list[Path]:
    """Expand glob patterns into a list of paths.

    A single match, or a set of matches that are all images, is returned as is. Otherwise, everything except videos and
    folders is filtered out.
    """
    paths: list[Path] = []
    for word in words:
        matches = [word] if Path(word).exists() else sorted(glob.glob(word, recursive=True), key=by_number)
        if not matches:
            raise DataError(f'{word} does not exist.{nearest_beside(Path(word))}')
        paths += map(Path, matches)
    if len(paths) == 1 or all(_is_image(path) for path in paths):
        return paths
    left_out = [path for path in paths if not path.is_dir() and not _is_video(path)]
    _log_skipped('Skipping files that are not videos', left_out)
    return [path for path in paths if path not in left_out]


def _is_image(path: Path) -> bool:
    return path.is_file() and path.suffix.lower() in IMAGE_SUFFIXES


def _is_video(path: Path) -> bool:
    suffix = path.suffix.lower()
    if suffix in VIDEO_SUFFIXES or suffix in IMAGE_SUFFIXES:
        return suffix in VIDEO_SUFFIXES
    try:
        with open_video(path):
            return True
    except DataError:
        return False


def _log_skipped(prefix: str, paths: Sequence[Path]) -> None:
    if paths:
        get_logger().info(f'{prefix}: {name_some(paths)}.')


def _sources_in(
    path: Path, video: partial[VideoSource], images: partial[ImageSource]
) -> Iterator[Callable[[], FrameSource]]:
    if not path.is_dir():
        yield partial(images if _is_image(path) else video, path)
        return
    if (path / 'data.mdb').exists() or path.suffix == '.lmdb':
        for clip in ClipReader(path).names:
            yield partial(images, path, clip=clip)
        return
    contents = look_into(path)
    if not contents.videos and not contents.frames:
        raise DataError(
            f'{path} contains no frames ({", ".join(IMAGE_SUFFIXES)}), frame folders or video files '
            f'({", ".join(VIDEO_SUFFIXES[:4])}, etc.).'
            + (f' Convert its files ({name_some(contents.left_out)}) to PNG.' if contents.left_out else '')
        )
    _log_skipped(f'Skipping other files in {path}', contents.left_out)
    for each in sorted([*contents.videos, *contents.frames], key=lambda each: by_number(str(each))):
        yield partial(_named_below, path, partial(video if each in contents.videos else images, each))


def _named_below(folder: Path, make: Callable[[], FrameSource]) -> FrameSource:
    """Create a frame source, prefixing its name with its subfolder path to keep output names unique."""
    source = make()
    if source.path != folder:
        source.name = '_'.join([*source.path.relative_to(folder).parent.parts, source.name])
    if source.info is None:
        names = [source.frame_name(index, index) for index in range(source.announced)]
        if missing := missing_numbers(names):
            get_logger().warning(
                f'{source.path}: some frame numbers are missing from the sequence: {missing}. The remaining frames '
                'are treated as consecutive.'
            )
    return source
