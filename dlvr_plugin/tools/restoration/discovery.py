"""Resolves input paths and glob patterns to videos, frame folders and LMDB clips."""

import glob
from collections.abc import Callable, Iterator, Sequence
from fractions import Fraction
from functools import partial
from pathlib import Path

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import VIDEO_SUFFIXES, FieldMode
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import check_name
from dlvr_plugin.core.names import nearest_beside
from dlvr_plugin.data.clips.clip_folders import IMAGE_SUFFIXES, by_number
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.folder_contents import is_image, is_video, look_into, name_below, name_some
from dlvr_plugin.data.clips.frame_numbers import missing_numbers
from dlvr_plugin.data.video.reading import FieldOrder
from dlvr_plugin.data.video.source import FrameSource, VideoSource
from dlvr_plugin.tools.restoration.sources import ImageSource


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
    if len(paths) == 1 or all(is_image(path) for path in paths):
        return paths
    left_out = [path for path in paths if not path.is_dir() and not is_video(path)]
    _log_skipped('Skipping files that are not videos', left_out)
    return [path for path in paths if path not in left_out]


def _log_skipped(prefix: str, paths: Sequence[Path]) -> None:
    if paths:
        get_logger().info(f'{prefix}: {name_some(paths)}.')


def _sources_in(
    path: Path, video: partial[VideoSource], images: partial[ImageSource]
) -> Iterator[Callable[[], FrameSource]]:
    if not path.is_dir():
        yield partial(images if is_image(path) else video, path)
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
        source.name = name_below(folder, source.path, source.name)
    if source.info is None:
        names = [source.frame_name(index, index) for index in range(source.announced)]
        if missing := missing_numbers(names):
            get_logger().warning(
                f'{source.path}: some frame numbers are missing from the sequence: {missing}. The remaining frames '
                'are treated as consecutive.'
            )
    return source
