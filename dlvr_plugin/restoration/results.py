"""What a restoration writes: segments of a video, frames, or both; they get their names when all is whole."""

import errno
from collections.abc import Iterable
from pathlib import Path
from types import TracebackType
from typing import Literal, NamedTuple

import cv2
import numpy as np

from dlvr_plugin.clips.png_metadata import to_srgb, write_png
from dlvr_plugin.core.files import make_folder, partial_path, write_atomic
from dlvr_plugin.core.removal import remove_own
from dlvr_plugin.restoration.frame_sources import FrameSource
from dlvr_plugin.restoration.output_checks import check_targets, earlier_frames, is_result
from dlvr_plugin.restoration.restore_journal import Plan, RestoreJournal
from dlvr_plugin.restoration.result_marks import mark_of
from dlvr_plugin.restoration.segments import Segment
from dlvr_plugin.restoration.video_segments import VideoSegments
from dlvr_plugin.video.concat import Cut
from dlvr_plugin.video.encoder import SEGMENT_SUFFIX

_FRAMES = 'frames'


class Targets(NamedTuple):
    """Where results go."""

    video: Path | None
    frames: Path | None  # folder of the frames, or PNG file of a picture; None for none

    @property
    def first(self) -> Path:
        """The one beside which the work is kept."""
        found = self.video or self.frames
        assert found is not None
        return found


class Results:
    """Writes restored frames of size (H, W); entered, it removes what an error leaves of a segment."""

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
        self._mark = str(mark_of(plan.parameters, video.without if video is not None else ()))

    def write(self, segment: Segment, index: int, image: np.ndarray) -> None:
        """Write a frame (H, W, 3), RGB, of ``bits``."""
        profile = self.source.color_profile(self.plan.times[index])
        if self._video is not None:
            times = self.plan.times[index], self._duration(index)
            shown = to_srgb(image, profile)  # a video has no place for other profiles
            self._video.write(self._part(segment), shown, *times, is_last=index + 1 == self.plan.num_frames)
        if self.targets.frames is not None:
            make_folder(self._frames)
            if image.dtype == np.uint16 and self._frame_bits == 8:
                image = np.round(image / 257).astype(np.uint8)
            name = self.source.frame_name(index, self.plan.times[index])
            shown = cv2.cvtColor(self.source.upright(image), cv2.COLOR_RGB2BGR)
            write_png(self._frames / f'{name}.png', shown, profile=profile, software=self._mark)

    def _duration(self, index: int) -> int:
        times = self.plan.times
        if index + 1 < len(times):
            return times[index + 1] - times[index]
        if self.plan.last_duration or len(times) > 1:
            return self.plan.last_duration or times[-1] - times[-2]
        rate = self.source.info.frame_rate if self.source.info is not None else None
        return max(1, round(1 / (self.source.time_base * (rate or 25))))

    def _part(self, segment: Segment) -> Path:
        return self.journal.folder / f'{segment.number:06d}{SEGMENT_SUFFIX}'

    def end_segment(self) -> None:
        """Make the files of the segment whole that was written last."""
        if self._video is not None:
            self._video.end()

    def discard_parts(self, segments: Iterable[Segment]) -> None:
        """Remove what a process that was ended has left of segments that are not whole."""
        if self._video is not None:
            for segment in segments:
                remove_own(partial_path(self._part(segment)))

    def __enter__(self) -> 'Results':
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._video is not None:
            self._video.abort()

    def finish(self, *, replaces: bool) -> None:
        """Put all segments together, give the results their names, and remove what was kept.

        Raises:
            FileExistsError: There is a result of an earlier command, and it is not to be replaced.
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
                self._video.join(parts, joined, self._cut(), last_duration=last, mark=self._mark)
        check_targets(self.targets, self.journal, self.source, replaces=replaces)  # files may have appeared since
        if not self.journal.is_finishing() and self.targets.frames is not None and frames.is_dir():
            for path in earlier_frames(self.targets.frames, self.source):
                remove_own(path, is_result)
        self.journal.begin_finishing()
        for here, target in ((frames, self.targets.frames), (joined, self.targets.video)):
            if here is not None and target is not None and here.exists():
                _move_into_place(here, target)
        self.journal.remove()

    @property
    def changes(self) -> tuple[str, ...]:
        """What of the source the video does not hold as it was, in words."""
        return () if self._video is None else self._video.changes

    def _cut(self) -> Cut:
        """Return which part of the source is restored."""
        plan, clock = self.plan, self.source.time_base
        begin = plan.times[0] * clock if plan.parameters['start'] is not None else None
        last = len(plan.times) - 1
        end = (plan.times[last] + self._duration(last)) * clock if plan.parameters['end'] is not None else None
        return Cut(begin, end)


def _move_into_place(here: Path, target: Path) -> None:
    """Rename a finished result. Frames are moved individually if their folder exists, to preserve its other files."""
    if not (here.is_dir() and target.is_dir()):
        here.replace(target)
        return
    for frame in sorted(here.glob('*.png')):
        try:
            frame.replace(target / frame.name)
        except OSError as error:
            if error.errno != errno.EXDEV:  # the folder is a mount point, or a link to another disk
                raise
            write_atomic(target / frame.name, frame.read_bytes())
            remove_own(frame)
