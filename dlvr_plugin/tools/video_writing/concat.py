"""Concatenates restored video segments and copies all source streams that the output container supports."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile
from typing import IO, NamedTuple

import av
import numpy as np

from dlvr_plugin.core.choices import Kind
from dlvr_plugin.core.errors import DataError, InvalidValueError, UserError
from dlvr_plugin.core.filesystem.files import naming, partial_path
from dlvr_plugin.core.filesystem.removal import remove_own
from dlvr_plugin.core.platforms import rename
from dlvr_plugin.data.video.probe import VideoInfo, error_text, open_video
from dlvr_plugin.tools.video_writing.encoder import SEGMENT_SUFFIX, Encoding, VideoWriter
from dlvr_plugin.tools.video_writing.encoder_settings import find_encoder as find_video_encoder
from dlvr_plugin.tools.video_writing.muxer import MUXERS, Contents, Cut, check_file, write_file
from dlvr_plugin.tools.video_writing.streams import (
    Way,
    describe_stream,
    find_encoder,
    is_empty,
    kind_of,
    streams_beside,
)

_WITHOUT_ASPECT = ('.mkv', '.webm')  # PyAV cannot set their pixel aspect ratio
_WITH_ASPECT = ('h264', 'hevc', 'mpeg4')  # these codecs store it in the bitstream
SAMPLE_COLORS = ((16, 232, 40), (236, 20, 24), (24, 24, 24))
"""The RGB color of each frame of a test video."""


class KeptStreams(NamedTuple):
    """The source streams that are included in the output file along with the restored video."""

    ways: Mapping[int, Way]  # 'copy' or the encoder name, by stream index
    changes: tuple[str, ...]  # messages about streams that are re-encoded or dropped because the container rejects them


def join_segments(
    segments: Sequence[Path],
    info: VideoInfo,
    out: Path,
    cut: Cut | None = None,
    *,
    without: Collection[Kind] = (),
    last_duration: int = 0,
    mark: str = '',
) -> KeptStreams:
    """Concatenate video segments into one file, adding the source's other streams, chapters and metadata.

    Streams are copied without re-encoding where possible. If the container does not support a stream, audio and text
    subtitles are re-encoded and other types are dropped. Audio starts at the first packet within ``cut`` and stays in
    sync with the video. The file is read back for verification before it is moved to ``out``. See ``Contents`` for the
    remaining arguments.

    Raises:
        DataError: A segment is empty, segments overlap, or the written file cannot be read back.
        InvalidValueError: The container format of ``out`` does not support the video.
        OSError: The file cannot be written.
    """
    contents = Contents(segments, info, cut or Cut(), last_duration, mark)
    partial = partial_path(out)
    try:
        for is_sample in (True, False):  # if a test with the first packets misses a problem, retry with all packets
            kept = _find_kept(contents, out, without, is_sample=is_sample)
            remove_own(partial)
            problem = _try(partial, out, contents, kept.ways)
            if not problem:
                rename(partial, out)
                return kept
        raise DataError(
            f'Failed to verify the output video {out}: {problem}. Choose a different container with -o, such as '
            '.mkv, or exclude streams with --without.'
        )
    except BaseException:
        remove_own(partial)
        raise


def check_container(
    info: VideoInfo,
    out: Path,
    encoding: Encoding,
    *,
    size: tuple[int, int] | None = None,
    without: Collection[Kind] = (),
) -> KeptStreams:
    """Determine which streams the output container supports, before restoration starts.

    A short temporary video is written next to ``out`` and read back. ``size`` is the output frame size (H, W) and
    defaults to the source frame size.

    Raises:
        InvalidValueError: The file extension is unknown, or the container does not support the restored video or its
            pixel aspect ratio.
        OSError: The output folder is not writable.
    """
    suffix = out.suffix.lower()
    if suffix not in MUXERS:
        raise InvalidValueError(
            f'{out}: the video file extension must be one of {", ".join(MUXERS)}, got {suffix or "no extension"}.'
        )
    is_lost = suffix in _WITHOUT_ASPECT and find_video_encoder(encoding.codec).canonical_name not in _WITH_ASPECT
    if is_lost and info.sample_aspect_ratio not in (0, 1):
        raise InvalidValueError(
            f'Cannot write {out}: {suffix} files with {encoding.codec} do not support the pixel aspect ratio of '
            f'{info.path} ({info.sample_aspect_ratio}). Use .mp4 or .mov, the x264 or x265 codec, or --height for '
            'square pixels.'
        )
    with TemporaryDirectory() as folder:
        sample = write_sample(Path(folder), info, encoding, size or info.size)
        source = info if info.path.is_file() else replace(info, path=sample)
        return _find_kept(Contents([sample], source, Cut()), out, without, is_sample=True)


def write_sample(folder: Path, info: VideoInfo, encoding: Encoding, size: tuple[int, int]) -> Path:
    """Encode one flat frame of size (H, W) per color in ``SAMPLE_COLORS``, and return the path of the segment."""
    writer = VideoWriter(folder / f'sample{SEGMENT_SUFFIX}', info, size=size, encoding=encoding)
    try:
        for index, color in enumerate(SAMPLE_COLORS):
            writer.write(np.full((*size, 3), color, np.uint8), info.start + index * info.frame_ticks, info.frame_ticks)
        writer.close()
    finally:
        writer.discard()
    return writer.path


def _find_kept(contents: Contents, out: Path, without: Collection[Kind], *, is_sample: bool) -> KeptStreams:
    """Determine which source streams the output container supports.

    All streams are first tested together. If that fails, each stream is tested separately.

    Raises:
        InvalidValueError: The container does not support the video stream itself.
    """
    with open_video(contents.info.path) as (source, restored):
        wanted = {each.index: each for each in streams_beside(source, restored) if kind_of(each) not in without}
        names = {index: describe_stream(each) for index, each in wanted.items()}
        found: dict[str, Way | None] = {str(index): None for index, each in wanted.items() if is_empty(each)}
        encoders = {index: find_encoder(each, MUXERS[out.suffix.lower()]) for index, each in wanted.items()}
        # A movie can have dozens of streams with the same codec. In a sample test, one result applies to all of them.
        alike = {
            index: f'{kind_of(each)} {each.codec_context.name}'
            if is_sample and each.codec_context and str(index) not in found
            else str(index)
            for index, each in wanted.items()
        }
    contents = replace(contents, segments=contents.segments[:1])

    def problem(ways: Mapping[int, Way]) -> str:
        parent = next(folder for folder in out.absolute().parents if folder.is_dir())
        with naming(out), TemporaryFile(dir=parent) as file:
            return _try(file, out, contents, ways, is_sample=is_sample)

    ways: dict[int, Way] = {index: 'copy' for index in wanted if str(index) not in found}
    if not problem(ways):
        return KeptStreams(ways, tuple(f'{names[int(index)]} is dropped' for index in found))
    if reason := problem({}):
        raise InvalidValueError(
            f'Cannot write {out}: the video stream is not supported by the {out.suffix} container ({reason}). Choose a '
            'different container with -o, or a different --codec.'
        )
    ways, changes = {}, []
    for index, name in names.items():
        if alike[index] not in found:
            possible: tuple[Way | None, ...] = ('copy', encoders[index])
            found[alike[index]] = next((way for way in possible if way and not problem({index: way})), None)
        way = found[alike[index]]
        if way is not None:
            ways[index] = way
        if way != 'copy':
            action = 'dropped' if way is None else f're-encoded as {way.upper().replace("_", " ")}'
            changes.append(f'{name} is {action}')
    return KeptStreams(ways, tuple(changes))


def _try(
    file: IO[bytes] | Path, out: Path, contents: Contents, ways: Mapping[int, Way], *, is_sample: bool = False
) -> str:
    """Mux a video file and verify it by reading it back. Return an error message, or an empty string on success."""
    try:
        with naming(out):
            written = write_file(file, out.suffix.lower(), contents, ways, is_sample=is_sample)
            check_file(file, written)
    except (OSError, UserError):
        raise
    except (av.FFmpegError, ValueError) as error:
        return error_text(error)
    return ''
