import random
import shutil

import pytest
import torch
from basicsr.data.reds_dataset import REDSDataset, REDSRecurrentDataset
from torch.utils.data import DataLoader

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data import ClipDataset, Degradation
from dlvr_plugin.data.preparation.build import make_meta_info, prepare_store
from dlvr_plugin.data.preparation.items import Processing
from tests.conftest import make_clip
from tests.data.conftest import assert_same, draw, lmdb_options, options, read, read_frame
from tests.helpers import make_lmdb, make_lq


@pytest.mark.parametrize('make_options', [options, lmdb_options])
def test_samples_match_source_frames(clip_root, make_options):
    dataset = ClipDataset(make_options(clip_root))
    assert len(dataset) == 3 * 7
    item = draw(dataset, 7 + 2, seed=5)
    random.seed(5)
    random.choice([1])
    top, left = random.randint(0, 16 - 8), random.randint(0, 20 - 8)
    assert item['key'] == '001/00000002'
    for t in range(3):
        gt, lq = (read_frame(clip_root / name / f'001/{2 + t:08d}.png') for name in ('GT', 'X4'))
        assert torch.equal(item['gt'][t], gt[:, 4 * top : 4 * top + 32, 4 * left : 4 * left + 32])
        assert torch.equal(item['lq'][t], lq[:, top : top + 8, left : left + 8])


@pytest.mark.slow
@pytest.mark.parametrize('backend', ['disk', 'lmdb'])
def test_clip_dataset_matches_basicsr_reds_dataset(tmp_path, backend):
    gt, lq, meta = tmp_path / 'GT', tmp_path / 'X4', tmp_path / 'meta.txt'
    for clip in range(3):
        make_clip(gt / f'{clip:03d}', 100, (48, 64), seed=clip)
    make_lq(gt, lq)
    make_meta_info(gt, meta)
    if backend == 'lmdb':
        make_lmdb(gt, tmp_path / 'gt.lmdb')
        make_lmdb(lq, tmp_path / 'lq.lmdb')
        gt, lq = tmp_path / 'gt.lmdb', tmp_path / 'lq.lmdb'
    opt = options(tmp_path, dataroot_gt=str(gt), dataroot_lq=str(lq), use_hflip=True, use_rot=True, num_frame=5)
    opt.update(random_reverse=True, interval_list=[1], meta_info_file=str(meta))
    host_opt = {**opt, 'io_backend': {'type': backend}, 'val_partition': 'REDS4', 'test_mode': False}
    ours = ClipDataset({**opt, 'io_backend': {'type': backend}, 'exclude_clips': ['000']})
    theirs = REDSRecurrentDataset(host_opt)
    assert len(ours) == len(theirs)

    indices = (0, 57, 98, 99, 150, 199)
    expected = [draw(theirs, index, seed=index) for index in indices]
    del theirs  # an LMDB can be opened only once per process
    found = [draw(ours, index, seed=index) for index in indices]
    assert [each['key'] for each in found] == [each['key'] for each in expected]
    assert_same(found, expected)


OPTIONS = {
    'bicubic on the fly': {'dataroot_lq': None},
    'blur on the fly': {'dataroot_lq': None, 'scale': 1, 'degradation': {'type': 'motion_blur', 'num_frame': 3}},
    'all': {'interval_list': [1, 2], 'random_reverse': True, 'use_hflip': True, 'use_rot': True},
}


@pytest.mark.parametrize('codec', ['raw', 'png'])
@pytest.mark.parametrize('changes', OPTIONS.values(), ids=OPTIONS.keys())
def test_lmdb_and_folder_give_identical_samples(clip_root, codec, changes):
    samples = []
    for opt in (options(clip_root), lmdb_options(clip_root, codec)):
        random.seed(11)
        samples.append(read(ClipDataset({**opt, **changes})))
    assert [each['key'] for each in samples[0]] == [each['key'] for each in samples[1]]
    assert_same(*samples)


@pytest.mark.parametrize(
    ('scale', 'degradation'),
    [(4, None), (4, 'BD'), (1, {'type': 'motion_blur', 'num_frame': 5, 'linear_light': True})],
)
def test_on_the_fly_degradation_matches_full_frame_degradation(clip_root, scale, degradation):
    processing = Processing(codec='png', degradation=Degradation.from_options(degradation or 'BI', scale=scale))
    prepare_store(clip_root / 'GT', clip_root / 'LQ', processing=processing)
    stored = ClipDataset(options(clip_root, scale=scale, dataroot_lq=str(clip_root / 'LQ')))
    made = ClipDataset(options(clip_root, scale=scale, dataroot_lq=None, degradation=degradation))
    indices = range(0, 21, 2)  # crops inside and at every border
    assert_same(*([draw(dataset, index, seed=index) for index in indices] for dataset in (made, stored)))


@pytest.mark.parametrize('num_frame', [1, 3])
def test_middle_mode_returns_only_center_gt_frame(clip_root, num_frame):
    opt = options(clip_root, num_frame=num_frame)
    whole, middle = (draw(ClipDataset({**opt, 'gt_frames': kept}), 3, seed=1) for kept in ('all', 'middle'))
    assert torch.equal(middle['gt'], whole['gt'][num_frame // 2])
    assert torch.equal(middle['lq'], whole['lq'] if num_frame > 1 else whole['lq'][0])  # a single image


def test_strided_samples_stay_within_clip_bounds(clip_root):
    dataset = ClipDataset(options(clip_root, interval_list=[3], num_frame=3))
    for start in range(7):
        frames = dataset._choose_frames(dataset.clips['000'], start)
        assert frames == [0, 3, 6]


def test_dataset_supports_mixed_clip_formats_and_lengths(tmp_path):
    make_clip(tmp_path / 'GT' / 'a', 3, (64, 64), suffix='.jpg')
    make_clip(tmp_path / 'GT' / 'b', 9, (48, 80), suffix='.bmp')
    dataset = ClipDataset(options(tmp_path, dataroot_lq=None))
    assert len(dataset) == 12
    assert dataset[0]['gt'].shape == dataset[11]['gt'].shape == (3, 3, 32, 32)


@pytest.mark.extended
@pytest.mark.parametrize(
    ('context', 'codec'), [pytest.param('fork', 'png', marks=pytest.mark.posix('fork')), ('spawn', 'raw')]
)
def test_lmdb_dataset_loads_in_worker_processes(clip_root, context, codec):
    opt = lmdb_options(clip_root, codec)
    dataset = ClipDataset(opt)
    assert dataset[0]['gt'].shape == ClipDataset(opt)[0]['gt'].shape  # an open reader must not block other readers
    loader = DataLoader(dataset, batch_size=2, num_workers=1, multiprocessing_context=context)
    assert next(iter(loader))['lq'].shape == (2, 3, 3, 8, 8)


def test_clips_are_filtered_by_meta_file_and_exclude_clips(clip_root):
    make_meta_info(clip_root / 'GT', clip_root / 'meta.txt')
    assert (clip_root / 'meta.txt').read_text().splitlines()[0] == '000 7 (64,80,3)'
    meta = str(clip_root / 'meta.txt')
    dataset = ClipDataset(options(clip_root, meta_info_file=meta, exclude_clips=['001']))
    assert list(dataset.clips) == ['000', '002']


def test_dataset_rejects_clip_shorter_than_meta_file_entry(clip_root):
    make_meta_info(clip_root / 'GT', clip_root / 'meta.txt')
    (clip_root / 'GT' / '001' / '00000003.png').unlink()
    with pytest.raises(DataError, match='001 .* 6 frames.*meta.txt.* 7.*00000003'):
        ClipDataset(options(clip_root, meta_info_file=str(clip_root / 'meta.txt')))


def test_dataset_accepts_strided_frame_numbers_but_rejects_gaps(tmp_path):
    make_clip(tmp_path / 'GT' / '000', 9, (64, 64))
    for index in (1, 3, 5, 7):
        (tmp_path / 'GT' / '000' / f'{index:08d}.png').unlink()
    assert len(ClipDataset(options(tmp_path, dataroot_lq=None))) == 5
    (tmp_path / 'GT' / '000' / '00000004.png').unlink()
    with pytest.raises(DataError, match='000 .*missing.*00000004'):
        ClipDataset(options(tmp_path, dataroot_lq=None))


def test_unpadded_frame_numbers_are_sorted_numerically(tmp_path):
    make_clip(tmp_path / 'GT' / '000', 12, (64, 64))
    for index in range(12):
        (tmp_path / 'GT' / '000' / f'{index:08d}.png').rename(tmp_path / 'GT' / '000' / f'frame{index}.png')
    clip = ClipDataset(options(tmp_path, dataroot_lq=None)).clips['000']
    assert [clip.frame_name(index) for index in range(12)] == [f'frame{index}' for index in range(12)]


def test_dataset_supports_lq_filename_suffix(clip_root):
    expected = ClipDataset(options(clip_root))[3]['lq'].mean()
    for path in list(clip_root.glob('X4/*/*.png')):
        path.rename(path.with_name(f'{path.stem}x4.png'))
    assert draw(ClipDataset(options(clip_root)), 3, seed=0)['lq'].mean() == expected


def test_missing_lq_frame_or_clip_is_reported(clip_root):
    (clip_root / 'X4' / '001' / '00000003.png').unlink()
    with pytest.raises(DataError, match='001/00000003.*X4'):
        ClipDataset(options(clip_root))
    shutil.rmtree(clip_root / 'X4' / '001')
    with pytest.raises(DataError, match='[Cc]lip 001 .*X4'):
        ClipDataset(options(clip_root))


@pytest.mark.parametrize(
    ('changes', 'error', 'message'),
    [
        ({'num_frame': 9}, DataError, '000 .* 7 frames.*num_frame 9'),
        ({'interval_list': [1, 4]}, DataError, 'interval.* 4 .* 9'),
        ({'gt_size': 30}, ValueError, 'gt_size.*got 30.*28 or 32'),
        ({'gt_size': 80}, DataError, 'gt_size.*64, got 80.*64x80'),
        ({'scale': 2}, DataError, '000.*16x20.*64x80.*scale 2'),
        ({'num_frame': 4, 'gt_frames': 'middle'}, ValueError, 'num_frame.*odd'),
        ({'exclude_clips': ['00 1']}, DataError, 'exclude_clips: 00 1 .*GT.*Did you mean 001'),
        ({'meta_info_file': 'nowhere.txt'}, DataError, 'nowhere.txt does not exist'),
        ({'gt_size': None}, ValueError, 'clips.gt_size is missing'),
        ({'dataroot_gt': 'nowhere'}, DataError, 'nowhere does not exist'),
        ({'degradation': 'BI'}, ValueError, 'degradation.*dataroot_lq'),
    ],
)
def test_invalid_clip_dataset_options_are_rejected(clip_root, changes, error, message):
    with pytest.raises(error, match=message):
        ClipDataset(options(clip_root, **changes))[0]


def test_malformed_meta_file_line_is_reported(clip_root):
    (clip_root / 'meta.txt').write_text('000 7 (64,80,3)\n001 seven\n')
    with pytest.raises(DataError, match=r'meta.txt.*line 2.*001 seven'):
        ClipDataset(options(clip_root, meta_info_file=str(clip_root / 'meta.txt')))


@pytest.mark.parametrize('encoding', ['utf-8-sig', 'utf-16'])
def test_meta_files_with_bom_crlf_and_spaces_are_parsed(clip_root, encoding):
    """Both ClipDataset and BasicSR's datasets accept hand-edited meta files."""
    (meta := clip_root / 'meta.txt').write_text('000 7 (64, 80, 3)\r\n001 7 (64, 80, 3)\r\n\r\n', encoding=encoding)
    assert list(ClipDataset(options(clip_root, meta_info_file=str(meta))).clips) == ['000', '001']
    opt = {'dataroot_flow': None, 'num_frame': 3, 'val_partition': 'REDS4', 'interval_list': [1]}
    keys = REDSDataset(options(clip_root, meta_info_file=str(meta), random_reverse=False, **opt)).keys
    assert keys == [f'001/{index:08d}' for index in range(7)]
    opt = lmdb_options(clip_root)
    meta = clip_root / 'GT.lmdb/meta_info.txt'
    meta.write_text(meta.read_text().replace(',', ', ') + '\n', encoding=encoding)
    assert list(ClipDataset(opt).clips) == ['000', '001', '002']
