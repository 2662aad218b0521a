"""Stamps that prove that this program wrote a PNG, PDF or PyTorch file, and that it has not been edited since.

A stamp is a digest of the rest of the file. It is stored where readers of the format expect comments.
"""

import hashlib
import re
import struct
import zlib
from pathlib import Path

from dlvr_plugin.core.removal import is_plain_file

STAMPED_SUFFIXES = ('.png', '.pdf', '.pth')
PNG_HEADER_END = 33  # the signature and the IHDR chunk

_STAMP = re.compile(rb'dlvr_plugin [0-9a-f]{16}')
_EDGE = 128  # bytes at the start and the end of a file that can contain the stamp


def png_chunk(kind: bytes, content: bytes) -> bytes:
    """Return a PNG chunk with its length and checksum."""
    return struct.pack('>I', len(content)) + kind + content + struct.pack('>I', zlib.crc32(kind + content))


def stamp(content: bytes, suffix: str) -> bytes:
    """Return the content of a file with a stamp, or unchanged if the suffix is not in ``STAMPED_SUFFIXES``."""
    suffix = suffix.lower()
    if suffix not in STAMPED_SUFFIXES:
        return content
    plain, stamped = _substitution(_stamp_of(content), suffix)
    place = PNG_HEADER_END if suffix == '.png' else content.rindex(plain)
    return content[:place] + stamped + content[place + len(plain) :]


def has_stamp(path: Path) -> bool:
    """Return True if a file has a stamp that matches its content. Files without a stamp are not read in full."""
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
    """Return the bytes that a stamp replaces in a format, and the bytes that replace them."""
    if suffix == '.png':
        return b'', png_chunk(b'tEXt', b'Generator\0' + text)
    if suffix == '.pdf':  # after the cross-reference table, so that no offset changes
        return b'startxref', b'%' + text + b'\nstartxref'
    return b'\0\0', struct.pack('<H', len(text)) + text  # a zip archive ends with the length of its comment
