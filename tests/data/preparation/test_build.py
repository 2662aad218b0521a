import io
import json
import re
import shutil
import sys
import time

import cv2
import numpy as np
import pytest
import torch
from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import DataError, InUseError
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_beside
from dlvr_plugin.data import ClipDataset, Degradation
from dlvr_plugin.data.clips import store_writer
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.data.preparation import build as prepare_module
from dlvr_plugin.data.preparation.build import prepare_store
from dlvr_plugin.data.preparation.items import Processing, unique_names
from tests.conftest import make_clip
from tests.data.preparation.builds import contents, kill_often, read_meta, read_records
from tests.helpers import make_lmdb, make_lq


def test_frames_are_cropped_to_multiple_of_scale(tmp_path):
    make_clip(tmp_path / 'GT' / 'a', 1, (50, 63))
    make_lq(tmp_path / 'GT', tmp_path / 'X4')
    assert cv2.imread(str(tmp_path / 'X4/a/00000000.png')).shape == (12, 15, 3)
    opt = {'name': 'odd', 'scale': 4, 'dataroot_gt': tmp_path / 'GT', 'dataroot_lq': tmp_path / 'X4'}
    dataset = ClipDataset({**opt, 'io_backend': {'type': 'disk'}, 'num_frame': 1, 'gt_size': 48})
    item = dataset[0]  # LQ and GT match because rows 48 and up are ignored
    assert (torch.nn.functional.avg_pool2d(item['gt'][0], 4) - item['lq'][0]).abs().mean() < 0.03


@pytest.mark.parametrize('codec', ['raw', 'png'])
@pytest.mark.parametrize('num_workers', [0, 2])
def test_lmdb_pixels_match_source_folder(clip_root, codec, num_workers):
    prepare_store(clip_root / 'GT', clip_root / 'GT.lmdb', processing=Processing(codec=codec), num_workers=num_workers)
    folder, store = ClipStore(clip_root / 'GT'), ClipStore(clip_root / 'GT.lmdb')
    assert list(folder.clips) == list(store.clips)
    assert store.clips['002'].size == (64, 80)
    for name, clip in folder.clips.items():
        for index in range(7):
            assert np.array_equal(folder.read(clip, index), store.read(store.clips[name], index))
    suffix = {'raw': 'npy (64,80,3) 0', 'png': 'png (64,80,3) 1'}[codec]
    lines, clips = (text.splitlines() for text in read_meta(clip_root / 'GT.lmdb'))
    assert lines[0].startswith(f'000/00000000.{suffix}')
    assert clips == ['000 7 (64,80,3)', '001 7 (64,80,3)', '002 7 (64,80,3)']
    assert len(lines) == len(read_records(clip_root / 'GT.lmdb')) == 21


def test_png_lmdb_is_identical_to_basicsr_lmdb(clip_root):
    from basicsr.utils.lmdb_util import make_lmdb_from_imgs

    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb', 'png')
    paths = sorted(path.relative_to(clip_root / 'GT').as_posix() for path in (clip_root / 'GT').glob('*/*.png'))
    keys = [path.removesuffix('.png') for path in paths]
    make_lmdb_from_imgs(str(clip_root / 'GT'), str(clip_root / 'host.lmdb'), paths, keys, map_size=2**26)
    assert read_records(clip_root / 'GT.lmdb') == read_records(clip_root / 'host.lmdb')
    assert (clip_root / 'GT.lmdb/meta_info.txt').read_text() == (clip_root / 'host.lmdb/meta_info.txt').read_text()


def test_existing_dataset_is_overwritten_only_with_force(clip_root):
    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb')
    before = read_records(clip_root / 'GT.lmdb')
    with pytest.raises(FileExistsError, match='GT.lmdb.*--force'):
        make_lmdb(clip_root / 'X4', clip_root / 'GT.lmdb')
    assert read_records(clip_root / 'GT.lmdb') == before
    prepare_store(clip_root / 'X4', clip_root / 'GT.lmdb', force=True)
    assert ClipStore(clip_root / 'GT.lmdb').clips['000'].size == (16, 20)
    assert not [path for path in clip_root.iterdir() if path.name.startswith('.')]


def test_force_does_not_overwrite_unrelated_folder(clip_root):
    (clip_root / 'X4/.prepare.json').unlink()
    with pytest.raises(DataError, match='X4 already exists.*dataset'):
        prepare_store(clip_root / 'GT', clip_root / 'X4', force=True)
    assert len(list(clip_root.glob('X4/*/*.png'))) == 21


def test_force_does_not_overwrite_third_party_lmdb(clip_root):
    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb')
    (clip_root / 'GT.lmdb/.prepare.json').unlink()
    with pytest.raises(DataError, match='GT.lmdb'):
        prepare_store(clip_root / 'X4', clip_root / 'GT.lmdb', force=True)
    assert ClipStore(clip_root / 'GT.lmdb').clips['000'].size == (64, 80)


def test_force_backs_up_legacy_dataset_before_overwriting(clip_root):
    description = json.loads((clip_root / 'X4/.prepare.json').read_text())
    del description['stamped']
    (clip_root / 'X4/.prepare.json').write_text(json.dumps(description))
    (clip_root / 'X4/000/00000000.png').write_bytes(b'no stamp')
    prepare_store(clip_root / 'GT', clip_root / 'X4', force=True)
    assert ClipStore(clip_root / 'X4').read(ClipStore(clip_root / 'X4').clips['000'], 0).shape == (64, 80, 3)
    assert (clip_root / 'X4_kept/000/00000000.png').read_bytes() == b'no stamp'


def test_reading_does_not_modify_lmdb_files(clip_root):
    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb')
    before = {path.name: path.stat().st_mtime_ns for path in (clip_root / 'GT.lmdb').iterdir()}
    store = ClipStore(clip_root / 'GT.lmdb')
    store.read(store.clips['000'], 0)
    assert {path.name: path.stat().st_mtime_ns for path in (clip_root / 'GT.lmdb').iterdir()} == before
    assert sorted(before) == ['.prepare.json', 'data.mdb', 'meta_info.txt', 'meta_info_clips.txt']


def test_failed_overwrite_preserves_old_dataset(clip_root):
    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb')
    before = read_records(clip_root / 'GT.lmdb')
    (clip_root / 'X4/001/00000003.png').write_bytes(b'no image')
    with pytest.raises(DataError, match='00000003.png.*decoded'):
        prepare_store(clip_root / 'X4', clip_root / 'GT.lmdb', force=True)
    assert read_records(clip_root / 'GT.lmdb') == before


@pytest.mark.parametrize('target', ['GT.lmdb', 'copy'])
def test_preparation_resumes_after_corrupt_source_is_fixed(clip_root, target):
    bad = clip_root / 'GT/001/00000005.png'
    good = bad.read_bytes()
    cv2.imwrite(str(bad), cv2.imread(str(bad))[:60])
    with pytest.raises(DataError, match=r'001/00000005.*60\D+80.*64\D+80'):
        prepare_store(clip_root / 'GT', clip_root / target)
    assert not (clip_root / target).exists()
    partial = store_writer.partial_path(clip_root / target)
    assert len((partial / '.journal.jsonl').read_text().splitlines()) == 7 + 5
    bad.write_bytes(good)
    read = []
    original = ClipStore.read
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ClipStore, 'read', lambda *args, **kwargs: read.append(args[1:3]) or original(*args, **kwargs))
        prepare_store(clip_root / 'GT', clip_root / target)
    assert len(read) >= 21 - 12
    assert len([clip for clip, _ in read if clip.name == '000']) <= 2  # read only to estimate the PNG size
    prepare_store(clip_root / 'GT', clip_root / f'other_{target}')
    assert contents(clip_root / target) == contents(clip_root / f'other_{target}')


def test_resume_rereads_changed_frames_and_drops_deleted_frames(clip_root):
    (clip_root / 'GT/002/00000006.png').write_bytes(b'no image')
    with pytest.raises(DataError, match='00000006.png.*decoded'):
        make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb')
    shutil.rmtree(clip_root / 'GT/001')
    (clip_root / 'GT/002/00000006.png').unlink()
    changed = 255 - cv2.imread(str(clip_root / 'GT/000/00000003.png'))
    cv2.imwrite(str(clip_root / 'GT/000/00000003.png'), changed)
    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb')
    store = ClipStore(clip_root / 'GT.lmdb')
    assert {name: len(clip.frames) for name, clip in store.clips.items()} == {'000': 7, '002': 6}
    assert len(read_records(clip_root / 'GT.lmdb')) == 13
    assert np.array_equal(store.read(store.clips['000'], 3), changed)


def test_resume_with_different_arguments_is_rejected(clip_root):
    (clip_root / 'GT/002/00000006.png').write_bytes(b'no image')
    with pytest.raises(DataError, match='decoded'):
        make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb', 'raw')
    with pytest.raises(DataError, match=r'GT.lmdb.*codec'):
        make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb', 'png')
    shutil.rmtree(clip_root / 'GT/002')
    prepare_store(clip_root / 'GT', clip_root / 'GT.lmdb', processing=Processing(codec='png'), force=True)
    assert all(record.startswith(b'\x89PNG') for record in read_records(clip_root / 'GT.lmdb').values())


def test_concurrent_writes_to_same_dataset_are_rejected(clip_root):
    target = clip_root / 'GT.lmdb'
    with FolderLock(lock_beside(target), target), pytest.raises(InUseError, match=r'GT.lmdb is in use.*process \d+'):
        make_lmdb(clip_root / 'GT', target)
    assert sorted(path.name for path in clip_root.iterdir()) == ['GT', 'X4']
    make_lmdb(clip_root / 'GT', target)
    assert sorted(path.name for path in clip_root.iterdir()) == ['GT', 'GT.lmdb', 'X4']


@pytest.mark.parametrize('largest', [1000, 20_000, 60_000])
@pytest.mark.parametrize('target', ['GT.lmdb', 'GT_png'])
def test_preparation_can_resume_after_disk_full_error(clip_root, target, largest, monkeypatch):
    """A file size limit simulates a full disk, with room for nothing, for the LMDB header, or for a few frames.

    Output is redirected to memory, because pytest would capture it in a file that is subject to the same limit.
    """
    monkeypatch.setattr(sys, 'stderr', io.StringIO())
    monkeypatch.setattr(get_root_logger(), 'disabled', True)
    resource = pytest.importorskip('resource', reason='requires POSIX resource limits')
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (largest, limits[1]))
    try:
        if target == 'GT.lmdb' or largest == 1000:
            with pytest.raises(OSError, match=rf'\.{target}\.partial'):
                prepare_store(clip_root / 'GT', clip_root / target)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    prepare_store(clip_root / 'GT', clip_root / target)
    assert len(ClipStore(clip_root / target).clips) == 3


@pytest.mark.parametrize('target', ['GT.lmdb', 'GT_png'])
def test_symlink_at_temporary_output_path_is_not_followed(clip_root, target):
    precious = clip_root / 'precious'
    precious.mkdir()
    (precious / 'file').touch()
    prepare_store(clip_root / 'GT', clip_root / target)
    (clip_root / f'.{target}.partial').symlink_to(precious)
    prepare_store(clip_root / 'GT', clip_root / target, force=True)
    assert [path.name for path in precious.iterdir()] == ['file']
    assert len(ClipStore(clip_root / target).clips) == 3
    assert sorted(path.name for path in clip_root.iterdir()) == sorted(['GT', target, 'X4', 'precious'])


@pytest.mark.parametrize(('free', 'is_enough'), [(1000, False), (300_000, True)])
def test_insufficient_disk_space_is_reported_before_writing(clip_root, monkeypatch, free, is_enough):
    monkeypatch.setattr(prepare_module.shutil, 'disk_usage', lambda path: shutil._ntuple_diskusage(10, 10, free))
    with pytest.raises(OSError, match='21 frames.*0.00 GB.*disk space') as caught:
        make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb')
    assert ('--codec png' in str(caught.value)) == is_enough
    assert sorted(path.name for path in clip_root.iterdir()) == ['GT', 'X4']
    if is_enough:
        make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb', 'png')


def test_empty_partial_build_can_restart_with_new_settings(clip_root):
    """Older versions left the settings file behind even if no frames had been written."""
    partial = store_writer.partial_path(clip_root / 'GT.lmdb')
    partial.mkdir()
    (partial / '.prepare.json').write_text('{"codec": "raw"}')
    (partial / '.journal.jsonl').touch()
    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb', 'png')
    assert not partial.exists()
    assert b'\x89PNG' in (clip_root / 'GT.lmdb/data.mdb').read_bytes()


def test_16_bit_frames_are_rejected_unless_lossy_is_set(clip_root):
    cv2.imwrite(str(clip_root / 'GT/001/00000002.png'), np.zeros((64, 80, 3), np.uint16))
    message = r'001[/\\]00000002.png.*16.bit'
    with pytest.raises(DataError, match=message):
        make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb')


def make_named_clip(folder):
    """Write a small clip and then rename it, because OpenCV cannot write to non-ASCII paths on Windows."""
    make_clip(folder.with_name('unnamed'), 2, (16, 16))
    folder.with_name('unnamed').rename(folder)


@pytest.mark.parametrize('target', ['GT.lmdb', 'GT_png'])
def test_clip_name_sanitization_preserves_unicode_letters(tmp_path, host_log, target):
    names = {'上海': '上海', 'Поездка на море': 'Поездка_на_море', 'हिन्दी': 'हिन्दी', 'my clip.v2': 'my_clip_v2'}
    for name in names:
        make_named_clip(tmp_path / 'GT' / name)
    prepare_store(tmp_path / 'GT', tmp_path / target)
    assert list(ClipStore(tmp_path / target).clips) == sorted(names.values())
    assert re.search('my clip.v2.*my_clip_v2.*Поездка на море.*Поездка_на_море', host_log[1])
    assert '上海' not in host_log[1]
    make_clip(tmp_path / 'GT' / 'my_clip_v2', 2, (16, 16))
    with pytest.raises(DataError, match='my clip.v2 and my_clip_v2'):
        prepare_store(tmp_path / 'GT', tmp_path / f'other_{target}')


def test_clip_name_sanitization_is_fast_for_many_clips():
    names = [f'clip {number}' for number in range(20_000)]
    start = time.process_time()
    assert unique_names(names)['clip 19999'] == 'clip_19999'
    assert time.process_time() - start < 1


def test_resuming_legacy_dataset_preserves_ascii_clip_names(tmp_path):
    """Older versions restricted clip names to ASCII."""
    for name in ('café', 'fin'):
        make_named_clip(tmp_path / 'GT' / name)
    (tmp_path / 'GT/fin/00000001.png').write_bytes(b'no image')
    (tmp_path / 'old.lmdb').mkdir()
    (tmp_path / 'old.lmdb/.prepare.json').write_text('{}')
    with pytest.raises(DataError, match='decoded'):
        prepare_store(tmp_path / 'GT', tmp_path / 'GT.lmdb', named_like=tmp_path / 'old.lmdb')
    partial = store_writer.partial_path(tmp_path / 'GT.lmdb') / '.prepare.json'
    partial.write_text(partial.read_text().replace('"any_script": true', '"warnings": []'))
    make_clip(tmp_path / 'GT' / 'fin', 2, (16, 16))
    make_lmdb(tmp_path / 'GT', tmp_path / 'GT.lmdb')
    prepare_store(tmp_path / 'GT', tmp_path / 'LQ.lmdb', named_like=tmp_path / 'GT.lmdb')
    for target in ('GT.lmdb', 'LQ.lmdb'):
        assert list(ClipStore(tmp_path / target).clips) == ['caf_', 'fin']


def test_nested_clip_names_are_preserved(tmp_path):
    make_clip(tmp_path / 'sequences/00001/0002', 2, (16, 16))
    prepare_store(tmp_path / 'sequences', tmp_path / 'GT')
    prepare_store(tmp_path / 'GT', tmp_path / 'GT.lmdb')
    for target in ('GT', 'GT.lmdb'):
        assert list(ClipStore(tmp_path / target).clips) == ['00001/0002']


def test_prepare_respects_subfolder_and_clip_filters(tmp_path):
    for clip in ('a', 'b', 'c'):
        make_clip(tmp_path / 'scenes' / clip / 'GT', 2, (16, 16), suffix='.jpg')
    prepare_store(tmp_path / 'scenes', tmp_path / 'GT', subfolder='GT', clips=['a', 'c'])
    found = sorted(path.relative_to(tmp_path / 'GT').as_posix() for path in (tmp_path / 'GT').glob('*/*'))
    assert found == ['a/00000000.png', 'a/00000001.png', 'c/00000000.png', 'c/00000001.png']
    with pytest.raises(DataError, match=r'--exclude-clips: d .*scenes.*a, b, c'):
        prepare_store(tmp_path / 'scenes', tmp_path / 'other', subfolder='GT', exclude_clips=['d'])


def test_prepare_rejects_mixed_videos_and_frame_folders(clip_root):
    (clip_root / 'GT/film.mp4').touch()
    with pytest.raises(DataError, match=r'GT .*video.*000'):
        prepare_store(clip_root / 'GT', clip_root / 'out')


def test_prepare_applies_downscaling_and_motion_blur(clip_root):
    halved = Processing(codec='raw', downscale=2)
    prepare_store(clip_root / 'GT', clip_root / 'half.lmdb', processing=halved)
    assert ClipStore(clip_root / 'half.lmdb').clips['000'].size == (32, 40)
    blur = Processing(codec='raw', degradation=Degradation(type='motion_blur', scale=1, num_frame=3))
    prepare_store(clip_root / 'half.lmdb', clip_root / 'blur.lmdb', processing=blur)
    sharp, blurred = ClipStore(clip_root / 'half.lmdb'), ClipStore(clip_root / 'blur.lmdb')
    frames = [sharp.read(sharp.clips['001'], index).astype(float) for index in (2, 3, 4)]
    difference = blurred.read(blurred.clips['001'], 3) - np.mean(frames, axis=0)
    assert np.abs(difference).max() <= 0.501


def test_raw_codec_requires_lmdb_target(clip_root):
    with pytest.raises(ValueError, match='raw.*LMDB'):
        prepare_store(clip_root / 'GT', clip_root / 'copy', processing=Processing(codec='raw'))


@pytest.mark.slow
@pytest.mark.parametrize('target', ['GT.lmdb', 'GT_png'])
def test_dataset_is_identical_after_kill_and_resume(tmp_path, monkeypatch, target):
    monkeypatch.setattr(store_writer, '_COMMIT_BYTES', 2**18)
    for clip in range(4):
        make_clip(tmp_path / 'GT' / f'{clip:03d}', 15, (160, 240), seed=clip)
    assert kill_often(tmp_path, target, 6) >= 3  # most builds were killed midway
