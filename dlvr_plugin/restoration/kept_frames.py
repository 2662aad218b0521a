"""Restored frames of a segment that takes long, kept on the disk until the segment is whole."""

from collections.abc import Iterator
from pathlib import Path

import cv2
import numpy as np

from dlvr_plugin.clips.images import decode_image
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.files import make_folder, write_atomic
from dlvr_plugin.core.regular_files import read_regular
from dlvr_plugin.core.removal import remove_own
from dlvr_plugin.restoration.restore_journal import RestoreJournal, read_state, write_state
from dlvr_plugin.restoration.scene_cuts import parts_of
from dlvr_plugin.restoration.scene_parts import SavedState, SceneRestorer
from dlvr_plugin.restoration.segments import Segment

_STATE = '.state'


class KeptFrames:
    """The frames that a stop would lose, since an encoder cannot go on with a segment that it has begun."""

    def __init__(self, journal: RestoreJournal) -> None:
        self._root = journal.folder

    def _folder(self, segment: Segment) -> Path:
        return self._root / f'{segment.number:06d}.kept'

    def _frame(self, segment: Segment, index: int) -> Path:
        return self._folder(segment) / f'{index:08d}.png'

    def write(self, segment: Segment, index: int, image: np.ndarray) -> None:
        """Keep a frame (H, W, 3), uint8 or uint16; those of a segment come in order."""
        make_folder(self._folder(segment))
        write_atomic(self._frame(segment, index), cv2.imencode('.png', image)[1].tobytes())

    def write_state(self, segment: Segment, index: int, state: SavedState) -> None:
        """Keep the hidden state with which a frame of the segment begins, when all before it are kept."""
        older = self._states(segment)
        write_state(self._folder(segment) / f'{index:08d}{_STATE}', state)
        for path in older:
            remove_own(path)

    def _states(self, segment: Segment) -> list[Path]:
        return sorted(self._folder(segment).glob(f'*{_STATE}'))

    def next_frame(self, segment: Segment, restorer: SceneRestorer, scenes: list[int]) -> int:
        """Return the frame with which a segment goes on: its first one, or one after those that are kept."""
        if restorer.has_state:
            return max((int(path.stem) for path in self._states(segment)), default=segment.start)
        position = segment.start
        while position < segment.stop and self._frame(segment, position).exists():
            position += 1
        if position == segment.stop:
            return position
        scene = next(parts_of(scenes, position, position + 1))
        starts = restorer.starts(range(scene.scene_start, scene.scene_stop))
        return max([segment.start, *(start for start in starts if start <= position)])

    def read(self, segment: Segment, stop: int) -> Iterator[np.ndarray]:
        """Return the frames of a segment up to one; one that is damaged is a DataError."""
        for index in range(segment.start, stop):
            path = self._frame(segment, index)
            try:
                yield decode_image(read_regular(path), str(path), flag='unchanged')
            except DataError as error:
                raise DataError(f'{error} Remove the folder {path.parent}, and give the same command again.') from error

    def read_state(self, segment: Segment) -> SavedState:
        """Return the hidden state with which a segment goes on; see ``restore_journal.read_state``."""
        return read_state(self._states(segment)[-1])

    def drop(self, segment: Segment) -> None:
        """Remove what is kept of a segment."""
        remove_own(self._folder(segment))
