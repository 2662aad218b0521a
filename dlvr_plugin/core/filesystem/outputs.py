"""Utilities for writing output files without overwriting files that the user created or edited.

Generated PNG, PDF and PyTorch files are recognized by an embedded checksum (see ``stamps``). For other formats, the
SHA-256 is recorded in a ``.dlvr_outputs`` manifest in the same folder, unless the caller can recognize the file by its
content. Editing a file invalidates its checksum, which protects it from being overwritten.
"""

import hashlib
import os
from collections.abc import Iterable, Mapping
from pathlib import Path

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import append_line, free_name, write_atomic
from dlvr_plugin.core.filesystem.regular_files import hash_open
from dlvr_plugin.core.filesystem.removal import Proof, input_within, is_plain_file
from dlvr_plugin.core.filesystem.stamps import STAMPED_SUFFIXES, has_stamp, stamp
from dlvr_plugin.core.platforms import rename

MANIFEST = '.dlvr_outputs'


def is_own_output(path: Path) -> bool:
    """Return True if a file was written by ``write_outputs`` and has not been modified since."""
    if has_stamp(path):
        return True
    manifest = path.with_name(MANIFEST)
    if not (is_plain_file(path) and is_plain_file(manifest)):
        return False
    with path.open('rb') as file:
        entry = _entry(path, hash_open(file))
    return entry in manifest.read_text(encoding='utf-8', errors='replace').splitlines()


def check_output(
    path: Path, proof: Proof = is_own_output, *, force: bool = True, inputs: Iterable[Path | None] = ()
) -> None:
    """Check that writing to a path would not overwrite an input or a file that this program did not create.

    Args:
        path: The output path.
        proof: A predicate that returns True if an existing file was written by this command.
        force: Whether previous output may be overwritten. Typically the value of the ``--force`` flag.
        inputs: The input files and folders of the command.

    Raises:
        InvalidValueError: The path is one of the inputs.
        FileExistsError: The file exists and was not written by this command, or it exists and ``force`` is False.
    """
    if not os.path.lexists(path):
        return
    check_not_input(path, inputs)
    if not (is_plain_file(path) and proof(path)):
        raise foreign_file_error(path)
    if not force:
        raise earlier_output_error(path)


def check_not_input(path: Path, inputs: Iterable[Path | None]) -> None:
    """Raise InvalidValueError if an output path is an input path or a parent folder of an input path."""
    if (found := input_within(path, inputs)) is not None:
        raise InvalidValueError(f'The output path {path} would overwrite the input {found}. Choose a different path.')


def check_outside(path: Path, folders: Iterable[Path | None]) -> None:
    """Raise InvalidValueError if an output would overwrite a file in one of the input folders."""
    for folder in folders:
        if folder is not None and path.exists() and input_within(folder, [path]) is not None:
            raise InvalidValueError(f'The output path {path} is part of the input {folder}. Choose a different path.')


def foreign_file_error(path: Path) -> FileExistsError:
    """Return the error for an existing file that cannot be overwritten, even with ``--force``."""
    return FileExistsError(
        f'{path} already exists and will not be overwritten, because it was modified or is not recognized as output '
        'of this command. Move or rename it, or choose a different output path.'
    )


def earlier_output_error(path: Path) -> FileExistsError:
    """Return the error for an existing output file that can be overwritten with ``--force``."""
    return FileExistsError(f'{path} already exists. Choose a different output path, or use --force to overwrite it.')


def write_outputs(
    contents: Mapping[Path, bytes],
    *,
    proof: Proof | None = None,
    listed: bool = True,
    keep_aside: bool = False,
    sync: bool = True,
) -> None:
    """Write files atomically. If any existing file is protected from overwriting, nothing is written.

    An existing file with identical content is never treated as a conflict.

    Args:
        contents: A mapping from output paths to file contents.
        proof: An additional predicate that recognizes the command's previous output by its content.
        listed: Record files without an embedded checksum in the manifest. Pass False if ``proof`` is sufficient.
        keep_aside: Rename a conflicting file to ``NAME_kept`` instead of raising an error. Use this only for default
            paths in folders that the program manages.
        sync: Flush the files to disk.

    Raises:
        FileExistsError: An existing file was not written by this program or has been edited.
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
        move_aside(path)
    for path, content in contents.items():
        if not path.parent.is_dir():
            raise FileNotFoundError(f'Cannot write {path}: the folder {path.parent} does not exist. Create it first.')
        if listed and path.suffix.lower() not in STAMPED_SUFFIXES and not _is_listed(path, content):
            # Before the file is written, so that an interruption never leaves an unlisted output.
            append_line(path.with_name(MANIFEST), _entry(path, hashlib.sha256(content).hexdigest()))
        write_atomic(path, stamp(content, path.suffix), sync=sync)


def move_aside(path: Path) -> None:
    """Rename a file that must not be overwritten to an unused name that ends in ``_kept``, and log a warning."""
    rename(path, kept := free_name(path, '_kept'))
    get_logger().warning(
        f'Renamed {path} to {kept} because it was edited or is not recognized as output of this program.'
    )


def _entry(path: Path, digest: str) -> str:
    return f'{digest} {path.name!a}'


def _is_listed(path: Path, content: bytes) -> bool:
    return _equals(path, content) and is_own_output(path)


def _equals(path: Path, content: bytes) -> bool:
    return is_plain_file(path) and path.stat().st_size == len(content) and path.read_bytes() == content
