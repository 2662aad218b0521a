"""Input and output path handling for runs started with BasicSR's ``train.py`` or ``test.py``."""

import os
import re
import sys
from collections import OrderedDict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import torch.distributed as dist

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import UserError
from dlvr_plugin.core.filesystem.archived_inputs import find_inputs, reject_inputs
from dlvr_plugin.core.filesystem.removal import foreign_files, remove_own
from dlvr_plugin.core.log import close_run_log
from dlvr_plugin.core.platforms import rename
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.yaml_reader import force, read_file


class PinnedOptions(OrderedDict[str, Any]):
    """An option dict that prevents BasicSR's training script from overwriting ``root_path``."""

    def __setitem__(self, key: str, value: Any) -> None:
        if key != 'root_path' or key not in self:
            super().__setitem__(key, value)


@contextmanager
def accepting_lists_of_roots() -> Iterator[None]:
    """Temporarily patch ``osp.expanduser`` in BasicSR's option parser so that ``dataroot_lq`` can be a list."""
    options = sys.modules['basicsr.utils.options']
    if getattr(options, 'osp', None) is not os.path:
        yield
        return

    def expanduser(path: Any) -> Any:
        return [expanduser(each) for each in path] if isinstance(path, list) else os.path.expanduser(path)

    vars(options)['osp'] = SimpleNamespace(**{**vars(os.path), 'expanduser': expanduser})
    try:
        yield
    finally:
        vars(options)['osp'] = os.path


def choose_root(script_root: str | Path) -> Path:
    """Return the root directory for the ``experiments``, ``results`` and ``tb_logger`` folders.

    If the caller passed a custom root, it is returned unchanged. Otherwise, the order of precedence is:

    1. The ``DLVR_ROOT`` environment variable, if set.
    2. The working directory, if BasicSR is installed in site-packages.
    3. BasicSR's default, which is the parent directory of the ``basicsr`` package.
    """
    root = Path(script_root)
    is_installed = root.name in ('site-packages', 'dist-packages')
    script = Path(getattr(sys.modules['__main__'], '__file__', None) or '.').resolve()
    if os.environ.get('DLVR_ROOT') and (is_installed or root.resolve() == script.parent.parent):
        return Path(os.environ['DLVR_ROOT']).resolve()
    return Path.cwd() if is_installed else root


def apply_given_root(opt: dict[str, Any], file: str, forced: list[str]) -> None:
    """Restore the user's ``path.experiments_root`` or ``path.results_root``, which BasicSR <= 1.4.2 overwrites."""
    key, given = 'experiments_root' if opt['is_train'] else 'results_root', None
    with suppress(UserError):  # a fork's file may use YAML features that only the fork's loader accepts
        document = read_file(file, is_script=True)
        force(document, forced)
        given = (document.value.get('path') or {}).get(key)
    if not isinstance(given, str):
        return
    old, new = Path(opt['path'][key]), Path(given).expanduser() / opt['name']
    for name in (key, 'models', 'training_states', 'log', 'visualization'):
        if name in opt['path'] and Path(opt['path'][name]).is_relative_to(old):
            opt['path'][name] = str(new / Path(opt['path'][name]).relative_to(old))
    # BasicSR creates a folder for every entry of the section.
    opt['path'].pop('results_root' if opt['is_train'] else 'experiments_root', None)


@contextmanager
def following_inputs(opt: dict[str, Any], args: Any) -> Iterator[None]:
    """Surround the archiving of an earlier run, and point the input files in its folder, also ``args.opt``, to it.

    Raises:
        InvalidValueError: An input cannot follow. Nothing has been moved.
    """
    folder = opt['path'].get('experiments_root' if opt['is_train'] else 'results_root')
    inputs = find_inputs({**opt, '-opt': getattr(args, '__dict__', {})}, Path(folder)) if folder else []
    # A modified script may make its folders in only one process, which then cannot tell the others.
    reject_inputs(inputs, can_follow=not opt['dist'] or capabilities_of(opt).has_safeguards)
    if not inputs or (opt['dist'] and not capabilities_of(opt).has_safeguards):
        yield
        return
    before = _archives_of(Path(folder))
    yield
    archives = [max(_archives_of(Path(folder)) - before, default=None)]
    if opt['dist']:
        dist.broadcast_object_list(archives)
    for each in inputs:
        if (
            archives[0] is not None and (moved := archives[0].absolute() / each.inside).is_file()
        ):  # a folder may be an output
            each.section[each.name] = str(moved)


@contextmanager
def planning_undo(undo: ExitStack, opt: dict[str, Any], option_file: str) -> Iterator[None]:
    """Make ``undo`` give an earlier run its folders back, which BasicSR starts to rename within this context."""
    folders = [Path(opt['path']['experiments_root' if opt['is_train'] else 'results_root'])]
    folders += [Path(opt['root_path'], 'tb_logger', opt['name'])] if opt['is_train'] else []
    before = {each: _archives_of(each) for each in folders}
    yield
    created = folders[0].stat()

    def is_of_start(file: Path) -> bool:
        return file.name == option_file or bool(re.fullmatch(r'(train|test)_.+\.log|events\.out\..+', file.name))

    def restore() -> None:
        moved = {each: max(new) for each in folders if (new := _archives_of(each) - before[each])}
        is_own = folders[0].exists() and os.path.samestat(created, folders[0].stat())  # or another job has archived it
        if moved and is_own and not any(any(foreign_files(each, is_of_start)) for each in folders):
            close_run_log()
            for folder, archive in moved.items():
                with suppress(OSError):  # the archive is intact, and the run's own error must stay visible
                    remove_own(folder, is_of_start)
                    rename(archive, folder)
                    get_logger().info(f'The run has not started, so {archive.name} is {folder} again.')

    undo.callback(restore)


def _archives_of(folder: Path) -> set[Path]:
    return {each for each in folder.parent.glob('*_archived_*') if each.name.startswith(f'{folder.name}_archived_')}


def lock_run_folder(opt: dict[str, Any], resources: ExitStack) -> list[str]:
    """Lock the run's folder until ``resources`` is closed. Return a warning instead if that needs another package."""
    try:
        from filelock import lock_descriptor  # noqa: F401 (a fork's environment may have an older version, or none)

        from dlvr_plugin.core.filesystem.run_folder import RunFolder
    except ImportError:
        return ['The run folder is not locked. To lock it, run: pip install --upgrade filelock']
    resources.enter_context(RunFolder(opt))
    return []
