"""Saves the progress of a restoration job in a folder next to the output, so that the job can be resumed."""

import hashlib
import io
import json
import pickle
import re
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any
from uuid import uuid4

import torch

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError, InUseError, InvalidValueError, UserError
from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_beside
from dlvr_plugin.core.filesystem.regular_files import read_json, read_regular, read_text
from dlvr_plugin.core.filesystem.removal import is_temporary, remove_own
from dlvr_plugin.core.platforms import IS_WINDOWS, relative_path
from dlvr_plugin.runs.inference.strategies import SavedState
from dlvr_plugin.stored.results import upgrade_plan
from dlvr_plugin.tools.engine.engine import Runtime
from dlvr_plugin.tools.restoration.scan import Scan, Segment

ENDING = '.restoring'
PLAN, _FORMAT, _FINISHING = 'plan.json', 2, 'finishing'
_NAMES = {  # how error messages refer to parameters whose name is not also a flag
    'model': 'the model',
    'network': 'the network',
    'input': 'the input',
    'video': '--codec, --quality or --pixel-format',
    'video_result': '-o or --write',
    'frames_result': '-o or --write',
    'hides_pixels': 'the transparent or cropped pixels of the input',
    'time_base': '--fps',
    'frame_bits': '--bits',
    'segment_frames': '--segment',
    'chunk_frames': '--chunk',
    'window': '--chunk or --chunk-overlap',
    'target_size': '--height or --size',
    'field_mode': '--double-rate or --inverse-telecine',
    'steady': '--steady or --steady-strength',
    'compiled': '--compile',
    'deinterlace': '--deinterlace or --field-order',
}
_WORK_FILE = re.compile(r'\d{6,}\.\w+|(plan|scan)\.(json|lock)|finishing|frames|joined\.\w+|\..+\.partial')
# These values are not stored as they were typed.
_VALUES_NOT_SHOWN = ('model', 'network', 'input', 'video', 'start', 'end', 'target_size', 'window', 'hides_pixels')


@dataclass(frozen=True)
class Plan(Scan):
    """A deterministic partition of a restoration job's video into temporal segments and spatial tiles."""

    parameters: Mapping[str, Any]  # the result of ``parameters_of``
    segments: list[Segment]  # the units in which frames are restored and saved
    tile: int  # tile size in input pixels, 0 for no tiling
    tile_overlap: int
    has_full_tiles: bool = False  # see ``EngineOptions``; saved hidden states depend on the layout
    colors: str | None = None  # see ``VideoSegments.colors``; None without a video
    runtime: Runtime = 'auto'  # the backend that started the job, because backends round differently

    @property
    def num_frames(self) -> int:
        """The number of frames to restore."""
        return self.scenes[-1]

    def goes_on(self, number: int) -> bool:
        """Return True if segment ``number`` exists and needs the hidden state of the previous segment."""
        return 0 < number < len(self.segments) and self.segments[number - 1].chain == self.segments[number].chain


def write_state(path: Path, state: SavedState) -> None:
    """Save the hidden state of a recurrent network to a file."""
    content = io.BytesIO()
    torch.save(state, content)
    write_atomic(path, content.getvalue())


def read_state(path: Path) -> SavedState:
    """Load a saved hidden state. Raise DataError if the file is missing or corrupt."""
    try:
        state: SavedState = torch.load(io.BytesIO(read_regular(path)), map_location='cpu', weights_only=True)
    except (RuntimeError, ValueError, EOFError, pickle.UnpicklingError) as error:
        raise DataError(f'Failed to load {path}: {error}. Run the command again with --force to start over.') from error
    return state


class OvertakenError(InUseError):
    """Raised when another process has finished a segment, so that the job must read its progress again."""


class RestoreJournal:
    """Tracks the progress of a restoration job on disk, so that the job can be resumed.

    Progress is stored in a hidden directory, ``.RESULT.restoring``, next to the output. If the input is in a different
    directory, a symlink is also created next to the input, so that the job can be resumed even if the output path
    changes.
    """

    def __init__(self, result: Path, source: Path | None = None) -> None:
        self.folder = result.with_name(f'.{result.name}{ENDING}')
        self._link: Path | None = None
        if source is not None and source.absolute().parent != self.folder.absolute().parent:
            place = hashlib.sha256(str(self.folder.absolute()).encode()).hexdigest()[:8]
            self._link = source.with_name(f'.{result.name}.{place}{ENDING}')

    def exists(self) -> bool:
        """Return True if the job has been started, that is, if ``plan.json`` exists."""
        return (self.folder / PLAN).exists()

    def read_plan(self) -> Plan:
        """Load the job's ``plan.json``. Raise DataError if it is corrupt or has an unsupported format version."""
        path = self.folder / PLAN
        content = read_json(path)
        try:
            upgrade_plan(content)
            if content.pop('format') != _FORMAT:
                raise ValueError('the file was written by an incompatible version of dlvr')
            segments = [Segment(*map(int, each)) for each in content.pop('segments')]
            height, width = content.pop('size')
            return Plan(segments=segments, size=(int(height), int(width)), **content)
        except (AttributeError, KeyError, TypeError, ValueError) as error:
            raise DataError(
                f'Failed to load {path}: {error}. Run the command again with --force to start over.'
            ) from error

    def write_plan(self, plan: Plan) -> None:
        """Save the job's parameters, segments and tile settings to ``plan.json``, which marks the job as started."""
        make_folder(self.folder)
        if self._link is not None:  # written first, because a resumed job does not write its plan again
            with suppress(OSError):  # the source folder may be read-only; the progress is still found by output path
                # A relative link stays valid if both folders are moved together.
                _write_link(self._link, relative_path(self.folder, self._link.parent))
        write_atomic(self.folder / PLAN, json.dumps({'format': _FORMAT, **asdict(plan)}).encode())

    def check_parameters(self, plan: Plan, parameters: Mapping[str, Any]) -> None:
        """Raise InvalidValueError if the parameters differ from the ones that the job was started with."""
        known = plan.parameters
        for name in differing(known, parameters):
            then, now = ('the default' if each.get(name) is None else each[name] for each in (known, parameters))
            values = f' (was {then}, now {now})' if name not in _VALUES_NOT_SHOWN else ''
            raise InvalidValueError(
                f'{self.folder} contains an unfinished job that was started with a different value for '
                f'{_NAMES.get(name, "--" + name.replace("_", "-"))}{values}. Run the original command to resume it, '
                'or add --force to start over.'
            )

    def is_done(self, segment: Segment) -> bool:
        """Return True if a segment is finished."""
        return (self.folder / f'{segment.number:06d}.done').exists()

    def check_pending(self, segment: Segment) -> None:
        """Raise InUseError if another process has finished the segment or the job."""
        is_done = self.is_done(segment) or self.is_finishing()
        if not self.exists():
            raise InUseError(f'Another process has finished the job in {self.folder}. Use its result.')
        if is_done:
            raise OvertakenError(f'Another process has finished a segment in {self.folder}. Run the command again.')

    @contextmanager
    def running(self) -> Iterator[None]:
        """Mark the job as running, for ``check_idle``. Each command has its own lock, so several can share the job."""
        try:
            with FolderLock(self.folder / f'running-{uuid4().hex[:8]}.lock', self.folder):
                yield
        finally:
            self.remove_remains()  # if another command has finished the job, the lock has kept its folder

    def check_idle(self) -> None:
        """Raise InUseError if a command is running the job."""
        for file in (*self.folder.glob('running-*.lock'), *self.folder.glob('[0-9]*.lock')):
            with FolderLock(file, self.folder):
                pass

    def mark_done(self, segment: Segment, num_reused: int = 0) -> None:
        """Record that a segment is finished and all of its files are complete."""
        write_atomic(self.folder / f'{segment.number:06d}.done', str(num_reused).encode())

    def count_reused(self) -> int:
        """Return the number of frames in the finished segments that repeat the previous result."""
        counts = (read_text(path, most_bytes=2**10) for path in self.folder.glob('*.done'))
        return sum(int(count) for count in counts if count.isdecimal())

    def state_after(self, number: int) -> Path:
        """Return the path of the file that stores the recurrent hidden state at the end of segment ``number``."""
        return self.folder / f'{number:06d}.state'

    def lock(self, chain: int) -> FolderLock:
        """Return an inter-process lock for a chain of segments (consecutive segments that share a hidden state)."""
        return FolderLock(
            self.folder / f'{chain:06d}.lock', self.folder, 'Wait for it to finish, or split the job with --share.'
        )

    def begin_finishing(self) -> None:
        """Record that all outputs have been written and only need to be moved to their final paths.

        When resuming from this stage, any missing temporary file is assumed to have been moved already.
        """
        (self.folder / _FINISHING).touch()

    def is_finishing(self) -> bool:
        """Return True if the job has reached its last stage, in which the outputs are moved to their final paths."""
        return (self.folder / _FINISHING).exists() and self.exists()

    def remove(self) -> None:
        """Delete the job's progress directory and the symlink that points to it.

        The plan and the marker of the last stage are deleted last, so that an interrupted removal can be resumed.
        """
        for file in self.folder.glob('running-*.lock'):
            with suppress(InUseError), FolderLock(file, self.folder):  # deletes the lock of a killed command
                pass
        remove_own(self.folder, lambda path: path.name not in (PLAN, _FINISHING) and self._is_work_file(path))
        if self._link is not None:
            remove_own(self._link, _is_link)
        remove_own(self.folder / PLAN, self._is_work_file)
        remove_own(self.folder, self._is_work_file)

    def remove_remains(self) -> None:
        """Delete the marker, the empty directory and the lock file of a job that was killed just after it finished."""
        lock = lock_beside(self.folder)
        if not self.exists() and (self.folder.exists() or lock.exists()):
            with suppress(InUseError, OSError), FolderLock(lock, self.folder):
                if not self.exists():
                    remove_own(self.folder, lambda path: path.name == _FINISHING and self._is_work_file(path))

    def clear(self) -> None:
        """Delete the saved progress, except for the lock files, which are still in use.

        The plan is deleted first, so that an interruption cannot leave a job that refers to missing segments.
        """
        for path in (self.folder / PLAN, *self.folder.iterdir()):
            if path.suffix != '.lock':
                remove_own(path, self._is_work_file)

    def _is_work_file(self, path: Path) -> bool:
        top, *_ = path.relative_to(self.folder).parts or ('',)
        return is_temporary(path) and _WORK_FILE.fullmatch(top) is not None


def differing(known: Mapping[str, Any], wanted: Mapping[str, Any]) -> list[str]:
    """Compare the parameters of a saved job (``known``) and a new job (``wanted``), and return the keys that differ.

    Changing an output path does not count as a difference, but adding or removing an output does. This allows a job to
    be resumed with a new output path.
    """
    return [
        name
        for name in {**wanted, **known}
        if (
            (known.get(name) is None) != (wanted.get(name) is None)
            if name in ('video_result', 'frames_result')
            else known.get(name) != wanted.get(name)
        )
    ]


def take_over(journal: RestoreJournal, source: Path, parameters: Mapping[str, Any]) -> None:
    """Reuse the saved progress of an interrupted job that had a different output path.

    The progress is moved into ``journal`` only if the job parameters match and no other process is using it.
    """
    for found, known in find_work(journal, source):
        place = follow_link(found)
        if place == journal.folder.resolve() or differing(known, parameters):
            continue
        if not _journal_in(place).is_finishing() and _is_idle(place):
            get_logger().info(f'{journal.folder}: resuming from the progress saved in {place}.')
            _move(place, journal.folder)
            remove_own(found, _is_link)
            return


def find_work(journal: RestoreJournal, source: Path) -> Iterator[tuple[Path, Mapping[str, Any]]]:
    """Search the input and output directories for unfinished jobs.

    Yields:
        A ``(path, parameters)`` tuple per job. ``path`` is the directory that stores the job's progress, or a symlink
        to that directory.
    """
    for folder in dict.fromkeys((source.absolute().parent, journal.folder.absolute().parent)):
        for found in sorted(folder.glob(f'.*{ENDING}')):
            if not follow_link(found).name.endswith(ENDING):  # a symlink to an unrelated folder
                continue
            try:
                plan = _journal_in(follow_link(found)).read_plan()
            except UserError:  # the plan is missing or unusable
                continue
            yield found, plan.parameters


def _write_link(link: Path, target: str) -> None:
    """Create a symlink to a progress folder. On Windows, where symlinks are restricted, write the path to a file."""
    if IS_WINDOWS:
        write_atomic(link, target.encode())
    else:
        link.symlink_to(target, target_is_directory=True)


def _is_link(path: Path) -> bool:
    return path.name.endswith(ENDING) and (path.is_symlink() or path.is_file())


def follow_link(path: Path) -> Path:
    """Return the directory that contains a job's saved progress, resolving symlinks and Windows link files."""
    if path.is_file():
        with suppress(DataError, ValueError):
            return (path.parent / read_text(path, most_bytes=2**16)).resolve()
    return path.resolve()


def _journal_in(folder: Path) -> RestoreJournal:
    return RestoreJournal(folder.with_name(folder.name[1 : -len(ENDING)]))


def _is_idle(folder: Path) -> bool:
    """Return True if a job's progress directory is not locked by any process."""
    for path in (*folder.glob('*.lock'), lock_beside(folder)):
        if path.exists():
            try:
                with FolderLock(path, folder):
                    pass
            except InUseError:
                return False
    return True


def _move(folder: Path, new: Path) -> None:
    """Move a job's saved progress to another directory, which may be on a different file system.

    ``plan.json`` is moved last, so that the operation can be safely retried after an interruption.
    """
    files = [path for path in folder.rglob('*') if path.is_file() and path.suffix != '.lock']
    for path in sorted(files, key=lambda path: path.name == PLAN):
        target = new / path.relative_to(folder)
        make_folder(target.parent)
        shutil.move(path, target)
    _journal_in(folder).remove()
