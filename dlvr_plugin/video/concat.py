"""Joining of segments of restored video with all else of their source that the container of the result can hold."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile
from typing import BinaryIO, NamedTuple

import av
import numpy as np

from dlvr_plugin.core.choices import Kind
from dlvr_plugin.core.errors import DataError, InvalidValueError, UserError
from dlvr_plugin.core.files import naming, partial_path
from dlvr_plugin.core.removal import remove_own
from dlvr_plugin.video.encoder import SEGMENT_SUFFIX, Encoding, VideoWriter
from dlvr_plugin.video.muxer import MUXERS, Contents, Cut, check_file, write_file
from dlvr_plugin.video.probe import VideoInfo, error_text, open_video
from dlvr_plugin.video.streams import Way, describe_stream, find_encoder, is_empty, kind_of, streams_beside

_WITHOUT_ASPECT = ('.mkv', '.webm')  # PyAV cannot tell it; x264 and x265 say it in what they encode
_SAMPLE_FRAMES = 2


class KeptStreams(NamedTuple):
    """What of a source goes with its restored video into a container."""

    ways: Mapping[int, Way]  # how, for each stream by its number
    changes: tuple[str, ...]  # what is encoded or left out, in words, because the container does not take it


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
    """Join segments of video, and copy from their source all other streams, chapters and metadata.

    Packets are copied as they are; sound and text that the container does not take are encoded, and other streams that
    it does not take are left out. The file is read through once, and gets its name when it is complete. Sound begins
    with the first packet of the part that ``cut`` names, and keeps its place beside the frames. For other arguments,
    see ``Contents``.

    Raises:
        DataError: A segment is empty, or they overlap; or the file that was written cannot be read.
        InvalidValueError: The container of ``out`` cannot hold the video.
        OSError: The file cannot be written.
    """
    contents = Contents(segments, info, cut or Cut(), last_duration, mark)
    partial = partial_path(out)
    try:
        for is_sample in (True, False):  # what the first packets do not show is found with all of them
            kept = _find_kept(contents, out, without, is_sample=is_sample)
            remove_own(partial)
            problem = _try(partial, out, contents, kept.ways)
            if not problem:
                partial.replace(out)
                return kept
        raise DataError(
            f'{out}: the video was put together, but the file cannot be used: {problem}. Write another kind of file by '
            '-o, such as .mkv, or leave out streams by --without.'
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
    """Find out what a container can hold, before anything is restored, by writing and reading a small one.

    The small file is made beside the result, ``out``, without a name; ``size`` is (H, W), None for that of the source.

    Raises:
        InvalidValueError: The suffix is unknown, or the container cannot hold the restored video, or the shape of its
            pixels.
        OSError: No file can be written there.
    """
    suffix = out.suffix.lower()
    if suffix not in MUXERS:
        raise InvalidValueError(
            f'{out}: a video can be written as {", ".join(MUXERS)}, not as {suffix or "no suffix"}.'
        )
    if info.sample_aspect_ratio not in (0, 1) and suffix in _WITHOUT_ASPECT and encoding.codec in ('av1', 'ffv1'):
        raise InvalidValueError(
            f'{out}: pixels of {info.path} are {info.sample_aspect_ratio} times as wide as high, which {suffix} of '
            f'{encoding.codec} would not say. Write .mp4 or .mov, or take x264 or x265.'
        )
    with TemporaryDirectory() as folder:
        sample = Path(folder) / f'sample{SEGMENT_SUFFIX}'
        writer = VideoWriter(sample, info, size=size or info.size, encoding=encoding)
        for index in range(_SAMPLE_FRAMES):
            writer.write(np.zeros((*writer.size, 3), np.uint8), info.start + index)
        writer.close()
        source = info if info.path.is_file() else replace(info, path=sample)
        return _find_kept(Contents([sample], source, Cut()), out, without, is_sample=True)


def _find_kept(contents: Contents, out: Path, without: Collection[Kind], *, is_sample: bool) -> KeptStreams:
    """Try what a container takes: all streams as they are, else each by itself.

    Raises:
        InvalidValueError: It does not even take the video.
    """
    with open_video(contents.info.path) as (source, restored):
        wanted = {each.index: each for each in streams_beside(source, restored) if kind_of(each) not in without}
        names = {index: describe_stream(each) for index, each in wanted.items()}
        found: dict[str, Way | None] = {str(index): None for index, each in wanted.items() if is_empty(each)}
        encoders = {index: find_encoder(each, MUXERS[out.suffix.lower()]) for index, each in wanted.items()}
        # Films may have dozens of streams of one codec: in a sample, these fare alike.
        alike = {
            index: f'{kind_of(each)} {each.codec_context.name}'
            if is_sample and each.codec_context and str(index) not in found
            else str(index)
            for index, each in wanted.items()
        }
    contents = replace(contents, segments=contents.segments[:1])

    def problem(ways: Mapping[int, Way]) -> str:
        beside = next(folder for folder in out.absolute().parents if folder.is_dir())
        with naming(out), TemporaryFile(dir=beside) as file:
            return _try(file, out, contents, ways, is_sample=is_sample)

    ways: dict[int, Way] = {index: 'copy' for index in wanted if str(index) not in found}
    if not problem(ways):
        return KeptStreams(ways, tuple(f'{names[int(index)]} is left out' for index in found))
    if reason := problem({}):
        raise InvalidValueError(
            f'{out}: {out.suffix} cannot hold the restored video: {reason}. Write another kind of file by -o, or take '
            'another --codec.'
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
            changes.append(f'{name} is left out' if way is None else f'{name} becomes {way.upper().replace("_", " ")}')
    return KeptStreams(ways, tuple(changes))


def _try(
    file: BinaryIO | Path, out: Path, contents: Contents, ways: Mapping[int, Way], *, is_sample: bool = False
) -> str:
    """Write a file and read it; return why that did not work, nothing if it did."""
    try:
        with naming(out):
            written = write_file(file, out.suffix.lower(), contents, ways, is_sample=is_sample)
            check_file(file, written)
    except (OSError, UserError):
        raise
    except (av.FFmpegError, ValueError) as error:
        return error_text(error)
    return ''
