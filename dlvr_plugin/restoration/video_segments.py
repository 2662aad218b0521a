"""Segments of a restored video: each is encoded by itself, and they are joined without being coded anew."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from pathlib import Path

import numpy as np

from dlvr_plugin.core.choices import Kind
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.restoration.frame_sources import FrameSource
from dlvr_plugin.video.concat import Cut, check_container, join_segments
from dlvr_plugin.video.encoder import (
    Encoding,
    Quality,
    VideoCodec,
    VideoWriter,
    choose_encoding,
    chroma_of_encoding,
    chroma_of_source,
)
from dlvr_plugin.video.probe import VideoInfo

WRITABLE = ('.mp4', '.mkv', '.mov')
"""Kinds of files that a video can be restored into."""

_ANY_SIZE = (64, 64)  # of small frames, as containers take all sizes


@dataclass(frozen=True, kw_only=True)
class VideoOptions:
    """How a video is encoded; None for what fits the source, see ``choose_encoding``."""

    codec: VideoCodec | None = None
    quality: Quality | None = None  # its constant rate factor, or 'lossless'
    pixel_format: str | None = None  # FFmpeg's name of the pixel format


class VideoSegments:
    """Writes segments with frames of size (H, W), one after the other.

    Raises:
        InvalidValueError: The encoder does not take such frames, or the container of the result not such video.
    """

    def __init__(
        self,
        source: FrameSource,
        *,
        size: tuple[int, int],
        target: Path,
        options: VideoOptions,
        without: Collection[Kind] = (),
    ) -> None:
        self._source, self._size, self.without = source, size, tuple(without)
        self._info = source.info or _info_of_frames(source)
        self._encoding = _encoding(self._info, size, options)
        kept = check_container(self._info, target, self._encoding, size=size, without=self.without)
        self.changes = kept.changes
        """What of the source is left out or encoded, in words."""
        self.has_widened_chroma = not options.pixel_format and chroma_of_encoding(self._encoding) > chroma_of_source(
            self._info
        )
        """Whether an odd size forces less chroma subsampling than the source has."""
        self.pixel_format = self._encoding.pixel_format
        self.needs_16_bits = self._encoding.pixel_format.endswith('le')
        self._writer: VideoWriter | None = None

    def write(self, path: Path, image: np.ndarray, pts: int, duration: int, *, is_last: bool = False) -> None:
        """Write a frame (H, W, 3), RGB, of the segment with this file; the last one of the video is to be named so."""
        if self._writer is None:
            self._writer = VideoWriter(path, self._info, size=self._size, encoding=self._encoding)
        self._writer.write(image, pts, duration, is_last=is_last)

    def end(self) -> None:
        """Make the file of the segment whole."""
        writer, self._writer = self._writer, None
        if writer is not None:
            writer.close()

    def abort(self) -> None:
        """Remove what is not whole."""
        writer, self._writer = self._writer, None
        if writer is not None:
            writer.discard()

    def join(
        self, parts: Sequence[Path], joined: Path, cut: Cut | None = None, *, last_duration: int = 0, mark: str = ''
    ) -> None:
        """Join the segments, see ``join_segments``; of a video that was restored, all other streams go with them."""
        # Frames have no file whose other streams could be copied: the first segment stands for it.
        info = self._info if self._source.info is not None else replace(self._info, path=parts[0])
        kept = join_segments(parts, info, joined, cut, without=self.without, last_duration=last_duration, mark=mark)
        self.changes = kept.changes


def choose_container(source: FrameSource, base: Path, *, options: VideoOptions, without: Collection[Kind] = ()) -> Path:
    """Name a result after the first kind of file that holds what the source has, else after that which holds most.

    Data alone, such as that of a camera, is no reason for another kind of file than the source's own. The base is the
    name without its suffix.

    Raises:
        InvalidValueError: No kind holds such video.
    """
    own = source.path.suffix.lower()
    first = own if source.info is not None and own in WRITABLE else WRITABLE[0]
    suffixes = dict.fromkeys(['.mkv' if options.codec == 'ffv1' else first, *WRITABLE])
    names = [base.with_name(base.name + suffix) for suffix in suffixes]
    if source.info is None:
        return names[0]
    encoding = _encoding(source.info, _ANY_SIZE, options)
    changes: dict[Path, int] = {}
    problems: list[InvalidValueError] = []
    for name in names:
        try:
            kept = check_container(source.info, name, encoding, size=_ANY_SIZE, without={*without, 'data'})
        except InvalidValueError as error:
            problems.append(error)
            continue
        if not kept.changes or options.codec == 'ffv1':  # few players read FFV1 from other containers than Matroska
            return name
        changes[name] = len(kept.changes)
    if not changes:
        raise problems[0]
    return min(changes, key=lambda name: changes[name])


def size_multiples(source: FrameSource, options: VideoOptions) -> tuple[int, int]:
    """Return what the height and width must be multiples of for the preferred pixel format."""
    chroma = chroma_of_encoding(_encoding(source.info or _info_of_frames(source), _ANY_SIZE, options))
    return 2 if chroma == 0 else 1, 2 if chroma < 2 else 1


def _encoding(info: VideoInfo, size: tuple[int, int], options: VideoOptions) -> Encoding:
    return choose_encoding(
        info, size=size, codec=options.codec, quality=options.quality, pixel_format=options.pixel_format
    )


def _info_of_frames(source: FrameSource) -> VideoInfo:
    """Return what a video of frames is to say of itself: colours as players expect them, and their clock."""
    return VideoInfo(
        path=source.path,
        size=(0, 0),
        time_base=source.time_base,
        start=0,
        frame_rate=1 / source.time_base,
        num_frames=source.announced,
        codec='png',
        pixel_format='yuv420p',
        bit_depth=8,
        matrix='bt709',
        transfer='bt709',
        primaries='bt709',
        is_full_range=False,
        chroma_location='left',
        sample_aspect_ratio=Fraction(1),
        display_matrix=None,
        is_interlaced=False,
        assumed=frozenset(),
    )
