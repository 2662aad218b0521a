"""Validates the zip archive of a checkpoint before PyTorch reads it."""

import io
import shutil
import struct
import zipfile
from pathlib import Path
from typing import BinaryIO

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.weights.legacy_format import MAX_STORAGES

ZIP_SIGNATURE = b'PK\3\4'
_LOCAL_HEADER = struct.Struct('<4s22xHH')  # signature, then the lengths of name and extra field
_IS_ENCRYPTED = 1
_ALWAYS_UNPACKED, _MAX_COMPRESSION_RATIO = 2**26, 20  # trained weights compress by a factor of 1 to 2


def check_archive(file: BinaryIO, path: Path) -> BinaryIO:
    """Validate the zip archive of a checkpoint and return a file that ``torch.load`` can read.

    PyTorch verifies neither checksums nor uncompressed sizes, so a small archive could expand to fill all available
    memory. A compressed archive is accepted if it expands to at most 64 MiB or 20 times its compressed size.

    Raises:
        CheckpointError: The archive has encrypted, overlapping or too many entries, or exceeds the size limit.
        zipfile.BadZipFile: The archive is corrupt.
    """
    with zipfile.ZipFile(file) as archive:
        members = archive.infolist()
        if len(members) > MAX_STORAGES:
            raise CheckpointError(
                f'{path} is not a checkpoint: the archive has {len(members)} entries, but the limit is {MAX_STORAGES}.'
            )
        _check_compression(members, file.seek(0, io.SEEK_END), path)
        end = 0
        for member in sorted(members, key=lambda member: member.header_offset):
            if member.header_offset < end:
                raise CheckpointError(
                    f'{path} is not a valid PyTorch checkpoint: the zip entry {member.filename!r:.60} overlaps '
                    'another entry. Nothing was extracted.'
                )
            end = member.header_offset + _local_size(file, member)
        if end > archive.start_dir:
            raise zipfile.BadZipFile('a zip entry overlaps the central directory')
        if any(member.compress_type != zipfile.ZIP_STORED for member in members):
            return _repacked(archive, path)
        archive.filelist = [member for member in members if member.CRC]  # all 0 if saved with checksums disabled
        if archive.testzip() is not None:
            raise zipfile.BadZipFile('checksum mismatch')
    return file


def _check_compression(members: list[zipfile.ZipInfo], size: int, path: Path) -> None:
    advice = 'Nothing was extracted. If you trust the file, load it with torch.load and save it with torch.save.'
    for member in members:
        is_stored = member.compress_type == zipfile.ZIP_STORED and member.compress_size == member.file_size
        if not (is_stored or member.compress_type == zipfile.ZIP_DEFLATED) or member.flag_bits & _IS_ENCRYPTED:
            raise CheckpointError(
                f'{path}: the zip entry {member.filename!r:.60} is encrypted or uses an unsupported compression '
                'method. Nothing was extracted. Use the original file, or zip it with the default Deflate method.'
            )
    unpacked, limit = sum(member.file_size for member in members), max(_ALWAYS_UNPACKED, _MAX_COMPRESSION_RATIO * size)
    if unpacked > limit:
        raise CheckpointError(
            f'{path} is too large to unpack: {unpacked} bytes exceeds the limit of {limit} bytes. {advice}'
        )


def _repacked(archive: zipfile.ZipFile, path: Path) -> BinaryIO:
    """Repack a zip archive in PyTorch's layout, dropping the directory entries and metadata added by zip tools."""
    names = [name for name in archive.namelist() if not name.endswith('/') and not name.startswith('__MACOSX/')]
    root = next((name.removesuffix('data.pkl') for name in names if name.rpartition('/')[2] == 'data.pkl'), None)
    if root is None:
        raise CheckpointError(f'{path} is a zip archive, not a checkpoint. Extract it and pass the .pth file inside.')
    content = io.BytesIO()
    with zipfile.ZipFile(content, 'w') as plain:
        for name in (name for name in names if name.startswith(root)):
            with (
                archive.open(name) as source,
                plain.open(f'archive/{name[len(root) :]}', 'w', force_zip64=True) as copy,
            ):
                shutil.copyfileobj(source, copy)
    return content


def _local_size(file: BinaryIO, member: zipfile.ZipInfo) -> int:
    """Return the size of a zip entry in bytes, including its local header."""
    file.seek(member.header_offset)
    header = file.read(_LOCAL_HEADER.size)
    if len(header) < _LOCAL_HEADER.size or not header.startswith(ZIP_SIGNATURE):
        raise zipfile.BadZipFile('a zip entry is missing its local header')
    _, name_length, extra_length = _LOCAL_HEADER.unpack(header)
    return _LOCAL_HEADER.size + int(name_length) + int(extra_length) + member.compress_size
