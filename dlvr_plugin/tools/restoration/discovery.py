"""Resolves input paths and glob patterns to frame sources: videos, images, frame folders and LMDB clips."""

import glob
import hashlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from fractions import Fraction
from functools import cached_property, partial
from pathlib import Path
from typing import Any

import cv2
import numpy as np
from PIL import Image

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import VIDEO_SUFFIXES
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import (
    MOST_BYTES_OF_IMAGE,
    check_name,
    hash_file,
    open_regular,
    read_regular,
)
from dlvr_plugin.core.names import nearest_beside
from dlvr_plugin.data.clips.clip_folders import (
    IMAGE_SUFFIXES,
    by_number,
    find_missing,
    is_image,
    is_video,
    list_below,
    list_frames,
    list_some,
    look_into,
    name_below,
)
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.images import decode_frame, read_channels, read_profile
from dlvr_plugin.data.clips.transparency import check_visible, read_opacity, without_hidden
from dlvr_plugin.data.video.source import FrameSource, TimedImage, VideoSource


class ImageSource(FrameSource):
    """A frame folder, an LMDB clip or a single image. The timestamp of a frame is its index."""

    def __init__(self, path: Path, *, frame_rate: Fraction, clip: str | None = None) -> None:
        self.path, self.time_base, self._clip = path, 1 / frame_rate, clip or ''
        self._reader: ClipReader | None = None
        self._files: list[Path] = []
        if clip is not None:
            self.name = clip.replace('/', '_')
            self._reader = ClipReader(path)
            self._names = self._reader.frame_names(clip) or []
        else:
            self.is_picture = path.is_file()
            self.name = path.stem if self.is_picture else path.name
            self._files = [path] if self.is_picture else [path / name for name in list_frames(path)]
            self._names = [each.stem for each in self._files]
            for each in self._files:
                check_name(each)
            if self.is_picture:
                _check_still(path)
            check_visible(map(self._content, range(len(self._files))), str(path))
        self.announced = len(self._names)
        self._folded_names = {name.casefold() for name in self._names}

    def read(self, start: int | None = None, *, nearby: bool = False) -> Iterator[TimedImage]:
        """Yield frames, starting at the index ``start``."""
        size: tuple[int, ...] | None = None
        for index in range(start or 0, self.announced):
            image = self._read(index)
            size = size or image.shape
            if image.shape != size:
                where = self._reader.where(self._clip, index) if self._reader is not None else self._files[index]
                raise DataError(
                    f'{where} is {image.shape[1]}x{image.shape[0]} pixels, but the previous frames are '
                    f'{size[1]}x{size[0]}. All frames of a video must have the same size. To restore unrelated images '
                    f'individually, pass a glob pattern: "{self.path}/*".'
                )
            yield TimedImage(image, index, 1)

    def _read(self, index: int) -> np.ndarray:
        if self._reader is not None:
            image = next(self._reader.read_frames(self._clip, index, index + 1))
        else:
            content, name = self._content(index), str(self._files[index])
            image = decode_frame(content, name, num_bits=16, on_loss=lambda _: None)  # see ``opacity``
            image = without_hidden(image, read_opacity(content, name))
        return cv2.cvtColor(image, cv2.COLOR_BGR2RGB)

    def _content(self, index: int) -> bytes:
        return read_regular(self._files[index], most_bytes=MOST_BYTES_OF_IMAGE)

    def opacity(self, pts: int) -> np.ndarray | None:
        """Return the alpha channel of the frame's file, or None if the frame is opaque."""
        return read_opacity(self._content(pts), str(self._files[pts])) if self._files else None

    @cached_property
    def is_transparent(self) -> bool:
        """Whether any frame has transparent pixels."""
        return any(self.opacity(index) is not None for index in range(len(self._files)))

    @property
    def bit_depth(self) -> int:
        """The bits per channel of the first frame."""
        for path in self._files[:1]:
            with suppress(DataError), open_regular(path) as file:  # reported when the frame is read
                return read_channels(file, str(path)).num_bits
        return 8

    def frame_name(self, index: int, pts: int) -> str:
        """Return the name of the corresponding input frame."""
        return self._names[pts]

    def has_frame_name(self, stem: str) -> bool:
        """Return True if an input frame is named ``stem``, ignoring case."""
        return stem.casefold() in self._folded_names

    @property
    def files(self) -> list[Path]:
        """The paths of the image files or the LMDB dataset that this source reads from."""
        return self._files or [self.path]

    def color_profile(self, pts: int) -> bytes | None:
        """Return the ICC profile of the frame's file."""
        return read_profile(self._files[pts]) if self._files else None

    def fingerprint(self) -> str:
        """Return a SHA-256 of the names and contents of all frames."""
        if self._reader is not None:
            hashes = self._reader.hash_files(self._clip)
        else:
            hashes = {path.name: hash_file(path) for path in self._files}
        lines = (f'{name}\0{digest}\n' for name, digest in hashes.items())
        return hashlib.sha256(''.join(lines).encode()).hexdigest()


def _check_still(path: Path) -> None:
    """Raise DataError for an animated WebP image, because only its first frame would be read."""
    try:
        with Image.open(path) as image:
            count = getattr(image, 'n_frames', 1) if image.format == 'WEBP' else 1  # other formats count pages
    except (OSError, ValueError):  # reported later, when the frame is read
        return
    if count > 1:
        raise DataError(f'{path} is an animation with {count} frames. Convert it to GIF to restore it as a video.')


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
