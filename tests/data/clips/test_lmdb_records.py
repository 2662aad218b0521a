import shutil

import lmdb
import numpy as np
import pytest
from basicsr.utils import FileClient

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.data.clips.lmdb_records import RecordMap, check_lmdb
from tests.helpers import make_lmdb


@pytest.fixture
def many_records(tmp_path):
    """Create an LMDB with a multi-level tree and records of many sizes, some of them replaced or deleted."""
    generator = np.random.default_rng(0)
    root = tmp_path / 'many.lmdb'
    with lmdb.open(str(root), map_size=2**28) as env:
        for part in range(4):
            with env.begin(write=True) as transaction:
                for number in range(part * 400, part * 400 + 800):  # half of these overwrite the previous batch
                    length = int(generator.integers(1, 9000))
                    transaction.put(b'%05d/frame' % number, generator.bytes(length))
        with env.begin(write=True) as transaction:
            for number in range(0, 2000, 7):
                transaction.delete(b'%05d/frame' % number)
    return root


def test_mmap_reader_matches_lmdb_library(many_records):
    records = RecordMap(many_records / 'data.mdb')
    num_found = 0
    with lmdb.open(str(many_records), readonly=True, lock=False) as env, env.begin() as transaction:
        expected = dict(transaction.cursor())
    assert len(expected) > 1500
    for key, value in expected.items():
        found = records.get(key)
        if len(value) < 2100:  # small records are stored in leaf pages and are read through the lmdb library
            continue
        num_found += 1
        assert bytes(found) == value
    assert num_found > 1000
    assert records.get(b'00000/frame') is None  # deleted
    assert records.get(b'nothing') is None


def test_basicsr_file_client_reads_records_of_all_sizes(many_records):
    client = FileClient('lmdb', db_paths=[str(many_records)], client_keys=['x'])
    with _open_copy(many_records) as env, env.begin() as transaction:
        for key, value in transaction.cursor():
            assert client.get(key.decode(), 'x') == value
    with pytest.raises(DataError, match='key nothing of .*many.lmdb is missing'):
        client.get('nothing', 'x')


def _open_copy(root):
    """Open a copy of an LMDB, because a process can open the same LMDB only once."""
    copy = root.with_name('copy.lmdb')
    shutil.copytree(root, copy)
    return lmdb.open(str(copy), readonly=True, lock=False)


def test_record_map_returns_none_for_unknown_file_format(tmp_path):
    (tmp_path / 'data.mdb').write_bytes(b'\0' * 9000)
    assert RecordMap(tmp_path / 'data.mdb').get(b'key') is None


@pytest.mark.parametrize('part', [0.9, 0.3])
def test_truncated_lmdb_is_rejected_before_reading(clip_root, part):
    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb')
    file = clip_root / 'GT.lmdb' / 'data.mdb'
    content = file.read_bytes()
    check_lmdb(clip_root / 'GT.lmdb')
    file.write_bytes(content[: int(len(content) * part)])
    message = r'data.mdb is truncated.* \d+ bytes'
    with pytest.raises(DataError, match=message):
        ClipStore(clip_root / 'GT.lmdb')
    with pytest.raises(DataError, match=message):
        FileClient('lmdb', db_paths=[str(clip_root / 'GT.lmdb')], client_keys=['gt'])


def test_corrupt_or_missing_lmdb_file_is_reported(clip_root):
    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb')
    file = clip_root / 'GT.lmdb' / 'data.mdb'
    file.write_bytes(b'no LMDB at all' * 1000)
    with pytest.raises(DataError, match='data.mdb cannot be read'):
        check_lmdb(clip_root / 'GT.lmdb')
    with pytest.raises(DataError, match=r'GT\.lmdb'):
        FileClient('lmdb', db_paths=[str(clip_root / 'GT.lmdb')], client_keys=['gt'])
    file.unlink()
    with pytest.raises(DataError, match='data.mdb does not exist'):
        check_lmdb(clip_root / 'GT.lmdb')


def test_corrupt_lmdb_page_error_includes_dataset_path(clip_root):
    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb', codec='png')
    file = clip_root / 'GT.lmdb' / 'data.mdb'
    content = bytearray(file.read_bytes())
    for start in range(2 * 4096, len(content), 4096):
        content[start + 10 : start + 12] = b'\0\0'  # clear the flags that identify the page type
    file.write_bytes(content)
    store = ClipStore(clip_root / 'GT.lmdb')
    with pytest.raises(DataError, match=r'GT\.lmdb'):
        store.read(store.clips['000'], 0)
