"""Safe deletion of files created by this program. All file deletion in the package goes through ``remove_own``."""

import contextlib
import os
import re
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path

from dlvr_plugin.core.platforms import retry_if_open

Proof = Callable[[Path], bool]
"""Returns True if this program wrote the given file."""

_TEMPORARY = re.compile(r'\..+\.(partial|restoring)', re.DOTALL)
_JUNCTION = 0xA0000003  # IO_REPARSE_TAG_MOUNT_POINT


def is_temporary(path: Path) -> bool:
    """Return True if a path or any of its parent folders is named ``.NAME.partial`` or ``.NAME.restoring``.

    These names are reserved for temporary files. Symlinks in the parent path are resolved first, so a symlink with a
    reserved name does not make the files in its target folder temporary.

    >>> is_temporary(Path('.clips.partial/a/0.png')), is_temporary(Path('clips/a/0.png'))
    (True, False)
    """
    return any(_TEMPORARY.fullmatch(name) for name in (*Path(os.path.realpath(path.parent)).parts, path.name))


def remove_own(path: Path, proof: Proof = is_temporary, *, wait: bool = True) -> None:
    """Recursively delete generated files, preserving all other files and the folders that contain them.

    Args:
        path: The file or folder to delete. A missing path is ignored, and symlinks are never followed.
        proof: A predicate that returns True if a file was created by this package and can be deleted.
        wait: On Windows, retry for a few seconds if the file is open in another program.
    """
    if _is_folder(path):
        with contextlib.suppress(FileNotFoundError):  # another process that shares the job has just removed it
            for child in list(path.iterdir()):
                remove_own(child, proof)
        with contextlib.suppress(OSError):  # it still contains other files
            path.rmdir()
    elif os.path.lexists(path) and proof(path):
        unlink = partial(path.unlink, missing_ok=True)
        if wait:
            retry_if_open(unlink, path)
        else:
            unlink()


def foreign_files(path: Path, proof: Proof) -> Iterator[Path]:
    """Yield the files and links under a path that were not created by this program and must not be deleted."""
    if _is_folder(path):
        for child in sorted(path.iterdir()):
            yield from foreign_files(child, proof)
    elif os.path.lexists(path) and not proof(path):
        yield path


def input_within(path: Path, inputs: Iterable[Path | None]) -> Path | None:
    """Return the first path in ``inputs`` that is ``path`` or is located under it, or None. Symlinks are resolved."""
    if not path.exists():
        return None
    for each in inputs:
        if each is not None and each.exists():
            real = each.resolve()
            if any(path.samefile(place) for place in (real, *real.parents)):
                return each
    return None


def is_plain_file(path: Path) -> bool:
    """Return True if a path is a regular file and not a symbolic link. Outputs of this program are never links."""
    return path.is_file() and not path.is_symlink()


def _is_folder(path: Path) -> bool:
    """Return True for a folder that is neither a symbolic link nor a Windows junction."""
    return path.is_dir() and not path.is_symlink() and getattr(path.lstat(), 'st_reparse_tag', 0) != _JUNCTION
