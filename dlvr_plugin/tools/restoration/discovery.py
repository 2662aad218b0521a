"""Resolves input paths and glob patterns to videos, frame folders and LMDB clips."""

import glob
from collections.abc import Callable, Iterator, Sequence
from fractions import Fraction
from functools import partial
from pathlib import Path
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import VIDEO_SUFFIXES
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import check_name
from dlvr_plugin.core.names import nearest_beside
from dlvr_plugin.data.clips.clip_folders import IMAGE_SUFFIXES, by_number, list_some
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.folder_contents import is_image, is_video, list_below, look_into, name_below
from dlvr_plugin.data.clips.frame_numbers import find_missing
from dlvr_plugin.data.video.source import FrameSource, VideoSource
from dlvr_plugin.tools.restoration.sources import ImageSource


def find_sources(
    words: Sequence[str],
    *,
    frame_rate: Fraction = Fraction(24),
    on_problem: Callable[[DataError], None] | None = None,
    **reading: Any,
) -> list[FrameSource]:
    """Resolve input paths and patterns to an ordered list of frame sources, and log any skipped files.

    Args:
        words: Paths or glob patterns.
        frame_rate: The frames per second to assume for frame folders and LMDB datasets.
        on_problem: Called with the error for each unusable input, which is then skipped. If None, the error is raised.
        **reading: The keyword arguments of ``VideoSource``.

    Raises:
        DataError: A path does not exist, is passed twice, or contains nothing to restore.
    """
    video, images = partial(VideoSource, **reading), partial(ImageSource, frame_rate=frame_rate)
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
    if len(paths) == 1 or all(is_image(path) for path in paths):
        return paths
    left_out = [path for path in paths if not path.is_dir() and not is_video(path)]
    if left_out:
        get_logger().info(f'Skipping files that are not videos: {list_some([path.name for path in left_out], 20)}.')
    return [path for path in paths if path not in left_out]


def _sources_in(
    path: Path, video: partial[VideoSource], images: partial[ImageSource]
) -> Iterator[Callable[[], FrameSource]]:
    if not path.is_dir():
        yield partial(images if is_image(path) else video, path)
        return
    if (path / 'data.mdb').exists() or path.suffix == '.lmdb':
        yield from (partial(images, path, clip=clip) for clip in ClipReader(path).names)
        return
    contents = look_into(path)
    left_out = list_below(path, contents.left_out)
    if not contents.videos and not contents.frames:
        raise DataError(
            f'{path} contains no frames ({", ".join(IMAGE_SUFFIXES)}), frame folders or video files '
            f'({", ".join(VIDEO_SUFFIXES[:4])}, etc.).'
            + (f' Convert its files ({left_out}) to PNG.' if left_out else '')
        )
    if left_out:
        get_logger().info(f'Skipping other files in {path}: {left_out}.')
    for each in sorted([*contents.videos, *contents.frames], key=lambda each: by_number(str(each))):
        yield partial(_named_below, path, partial(video if each in contents.videos else images, each))


def _named_below(folder: Path, make: Callable[[], FrameSource]) -> FrameSource:
    """Create a frame source, prefixing its name with its subfolder path to keep output names unique."""
    source = make()
    if source.path != folder:
        source.name = name_below(folder, source.path, source.name)
    if source.info is None:
        names = [source.frame_name(index, index) for index in range(source.announced)]
        if missing := find_missing(names):
            get_logger().warning(
                f'{source.path}: some frames are missing from the sequence: {missing}. The remaining frames '
                'are treated as consecutive.'
            )
    return source
