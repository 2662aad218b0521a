"""Tests for the safe reading of input files."""

import json
import os
import tempfile
from pathlib import Path

import pytest

from dlvr_plugin.core.errors import CheckpointError, DataError
from dlvr_plugin.core.filesystem.regular_files import (
    check_name,
    check_regular,
    read_json,
    read_lines,
    read_list,
    read_regular,
)
from tests.helpers import as_nobody


@pytest.mark.parametrize(
    ('kind', 'message'),
    [
        pytest.param('fifo', r'odd is a FIFO, not a file', marks=pytest.mark.posix('FIFOs')),
        ('folder', r'odd is a folder, not a file'),
        pytest.param('link to a FIFO', r'odd is a FIFO, not a file', marks=pytest.mark.posix('FIFOs')),
        pytest.param('/dev/zero', '/dev/zero is a device, not a file', marks=pytest.mark.posix('/proc and /dev')),
        pytest.param('/dev/stdin', '/dev/stdin is a', marks=pytest.mark.posix('/proc and /dev')),
        ('missing', 'odd does not exist'),
        ('\0', 'is not a valid file name'),
    ],
)
def test_missing_or_special_file_is_rejected_without_blocking(tmp_path, kind, message):
    path = tmp_path / 'odd'
    if kind == 'fifo':
        os.mkfifo(path)
    elif kind == 'folder':
        path.mkdir()
    elif kind == 'link to a FIFO':
        os.mkfifo(tmp_path / 'fifo')
        path.symlink_to('fifo')
    elif kind != 'missing':
        path = kind
    with pytest.raises(DataError, match=message):
        read_regular(path)
    with pytest.raises(CheckpointError, match=message):
        check_regular(path, error=CheckpointError)


@pytest.mark.posix('symlinks')
def test_symlink_to_regular_file_is_followed(tmp_path):
    (tmp_path / 'file').write_bytes(b'abcd')
    (tmp_path / 'link').symlink_to('file')
    assert read_regular(tmp_path / 'link', most_bytes=4) == b'abcd'


def test_file_above_size_limit_is_rejected(tmp_path):
    path = tmp_path / 'file'
    path.write_bytes(b'abcd')
    assert read_regular(path, most_bytes=4) == b'abcd'
    with pytest.raises(DataError, match='file .*4 bytes.* 3 bytes'):
        read_regular(path, most_bytes=3)


@pytest.mark.parametrize(
    ('content', 'message'),
    [
        (b'{"a": ', 'x.json is corrupt: Expecting value'),
        (b'[' * 100_000, 'x.json is corrupt: .*nested'),
        (b'9' * 20_000, 'x.json is corrupt: .*limit'),
        (b'"\xff"', 'x.json is corrupt: .*decode'),
        (b'{"a": NaN}', 'x.json is corrupt: NaN'),
    ],
    # pytest puts the ID in an environment variable, which Windows limits to 32,767 characters.
    ids=['truncated', 'nested', 'long number', 'not UTF-8', 'NaN'],
)
def test_corrupt_json_is_rejected(tmp_path, content, message):
    (tmp_path / 'x.json').write_bytes(content)
    with pytest.raises(DataError, match=message):
        read_json(tmp_path / 'x.json')


def test_json_and_text_files_are_read_as_utf8(tmp_path):
    (tmp_path / 'x').write_text(json.dumps({'a': [1, None, 'ä']}))
    assert read_json(tmp_path / 'x') == {'a': [1, None, 'ä']}
    (tmp_path / 'x').write_text('ä 1\nb 2\n', encoding='utf-8')
    assert read_lines(tmp_path / 'x') == ['ä 1', 'b 2']
    (tmp_path / 'x').write_bytes(b'a\xff')
    with pytest.raises(DataError, match='x: byte 1 .*UTF-8.*line 1'):
        read_lines(tmp_path / 'x')


@pytest.mark.parametrize('encoding', ['utf-8-sig', 'utf-16'])
def test_text_files_with_byte_order_mark_are_decoded(tmp_path, encoding):
    path = tmp_path / 'x'
    path.write_text('ä 1\nb 2\n', encoding)
    assert read_lines(path) == ['ä 1', 'b 2']
    path.write_bytes(path.read_bytes()[:2] + b'\x00\xd8')
    with pytest.raises(DataError, match=r'x: byte \d .*line 1.*UTF-8'):
        read_lines(path)


@pytest.mark.posix('permissions')
def test_unreadable_file_reports_permission_denied():
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        path = Path(folder) / 'secret'
        path.write_bytes(b'abc')
        path.chmod(0)
        with as_nobody(), pytest.raises(DataError, match='secret .*Permission denied'):
            read_regular(path)


def test_non_utf8_file_name_is_rejected(tmp_path):
    check_name(tmp_path / 'ä')
    with pytest.raises(DataError, match=r'clip\\udcff .*UTF-8') as caught:
        check_name(tmp_path / 'clip\udcff')
    str(caught.value).encode()


def test_read_list_normalizes_whitespace_and_skips_blank_lines(tmp_path):
    (tmp_path / 'x').write_bytes('a, b/1.png (720, 1280, 3) 1\r\n\r\nc 7 (720,1280,3)\n \n'.encode('utf-8-sig'))
    assert read_list(tmp_path / 'x') == {1: 'a, b/1.png (720,1280,3) 1', 3: 'c 7 (720,1280,3)'}
