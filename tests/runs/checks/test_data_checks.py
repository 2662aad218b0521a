"""Validation of the datasets in an option file: missing, corrupt, unpaired or insufficient data."""

import re
import shutil

import pytest

from tests.helpers import as_host_model, make_lmdb, tiny_options, video_test_set
from tests.options.checking import refusal


@pytest.mark.parametrize(
    ('train', 'dataset', 'pattern'),
    [
        ({}, {'batch_size_per_gpu': 22}, r'\b22\b'),
        ({'accum_iter': 4}, {'batch_size_per_gpu': 6}, r'\b24\b'),
        ({}, {'batch_size_per_gpu': 21}, ''),
        ({}, {'batch_size_per_gpu': 22, 'dataset_enlarge_ratio': 2}, ''),
        ({}, {'dataset_enlarge_ratio': 10**18}, f'dataset_enlarge_ratio.*{21 * 10**18}'),
    ],
)
def test_dataset_size_limits_batch_size_and_epoch_length(clip_root, train, dataset, pattern):
    opt = tiny_options(clip_root)  # 21 samples
    opt['train'].update(train)
    opt['datasets']['train'].update(dataset)
    found = refusal(opt)
    assert re.search(pattern, found)
    assert bool(pattern) == bool(found)


def test_binary_vimeo_meta_info_file_is_rejected(clip_root):
    opt = tiny_options(clip_root)
    (image, *_) = (clip_root / 'GT/000').iterdir()
    opt['datasets']['val'] = video_test_set(clip_root, num_frame=3)
    opt['datasets']['val'].update(type='VideoTestVimeo90KDataset', meta_info_file=str(image))
    opt['val'] = {'val_freq': 2, 'save_img': False, 'metrics': None}
    line = refusal(opt)
    assert str(image) in line
    assert 'UTF-8' in line


def test_nested_clip_folders_are_rejected_for_basicsr_test_sets(clip_root):
    opt = tiny_options(clip_root)
    opt['datasets']['val'] = video_test_set(clip_root, num_frame=3)
    opt['val'] = {'val_freq': 2, 'save_img': False, 'metrics': None}
    for name, key in (('GT', 'dataroot_gt'), ('X4', 'dataroot_lq')):
        shutil.copytree(clip_root / name, clip_root / f'deep_{name}/000')
        opt['datasets']['val'][key] = str(clip_root / f'deep_{name}')
    line = refusal(opt)
    assert line.startswith(f'datasets.val.dataroot_gt: {clip_root / "deep_GT"} ')
    assert 'VideoTestDataset' in line


def reds_options(clip_root, meta):
    opt = as_host_model(tiny_options(clip_root))
    train = opt['datasets']['train']
    del train['exclude_clips']
    path = clip_root / 'meta.txt'
    path.write_text(meta)
    train.update(type='REDSDataset', dataroot_flow=None, meta_info_file=str(path), val_partition='REDS4')
    return opt


@pytest.mark.parametrize(
    ('meta', 'changes', 'pattern'),
    [
        ('001 7 (64,80,3)\n', {}, '001 has 7 frames.*REDSDataset.*100'),
        ('000 6 (64,80,3)\n001 7 (64,80,3)\n', {}, '001 has 7'),  # 000 is held out
        ('240 6 (64,80,3)\n000 7 (64,80,3)\n', {'val_partition': 'official'}, '000 has 7'),
        ('001 seven\n', {}, 'meta.txt, line 1'),
        ('001 100 (64,80,3)\n', {'gt_size': 96, 'num_frame': 1}, 'gt_size: must be at most 64.*001.*64x80'),
        ('001 100 (64,80,3)\n', {}, '001 lacks the files 00000007.png'),
        ('001 100 (64,80,3)\n', {'interval_list': [60]}, 'num_frame: .*interval.* 60'),
    ],
)
def test_reds_dataset_rejects_unsupported_clips(clip_root, meta, changes, pattern):
    opt = reds_options(clip_root, meta)
    opt['datasets']['train'].update(changes)
    assert re.search(pattern, refusal(opt))


def test_missing_or_truncated_data_is_reported(clip_root):
    opt = tiny_options(clip_root)
    opt['datasets']['train']['meta_info_file'] = 'nowhere.txt'
    assert [refusal(opt)] == ['datasets.train.meta_info_file: nowhere.txt does not exist.']
    make_lmdb(clip_root / 'GT', clip_root / 'GT.lmdb')
    make_lmdb(clip_root / 'X4', clip_root / 'X4.lmdb')
    opt = tiny_options(clip_root)
    opt['datasets']['train'].update(
        dataroot_gt=str(clip_root / 'GT.lmdb'), dataroot_lq=str(clip_root / 'X4.lmdb'), io_backend={'type': 'lmdb'}
    )
    assert refusal(opt) == ''
    data = clip_root / 'X4.lmdb' / 'data.mdb'
    data.write_bytes(data.read_bytes()[:5000])
    line = refusal(opt)
    assert line.startswith(f'datasets.train.dataroot_lq: {data} is truncated')
    shutil.rmtree(clip_root / 'X4' / '002')
    opt = tiny_options(clip_root)
    assert 'Clip 002 is missing' in refusal(opt)


def test_validation_clips_must_be_paired_and_long_enough(clip_root):
    opt = as_host_model(tiny_options(clip_root))
    opt['datasets']['train']['gt_frames'] = 'middle'
    opt['datasets']['val'] = video_test_set(clip_root, num_frame=3)
    opt['val'] = {'val_freq': 1, 'save_img': False, 'skip_frames': 3, 'metrics': {'tof': {'type': 'calculate_tof'}}}
    assert re.search(r'000.* 7 frames.*\b8\b.*skip_frames', refusal(opt))
    opt['val']['skip_frames'] = 2
    assert refusal(opt) == ''
    (clip_root / 'GT' / '001' / '00000003.png').unlink()
    assert '001' in refusal(opt)


def test_io_backend_must_match_the_dataset_format(clip_root):
    for name in ('GT', 'X4'):
        make_lmdb(clip_root / name, clip_root / f'{name}.lmdb')
    opt = tiny_options(clip_root)
    opt['datasets']['train']['dataroot_gt'] = str(clip_root / 'GT.lmdb')
    line = refusal(opt)
    assert line.startswith(f'datasets.train.dataroot_gt: {clip_root / "GT.lmdb"} is an LMDB')
    assert 'io_backend.type: lmdb' in line
    opt['datasets']['train']['io_backend']['type'] = 'lmdb'
    line = refusal(opt)
    assert line.startswith(f'datasets.train.dataroot_lq: {clip_root / "X4"} is a folder')
    assert 'io_backend.type: disk' in line
    opt = as_host_model(tiny_options(clip_root))
    opt['datasets'] = {'test': video_test_set(clip_root, num_frame=3)}
    opt['val'] = {'save_img': False}
    opt['datasets']['test']['dataroot_lq'] = str(clip_root / 'X4.lmdb')
    del opt['train'], opt['logger']
    line = refusal(opt)
    assert re.search('X4.lmdb is an LMDB.*VideoTestDataset', line)
