"""Creation and locking of run folders.

The folder is locked for the duration of the run and is set up only when the run is ready to start. Existing results are
never overwritten: their folder is renamed to ``NAME_archived_TIME``.
"""

import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import torch.distributed as dist
from basicsr.utils import get_time_str

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.filesystem.archived_inputs import find_inputs, reject_inputs
from dlvr_plugin.core.filesystem.files import make_folder, make_partial_folder, remove_made
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_beside
from dlvr_plugin.core.filesystem.removal import remove_own
from dlvr_plugin.core.platforms import rename
from dlvr_plugin.core.program import describe_unlinked_tasks

_SUBFOLDERS = ('models', 'training_states', 'visualization')
_ADVICE = 'Wait for that run to finish, stop it, or give this run a different name.'


class RunFolder:
    """A context manager that locks the folder of a training or test run. Only rank 0 accesses the file system.

    After ``take`` is called, the ``goes_on`` attribute indicates whether an existing folder was reused. The TensorBoard
    folder is reused or archived together with the run folder.

    Raises:
        InUseError: Another run is using the folder.
        OSError: The lock file cannot be created.
    """

    def __init__(self, opt: Mapping[str, Any], tb_folder: Path | None = None) -> None:
        self.path = Path(opt['path']['experiments_root' if opt['is_train'] else 'results_root'])
        self.goes_on = False
        self._inputs = find_inputs(opt, self.path)
        self._folders: dict[Path, Sequence[str]] = {
            self.path: [Path(opt['path'][name]).name for name in _SUBFOLDERS if name in opt['path']]
        }
        if tb_folder is not None:
            self._folders[tb_folder] = ()
        self._rank, self._is_distributed = opt['rank'], opt['dist']
        advice = _ADVICE if self._is_distributed else describe_unlinked_tasks() or _ADVICE
        self._lock = FolderLock(lock_beside(self.path), self.path, advice)

    def __enter__(self) -> 'RunFolder':
        self._in_first_process(self._lock.acquire)
        return self

    def __exit__(self, *error: object) -> None:
        self._lock.release()

    def take(self, *, resumes: bool) -> None:
        """Create the run's output folder, or reuse it when resuming.

        A new run archives any existing folder first, unless that folder contains no checkpoints or images. In that
        case, the folder is reused and its logs are kept. If the setup fails, all changes are rolled back.
        """
        self._in_first_process(lambda: self._take(resumes))

    def _take(self, resumes: bool) -> None:
        self.goes_on = resumes or (self.path.is_dir() and not _contains_results(self.path))
        if not self.goes_on:
            reject_inputs(self._inputs)
            _replace_folders(self._folders)
            return
        for folder, names in self._folders.items():
            for path in (folder, *(folder / name for name in names)):
                path.mkdir(parents=True, exist_ok=True)

    def _in_first_process(self, action: Callable[[], object]) -> None:
        """Call ``action`` on rank 0 only. If it raises an exception, re-raise the exception on all ranks."""
        outcome: list[Exception | None] = [None]
        if self._rank == 0:
            try:
                action()
            except Exception as error:
                outcome = [error]
        if self._is_distributed:
            dist.broadcast_object_list(outcome)
        if outcome[0] is not None:
            raise outcome[0]


def _contains_results(folder: Path) -> bool:
    """Return True if any subfolder of a run's output folder contains a file other than a temporary file."""
    paths = (path for subfolder in folder.iterdir() if subfolder.is_dir() for path in subfolder.rglob('*'))
    return any(not path.name.endswith('.partial') for path in paths if path.is_symlink() or not path.is_dir())


def _replace_folders(folders: Mapping[Path, Sequence[str]]) -> None:
    """Archive existing folders and create new ones with the given subfolders. Roll back all changes on failure."""
    made: list[Path] = []
    partials: list[Path] = []
    moved: list[tuple[Path, Path]] = []

    def move(path: Path, target: Path) -> None:
        rename(path, target)
        moved.append((path, target))

    try:
        for folder, names in folders.items():
            made += make_folder(folder.parent)
            partials.append(make_partial_folder(folder))
            for name in names:
                (partials[-1] / name).mkdir()
        for folder, partial in zip(folders, partials, strict=True):
            if os.path.lexists(folder):
                archive = _archive_of(folder)
                move(folder, archive)
                get_logger().info(f'{folder} already exists and was renamed to {archive}.')
            move(partial, folder)
    except BaseException:
        for path, target in reversed(moved):
            rename(target, path)
        for partial in partials:
            remove_own(partial)
        remove_made(made)
        raise


def _archive_of(folder: Path) -> Path:
    """Return an unused path for archiving a folder."""
    name = f'{folder.name}_archived_{get_time_str()}'
    archive, number = folder.with_name(name), 2
    while os.path.lexists(archive):
        archive, number = folder.with_name(f'{name}_{number}'), number + 1
    return archive
