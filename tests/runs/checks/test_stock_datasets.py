"""BasicSR's datasets get their frames in the order of the numbers, and missing data stops a run at its start."""

import os
import shutil
from dataclasses import replace
from functools import partial
from pathlib import Path

import cv2
import lmdb
import numpy as np
import pytest
from basicsr.data import build_dataset
from basicsr.data.paired_image_dataset import PairedImageDataset
from basicsr.data.video_test_dataset import VideoTestDataset
from basicsr.utils import FileClient
from basicsr.utils.registry import DATASET_REGISTRY

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.errors import DataError, UserError
from dlvr_plugin.data.clip_test_dataset import ClipTestDataset
from dlvr_plugin.data.samples import list_clips, list_frames
from dlvr_plugin.options.capabilities import decide_capabilities
from dlvr_plugin.runs.checks.dataset_building import build_checked_dataset, build_explained_dataset
from tests.helpers import REPOSITORY, read_options, tiny_options, video_test_set

LISTING = ('VideoTestDataset', 'VideoTestDUFDataset', 'VideoRecurrentTestDataset')
REDS = ('REDSDataset', 'REDSRecurrentDataset')
VIMEO = ('Vimeo90KDataset', 'Vimeo90KRecurrentDataset', 'VideoTestVimeo90KDataset')
IMAGES = ('PairedImageDataset', 'RealESRGANPairedDataset', 'SingleImageDataset', 'RealESRGANDataset', 'FFHQDataset')
COMPUTING = [(kind, False) for kind in (*REDS, *VIMEO, *IMAGES)]
COMPUTING += [(kind, True) for kind, _ in COMPUTING if 'Test' not in kind]
REDS_FRAMES = [f'{index:08d}' for index in range(100)]
PLAIN = replace(decide_capabilities({}), uses_plugin=False)


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    apply_patches()


@pytest.fixture(params=['script', 'dlvr'])
def build(request):
    def run(options, **opt):
        opt = {'datasets': {options['phase']: options}, 'val': {}, **opt}
        if request.param == 'dlvr':
            return build_checked_dataset(options, opt)
        return build_explained_dataset(build_dataset, options, run_options=opt)

    return run


def write(root, keys, *, is_lmdb=False):
    """Write frames whose gray level is their position in ``keys``."""
    images = {
        key: cv2.imencode('.png', np.full((16, 16, 3), i % 256, np.uint8))[1].tobytes() for i, key in enumerate(keys)
    }
    if is_lmdb:
        with lmdb.open(root, map_size=2**22) as environment, environment.begin(write=True) as transaction:
            for key, image in images.items():
                transaction.put(key.encode(), image)
        return
    for key, image in images.items():
        (path := Path(root, f'{key}.png')).parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(image)


def options_of(kind, **changes):
    options = {
        'name': 'Vid4', 'type': kind, 'phase': 'test' if 'Test' in kind else 'train', 'scale': 1, 'num_frame': 3,
        'dataroot_gt': 'gt', 'dataroot_lq': 'lq', 'dataroot_flow': None, 'io_backend': {'type': 'disk'}, 'gt_size': 8,
        'cache_data': False, 'padding': 'replicate', 'use_duf_downsampling': False, 'val_partition': 'REDS4',
        'interval_list': [1], 'random_reverse': False, 'test_mode': False, 'flip_sequence': False, 'mean': None,
        'std': None, 'use_hflip': False, 'use_rot': False,
    }  # fmt: skip
    if kind == 'RealESRGANDataset':
        file = REPOSITORY / 'options/train/RealESRGAN/train_realesrgan_x4plus_LearnedLoss.yml'
        options = {**read_options(file)['datasets']['train'], **options}
    return {**options, **changes}


def computing_set(kind, is_lmdb=False, *, absent=lambda side, key: False, clips=('001', '002')):
    """Write the data of a dataset that computes its names, except for the frames that are ``absent``."""
    if kind in REDS:
        keys, lines = [f'{a}/{b}' for a in clips for b in REDS_FRAMES], [f'{clip} 100 (16,16,3)' for clip in clips]
    elif kind in VIMEO:
        keys = [f'00001/{clip}/im{index}' for clip in clips for index in range(1, 8)]
        lines = [f'00001/{clip} 7 (16,16,3)' for clip in clips]
    else:
        keys = REDS_FRAMES[:4]
        lines = [f'{key}.png, {key}.png' if kind == 'RealESRGANPairedDataset' else f'{key}.png' for key in keys]
    Path('meta.txt').write_text('\n'.join(lines))
    roots = {f'dataroot_{side}': side + '.lmdb' * is_lmdb for side in ('gt', 'lq')}
    for option, root in roots.items():
        write(root, [key for key in keys if not absent(option[-2:], key)], is_lmdb=is_lmdb)
        if is_lmdb:
            Path(root, 'meta_info.txt').write_text(''.join(f'{key}.png (16,16,3) 1\n' for key in keys))
    lists = {'meta_info_file': 'meta.txt', 'meta_info': 'meta.txt'}
    return options_of(kind, **roots, **lists, num_frame=7, io_backend={'type': 'lmdb' if is_lmdb else 'disk'})


def levels(frames):
    return (255 * frames.reshape(-1, 3 * 16 * 16)[:, 0]).round().int().tolist()


def test_every_stock_dataset_is_covered():
    stock = {each.__name__ for _, each in DATASET_REGISTRY if each.__module__.startswith('basicsr.')}
    assert stock == {*LISTING, *REDS, *VIMEO, *IMAGES}


@pytest.mark.parametrize('kind', LISTING)
@pytest.mark.parametrize('cache_data', [False, True])
@pytest.mark.parametrize(('lq', 'gt'), [('{}', '{}'), ('{:08d}', '{}'), ('frame{}_x4', 'frame{:03d}')])
def test_frames_are_ordered_and_paired_by_number(build, problems, kind, cache_data, lq, gt):
    for root, name in (('lq', lq), ('gt', gt)):
        write(root, [f'{clip}/{name.format(index)}' for clip in 'ab' for index in range(1, 13)])
    dataset = build(options_of(kind, cache_data=cache_data))
    assert [Path(path).stem for path in dataset.data_info['gt_path'][12:]] == [*map(gt.format, range(1, 13))]
    if kind != 'VideoRecurrentTestDataset':
        assert [(levels(dataset[i]['lq']), levels(dataset[i]['gt'])) for i in (1, 21)] == [
            ([0, 1, 2], [1]), ([20, 21, 22], [21])
        ]  # fmt: skip
    elif cache_data:
        assert levels(dataset[1]['lq']) == levels(dataset[1]['gt']) == [*range(12, 24)]
    else:  # as val.chunk_frames reads it
        assert dataset.imgs_lq['b'] == dataset.data_info['lq_path'][12:]
    assert problems == []


@pytest.mark.parametrize('kind', IMAGES[:3])
def test_test_images_are_ordered_by_number(build, kind):
    for root in ('lq', 'gt'):
        write(root, map(str, range(12)))
    assert [levels(sample['lq']) for sample in build(options_of(kind, phase='test'))] == [[i] for i in range(12)]


def test_plain_runs_and_custom_classes_keep_their_order_and_get_a_warning(problems):
    for root in ('lq', 'gt'):
        write(root, [f'a/{index}' for index in range(12)])
    with PLAIN.in_effect():
        plain = build_checked_dataset(options_of('VideoTestDataset'))
    own = build_checked_dataset(options_of('Own'), build=type('Own', (VideoTestDataset,), {}))
    assert levels(plain[2]['gt']) == levels(own[2]['gt']) == [10]
    assert ['0, 1, 10, 11, 2' in line for line in problems] == [True, True]


def test_padded_names_keep_their_order_and_ambiguous_ones_are_rejected(build):
    for root in ('lq', 'gt'):
        write(root, [f'a/{index:02x}' for index in range(20)])
    assert [levels(sample['gt']) for sample in build(options_of('VideoTestDataset'))] == [[i] for i in range(20)]
    for root in ('lq', 'gt'):
        write(root, ['b/0.25', 'b/0.5', 'b/0.75'])
    with pytest.raises(DataError, match=r'0.25, 0.5, 0.75.*allow: \[frame_order\]'):
        build(options_of('VideoTestDataset'))
    assert levels(build(options_of('VideoTestDataset'), allow=['frame_order'])[20]['gt']) == [0]


FAULTS = {
    'last input clip': (lambda: shutil.rmtree('lq/b'), 'Clip b is missing from lq'),
    'last ground-truth clip': (lambda: shutil.rmtree('gt/b'), 'Clip b is missing from gt'),
    'different frames': (lambda: [os.remove('lq/b/2.png'), os.remove('gt/b/5.png')], '3.png is paired with .*2.png'),
    'listed frames': (lambda: Path('meta.txt').write_text('a 6 (16,16,3)\nb 7 (16,16,3)'), 'b has 6 .*specifies 7'),
}


@pytest.mark.parametrize('kind', LISTING)
@pytest.mark.parametrize('fault', FAULTS)
def test_incomplete_test_clips_are_rejected(build, problems, kind, fault):
    for root in ('lq', 'gt'):
        write(root, [f'{clip}/{index}' for clip in 'ab' for index in range(6)])
    cause, pattern = FAULTS[fault]
    cause()
    options = options_of(kind, meta_info_file='meta.txt' if Path('meta.txt').exists() else None)
    with pytest.raises(DataError, match=rf'{pattern}.*allow: \[missing_data\]'):
        build(options)
    build(options, allow=['missing_data'])
    assert problems == []
    with PLAIN.in_effect():
        build(options)
    assert len(problems) == 1


def test_renamed_clips_and_shifted_numbers_are_accepted(build, problems):
    write('gt', [f'a/{index}' for index in range(6)])
    write('lq', [f'a_x4/{index + 1}' for index in range(6)])
    assert len(build(options_of('VideoTestDataset'))) == 6
    assert ['by position' in line for line in problems] == [True]


def stock_set(kind, is_lmdb=False):
    """Write valid data for any stock dataset. The datasets that can list their folders get no meta info file."""
    if kind not in (*LISTING, *IMAGES[:3]) or is_lmdb:
        return computing_set(kind, is_lmdb)
    for root in ('lq', 'gt'):
        write(root, [f'{clip}/{index}' for clip in 'ab' for index in range(4)] if kind in LISTING else '0123')
    return options_of(kind, cache_data='Recurrent' in kind)


@pytest.mark.parametrize(('kind', 'is_lmdb'), [*COMPUTING, *((kind, False) for kind in LISTING)])
def test_listed_files_are_those_that_a_dataset_reads(monkeypatch, kind, is_lmdb):
    options, read = {**stock_set(kind, is_lmdb), 'mean': [0.0] * 3, 'std': [1.0] * 3}, set()
    get, imread = FileClient.get, cv2.imread
    monkeypatch.setattr(FileClient, 'get', lambda self, path, *key: read.add(str(path)) or get(self, path, *key))
    monkeypatch.setattr(cv2, 'imread', lambda path: read.add(path) or imread(path))
    dataset = build_checked_dataset(options, {'allow': ['missing_data']})
    assert options['cache_data'] or not read
    if kind == 'FFHQDataset':
        del dataset.paths[4:]
    for index in range(len(dataset)):
        dataset[index]
    assert {path for clip in list_clips(dataset) for paths in clip.files.values() for path in paths} == read


@pytest.mark.parametrize('kind', [*LISTING, *REDS, *VIMEO, *IMAGES[:4]])
def test_other_files_and_brackets_change_no_sample(build, problems, kind):
    options = stock_set(kind)
    clips = [clip.files for clip in list_clips(build_dataset(options))]
    for side in ('lq', 'gt'):
        for folder, _, _ in list(os.walk(side)):
            for name in ('Thumbs.db', f'notes_{side}.txt', 'README'):
                Path(folder, name).write_text('x')
        options[f'dataroot_{side}'] = str(Path(side).rename(f'{side} [720p]'))
    for before, after in zip(clips, list_clips(build(options)), strict=True):
        for side, paths in before.items():
            assert sorted(path.replace(' [720p]', '') for path in after.files[side]) == sorted(paths)
    assert problems == []


@pytest.mark.parametrize('kind', IMAGES[:3])
def test_training_images_keep_the_order_of_basicsr(build, kind):
    for root in ('lq', 'gt'):
        write(root, map(str, range(12)))
        cv2.imwrite(f'{root}/other.pgm', np.zeros((16, 16), np.uint8))
    assert build(options_of(kind)).paths == build_dataset(options_of(kind)).paths


def test_custom_dataset_lists_its_own_kind_of_files(build):
    DATASET_REGISTRY.register(type('OwnPairs', (PairedImageDataset,), {}))
    for root in ('lq', 'gt'):
        write(root, 'a')
        Path(root, 'b.npy').write_text('x')
    assert (len(build(options_of('PairedImageDataset'))), len(build(options_of('OwnPairs')))) == (1, 2)


@pytest.mark.parametrize(('kind', 'is_listed'), [(IMAGES[0], False), (IMAGES[0], True), (IMAGES[1], False)])
def test_inputs_may_have_another_extension(build, kind, is_listed):
    write('gt', 'abc')
    write('lq', ['ax4', 'bx4', 'cx4'])
    Path('lq/ax4.png').rename('lq/ax4.jpg')
    Path('lq/bx4.png').rename('lq/bx4.PNG')
    Path('meta.txt').write_text('a.png\nb.png\nc.png')
    options = options_of(kind, phase='test', filename_tmpl='{}x4', meta_info_file='meta.txt' if is_listed else None)
    assert [(levels(each['lq']), levels(each['gt'])) for each in build(options)] == [([i], [i]) for i in range(3)]
    shutil.copy('lq/ax4.jpg', 'lq/ax4.bmp')
    with pytest.raises(DataError, match='ax4'):
        build(options)


@pytest.mark.parametrize('kind', [*REDS, *VIMEO])
def test_computed_names_report_another_extension(build, kind):
    options = stock_set(kind)
    for path in list(Path('lq').rglob('*.png')):
        path.rename(path.with_suffix('.jpg'))
    with pytest.raises(DataError, match='extension .png, got .jpg'):
        build(options)


@pytest.mark.parametrize('inputs', [['day/a', 'night/b'], ['a', 'b']])
@pytest.mark.parametrize('prefix', ['', '../gt/', '{}/gt/'])
def test_listed_inputs_are_found_with_or_without_subfolders(build, tmp_path, inputs, prefix):
    write('gt', ['day/a', 'night/b'])
    write('lq', inputs)
    Path('meta.txt').write_text(''.join(f'{prefix.format(tmp_path)}{name}.png\n' for name in ('day/a', 'night/b')))
    options = options_of('PairedImageDataset', meta_info_file='meta.txt')
    if prefix and '/' in inputs[0]:  # such a subfolder would lead to the ground truth itself
        with pytest.raises(DataError, match='lq lacks the files a.png'):
            build(options)
    else:
        assert [pair['lq_path'] for pair in build(options).paths] == [f'lq/{name}.png' for name in inputs]


@pytest.mark.parametrize(('listed', 'expected'), [(['day/a'], ['a']), (['day/a', 'night/a'], ['day/a', 'night/a'])])
def test_input_without_a_subfolder_is_kept_unless_it_is_shared(build, listed, expected):
    write('gt', listed)
    write('lq', ['a', *listed])
    Path('meta.txt').write_text(''.join(f'{name}.png\n' for name in listed))
    dataset = build(options_of('PairedImageDataset', meta_info_file='meta.txt'))
    assert [pair['lq_path'] for pair in dataset.paths] == [f'lq/{name}.png' for name in expected]


@pytest.mark.parametrize('kind', LISTING)
def test_clip_shorter_than_its_padding_is_read_or_named(build, kind):
    for root in ('lq', 'gt'):
        write(root, [*(f'a/{index}' for index in range(7)), 'brief/0'])
    dataset = build(options := options_of(kind, num_frame=5, cache_data=True))
    assert dataset.data_info['border'] == [1, 1, 0, 0, 0, 1, 1, 1]
    assert levels(dataset[len(dataset) - 1]['lq']) == [7] * (1 if 'Recurrent' in kind else 5)
    if 'Recurrent' not in kind:
        with PLAIN.in_effect(), pytest.raises(UserError, match='clip brief has only 1'):
            build({**options, 'padding': 'reflection'})


def test_listed_clip_without_images_is_rejected(build):
    options = stock_set('VideoTestDataset')
    for path in list(Path().glob('*/b/*')):
        path.unlink()
    Path('meta.txt').write_text('a 4 (16,16,3)\nb 4 (16,16,3)')
    with pytest.raises(DataError, match='Clip b has 0 frames'):
        build({**options, 'meta_info_file': 'meta.txt'})


@pytest.mark.parametrize('kind', [*REDS, *VIMEO[:2], *IMAGES[:2]])
def test_training_pair_of_another_scale_is_named(kind):
    dataset = build_checked_dataset({**stock_set(kind), 'scale': 2})
    with pytest.raises(DataError, match=r'^gt/.*\.png: .*\(16, 16\).*scale \(2\)'):
        dataset[0]


@pytest.mark.parametrize('kind', [*REDS, *VIMEO[:2], *IMAGES[:2], 'RealESRGANDataset'])
def test_validation_on_the_data_of_any_training_set_gets_a_warning(problems, kind):
    train = stock_set(kind)
    shutil.copytree('gt', 'copy')
    val_kind = 'ClipTestDataset' if kind in REDS else VIMEO[2] if kind in VIMEO else IMAGES[0]
    val = {**train, 'type': val_kind, 'phase': 'val', 'dataroot_lq': 'lq'}
    for root in ('copy', 'gt'):
        assert problems == []
        build_checked_dataset({**val, 'dataroot_gt': root}, {'is_train': True, 'datasets': {'train': train}})
    assert ['also in the training set' in line for line in problems] == [True]


@pytest.mark.parametrize('excluded', [[], ['001']])
def test_frames_of_a_clip_are_a_leak_unless_the_clip_is_excluded(problems, excluded):
    train = {**computing_set('REDSDataset', clips=['000', '001']), 'type': 'ClipDataset', 'exclude_clips': excluded}
    val = {'name': 'val', 'type': 'PairedImageDataset', 'phase': 'val', 'scale': 4, 'io_backend': {'type': 'disk'}}
    val |= {'dataroot_gt': 'gt/001', 'dataroot_lq': 'lq/001'}
    build_checked_dataset(val, {'is_train': True, 'datasets': {'train': train}})
    assert any('also in the training set' in line for line in problems) != bool(excluded)


def test_held_out_reds_clips_in_the_training_folder_get_no_warning(problems):
    train = computing_set('REDSDataset', clips=['000', '001'])
    val = {'name': 'val', 'type': 'ClipTestDataset', 'phase': 'val', 'scale': 4, 'dataroot_gt': 'gt', 'clips': ['000']}
    build_checked_dataset(val, {'is_train': True, 'datasets': {'train': train}})
    assert problems == []


@pytest.mark.parametrize(('kind', 'is_lmdb'), COMPUTING)
@pytest.mark.parametrize('part', ['nothing', 'first', 'last', 'clip'])
def test_absent_files_with_computed_names_are_rejected(problems, kind, is_lmdb, part):
    ends = {'first': ('00000000', 'im1'), 'last': ('00000099' if kind in REDS else '00000003', 'im7'), 'clip': ''}
    side = 'gt' if kind in IMAGES[3:] else 'lq'

    def absent(root, key):
        is_in_last_clip = '002/' in key or (kind in IMAGES and key != '00000001')
        return root == side and is_in_last_clip and key.endswith(ends.get(part, ()))

    options = computing_set(kind, is_lmdb, absent=absent)
    by_script = partial(build_explained_dataset, build_dataset, run_options={'datasets': {}, 'val': {}})
    if part == 'nothing' and (is_lmdb or kind != 'FFHQDataset'):  # which requires 70,000 files
        assert len(by_script(options)) == len(build_checked_dataset(options))
        assert problems == []
        return
    for each in (by_script, build_checked_dataset):
        with pytest.raises(DataError, match=rf'^{side}.* lacks the .*{kind}.*allow: \[missing_data\]'):
            each(options)
    build_checked_dataset(options, {'allow': ['missing_data']})
    with PLAIN.in_effect():
        by_script(options)
    assert len(problems) == 1


def test_only_what_a_reds_dataset_can_sample_is_required(build, problems):
    """The first target is the middle of the first window, and the columns of the list may be wrong."""
    options = computing_set(
        'REDSDataset',
        clips=('000', '001'),
        absent=lambda side, key: '000/' in key or (side, key) == ('gt', '001/00000002'),
    )
    Path('meta.txt').write_text('000 100 (16,16,3)\n001 50 (4,4,3)\n')
    assert (len(build(options)), problems) == (50, [])
    with pytest.raises(DataError, match='00000002.png'):
        build({**options, 'num_frame': 5})
    with pytest.raises(DataError, match='00000003_p1.png'):
        build({**options, 'dataroot_flow': 'lq'})


def test_complete_clips_take_one_listing_per_folder(monkeypatch):
    options, calls = computing_set('Vimeo90KRecurrentDataset', clips=[f'{clip:04d}' for clip in range(20)]), []
    for name in ('scandir', 'stat'):
        original = getattr(os, name)
        monkeypatch.setattr(
            os, name, lambda path, *a, call=original, **k: calls.append(str(path)) or call(path, *a, **k)
        )
    build_checked_dataset(options)
    assert sum('00001' in path for path in calls) == 2 * 20


@pytest.mark.parametrize('kind', REDS)
@pytest.mark.parametrize(('partition', 'clip'), [('REDS4', '000_s001'), ('REDS4', '011-2'), ('official', '240b')])
def test_parts_of_test_clips_are_rejected(build, problems, kind, partition, clip):
    options = {**computing_set(kind, clips=[clip]), 'val_partition': partition}
    with pytest.raises(DataError, match=rf'{clip}.*allow: \[test_clips_in_training\]'):
        build(options)
    build(options, allow=['test_clips_in_training'])
    assert problems == []
    build(options, path={'resume_state': '2.state'})
    assert len(problems) == 1


@pytest.mark.parametrize('weights', ['edvr-m-reds', 'basicvsr-learned', 'a/BasicVSR_REDS4-543c8261.pth'])
def test_official_reds_weights_require_their_partition(build, problems, weights):
    options, path = computing_set('REDSDataset', clips=['001']), {'pretrain_network_g': weights}
    options['dataroot_gt'] = str(Path('gt').rename('train_sharp'))
    write('val_sharp', ['000/0', '000/1'])
    write('REDS4', ['000/0', '000/1'])
    test = {'name': 'REDSofficial', 'type': 'ClipTestDataset', 'phase': 'test', 'scale': 4}
    for wrong in ({**options, 'val_partition': 'official'}, {**test, 'dataroot_gt': 'val_sharp'}):
        with pytest.raises(UserError, match=r'was trained on.*allow: \[test_clips_in_training\]'):
            build(wrong, path=path)
        build(wrong, path={'pretrain_network_g': 'basicvsr-vimeo-bi'})
    build(options, path=path)
    build({**test, 'dataroot_gt': 'REDS4'}, path=path)
    assert problems == []


@pytest.mark.parametrize(
    ('name', 'right', 'wrong'), [('REDS4', 'REDS4', 'official'), ('val_sharp', 'official', 'REDS4')]
)
def test_validation_set_requires_its_partition(problems, name, right, wrong):
    write(name, ['000/0'])
    Path('meta.txt').write_text('000 100 (16,16,3)\n240 100 (16,16,3)\n')
    train = {'type': 'REDSDataset', 'dataroot_gt': 'train_sharp', 'meta_info_file': 'meta.txt', 'val_partition': right}
    val = {'name': name, 'type': 'ClipTestDataset', 'phase': 'val', 'scale': 4, 'dataroot_gt': name}
    build_checked_dataset(val, opt := {'is_train': True, 'datasets': {'train': train, 'val': val}})
    assert problems == []
    train['val_partition'] = wrong
    with pytest.raises(DataError, match=rf'val_partition: {right}.*allow: \[test_clips_in_training\]'):
        build_checked_dataset(val, opt)


@pytest.mark.parametrize(('root', 'excluded', 'warns'), [('gt', [], True), ('gt', ['b'], False), ('lq', [], False)])
def test_validation_clips_in_the_training_set_get_a_warning(problems, root, excluded, warns):
    for each in ('lq', 'gt'):
        write(each, ['a/0', 'b/0'])
    train = {'type': 'ClipDataset', 'dataroot_gt': root, 'exclude_clips': excluded}
    val = {'name': 'val', 'type': 'ClipTestDataset', 'phase': 'val', 'scale': 4, 'dataroot_gt': 'gt', 'clips': ['b']}
    build_checked_dataset(val, {'is_train': True, 'datasets': {'train': train, 'val': val}})
    assert ['also in the training set: b.' in line for line in problems] == [True] * warns


def test_run_stops_at_a_missing_test_clip_unless_it_is_allowed(entry_point, clip_root):
    opt = tiny_options(clip_root, init_t_iters=0, total_iter=1)
    opt['datasets']['val'] = video_test_set(clip_root, 3)
    opt['datasets']['train']['exclude_clips'] = ['002']
    opt['val'] = {'val_freq': 1, 'save_img': False, 'metrics': {'psnr': {'type': 'calculate_psnr_fast'}}}
    shutil.rmtree(clip_root / 'X4/002')
    assert entry_point(opt) == 1
    assert entry_point({**opt, 'allow': ['missing_data']}) == 0


def test_whole_clips_are_listed_and_read_in_linear_time():
    class Name(str):
        comparisons = 0
        __hash__ = str.__hash__

        def __eq__(self, other):
            Name.comparisons += 1
            return str.__eq__(self, other)

    write('gt', [f'{clip:03d}/{index}' for clip in range(40) for index in range(2)])
    dataset = ClipTestDataset({'dataroot_gt': 'gt', 'scale': 4})
    dataset.data_info['folder'] = [*map(Name, dataset.data_info['folder'])]
    assert list_frames(dataset) == [(clip, 0, 2) for clip in dataset.folders]
    for index in range(40):
        assert dataset[index]['lq_path'][0] == next(dataset.read_frames(index))['lq_path'] == f'{index:03d}/0.png'
    assert Name.comparisons <= 4 * 40
