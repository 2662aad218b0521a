"""Work that was begun for a result of another name, and is gone on with: the frames are the same."""

import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import InUseError, UserError
from dlvr_plugin.core.files import make_folder
from dlvr_plugin.core.folder_lock import FolderLock, lock_beside
from dlvr_plugin.core.removal import remove_own
from dlvr_plugin.restoration.restore_journal import ENDING, PLAN, RestoreJournal, differing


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
