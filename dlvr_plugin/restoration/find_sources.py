"""What the words of a command name: videos, folders of frames, folders of these, LMDBs, and patterns of all of them."""

import glob
from collections.abc import Callable, Iterator, Sequence
from fractions import Fraction
from functools import partial
from pathlib import Path

from basicsr.utils import get_root_logger

from dlvr_plugin.clips.clip_folders import IMAGE_SUFFIXES, by_number
from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.names import nearest_beside
from dlvr_plugin.core.regular_files import check_name
from dlvr_plugin.restoration.folder_contents import look_into, missing_numbers, name_some
from dlvr_plugin.restoration.frame_sources import FrameSource, ImageSource, VideoSource
from dlvr_plugin.video.decoder import FieldOrder
from dlvr_plugin.video.probe import open_video
from dlvr_plugin.video.reader import VIDEO_SUFFIXES


def find_sources(
    words: Sequence[str],
    *,
    frame_rate: Fraction = Fraction(24),
    deinterlace: bool = False,
    allow_cut: bool = False,
    tonemap: bool = False,
    field_order: FieldOrder | None = None,
    on_problem: Callable[[DataError], None] | None = None,
) -> list[FrameSource]:
    """Return what is to be restored, in order; the log says what of folders and patterns is not.

    Args:
        words: Paths or patterns.
        frame_rate: Frames a second of folders and LMDBs.
        deinterlace: Make frames of the fields of interlaced videos.
        allow_cut: Take videos that are cut off or damaged as they are.
        tonemap: Convert videos of high dynamic range to standard range.
        field_order: The order of the fields for ``deinterlace``, or None to detect it.
        on_problem: Takes the error of an input that cannot be restored, and the others are returned; None raises it.

    Raises:
        DataError: A path does not exist, is named twice, or holds nothing that can be restored.
    """
    video = partial(VideoSource, deinterlace=deinterlace, allow_cut=allow_cut, tonemap=tonemap, field_order=field_order)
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
                raise DataError(f'{source.path} is named twice. Name it once.')
            found[source.path, source.name] = source
    return list(found.values())


def _expand(words: Sequence[str]) -> list[Path]:
    """Return the paths that words name: of several files, all pictures, or those that are videos."""
    paths: list[Path] = []
    for word in words:
        matches = [word] if Path(word).exists() else sorted(glob.glob(word, recursive=True), key=by_number)
        if not matches:
            raise DataError(f'{word} does not exist.{nearest_beside(Path(word))}')
        paths += map(Path, matches)
    if len(paths) == 1 or all(_is_picture(path) for path in paths):
        return paths
    left_out = [path for path in paths if not path.is_dir() and not _is_video(path)]
    _tell_left_out('Left out, as no videos', left_out)
    return [path for path in paths if path not in left_out]


def _is_picture(path: Path) -> bool:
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


def _tell_left_out(what: str, paths: Sequence[Path]) -> None:
    if paths:
        get_root_logger().info(f'{what}: {name_some(paths)}.')


def _sources_in(
    path: Path, video: partial[VideoSource], images: partial[ImageSource]
) -> Iterator[Callable[[], FrameSource]]:
    if not path.is_dir():
        yield partial(images if _is_picture(path) else video, path)
        return
    if (path / 'data.mdb').exists() or path.suffix == '.lmdb':
        for clip in ClipReader(path).names:
            yield partial(images, path, clip=clip)
        return
    contents = look_into(path)
    if not contents.videos and not contents.frames:
        raise DataError(
            f'{path} holds neither frames ({", ".join(IMAGE_SUFFIXES)}), nor folders of frames, nor video files '
            f'({", ".join(VIDEO_SUFFIXES[:4])} and the like).'
            + (f' Convert what is there ({name_some(contents.left_out)}) to PNG.' if contents.left_out else '')
        )
    _tell_left_out(f'Left out of {path}', contents.left_out)
    for each in sorted([*contents.videos, *contents.frames], key=lambda each: by_number(str(each))):
        yield partial(_named_below, path, partial(video if each in contents.videos else images, each))


def _named_below(folder: Path, make: Callable[[], FrameSource]) -> FrameSource:
    """Make a source; one from a subfolder has the subfolder in its name, so that results of one name do not meet."""
    source = make()
    if source.path != folder:
        source.name = '_'.join([*source.path.relative_to(folder).parent.parts, source.name])
    if source.info is None:
        names = [source.frame_name(index, index) for index in range(source.announced)]
        if missing := missing_numbers(names):
            get_root_logger().warning(
                f'{source.path}: frames are missing, by the numbers in their names: {missing}. The others are restored '
                'as if they followed one another.'
            )
    return source
