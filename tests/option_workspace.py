"""Small datasets and random weights at the paths that the bundled option files use."""

import copy
import functools
import json
import shutil
from pathlib import Path

import numpy as np
import pytest
import torch
from basicsr.archs import build_network
from basicsr.archs.spynet_arch import SpyNet
from safetensors.torch import save_file
from torchvision.models import vgg

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.basicsr_integration.patches import weight_files
from dlvr_plugin.core.random_state import seeded_on_cpu
from dlvr_plugin.data.preparation.demo_clips import DEMO_CLIPS
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, make_lmdb, make_lq, read_options

OPTIONS = REPOSITORY / 'options'


def representatives(names):
    """Return the recommended option files, and one more for each other combination of a model and an architecture.

    A file also counts as new if it has a dataset or a loss that no earlier one has.
    """
    recommended, seen, chosen = (OPTIONS / 'README.md').read_text('utf-8').partition('## Index')[0], set(), []
    names = [name for name in names if 'BasicVSRPP' not in name]  # test_manual.py runs these, with larger frames
    for name in sorted(names, key=lambda name: (name not in recommended, 'small' not in name, name)):
        opt = read_options(OPTIONS / name)
        sections = (*opt['datasets'].values(), *opt.get('train', {}).values())
        kinds = {each.get('type') for each in sections if isinstance(each, dict)}
        kinds.add(('train' in opt, opt['model_type'], opt.get('host_model'), opt['network_g']['type']))
        if name in recommended or kinds - seen:
            chosen.append(name)
        seen |= kinds
    return sorted(chosen)


@pytest.fixture(scope='module')
def reds(tmp_path_factory):
    return make_workspace(tmp_path_factory.mktemp('reds'))


def make_workspace(root):
    """Write small datasets in the layouts of REDS, Vid4 and DVD, and return their root."""
    folder = root / 'datasets' / 'REDS'
    for clip in ('000', '001'):
        make_clip(folder / 'train_sharp' / clip, 100, (144, 144), seed=int(clip))
        make_clip(folder / 'train_blur' / clip, 100, (144, 144), seed=int(clip))
        make_clip(folder / 'val_sharp' / clip, 5, (64, 64), seed=int(clip))
        make_clip(folder / 'val_blur' / clip, 5, (64, 64), seed=int(clip))
        make_clip(root / 'datasets' / 'Vid4' / 'GT' / clip, 5, (64, 64), seed=int(clip))
        for part in ('GT', 'input'):
            make_clip(root / 'datasets' / 'DVD' / 'test' / part / clip, 5, (64, 64), seed=int(clip))
            make_clip(root / 'datasets' / 'DVD' / 'train' / part / clip, 7, (144, 144), seed=int(clip))
    for part in ('train', 'val'):
        make_clip(root / 'datasets' / 'photos' / part, 2, (144, 144))
        make_clip(root / 'datasets' / 'clean_photos' / part, 2, (144, 144))
        make_lq(folder / f'{part}_sharp', folder / f'{part}_sharp_bicubic' / 'X4')
    for degradation in ('BI', 'BD'):
        make_lq(root / 'datasets/Vid4/GT', root / f'datasets/Vid4/{degradation}x4', degradation)
    for part in ('GT', 'input'):
        make_lmdb(root / 'datasets/DVD/train' / part, root / f'datasets/DVD/train_{part}.lmdb')
    for part in ('edvr_s/deblur/train', 'edvr_s/deblur/val', 'benchmark'):
        (root / 'datasets' / part).mkdir(parents=True)
    for target, source in {
        'small': 'train_sharp',
        'small_BIx4': 'train_sharp_bicubic/X4',
        'clips': 'train_sharp',
        'clips_BIx4': 'train_sharp_bicubic/X4',
        'edvr_s/filmed': 'train_sharp',
        'edvr_s/filmed_BIx4': 'train_sharp_bicubic/X4',
        'edvr_s/clean': 'train_sharp',
        'edvr_s/clean_BIx4': 'train_sharp_bicubic/X4',
        'edvr_s/deblur/train/gt': 'train_sharp',
        'edvr_s/deblur/train/lq': 'train_blur',
        'small_sharp': 'train_sharp',
        'small_sharp_motion_blur': 'train_blur',
        'REDS/train_sharp': 'train_sharp',
        'REDS/train_blur': 'train_blur',
        'REDS/train_sharp_bicubic_X4': 'train_sharp_bicubic/X4',
        'REDS/val_sharp': 'val_sharp',
        'REDS/val_sharp_realisticx4': 'val_sharp_bicubic/X4',
    }.items():
        make_lmdb(folder / source, root / f'datasets/{target}.lmdb')
    for version in range(8):
        shutil.copytree(root / 'datasets/small_BIx4.lmdb', root / f'datasets/small_realisticx4_{version}.lmdb')
    for name, part in {
        'demo_textures': 'GT',
        'edvr_s/val_crops': 'GT',
        'benchmark/DAVIS': 'GT',
        'edvr_s/deblur/val/gt': 'GT',
        'edvr_s/deblur/val/lq': 'input',
        'small_test': 'GT',
        'small_test_motion_blur': 'input',
        'shake_test': 'GT',
        'shake_test_blurred': 'input',
    }.items():
        (root / 'datasets' / name).symlink_to(root / 'datasets/DVD/test' / part)
    add_basicvsr_caches(root)
    add_demo_layout(root)
    add_test_sets(root)
    return root


def add_basicvsr_caches(root):
    """Add the paths that the BasicVSR files in options/published use."""
    (cached := root / 'datasets/clean_clips_cache/000').mkdir(parents=True)
    np.save(cached / 'features.npy', np.zeros((3, 36, 36, 131), np.float16))
    np.save(cached / 'gt.npy', np.zeros((3, 144, 144, 3), np.uint8))
    np.save(cached / 'restored.npy', np.zeros((3, 144, 144, 3), np.float16))
    (root / 'datasets/basicvsr_zoo').mkdir()
    for name in ('basicvsr_zoo/cache', 'benchmark/DAVIS_cache'):
        (root / 'datasets' / name).symlink_to(cached.parent)
    (root / 'datasets/clean_clips_long').symlink_to(root / 'datasets/REDS/train_sharp')


def add_demo_layout(root):
    """Add the paths that the demo's option files use."""
    video, demo = root / 'datasets/demo_video', root / 'datasets/demo'
    for seed, clip in enumerate(('chelsea_fast', 'chelsea_slow', 'coffee_fast')):
        make_clip(video / 'GT' / clip, 7, (144, 144), seed=seed)
    make_lq(video / 'GT', video / 'X4')
    make_lmdb(video / 'GT', video / 'train.lmdb')
    make_lmdb(video / 'X4', video / 'train_BIx4.lmdb')
    (demo / 'train_sharp_bicubic').mkdir(parents=True)
    for clip in DEMO_CLIPS:
        make_clip(demo / 'GT' / clip, 7, (144, 144), seed=int(clip))
    make_lq(demo / 'GT', demo / 'X4')
    make_lmdb(demo / 'GT', demo / 'train_sharp.lmdb')
    make_lmdb(demo / 'X4', demo / 'train_sharp_bicubic_X4.lmdb')
    for name, target in {
        'train_sharp': 'val_sharp',
        'train_sharp_bicubic/X4': 'val_sharp_bicubic/X4',
    }.items():
        (demo / name).symlink_to(root / 'datasets/REDS' / target)
    (demo / 'meta_info_demo_val_GT.txt').write_text('000 5 (64,64,3)\n')


def add_test_sets(root):
    """Add REDS4, the photographs for Real-ESRGAN, and the degraded Vid4."""
    make_clip(root / 'datasets/REDS4/GT/000', 5, (144, 144))
    make_lq(root / 'datasets/REDS4/GT', root / 'datasets/REDS4/BIx4')
    for part in ('train_sharp', 'train_blur'):
        for clip in ('011', '015', '020'):
            shutil.copytree(root / 'datasets/REDS' / part / '000', root / 'datasets/REDS' / part / clip)
    for source, target in (('GT/000', 'DF2K/val/GT'), ('BIx4/000', 'DF2K/val/LQ'), ('BIx4', 'Vid4/realisticx4')):
        shutil.copytree(root / 'datasets/Vid4' / source, root / 'datasets' / target)
    (listed := root / 'datasets/DF2K/meta_info').mkdir()
    (listed / 'meta_info_DF2Kmultiscale+OST_sub.txt').write_text('val/GT/00000000.png\n')


def save_weights(path, state):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    if path.endswith('.safetensors'):
        save_file(state, path)
    else:
        torch.save({'params': state, 'params_ema': state}, path)


@functools.cache
def random_vgg(name):
    net = torch.nn.Module()
    with seeded_on_cpu(0):
        net.features = vgg.make_layers(vgg.cfgs[{'vgg16': 'D', 'vgg19': 'E'}[name]])
    return net


@functools.lru_cache(maxsize=4)  # consecutive files use the same networks
def random_weights(network):
    """Return the weights of a network whose options are given as JSON."""
    with seeded_on_cpu(0):
        return build_network(json.loads(network)).state_dict()


@pytest.fixture
def prepare(reds, monkeypatch):
    """Return a function that reads an option file and creates seeded random weights for the paths that it lists."""
    monkeypatch.chdir(reds)
    monkeypatch.setenv('DLVR_ROOT', str(reds))

    def put_random_vgg(name):
        """Give the perceptual loss a random VGG instead of downloading the published weights."""
        net = copy.deepcopy(random_vgg(name))
        monkeypatch.setattr(vgg, name, lambda weights: net)
        monkeypatch.setattr(weight_files, 'read_published', lambda url: net.state_dict())

    def read(name, *, shallow=False):
        opt = read_options(OPTIONS / name)
        if shallow:  # for tests other than the dry runs, which cover the full depth
            depths = opt['network_g'].keys() & {'num_block', 'num_extract_block', 'num_reconstruct_block'}
            opt['network_g'].update(dict.fromkeys(depths, 1))
        opt.get('val', {})['skip_frames'] = 0  # the clips are short
        if opt['network_g'].get('spynet_path'):
            # BasicSR loads the weights before it adds the buffers.
            save_weights(opt['network_g']['spynet_path'], dict(SpyNet().named_parameters()))
        for key in [each for each in ('network_g', 'network_t') if opt['path'].get(f'pretrain_{each}')]:
            save_weights(opt['path'][f'pretrain_{key}'], random_weights(json.dumps(opt[key])))
        if opt.get('train', {}).get('perceptual_opt', {}).get('type') == 'LPIPSLoss':  # avoid downloading weights
            opt['train']['perceptual_opt']['random_weights'] = True
        if opt.get('train', {}).get('perceptual_opt', {}).get('type') == 'PerceptualLoss':
            put_random_vgg(opt['train']['perceptual_opt'].get('vgg_type', 'vgg19'))
        if (loss := opt.get('train', {}).get('perceptual_opt')) and loss.get('path'):
            save_weights(opt['train']['perceptual_opt']['path'], LossNetT().state_dict())
        return opt

    return read


def small_samples(opt, name):
    opt['datasets']['train'].update(
        gt_size=144 if 'BasicVSR' in name else 64, batch_size_per_gpu=1, num_worker_per_gpu=0, dataset_enlarge_ratio=1
    )
    if 'gt_size' in opt:  # Real-ESRGAN crops in the model
        opt['gt_size'] = 64
    if opt['datasets']['train'].get('num_frame', 1) > 5:  # recurrent generators accept any number of frames
        opt['datasets']['train']['num_frame'] = 3
    return opt
