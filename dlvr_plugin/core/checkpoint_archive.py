"""The zip archive that a checkpoint is: looked at before anything reads its members."""

import io
import shutil
import struct
import zipfile
from pathlib import Path
from typing import BinaryIO

from dlvr_plugin.core.errors import CheckpointError

_MOST_MEMBERS = 100_000  # one a tensor; the largest training states have some thousands
_LOCAL_HEADER = struct.Struct('<4s22xHH')  # signature, then the lengths of name and extra field
_IS_ENCRYPTED = 1
_ALWAYS_UNPACKED, _MOST_GROWTH = 2**26, 20  # trained weights compress by a factor of 1 to 2


def check_archive(file: BinaryIO, path: Path) -> BinaryIO:
    """Validate the zip archive of a checkpoint and return a file that ``torch.load`` can read.

    PyTorch checks neither the checksums nor the unpacked size, so a small file could take any amount of memory. An
    archive that was zipped again is accepted if it unpacks to at most 64 MiB or 20 times its size.

    Raises:
        CheckpointError: Members are encrypted, overlap, unpack beyond the limit, or are too many.
        zipfile.BadZipFile: The archive is corrupt.
    """
    with zipfile.ZipFile(file) as archive:
        members = archive.infolist()
        if len(members) > _MOST_MEMBERS:
            raise CheckpointError(f'{path} is no checkpoint: it has {len(members)} members, over {_MOST_MEMBERS}.')
        _check_compression(members, file.seek(0, io.SEEK_END), path)
        end = 0
        for member in sorted(members, key=lambda member: member.header_offset):
            if member.header_offset < end:
                raise CheckpointError(
                    f'{path} is no checkpoint as torch writes it: {member.filename!r:.60} in it overlaps another '
                    'member. Nothing was unpacked.'
                )
            end = member.header_offset + _local_size(file, member)
        if end > archive.start_dir:
            raise zipfile.BadZipFile('a member reaches into the directory')
        if any(member.compress_type != zipfile.ZIP_STORED for member in members):
            return _repacked(archive, path)
        archive.filelist = [member for member in members if member.CRC]  # all are 0 where torch was told to write none
        if archive.testzip() is not None:
            raise zipfile.BadZipFile('a checksum differs')
    return file


def _check_compression(members: list[zipfile.ZipInfo], size: int, path: Path) -> None:
    advice = 'Nothing was unpacked. If you trust the file, load it with torch.load and save it with torch.save.'
    for member in members:
        is_stored = member.compress_type == zipfile.ZIP_STORED and member.compress_size == member.file_size
        if not (is_stored or member.compress_type == zipfile.ZIP_DEFLATED) or member.flag_bits & _IS_ENCRYPTED:
            raise CheckpointError(
                f'{path}: {member.filename!r:.60} in it is encrypted or uses an unsupported compression. Nothing was '
                'unpacked. Use the original file, or zip it with the default Deflate method.'
            )
    unpacked, limit = sum(member.file_size for member in members), max(_ALWAYS_UNPACKED, _MOST_GROWTH * size)
    if unpacked > limit:
        raise CheckpointError(f'{path} would unpack to {unpacked} bytes, above the limit of {limit}. {advice}')


def _repacked(archive: zipfile.ZipFile, path: Path) -> BinaryIO:
    """Return the archive as PyTorch writes it, without the folder entries and metadata that zip programs add."""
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
    """Return the bytes of a member with the header in front of it."""
    file.seek(member.header_offset)
    header = file.read(_LOCAL_HEADER.size)
    if len(header) < _LOCAL_HEADER.size or not header.startswith(b'PK\3\4'):
        raise zipfile.BadZipFile('a member without its header')
    _, name_length, extra_length = _LOCAL_HEADER.unpack(header)
    return _LOCAL_HEADER.size + int(name_length) + int(extra_length) + member.compress_size
