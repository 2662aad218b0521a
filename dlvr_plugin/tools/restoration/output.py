"""Writes restored frames as video segments or PNG files, and assembles them into the final output."""

import errno
import os
import shutil
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from fractions import Fraction
from pathlib import Path
from typing import Literal, NamedTuple

import cv2
import numpy as np

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import Kind
from dlvr_plugin.core.errors import DataError, InUseError, InvalidValueError
from dlvr_plugin.core.filesystem.files import free_name, make_folder, write_atomic
from dlvr_plugin.core.filesystem.outputs import has_stamp, has_video_stamp, move_aside, stamp_video
from dlvr_plugin.core.filesystem.removal import remove_own
from dlvr_plugin.core.platforms import rename
from dlvr_plugin.data.clips.images import to_srgb, write_png
from dlvr_plugin.data.clips.transparency import on_black, resize_opacity, with_alpha
from dlvr_plugin.data.video.probe import VideoInfo
from dlvr_plugin.data.video.source import FrameSource
from dlvr_plugin.tools.restoration.journal import Plan, RestoreJournal
from dlvr_plugin.tools.restoration.output_checks import check_targets, earlier_frames, frame_tag, has_own_name, mark_of
from dlvr_plugin.tools.restoration.scan import Segment
from dlvr_plugin.tools.video_writing.concat import Cut, check_container, join_segments
from dlvr_plugin.tools.video_writing.encoder import (
    SEGMENT_SUFFIX,
    Encoding,
    VideoCodec,
    VideoWriter,
    choose_encoding,
    chroma_of_encoding,
    describe_losses,
    info_for_encoding,
)
from dlvr_plugin.tools.video_writing.encoder_settings import SHORT_NAMES, Quality, find_encoder
from dlvr_plugin.tools.video_writing.trial import find_colors

WRITABLE = ('.mp4', '.mkv', '.mov')
"""The container formats that are supported for output videos."""

_ANY_SIZE = (64, 64)  # a small probe size, because container support does not depend on the frame size
_LARGER_SIZE = (288, 352)  # the probe size for other encoders, many of which reject small frames

_COMMON_CODECS = ('h264', 'hevc', 'av1', 'mpeg4')  # at home in all containers
_QUICKTIME_CODECS = ('prores', 'dnxhd', 'cfhd', 'qtrle', 'mjpeg', 'png', 'v210')

_FRAMES = 'frames'


@dataclass(frozen=True, kw_only=True)
class VideoOptions:
    """Video encoding options. Fields left as None are chosen based on the source (see ``choose_encoding``)."""

    codec: VideoCodec | None = None
    quality: Quality | None = None  # on the encoder's scale, such as a CRF, or 'lossless'
    pixel_format: str | None = None  # FFmpeg's name of the pixel format


class VideoSegments:
    """Encodes frames of size (H, W) into video segments, one segment at a time.

    The encoder and the container are tried at this size on construction. Set ``has_square_pixels`` if the frames were
    resampled to square pixels. Otherwise, the source's pixel aspect ratio is preserved.

    Raises:
        InvalidValueError: The encoder does not support the frames, or the container does not support the codec.
    """

    def __init__(
        self,
        source: FrameSource,
        *,
        size: tuple[int, int],
        target: Path,
        options: VideoOptions,
        without: Collection[Kind] = (),
        has_square_pixels: bool = False,
    ) -> None:
        self._source, self.size, self.without = source, size, tuple(without)
        info = _output_info(source, has_square_pixels)
        self.encoding = _encoding(info, size, options)
        self._unconverted = info_for_encoding(info, self.encoding)
        self._kept = check_container(self._unconverted, target, self.encoding, size=size, without=self.without)
        # The standard encoders treat all sizes alike, and a small trial is faster.
        self.info = find_colors(info, target, self.encoding, _ANY_SIZE if self.encoding.codec in SHORT_NAMES else size)
        self._losses = describe_losses(replace(info, bit_depth=source.bit_depth), self.encoding)
        if source.info is None and source.is_transparent:
            self._losses.append('transparent areas become black')
        if_even = _encoding(info, _ANY_SIZE, options)
        self.has_widened_chroma = chroma_of_encoding(self.encoding) > chroma_of_encoding(if_even)
        """Whether an odd size forces less chroma subsampling than an even size would have."""
        self.pixel_format = self.encoding.pixel_format
        self.needs_16_bits = self.encoding.bit_depth > 8
        self._writer: VideoWriter | None = None

    @property
    def changes(self) -> tuple[str, ...]:
        """Descriptions of the source streams that are dropped or re-encoded, and of changes to the pixels."""
        is_converted = self.info.color_numbers != self._unconverted.color_numbers
        conversion = [f'the colors are converted to {self.colors} range'] if is_converted else []
        return *self._kept.changes, *self._losses, *conversion

    @property
    def colors(self) -> str:
        """The matrix and the range of the encoded frames, such as 'bt709 limited'."""
        return f'{self.info.matrix} {"full" if self.info.is_full_range else "limited"}'

    def keep_colors(self, colors: str) -> None:
        """Use the ``colors`` with which a job was started, so that all of its segments match."""
        self.info = replace(self.info, matrix=colors.split()[0], is_full_range=colors.endswith('full'))

    def write(self, path: Path, image: np.ndarray, pts: int, duration: int, *, is_last: bool = False) -> None:
        """Append an RGB frame (H, W, 3) to the segment at ``path``. Set ``is_last`` for the video's final frame."""
        if self._writer is None:
            self._writer = VideoWriter(path, self.info, size=self.size, encoding=self.encoding)
        self._writer.write(image, pts, duration, is_last=is_last)

    def end(self) -> None:
        """Finalize the file of the current segment."""
        writer, self._writer = self._writer, None
        if writer is not None:
            writer.close()

    def abort(self) -> None:
        """Discard the incomplete segment, if there is one."""
        writer, self._writer = self._writer, None
        if writer is not None:
            writer.discard()

    def join(
        self, parts: Sequence[Path], joined: Path, cut: Cut | None = None, *, last_duration: int = 0, mark: str = ''
    ) -> None:
        """Concatenate the segments with ``join_segments``, and copy the other streams if the source is a video."""
        # A frame folder has no streams to copy, so the first segment stands in for the source file.
        info = self.info if self._source.info is not None else replace(self.info, path=parts[0])
        self._kept = join_segments(
            parts, info, joined, cut, without=self.without, last_duration=last_duration, mark=mark
        )


def choose_container(
    source: FrameSource,
    base: Path,
    *,
    options: VideoOptions,
    without: Collection[Kind] = (),
    has_square_pixels: bool = False,
) -> Path:
    """Select a container format for the output video, and return ``base`` with the matching extension.

    The first container that supports all source streams is selected. If none does, the one that drops or re-encodes the
    fewest streams is used. Data streams, such as camera telemetry, are ignored in this comparison. A codec that few
    players read from other containers, such as FFV1 or ProRes, gets its usual container if possible.

    Raises:
        InvalidValueError: The encoding options are invalid, or no container supports the video codec.
    """
    own = source.path.suffix.lower()
    first = own if source.info is not None and own in WRITABLE else WRITABLE[0]
    usual = None if options.codec is None else _usual_container(options.codec)
    names = [base.with_name(base.name + suffix) for suffix in dict.fromkeys([usual or first, *WRITABLE])]
    info = _output_info(source, has_square_pixels)
    encoding = _encoding(info, _ANY_SIZE, options)
    is_standard = encoding.codec in SHORT_NAMES
    if source.info is None and is_standard:
        return names[0]
    info, size = info_for_encoding(info, encoding), _ANY_SIZE if is_standard else _LARGER_SIZE
    changes: dict[Path, int] = {}
    problems: list[InvalidValueError] = []
    for name in names:
        try:
            kept = check_container(info, name, encoding, size=size, without={*without, 'data'})
        except InvalidValueError as error:
            problems.append(error)
            continue
        if not kept.changes or usual:
            return name
        changes[name] = len(kept.changes)
    if not changes and is_standard:
        raise problems[0]
    # Another encoder may have rejected only the probe size. The trial at the real size reports any other problem.
    return min(changes, key=lambda name: changes[name], default=names[0])


def _usual_container(codec: VideoCodec) -> str | None:
    """Return the extension of the container that suits a codec, or None if all containers do."""
    name = find_encoder(codec).canonical_name
    return None if name in _COMMON_CODECS else '.mov' if name in _QUICKTIME_CODECS else '.mkv'


def _output_info(source: FrameSource, has_square_pixels: bool) -> VideoInfo:
    info = source.info or _info_of_frames(source)
    return replace(info, sample_aspect_ratio=Fraction(1)) if has_square_pixels else info


def size_multiples(source: FrameSource, options: VideoOptions) -> tuple[int, int]:
    """Return the factors that the output height and width must be divisible by, due to chroma subsampling."""
    chroma = chroma_of_encoding(_encoding(source.info or _info_of_frames(source), _ANY_SIZE, options))
    return 2 if chroma == 0 else 1, 2 if chroma < 2 else 1


def _encoding(info: VideoInfo, size: tuple[int, int], options: VideoOptions) -> Encoding:
    return choose_encoding(
        info, size=size, codec=options.codec, quality=options.quality, pixel_format=options.pixel_format
    )


def _info_of_frames(source: FrameSource) -> VideoInfo:
    """Build a ``VideoInfo`` for an image sequence, using BT.709 color and the sequence's time base."""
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
    )


class Targets(NamedTuple):
    """The output paths of a job."""

    video: Path | None
    frames: Path | None  # the frame folder, or the PNG file for a single image; None if no PNG is written

    @property
    def first(self) -> Path:
        """The primary output path. The job's progress folder is created next to it."""
        found = self.video or self.frames
        assert found is not None
        return found


class Results:
    """A context manager that writes restored frames of size (H, W) and discards any incomplete segment on exit."""

    def __init__(
        self,
        targets: Targets,
        source: FrameSource,
        plan: Plan,
        journal: RestoreJournal,
        *,
        size: tuple[int, int],
        frame_bits: Literal[8, 16] = 8,
        video: VideoSegments | None = None,
    ) -> None:
        self.targets, self.size, self._frame_bits = targets, size, frame_bits
        self.source, self.plan, self.journal = source, plan, journal
        self._video = video
        self.bits: Literal[8, 16] = 16 if frame_bits == 16 or (video is not None and video.needs_16_bits) else 8
        self._frames = journal.folder / _FRAMES
        self._mark = mark_of(plan.parameters, video.without if video is not None else ())

    def write(self, segment: Segment, index: int, image: np.ndarray) -> None:
        """Write a restored RGB frame (H, W, 3) to all outputs. Its bit depth must match ``self.bits``."""
        profile = self.source.color_profile(self.plan.times[index])
        opacity = resize_opacity(self.source.opacity(self.plan.times[index]), image.shape)
        if self._video is not None:
            times = self.plan.times[index], self._duration(index)
            shown = on_black(to_srgb(image, profile), opacity)  # a video has no ICC profile and no alpha channel
            self._video.write(self._part(segment), shown, *times, is_last=index + 1 == self.plan.num_frames)
        if self.targets.frames is not None:
            make_folder(self._frames)
            if image.dtype == np.uint16 and self._frame_bits == 8:
                image = np.round(image / 257).astype(np.uint8)
            name = self.source.frame_name(index, self.plan.times[index])
            shown = self.source.upright(with_alpha(cv2.cvtColor(image, cv2.COLOR_RGB2BGR), opacity))
            tag = str(self._mark) if self.source.is_picture else frame_tag(self._mark, name)
            write_png(self._frames / f'{name}.png', shown, profile=profile, software=tag)

    def _duration(self, index: int) -> int:
        times = self.plan.times
        if index + 1 < len(times):
            return times[index + 1] - times[index]
        if self.plan.last_duration or len(times) > 1:
            return self.plan.last_duration or times[-1] - times[-2]
        return self.source.info.frame_ticks if self.source.info is not None else 1

    def _part(self, segment: Segment) -> Path:
        return self.journal.folder / f'{segment.number:06d}{SEGMENT_SUFFIX}'

    def end_segment(self) -> None:
        """Finalize the files of the current segment."""
        if self._video is not None:
            self._video.end()

    def discard_parts(self, segments: Iterable[Segment]) -> None:
        """Delete the partial segment files that a terminated process left behind, but not those of a running job."""
        chains = {f'{segment.number:06d}': segment.chain for segment in segments}
        for path in self.journal.folder.glob('.*.partial'):  # videos, states and completion markers
            if (chain := chains.get(path.name.split('.')[1])) is not None:
                with suppress(InUseError), self.journal.lock(chain):
                    remove_own(path)

    def __enter__(self) -> 'Results':
        return self

    def __exit__(self, *error: object) -> None:
        if self._video is not None:
            self._video.abort()

    def finish(self, *, replaces: bool) -> None:
        """Concatenate the segments, move the outputs to their final paths, and delete the saved progress.

        Raises:
            DataError: An output that an interrupted run had already moved to its final path is missing.
            FileExistsError: An output from a previous run exists and ``replaces`` is False.
        """
        joined, frames = None, self._frames
        if self.source.is_picture:
            frames = next(self._frames.glob('*.png'), self._frames / 'moved.png')
        if self._video is not None and self.targets.video is not None:
            joined = self.journal.folder / f'joined{self.targets.video.suffix}'
            if not self.journal.is_finishing():
                remove_own(joined)
                parts = [self._part(each) for each in self.plan.segments]
                last = self._duration(self.plan.num_frames - 1)
                self._video.join(parts, joined, self._cut(), last_duration=last, mark=str(self._mark))
                stamp_video(joined)
        check_targets(self.targets, self.journal, self.source, replaces=replaces)  # files may have appeared since
        self.journal.begin_finishing()
        if self.targets.frames is not None:
            self._move_other_frames(self.targets.frames)
        for here, target in ((frames, self.targets.frames), (joined, self.targets.video)):
            if here is not None and target is not None and here.exists():
                _move_into_place(here, target)
        self.journal.remove()
        if missing := [target for target in self.targets if target is not None and not target.exists()]:
            raise DataError(
                f'{missing[0]} was moved or deleted after an interrupted run had written it. To restore it again, run '
                'the command with --force.'
            )

    def _move_other_frames(self, folder: Path) -> None:
        """Move the frames of an earlier run that this job does not replace, so that the sequence is from one run."""
        names = {self.source.frame_name(index, pts) for index, pts in enumerate(self.plan.times)}
        earlier = earlier_frames(folder, self.source)
        if others := [path for path in earlier if path.stem not in names and has_own_name(path, self.source)]:
            make_folder(kept := free_name(folder, '_kept'))
            for path in others:
                shutil.move(path, kept / path.name)
            get_logger().info(f'Moved {len(others)} frame(s) of an earlier run from {folder} to {kept}.')

    @property
    def changes(self) -> tuple[str, ...]:
        """Messages that describe how the output video differs from the source."""
        return () if self._video is None else self._video.changes

    def _cut(self) -> Cut:
        """Return the time range of the source that is restored."""
        plan, clock = self.plan, self.source.time_base
        begin = plan.times[0] * clock if plan.parameters['start'] is not None else None
        last = len(plan.times) - 1
        end = (plan.times[last] + self._duration(last)) * clock if plan.parameters['end'] is not None else None
        return Cut(begin, end)


def _move_into_place(here: Path, target: Path) -> None:
    """Move a finished file or frame folder to its final path.

    If the destination folder already exists, the frames are moved individually to preserve its other contents.
    A file with the same name is only replaced if its checksum proves that it is an unchanged output.
    """
    if here.is_dir() and target.is_dir():
        for frame in sorted(here.glob('*.png')):
            _move_into_place(frame, target / frame.name)
        return
    if os.path.lexists(target) and not (has_stamp(target) or has_video_stamp(target)):
        move_aside(target)
    try:
        rename(here, target)
    except OSError as error:
        if error.errno != errno.EXDEV or here.suffix != '.png':  # the folder is a mount point or on another disk
            raise
        write_atomic(target, here.read_bytes())
        remove_own(here)
