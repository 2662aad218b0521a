import re
import shutil

import cv2
import lmdb
import numpy as np
import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data import ClipDataset
from dlvr_plugin.data.clips.clip_store import read_meta_info
from dlvr_plugin.data.preparation.integrity import check_meta_info, check_pairs, check_store
from tests.data.conftest import lmdb_options, options, read
from tests.helpers import make_lmdb


def errors(findings, level='error'):
    return [f'{finding.where}: {finding.what}' for finding in findings if finding.level == level]


@pytest.fixture
def store(clip_root, request):
    codec = getattr(request, 'param', 'raw')
    lmdb_options(clip_root, codec)
    return clip_root / 'GT.lmdb'


def change_record(root, key, change):
    with lmdb.open(str(root), map_size=2**28) as env, env.begin(write=True) as transaction:
        content = change(transaction.get(key))
        transaction.delete(key)
        if content is not None:
            transaction.put(key, content)


def flip(position):
    def change(content):
        corrupt = bytearray(content)
        corrupt[position] ^= 1
        return bytes(corrupt)

    return change


@pytest.mark.parametrize('store', ['raw', 'png'], indirect=True)
@pytest.mark.parametrize('num_workers', [0, 2])
def test_valid_dataset_has_no_errors_or_warnings(store, num_workers):
    report = check_store(store, num_workers=num_workers)
    assert [finding for finding in report.findings if finding.level != 'note'] == []
    assert len(report.digests) == 3


def training(store):
    return ClipDataset(lmdb_options(store.parent))


def test_truncated_lmdb_is_detected(store):
    file = store / 'data.mdb'
    content = file.read_bytes()
    file.write_bytes(content[: len(content) // 2])
    assert 'data.mdb: ' in errors(check_store(store).findings)[0]
    with pytest.raises(DataError, match=r'GT.lmdb[/\\]data.mdb'):
        training(store)


@pytest.mark.parametrize('store', ['png'], indirect=True)
@pytest.mark.parametrize('position', [3, 200, 2000, -20, -1])
def test_corrupt_byte_in_png_record_is_detected(store, position):
    change_record(store, b'001/00000004', flip(position))
    (found,) = errors(check_store(store).findings)
    assert '001/00000004' in found
    if abs(position) > 6:  # corruption outside the image data does not affect training
        with pytest.raises(DataError, match='001/00000004.*GT.lmdb'):
            read(training(store))


@pytest.mark.parametrize('store', ['raw'], indirect=True)
@pytest.mark.parametrize('position', [3, 60, 200, 5000, -1])
def test_corrupt_byte_in_raw_record_is_detected(store, position):
    change_record(store, b'001/00000004', flip(position))
    (found,) = errors(check_store(store).findings)
    assert '001/00000004' in found


@pytest.mark.parametrize('store', ['raw', 'png'], indirect=True)
def test_missing_and_unlisted_keys_are_reported(store):
    change_record(store, b'001/00000004', lambda content: None)
    change_record(store, b'001/00000099', lambda content: b'surplus')
    findings = check_store(store).findings
    (error,), (warning,) = errors(findings), errors(findings, 'warning')
    assert re.search('clip 001, frame 4: .*001/00000004', error)
    assert re.search('001/00000099: found 1 .*meta_info.txt', warning)
    with pytest.raises(DataError, match='001/00000004.*missing.*GT.lmdb'):
        read(training(store))


@pytest.mark.parametrize('store', ['raw', 'png'], indirect=True)
def test_wrong_shape_in_meta_file_is_reported(store):
    meta = store / 'meta_info.txt'
    meta.write_text(re.sub(r'(001/.*)\(64,80,3\)', r'\1(80,64,3)', meta.read_text()))
    found = errors(check_store(store).findings)
    assert len(found) == 7
    assert re.search('001/00000000.*64x80.*80x64', found[0])
    with pytest.raises(DataError, match='001/0000000.*64x80'):
        read(training(store))


def test_raw_record_with_wrong_dtype_is_reported(store):
    import io

    wide = io.BytesIO()
    np.save(wide, np.zeros((64, 80, 3), np.uint16))
    change_record(store, b'002/00000001', lambda content: wide.getvalue())
    (found,) = errors(check_store(store).findings)
    assert re.search(r'002/00000001.*uint16.*\(64, 80, 3\)', found)
    with pytest.raises(DataError, match=r'002/00000001.*uint16.*\(64, 80, 3\)'):
        read(training(store))


def test_lmdb_without_meta_file_is_reported(store):
    (store / 'meta_info.txt').unlink()
    (found,) = errors(check_store(store).findings)
    assert re.search('meta_info.txt (is missing|does not exist)', found)


def test_meta_file_mismatches_are_reported(store, tmp_path):
    meta = tmp_path / 'meta.txt'
    meta.write_text('000 7 (64,80,3)\n001 9 (64,80,3)\n002 7 (80,64,3)\n007 7 (64,80,3)\n')
    found = errors(check_meta_info(read_meta_info(meta), check_store(store).store, 'meta.txt'))
    expected = ['Clip 001 .*7 frames.* 9', r'Clip 002 .*\(64, 80\).*\(80, 64\)', 'clip 007.*GT.lmdb']
    for message, pattern in zip(found, expected, strict=True):
        assert re.match(f'meta.txt: .*{pattern}', message)
    with pytest.raises(DataError, match='Clip 001 .* 7 frames.*meta.txt.* 9'):
        ClipDataset(lmdb_options(store.parent, meta_info_file=str(meta)))


def test_check_reports_missing_corrupt_and_wrong_size_frames(clip_root):
    (clip_root / 'GT/000/00000003.png').unlink()
    cv2.imwrite(str(clip_root / 'GT/001/00000005.png'), np.zeros((60, 80, 3), np.uint8))
    (clip_root / 'GT/002/00000002.png').write_bytes(b'no image')
    found = errors(check_store(clip_root / 'GT').findings)
    assert re.search('GT: clip 000: .*missing.*00000003', found[0])
    assert re.search(r'GT: clip 001, frame 5: .*\(60, 80\).*\(64, 80\)', found[1])
    assert re.search('clip 002, frame 2.*00000002.png.*decoded', found[2])


def test_frozen_and_duplicate_frames_cause_warnings(clip_root):
    for index in (3, 4):
        shutil.copy(clip_root / 'GT/000/00000002.png', clip_root / f'GT/000/{index:08d}.png')
    shutil.copy(clip_root / 'GT/001/00000000.png', clip_root / 'GT/002/00000005.png')
    frozen, duplicate = errors(check_store(clip_root / 'GT').findings, 'warning')
    assert re.search('GT: clip 000: .*2 to 4.*identical', frozen)
    assert re.search('GT: clip 002: .*clip 001', duplicate)


def test_check_flags_16_bit_frames_but_accepts_grayscale(clip_root):
    cv2.imwrite(str(clip_root / 'GT/000/00000003.png'), np.full((64, 80, 3), 500, np.uint16))
    cv2.imwrite(str(clip_root / 'GT/001/00000003.png'), np.zeros((64, 80), np.uint8))  # grayscale is not reported
    (found,) = errors(check_store(clip_root / 'GT').findings)
    assert re.search('GT: clip 000: .*16.bit.*1 of 7 frames', found)
    with pytest.raises(DataError, match=r'000[/\\]00000003.png.*16.bit'):
        ClipDataset(options(clip_root))


def pairs(gt_root, lq_root, scale=None):
    return errors(check_pairs(check_store(gt_root).store, check_store(lq_root).store, scale))


def test_check_pairs_reports_name_length_and_size_mismatches(clip_root):
    shutil.rmtree(clip_root / 'X4/000')
    (clip_root / 'X4/001/00000006.png').unlink()
    for path in (clip_root / 'X4/002').iterdir():
        cv2.imwrite(str(path), cv2.imread(str(path))[:15])
    found = pairs(clip_root / 'GT', clip_root / 'X4', 4)
    assert re.search('X4: clip 000: .*[Cc]lip 000 .*X4', found[0])
    assert re.search('X4: clip 001: .*001/00000006.*X4', found[1])
    assert re.search(r'X4: clip 002: .*15x20.*64x80.*scale 4', found[2])


def test_shifted_lq_clip_is_reported(tmp_path):
    from dlvr_plugin.data.preparation.demo_clips import make_demo_clips

    make_demo_clips(tmp_path / 'demo', num_frames=3)
    gt, lq = tmp_path / 'demo/train_sharp', tmp_path / 'demo/train_sharp_bicubic/X4'
    assert pairs(gt, lq) == []
    for path in (lq / '001').iterdir():
        cv2.imwrite(str(path), np.roll(cv2.imread(str(path)), 1, axis=1))
    found = pairs(gt, lq)
    for index, message in zip((0, 1), found, strict=True):
        assert re.search(rf'X4: clip 001, frame {index}: .*shifted.*\(0, -4\)', message)


def test_lq_and_gt_datasets_can_use_different_record_formats(clip_root):
    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb', 'raw')
    make_lmdb(clip_root / 'X4', clip_root / 'X4.lmdb', 'png')
    assert pairs(clip_root / 'GT.lmdb', clip_root / 'X4.lmdb') == []
