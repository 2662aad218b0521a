"""Both entry points report missing dataset options, and mismatched or empty test sets."""

import shutil
from contextlib import nullcontext

import pytest
from basicsr.data import build_dataset

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.runs.checks.dataset_building import build_checked_dataset
from tests.helpers import video_test_set
from tests.options.checking import lines, refusal


@pytest.fixture
def opt(clip_root):
    return {
        'name': 'tested', 'model_type': 'VideoBaseModel', 'scale': 4, 'num_gpu': 0, 'path': {},
        'allow': ['random_weights'],
        'network_g': {'type': 'EDVR', 'num_feat': 8, 'num_frame': 3, 'deformable_groups': 2, 'num_extract_block': 1},
        'datasets': {'test_1': video_test_set(clip_root, 3)}, 'val': {'save_img': True, 'suffix': None},
    }  # fmt: skip


@pytest.mark.parametrize('kind', ['VideoTestDataset', 'PairedImageDataset'])
@pytest.mark.parametrize('key', ['dataroot_gt', 'dataroot_lq'])
@pytest.mark.parametrize('is_removed', [True, False])
def test_missing_root_names_the_dataset_that_works_without_it(opt, pipeline, kind, key, is_removed):
    dataset = opt['datasets']['test_1']
    dataset.update({'type': kind, key: None})
    if is_removed:
        del dataset[key]
    (line,) = lines(opt, is_train=False)
    assert all(part in line for part in (f'datasets.test_1.{key}', 'type: ClipTestDataset'))
    with pytest.raises(InvalidValueError, match=f'datasets.test_1.{key} .*type: ClipTestDataset'):
        pipeline(opt)


def test_script_names_any_missing_option(opt, pipeline):
    del opt['datasets']['test_1']['cache_data']
    with pytest.raises(InvalidValueError, match='datasets.test_1.cache_data is missing'):
        pipeline(opt)


def test_advice_for_missing_ground_truth_works(opt, pipeline, tmp_path):
    dataset = opt['datasets']['test_1']
    dataset['type'] = 'ClipTestDataset'
    del dataset['dataroot_gt'], dataset['io_backend'], dataset['cache_data']
    assert lines(opt, is_train=False) == []
    pipeline(opt)
    assert list((tmp_path / 'results').rglob('*.png'))


FAULTS = {
    'missing input clip': lambda root: shutil.rmtree(root / 'X4/001'),
    'missing ground-truth clip': lambda root: shutil.rmtree(root / 'GT/000'),
    'other clip': lambda root: (root / 'X4/002').rename(root / 'X4/003'),
    'missing frame': lambda root: max((root / 'X4/001').iterdir()).unlink(),
    'missing folder': lambda root: shutil.rmtree(root / 'X4'),
    'empty folders': lambda root: [shutil.rmtree(each) for each in list(root.glob('*/00?'))],
    'empty clips': lambda root: [each.unlink() for each in list(root.glob('*/00?/*'))],
}


@pytest.mark.parametrize('kind', ['VideoTestDataset', 'VideoRecurrentTestDataset'])
@pytest.mark.parametrize('fault', FAULTS)
def test_mismatched_or_empty_test_set_gets_the_same_error_from_both_entry_points(opt, pipeline, clip_root, kind, fault):
    dataset = opt['datasets']['test_1']
    dataset.update(type=kind, cache_data=True)
    dataset.pop('meta_info_file', None)
    FAULTS[fault](clip_root)
    with pytest.raises(DataError, match='X4|GT') as error:
        pipeline(opt)
    assert str(error.value).rstrip('.') in ' '.join(refusal(opt).split())


@pytest.mark.parametrize('kind', ['PairedImageDataset', 'SingleImageDataset'])
def test_empty_image_set_is_rejected(opt, pipeline, tmp_path, kind):
    (empty := tmp_path / 'nothing').mkdir()
    roots = dict.fromkeys(['dataroot_lq', 'dataroot_gt'][: 1 + ('Paired' in kind)], str(empty))
    opt['datasets']['test_1'] = {'name': 'images', 'type': kind, 'io_backend': {'type': 'disk'}, **roots}
    with pytest.raises(DataError, match='is empty.*nothing'):
        pipeline(opt)
    assert 'is empty' in refusal(opt)


@pytest.mark.parametrize('suffix', ['', '_x4'])
def test_plain_run_only_warns_if_the_clips_are_paired_correctly(opt, pipeline, clip_root, tmp_path, host_log, suffix):
    opt['datasets']['test_1']['meta_info_file'] = opt['val']['metrics'] = None
    shutil.rmtree(clip_root / 'X4/002')
    for clip in ('000', '001'):
        (clip_root / 'X4' / clip).rename(clip_root / f'X4/{clip}{suffix}')
    pipeline(opt)
    assert any('is missing from' in line for line in host_log)
    assert len(list((tmp_path / 'results').rglob('*.png'))) == 14


@pytest.mark.parametrize(
    ('gt', 'lq', 'is_wrong'),
    [
        ('clip1 clip2 clip10', 'clip1_x4 clip2_x4 clip10_x4', True),
        ('city city2 walk', 'city_lr city2_lr walk_lr', True),
        ('01 02 10', 'lq1 lq2 lq10', True),
        ('clip1 clip2 clip3', '0 1 2', False),
    ],
)
def test_renamed_clips_are_rejected_only_if_their_order_changes(opt, pipeline, clip_root, tmp_path, gt, lq, is_wrong):
    opt['datasets']['test_1']['meta_info_file'] = opt['val']['metrics'] = None
    for part, names in (('GT', gt), ('X4', lq)):
        for clip, name in zip(sorted((clip_root / part).glob('0*')), names.split(), strict=True):
            clip.rename(clip.with_name(name))
    with pytest.raises(DataError) if is_wrong else nullcontext():
        pipeline(opt)
    assert len(list((tmp_path / 'results').rglob('*.png'))) == (0 if is_wrong else 21)


@pytest.mark.parametrize('line', ['"001 100 (240","432","3)"', '001 100 (240,about 432,3)'])
def test_malformed_meta_line_is_named(tmp_path, line):
    (file := tmp_path / 'meta.txt').write_text(f'000 100 (240,432,3)\n{line}\n')
    roots = {'dataroot_gt': 'a', 'dataroot_lq': 'b', 'dataroot_flow': None}
    with pytest.raises(DataError, match='meta.txt, line 2'):
        build_dataset({'type': 'REDSDataset', 'num_frame': 3, 'meta_info_file': str(file), **roots})


@pytest.mark.parametrize('text', ['clip frames shape\n00001/0001 7 (256,448,3)\n', '00001/0001\n'])
def test_malformed_line_in_a_vimeo_list_is_named(tmp_path, text):
    (file := tmp_path / 'meta.txt').write_text(text)
    options = {'name': 'a', 'type': 'Vimeo90KDataset', 'meta_info_file': str(file), 'io_backend': {'type': 'disk'}}
    with pytest.raises(DataError, match=f"meta.txt must have lines .*starts with '{text[:4]}"):
        build_checked_dataset(
            {**options, 'dataroot_gt': '.', 'dataroot_lq': '.', 'num_frame': 7, 'random_reverse': False}
        )
