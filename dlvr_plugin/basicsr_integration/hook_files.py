"""Installation and removal of the import hook that loads the plugin whenever BasicSR is imported."""

from importlib.resources import files
from pathlib import Path
from typing import Literal

from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.removal import is_plain_file, remove_own

State = Literal['registered', 'outdated', 'not registered']

_MARK = b'Installed by ``dlvr register``'
# The import is conditional, so that Python still starts silently if only the module is deleted.
_PTH = b'# ' + _MARK + b'\nimport sys; exec("try: import _dlvr_plugin_hook\\nexcept ImportError: pass")\n'


def _contents(folder: Path) -> dict[Path, bytes]:
    hook = (files('dlvr_plugin.basicsr_integration') / 'import_hook.py').read_bytes()
    return {folder / '_dlvr_plugin_hook.py': hook, folder / 'dlvr_plugin_hook.pth': _PTH}


def install_hook(folder: Path) -> None:
    """Write the import hook and its ``.pth`` file to a site-packages folder.

    Raises:
        FileExistsError: An unrelated file with one of these names already exists.
        OSError: The folder is not writable.
    """
    contents = _contents(folder)
    for path in contents:
        if (path.exists() or path.is_symlink()) and not _is_own(path):
            raise FileExistsError(f'{path} already exists and was not written by dlvr register. Move or rename it.')
    folder.mkdir(parents=True, exist_ok=True)  # a user's site folder may not exist yet
    for path, content in contents.items():
        write_atomic(path, content)


def remove_hook(folder: Path) -> None:
    """Delete the hook files and their bytecode, if present."""
    for path in reversed(_contents(folder)):
        remove_own(path, _is_own)
    for path in folder.glob('__pycache__/_dlvr_plugin_hook.*.pyc'):
        remove_own(path, is_plain_file)


def hook_state(folder: Path) -> State:
    """Return whether the import hook is installed, and whether it is up to date."""
    contents = _contents(folder)
    if not all(map(_is_own, contents)):
        return 'not registered'
    return 'registered' if all(path.read_bytes() == content for path, content in contents.items()) else 'outdated'


def _is_own(path: Path) -> bool:
    return is_plain_file(path) and _MARK in path.read_bytes()[:100]
