"""Embedded checksums ("stamps") that identify PNG, PDF, PyTorch and video files as unmodified output of this program.

A stamp is a hash of the rest of the file. It is stored in a comment or in padding, which other software ignores.
"""

import hashlib
import os
import re
import struct
import zlib
from pathlib import Path

from dlvr_plugin.core.filesystem.regular_files import hash_open
from dlvr_plugin.core.filesystem.removal import is_plain_file

STAMPED_SUFFIXES = ('.png', '.pdf', '.pth')
PNG_HEADER_END = 33  # the signature and the IHDR chunk

_STAMP = re.compile(rb'dlvr_plugin [0-9a-f]{16}')
_EDGE = 128  # bytes at the start and the end of a file that can contain the stamp
_LENGTH = 28  # bytes in a stamp
_FREE_BOX, _VOID_ELEMENT = struct.pack('>I4s', 8 + _LENGTH, b'free'), bytes([0xEC, 0x80 + _LENGTH])
_PADDING = {'.mp4': _FREE_BOX, '.mov': _FREE_BOX, '.mkv': _VOID_ELEMENT}  # the header of the padding, by container
_SEGMENT = b'\x18\x53\x80\x67\x01'  # the ID of Matroska's root element, and the marker of a size with seven bytes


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
