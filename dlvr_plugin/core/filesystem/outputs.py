"""Writes output files, and recognizes them by checksums, so that no file of the user is overwritten.

Generated PNG, PDF and PyTorch files are recognized by an embedded checksum, the stamp. For other formats, the
SHA-256 is recorded in a ``.dlvr_outputs`` manifest in the same folder, unless the caller can recognize the file by its
content. Editing a file invalidates its checksum, which protects it from being overwritten.
"""

import hashlib
import os
import re
import struct
import zlib
from collections.abc import Iterable, Mapping
from pathlib import Path

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import append_line, free_name, write_atomic
from dlvr_plugin.core.filesystem.regular_files import hash_open
from dlvr_plugin.core.filesystem.removal import Proof, input_within, is_plain_file
from dlvr_plugin.core.platforms import rename

STAMPED_SUFFIXES = ('.png', '.pdf', '.pth')
PNG_HEADER_END = 33  # the signature and the IHDR chunk
_STAMP = re.compile(rb'dlvr_plugin [0-9a-f]{16}')
_EDGE = 128  # bytes at the start and the end of a file that can contain the stamp
_LENGTH = 28  # bytes in a stamp
_FREE_BOX, _VOID_ELEMENT = struct.pack('>I4s', 8 + _LENGTH, b'free'), bytes([0xEC, 0x80 + _LENGTH])
_PADDING = {'.mp4': _FREE_BOX, '.mov': _FREE_BOX, '.mkv': _VOID_ELEMENT}  # the header of the padding, by container
_SEGMENT = b'\x18\x53\x80\x67\x01'  # the ID of Matroska's root element, and the marker of a size with seven bytes
MANIFEST = '.dlvr_outputs'


# Embedded checksums ("stamps") that identify PNG, PDF, PyTorch and video files as unmodified output of this program.
# A stamp is a hash of the rest of the file. It is stored in a comment or in padding, which other software ignores.


def png_chunk(kind: bytes, content: bytes) -> bytes:
    """Return a PNG chunk with its length and checksum."""
    return struct.pack('>I', len(content)) + kind + content + struct.pack('>I', zlib.crc32(kind + content))


def stamp(content: bytes, suffix: str) -> bytes:
    """Embed a checksum in a file's content. Formats that are not in ``STAMPED_SUFFIXES`` are returned unchanged."""
    suffix = suffix.lower()
    if suffix not in STAMPED_SUFFIXES:
        return content
    plain, stamped = _substitution(_stamp_of(content), suffix)
    place = PNG_HEADER_END if suffix == '.png' else content.rindex(plain)
    return content[:place] + stamped + content[place + len(plain) :]


def stamp_video(path: Path) -> None:
    """Append a checksum to an MP4, MOV or Matroska file that FFmpeg wrote, without loading the file into memory."""
    header = _PADDING[path.suffix.lower()]
    with path.open('r+b') as file:
        if header == _VOID_ELEMENT:  # players report data after the root element as corruption
            start = file.read(_EDGE)
            place = file.seek(start.index(_SEGMENT) + len(_SEGMENT))
            file.write((int.from_bytes(start[place : place + 7], 'big') + len(header) + _LENGTH).to_bytes(7, 'big'))
        file.seek(0)
        text = f'dlvr_plugin {hash_open(file)[:16]}'.encode()
        file.seek(0, os.SEEK_END)
        file.write(header + text)


def has_video_stamp(path: Path) -> bool:
    """Return True if a video is unchanged since ``stamp_video``. No other command may take it for its own output."""
    digest, header = hashlib.sha256(), _PADDING.get(path.suffix.lower())
    if header is None or not is_plain_file(path):
        return False
    with path.open('rb') as file:
        length = file.seek(max(path.stat().st_size - len(header) - _LENGTH, 0))
        if not (ending := file.read()).startswith(header):
            return False
        file.seek(0)
        while block := file.read(min(2**20, length - file.tell())):
            digest.update(block)
    return ending == header + f'dlvr_plugin {digest.hexdigest()[:16]}'.encode()


def has_stamp(path: Path) -> bool:
    """Return True if a file has a valid embedded checksum. The whole file is read only if a checksum is present."""
    suffix = path.suffix.lower()
    if suffix not in STAMPED_SUFFIXES or not is_plain_file(path):
        return False
    with path.open('rb') as file:
        if suffix != '.png':
            file.seek(max(path.stat().st_size - _EDGE, 0))
        found = _STAMP.search(file.read(_EDGE))
    if found is None:
        return False
    plain, stamped = _substitution(found[0], suffix)
    return _stamp_of(path.read_bytes().replace(stamped, plain, 1)) == found[0]


def _stamp_of(content: bytes) -> bytes:
    return f'dlvr_plugin {hashlib.sha256(content).hexdigest()[:16]}'.encode()


def _substitution(text: bytes, suffix: str) -> tuple[bytes, bytes]:
    """Return the (old, new) byte strings for a replacement that embeds ``text`` as a comment in a file."""
    if suffix == '.png':
        return b'', png_chunk(b'tEXt', b'Generator\0' + text)
    if suffix == '.pdf':  # after the cross-reference table, so that no offset changes
        return b'startxref', b'%' + text + b'\nstartxref'
    return b'\0\0', struct.pack('<H', len(text)) + text  # a zip archive ends with the length of its comment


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
