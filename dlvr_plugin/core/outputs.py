"""Write files to paths that the user chose, replacing only this program's own earlier output.

PNG, PDF and PyTorch files carry a stamp. Files of other formats are listed with their SHA-256 in ``.dlvr_outputs`` in
the same folder, unless the caller can recognize them by their content. An output that the user has edited matches
neither, so it counts as the user's file.
"""

import hashlib
import os
from collections.abc import Iterable, Mapping
from pathlib import Path

from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.files import append_line, free_name, write_atomic
from dlvr_plugin.core.regular_files import hash_open
from dlvr_plugin.core.removal import Proof, input_within, is_plain_file
from dlvr_plugin.core.stamps import STAMPED_SUFFIXES, has_stamp, stamp

MANIFEST = '.dlvr_outputs'


def is_own_output(path: Path) -> bool:
    """Return True if ``write_outputs`` wrote a file and it has not changed since."""
    if has_stamp(path):
        return True
    manifest = path.with_name(MANIFEST)
    if not (is_plain_file(path) and is_plain_file(manifest)):
        return False
    with path.open('rb') as file:
        entry = _entry(path, hash_open(file))
    return entry in manifest.read_text(encoding='utf-8', errors='replace').splitlines()


def has_manifest(folder: Path) -> bool:
    """Return True if a folder has an output manifest. Versions up to 0.3 did not write manifests."""
    return (folder / MANIFEST).exists()


def check_output(
    path: Path, proof: Proof = is_own_output, *, force: bool = True, inputs: Iterable[Path | None] = ()
) -> None:
    """Check that writing a file would not destroy an input or a file that this program did not write.

    Args:
        path: The file to write.
        proof: Recognizes the command's earlier output.
        force: Allow replacing earlier output. Commands with a ``--force`` flag pass its value.
        inputs: Files and folders that the command reads.

    Raises:
        InvalidValueError: The path is an input.
        FileExistsError: The path is taken by a foreign file, or by earlier output and ``force`` is False.
    """
    if not os.path.lexists(path):
        return
    check_not_input(path, inputs)
    if not (is_plain_file(path) and proof(path)):
        raise foreign_file_error(path)
    if not force:
        raise earlier_output_error(path)


def check_not_input(path: Path, inputs: Iterable[Path | None]) -> None:
    """Raise InvalidValueError if an output path is one of the inputs or contains one."""
    if (found := input_within(path, inputs)) is not None:
        raise InvalidValueError(f'The output path {path} is or contains the input {found}. Choose a different path.')


def check_outside(path: Path, folders: Iterable[Path | None]) -> None:
    """Raise InvalidValueError if an output would replace a file in one of the folders that a command reads."""
    for folder in folders:
        if folder is not None and path.exists() and input_within(folder, [path]) is not None:
            raise InvalidValueError(f'The output path {path} is part of the input {folder}. Choose a different path.')


def foreign_file_error(path: Path) -> FileExistsError:
    """Return the error for a path that must not be replaced. It does not suggest ``--force``, which would not help."""
    return FileExistsError(
        f'{path} already exists and is not recognized as unmodified output of this command, so it is never replaced. '
        'Choose a different output path, or move it away.'
    )


def earlier_output_error(path: Path) -> FileExistsError:
    """Return the error for earlier output that ``--force`` would replace."""
    return FileExistsError(f'{path} already exists. Choose a different output path, or use --force to overwrite it.')


def write_outputs(
    contents: Mapping[Path, bytes],
    *,
    proof: Proof | None = None,
    listed: bool = True,
    keep_aside: bool = False,
    sync: bool = True,
) -> None:
    """Write files atomically. If one of the paths cannot be replaced, nothing is written.

    A file that already has the new content is never a conflict, because nothing is lost.

    Args:
        contents: The bytes of each file.
        proof: Also recognizes the command's output by its content.
        listed: List files without a stamp in the manifest. Pass False if ``proof`` is sufficient.
        keep_aside: Rename a conflicting file to ``NAME_kept`` instead of raising an error. Use this only for default
            paths inside the program's own folders, which can contain outputs of versions that recorded no proof.
        sync: Flush the files to disk.

    Raises:
        FileExistsError: A path is taken by a foreign or edited file.
        OSError: A file cannot be written.
    """

    def is_own(path: Path) -> bool:
        return is_own_output(path) or (proof is not None and is_plain_file(path) and proof(path))

    conflicts = [
        path for path, new in contents.items() if os.path.lexists(path) and not (_equals(path, new) or is_own(path))
    ]
    if conflicts and not keep_aside:
        raise foreign_file_error(conflicts[0])
    for path in conflicts:
        kept = path.rename(free_name(path, '_kept'))
        get_root_logger().warning(f'{path} was edited or written by another program version. It is kept as {kept}.')
    for path, content in contents.items():
        if not path.parent.is_dir():
            raise FileNotFoundError(f'{path} cannot be written: the folder {path.parent} does not exist. Create it.')
        if listed and path.suffix.lower() not in STAMPED_SUFFIXES and not _is_listed(path, content):
            # Before the file is written, so that an interruption never leaves an unlisted output.
            append_line(path.with_name(MANIFEST), _entry(path, hashlib.sha256(content).hexdigest()))
        write_atomic(path, stamp(content, path.suffix), sync=sync)


def _entry(path: Path, digest: str) -> str:
    return f'{digest} {path.name!a}'


def _is_listed(path: Path, content: bytes) -> bool:
    return _equals(path, content) and is_own_output(path)


def _equals(path: Path, content: bytes) -> bool:
    return is_plain_file(path) and path.stat().st_size == len(content) and path.read_bytes() == content
