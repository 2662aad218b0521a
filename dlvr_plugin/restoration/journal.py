"""The saved progress of a restoration job: a folder next to the output, with the plan and finished segments."""

import hashlib
import io
import json
import os
import pickle
import re
import shutil
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import torch
from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import DataError, InUseError, InvalidValueError, UserError
from dlvr_plugin.core.files import make_folder, write_atomic
from dlvr_plugin.core.folder_lock import FolderLock, lock_beside
from dlvr_plugin.core.regular_files import read_json, read_regular
from dlvr_plugin.core.removal import is_temporary, remove_own
from dlvr_plugin.inference.strategies import SavedState
from dlvr_plugin.restoration.scan import PartOfScan, Scan
from dlvr_plugin.restoration.segments import Segment

ENDING = '.restoring'
PLAN, _FORMAT, _SCAN, _FINISHING = 'plan.json', 1, 'scan.json', 'finishing'
_NAMES = {  # what people call parameters that are no flags of their own name
    'model': 'the model',
    'network': 'the network',
    'input': 'the input',
    'video': '--codec, --quality or --pixel-format',
    'video_result': '-o or --write',
    'frames_result': '-o or --write',
    'time_base': '--fps',
    'frame_bits': '--bits',
    'segment_frames': '--segment',
    'chunk_frames': '--chunk',
    'compiled': '--compile',
    'deinterlace': '--deinterlace or --field-order',
}
_WORK_FILE = re.compile(r'\d{6,}\.\w+|(plan|scan)\.(json|lock)|finishing|frames|joined\.\w+|\..+\.partial')
_NOT_TOLD = ('model', 'network', 'input', 'video', 'start', 'end')  # hashes, and values of several parts


@dataclass(frozen=True)
class Plan(Scan):
    """How a video is restored; the same command makes the same plan."""

    parameters: Mapping[str, Any]  # what the result depends on, by name, in plain values
    segments: list[Segment]  # what is restored at a time
    tile: int  # side of a tile in low-quality pixels, 0 for none
    tile_overlap: int
    has_old_times: bool = True  # whether ``times`` are those that older versions found, whose plans do not say it
    # Plans up to version 0.3 keep odd --outscale sizes and a fixed HDR peak, so that all their segments match.
    has_old_output: bool = True

    @property
    def num_frames(self) -> int:
        """Frames that are restored."""
        return self.scenes[-1]

    def goes_on(self, number: int) -> bool:
        """Tell whether there is a segment of a number, and it needs the state of the one before."""
        return 0 < number < len(self.segments) and self.segments[number - 1].chain == self.segments[number].chain


def write_state(path: Path, state: SavedState) -> None:
    """Write a hidden state."""
    content = io.BytesIO()
    torch.save(state, content)
    write_atomic(path, content.getvalue())


def read_state(path: Path) -> SavedState:
    """Return a hidden state; one that is missing or damaged is a DataError."""
    try:
        state: SavedState = torch.load(io.BytesIO(read_regular(path)), map_location='cpu', weights_only=True)
    except (RuntimeError, ValueError, EOFError, pickle.UnpicklingError) as error:
        raise DataError(f'{path} cannot be used: {error}. To begin anew, repeat the command with --force.') from error
    return state


class RestoreJournal:
    """The folder ``.RESULT.restoring``.

    Where the result lies in another folder than its source, a link beside the source leads to the work: so it is found
    for a result of another name.
    """

    def __init__(self, result: Path, source: Path | None = None) -> None:
        self.folder = result.with_name(f'.{result.name}{ENDING}')
        self._link: Path | None = None
        if source is not None and source.absolute().parent != self.folder.absolute().parent:
            place = hashlib.sha256(str(self.folder.absolute()).encode()).hexdigest()[:8]
            self._link = source.with_name(f'.{result.name}.{place}{ENDING}')

    def exists(self) -> bool:
        """Tell whether a restoration was begun."""
        return (self.folder / PLAN).exists()

    def read_plan(self) -> Plan:
        """Return the plan; one that is damaged, or of another version, is a DataError."""
        path = self.folder / PLAN
        content = read_json(path)
        try:
            if content.pop('format') != _FORMAT:
                raise ValueError('it is of another version of this program')
            segments = [Segment(*map(int, each)) for each in content.pop('segments')]
            height, width = content.pop('size')
            return Plan(segments=segments, size=(int(height), int(width)), **content)
        except (AttributeError, KeyError, TypeError, ValueError) as error:
            raise DataError(
                f'{path} cannot be used: {error}. To begin anew, repeat the command with --force.'
            ) from error

    def write_plan(self, plan: Plan) -> None:
        """Begin."""
        make_folder(self.folder)
        write_atomic(self.folder / PLAN, json.dumps({'format': _FORMAT, **asdict(plan)}).encode())
        if self._link is not None:
            with suppress(OSError):  # a source may lie where nobody may write; then the work is found beside the result
                # Relative, so that it holds where both are moved together.
                target = os.path.relpath(self.folder.resolve(), self._link.parent.resolve())
                self._link.symlink_to(target, target_is_directory=True)

    def check_parameters(self, plan: Plan, parameters: Mapping[str, Any]) -> None:
        """Demand that a command goes on with what was begun; if not, it is an InvalidValueError."""
        known = plan.parameters
        for name in differing(known, parameters):
            then, now = ('the default' if each.get(name) is None else each[name] for each in (known, parameters))
            values = f' ({then} then, {now} now)' if name not in _NOT_TOLD else ''
            raise InvalidValueError(
                f'{self.folder} holds the work of another command, with another value of '
                f'{_NAMES.get(name, "--" + name.replace("_", "-"))}{values}. Give the same command to go on, or '
                '--force to begin anew.'
            )

    def is_done(self, segment: Segment) -> bool:
        """Tell whether a segment is finished."""
        return (self.folder / f'{segment.number:06d}.done').exists()

    def mark_done(self, segment: Segment) -> None:
        """Remember that a segment is finished: all of its files are whole."""
        write_atomic(self.folder / f'{segment.number:06d}.done', b'')

    def state_after(self, number: int) -> Path:
        """Return the file of the hidden state that a segment leaves to the next one."""
        return self.folder / f'{number:06d}.state'

    def lock(self, chain: int) -> FolderLock:
        """Return what keeps other processes from a chain of segments while it is entered."""
        return FolderLock(
            self.folder / f'{chain:06d}.lock', self.folder, 'Wait until it ends, or share the work by --share.'
        )

    def write_scan(self, parameters: Mapping[str, Any], part: PartOfScan) -> None:
        """Keep how far a look through a long video has come, in the place of the plan that is to be made."""
        write_atomic(self.folder / _SCAN, json.dumps({'parameters': parameters, **asdict(part)}).encode())

    def read_scan(self, parameters: Mapping[str, Any]) -> PartOfScan | None:
        """Return what a command with the same parameters has kept, None for nothing; looking again costs time alone."""
        try:
            content = read_json(self.folder / _SCAN)
            if differing(content.pop('parameters'), parameters):
                return None
            scan = content.pop('scan')
            return PartOfScan(Scan(**{**scan, 'size': tuple(scan['size'])}), **content)
        except (DataError, AttributeError, KeyError, TypeError):
            return None

    def begin_finishing(self) -> None:
        """Remember that all is put together: from here on, what is missing has its name already."""
        (self.folder / _FINISHING).touch()

    def is_finishing(self) -> bool:
        """Tell whether results are about to get their names, or were when the command was stopped."""
        return (self.folder / _FINISHING).exists()

    def remove(self) -> None:
        """Remove all that was kept."""
        remove_own(self.folder, self._is_work_file)
        if self._link is not None:
            remove_own(self._link, Path.is_symlink)

    def clear(self) -> None:
        """Discard the saved progress, but not the locks, which are held."""
        for path in self.folder.iterdir():
            if path.suffix != '.lock':
                remove_own(path, self._is_work_file)

    def _is_work_file(self, path: Path) -> bool:
        top, *_ = path.relative_to(self.folder).parts or ('',)
        return is_temporary(path) and _WORK_FILE.fullmatch(top) is not None


def differing(known: Mapping[str, Any], wanted: Mapping[str, Any]) -> list[str]:
    """Return the names of parameters by which results would differ; of their places only whether there are any."""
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
    """Look for work with the same parameters that nobody is at, and move it here."""
    for found, known in find_work(journal, source):
        place = found.resolve()
        if place == journal.folder.resolve() or differing(known, parameters):
            continue
        if not _journal_in(place).is_finishing() and _is_idle(place):
            get_root_logger().info(f'{journal.folder}: goes on with the work in {place}.')
            _move(place, journal.folder)
            remove_own(found, Path.is_symlink)
            return


def find_work(journal: RestoreJournal, source: Path) -> Iterator[tuple[Path, Mapping[str, Any]]]:
    """Yield the folders of work beside the source and the result, or links to them, each with its parameters."""
    for folder in dict.fromkeys((source.absolute().parent, journal.folder.absolute().parent)):
        for found in sorted(folder.glob(f'.*{ENDING}')):
            if not found.resolve().name.endswith(ENDING):  # a link to any other folder
                continue
            try:
                plan = _journal_in(found.resolve()).read_plan()
            except UserError:  # nothing was begun there, or it cannot be used
                continue
            yield found, plan.parameters


def _journal_in(folder: Path) -> RestoreJournal:
    return RestoreJournal(folder.with_name(folder.name[1 : -len(ENDING)]))


def _is_idle(folder: Path) -> bool:
    """Tell whether no process works in a folder."""
    for path in (*folder.glob('*.lock'), lock_beside(folder)):
        if path.exists():
            try:
                with FolderLock(path, folder):
                    pass
            except InUseError:
                return False
    return True


def _move(folder: Path, new: Path) -> None:
    """Move what is kept, to another disk, too; the plan goes last, so that after a stop the rest is found again."""
    files = [path for path in folder.rglob('*') if path.is_file() and path.suffix != '.lock']
    for path in sorted(files, key=lambda path: path.name == PLAN):
        target = new / path.relative_to(folder)
        make_folder(target.parent)
        shutil.move(path, target)
    _journal_in(folder).remove()
