"""The sizes, value range and output names of validation samples, in the plugin's loop and in BasicSR's."""

import re
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from basicsr.archs.srvgg_arch import SRVGGNetCompact
from basicsr.data.paired_image_dataset import PairedImageDataset
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import DATASET_REGISTRY, MODEL_REGISTRY

NORMALIZED = {'mean': [0.4, 0.5, 0.6], 'std': [0.5, 0.25, 0.2]}


def write_pair(name, seed=0, *, factor=4, border=0, root='.', size=(128, 96)):
    """Write a pair, and return its input after nearest-neighbor upscaling, and its ground truth."""
    gt = cv2.resize(np.random.default_rng(seed).integers(0, 256, (6, 8, 3), np.uint8), size)
    lq = cv2.resize(gt, None, fx=1 / factor, fy=1 / factor, interpolation=cv2.INTER_AREA)
    for side, image in (('gt', np.pad(gt, ((0, border), (0, border), (0, 0)))), ('lq', lq)):
        (path := Path(root, side, name)).parent.mkdir(parents=True, exist_ok=True)
        cv2.imwrite(str(path), image)
    return lq.repeat(4, 0).repeat(4, 1), gt


def pairs(root='.', **changes):
    roots = {f'dataroot_{side}': str(Path(root, side)) for side in ('gt', 'lq')}
    return {'name': 'own', 'type': 'PairedImageDataset', 'io_backend': {'type': 'disk'}, **roots, **changes}


@pytest.fixture(params=['calculate_psnr', 'calculate_psnr_fast'])
def opt(request, tmp_path, monkeypatch):
    """A test of nearest-neighbor upscaling. With BasicSR's own metric, the script keeps its own loop."""
    monkeypatch.chdir(tmp_path)
    weights = SRVGGNetCompact(num_feat=4, num_conv=1).state_dict()
    torch.save({'params': {name: 0 * value for name, value in weights.items()}}, 'g.pth')
    return {
        'name': 'run', 'model_type': 'SRModel', 'scale': 4, 'num_gpu': 0, 'manual_seed': 0,
        'network_g': {'type': 'SRVGGNetCompact', 'num_feat': 4, 'num_conv': 1, 'upscale': 4},
        'path': {'pretrain_network_g': 'g.pth'}, 'datasets': {'test': pairs()},
        'val': {'save_img': True, 'suffix': None, 'metrics': {'psnr': {'type': request.param, 'crop_border': 0}}},
    }  # fmt: skip


def saved():
    return {path.stem.removesuffix('_run'): cv2.imread(str(path)) for path in Path().glob('**/visualization/**/*.png')}


def logged_psnr(host_log):
    return float(re.findall(r'# psnr: ([\d.]+)', '\n'.join(host_log))[-1])


def psnr(result, gt):
    return pytest.approx(10 * np.log10(255**2 / np.mean((result - gt.astype(float)) ** 2)), abs=1e-3)


def test_images_with_one_stem_get_different_names(entry_point, opt):
    names = {'a/1.png': 'a_1', 'b/1.png': 'b_1', 'a/2.png': 'a_2_png', 'a/2.bmp': 'a_2_bmp', 'b/3.png': '3'}
    results = {output: write_pair(name, seed)[0] for seed, (name, output) in enumerate(names.items())}
    Path('list.txt').write_text('\n'.join(names))
    opt['datasets']['test']['meta_info_file'] = 'list.txt'
    assert entry_point(opt) == 0
    np.testing.assert_equal(saved(), results)


@pytest.mark.parametrize('opt', ['calculate_psnr_fast'], indirect=True)
def test_images_of_a_custom_dataset_are_not_overwritten(entry_point, opt):
    DATASET_REGISTRY.register(type('OwnPairs', (PairedImageDataset,), {}))
    for name in ('1.png', '1.bmp'):
        write_pair(name)
    opt['datasets']['test']['type'] = 'OwnPairs'
    assert (entry_point(opt), len(saved())) == (0, 2)


def test_validation_sets_with_the_same_names_are_saved_apart(entry_point, opt):
    for root, name in (('train', '1'), ('a', '1'), ('b', '1'), ('c', '2')):
        write_pair(f'{name}.png', root=root)
    crops = {'gt_size': 32, 'use_hflip': False, 'use_rot': False, 'num_worker_per_gpu': 0, 'batch_size_per_gpu': 1}
    opt['datasets'] = {'train': pairs('train', **crops), **{f'val_{each}': pairs(each, name=each) for each in 'abc'}}
    opt['train'] = {'optim_g': {'type': 'Adam', 'lr': 1e-4}, 'pixel_opt': {'type': 'L1Loss'}, 'total_iter': 1}
    opt['train']['scheduler'] = {'type': 'MultiStepLR', 'milestones': [4], 'gamma': 0.5}
    opt['logger'], opt['val']['val_freq'] = {'print_freq': 1, 'save_checkpoint_freq': 5, 'use_tb_logger': False}, 1
    assert entry_point(opt) == 0
    top = Path('experiments/run/visualization')
    assert {path.parent.relative_to(top).as_posix() for path in top.rglob('*.png')} == {'1', 'b/1', '2'}


@pytest.mark.parametrize(
    ('kind', 'factor', 'sizes'),
    [
        ('PairedImageDataset', 8, '96x128.*12x16'),
        ('PairedImageDataset', 2, '192.*96'),
        ('RealESRGANPairedDataset', 8, '48.*96'),
    ],
)
def test_later_pair_of_another_scale_stops_with_its_sizes(entry_point, opt, host_log, kind, factor, sizes):
    for index in range(8):
        write_pair(f'photo{index}.png', factor=factor if index == 5 else 4)
    Path('list.txt').write_text(''.join(f'photo{index}.png, photo{index}.png\n' for index in range(8)))
    opt['datasets']['test'].update({'type': kind, 'meta_info': 'list.txt'} if 'Real' in kind else {})
    assert entry_point(opt) == 1
    assert re.search(f'photo5.png.*{sizes}', host_log[-1])


@pytest.mark.parametrize(('border', 'allow'), [(3, []), (11, []), (40, ['oversized_ground_truth'])])
def test_border_of_the_ground_truth_is_cropped(entry_point, opt, host_log, border, allow):
    expected = psnr(*write_pair('0.png', border=border))
    assert entry_point({**opt, 'allow': allow} if allow else opt) == 0
    assert logged_psnr(host_log) == expected


def test_unused_ground_truth_may_have_any_size(entry_point, opt):
    write_pair('0.png', factor=8)
    opt['val']['metrics'] = None
    assert entry_point(opt) == 0


@pytest.mark.parametrize('kind', ['PairedImageDataset', 'RealESRGANPairedDataset', 'SingleImageDataset'])
def test_normalization_is_undone_for_scores_and_images(entry_point, opt, host_log, kind):
    result, gt = write_pair('0.png')
    opt['datasets']['test'].update(NORMALIZED, type=kind)
    if kind == 'SingleImageDataset':
        del opt['datasets']['test']['dataroot_gt'], opt['val']['metrics']
    assert entry_point(opt) == 0
    np.testing.assert_equal(saved(), {'0': result})
    assert kind == 'SingleImageDataset' or logged_psnr(host_log) == psnr(result, gt)


@pytest.mark.parametrize('undoes', [False, True])
@pytest.mark.parametrize('opt', ['calculate_psnr_fast'], indirect=True)
def test_normalization_of_a_custom_model_is_undone_once(entry_point, opt, undoes):
    @MODEL_REGISTRY.register()
    class OwnModel(SRModel):
        def get_current_visuals(self):
            return {key: (each + 1) / 2 if undoes else each for key, each in super().get_current_visuals().items()}

    result, _ = write_pair('0.png')
    opt['datasets']['test'].update(mean=[0.5] * 3, std=[0.5] * 3)
    assert entry_point({**opt, 'model_type': 'OwnModel'}) == 0
    np.testing.assert_equal(saved(), {'0': result})


@pytest.mark.parametrize('has_own_loop', [False, True])
def test_custom_model_is_corrected_unless_it_has_its_own_loop(entry_point, opt, host_log, has_own_loop):
    methods = {'nondist_validation': lambda *args, **kwargs: None} if has_own_loop else {}
    MODEL_REGISTRY.register(type('OwnModel', (SRModel,), methods))
    result, gt = write_pair('0.png')
    opt['datasets']['test'].update(NORMALIZED)
    assert entry_point({**opt, 'model_type': 'OwnModel'}) == 0
    assert sum('own has mean and std' in line for line in host_log) == has_own_loop
    assert has_own_loop or logged_psnr(host_log) == psnr(result, gt)


@pytest.mark.parametrize('is_recurrent', [False, True])
@pytest.mark.parametrize(('length', 'factor'), [(1, 4), (3, 2)])
def test_later_clip_is_scored_or_named(entry_point, opt, host_log, is_recurrent, length, factor):
    for index in range(3):
        write_pair(f'a/{index}.png', size=(144, 144))
    for index in range(length):
        write_pair(f'odd/{index}.png', factor=factor, size=(144, 144))
    opt.update(path={}, model_type='EDVRModel', network_g={'type': 'EDVR', 'num_feat': 8, 'deformable_groups': 1})
    opt['network_g'].update(num_extract_block=1, num_reconstruct_block=1)
    clips = pairs(name='Vid4', type='VideoTestDataset', cache_data=True, num_frame=5, padding='replicate')
    if is_recurrent:
        opt.update(model_type='VideoRecurrentModel', network_g={'type': 'BasicVSR', 'num_feat': 4, 'num_block': 1})
        clips.update(type='VideoRecurrentTestDataset', num_frame=-1)
    code = entry_point({**opt, 'datasets': {'test': clips}, 'allow': ['random_weights']})
    assert code == (factor != 4)
    assert code == 0 or 'odd' in host_log[-1]


@pytest.mark.parametrize('opt', ['calculate_psnr_fast'], indirect=True)
def test_clip_that_is_too_short_for_the_network_is_named(entry_point, opt, host_log):
    for name in (*(f'a/{index}' for index in range(5)), 'brief/0'):
        write_pair(f'{name}.png', size=(144, 144))
    network = {'type': 'IconVSR', 'num_feat': 64, 'num_block': 1, 'temporal_padding': 2}
    opt.update(path={}, model_type='VideoRecurrentModel', network_g=network, allow=['random_weights'])
    opt['datasets']['test'].update(name='Vid4', type='VideoRecurrentTestDataset', cache_data=True, num_frame=-1)
    assert entry_point(opt) == 1
    assert 'Clip brief' in host_log[-1]
