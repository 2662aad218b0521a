"""Every bundled option file runs with its own paths, networks and losses, for a few iterations on small crops."""

import copy
import functools
import json
import re
import shutil
from pathlib import Path

import numpy as np
import pytest
import torch
from basicsr.archs import build_network
from basicsr.archs.spynet_arch import SpyNet
from safetensors.torch import save_file
from torchvision.models import vgg

from dlvr_plugin import train as train_command
from dlvr_plugin.archs import LossNetT
from dlvr_plugin.basicsr_integration.patches import weight_files
from dlvr_plugin.core.random_state import seeded_on_cpu
from dlvr_plugin.data.preparation.demo_clips import DEMO_CLIPS
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, make_lmdb, make_lq, read_options, write_options
from tests.options.checking import refusal

OPTIONS = REPOSITORY / 'options'
TRAIN_FILES = sorted(path.relative_to(OPTIONS).as_posix() for path in OPTIONS.glob('train/*/*.yml'))
TEST_FILES = sorted(path.relative_to(OPTIONS).as_posix() for path in OPTIONS.glob('test/*/*.yml'))
DEMO_FILES = sorted(path.relative_to(OPTIONS).as_posix() for path in OPTIONS.glob('demo/*.yml'))
DEMO_TEST_FILES = [name for name in DEMO_FILES if '_test' in name]
DEMO_TRAIN_FILES = [name for name in DEMO_FILES if name not in DEMO_TEST_FILES]


def test_every_generator_has_option_files():
    kinds = {'EDVR', 'BasicVSR', 'EDSR', 'TecoGAN', 'STFAN', 'OVD', 'DBN', 'RealESRGAN', 'small'}
    assert {Path(name).parts[1] for name in TRAIN_FILES} == kinds
    assert {Path(name).parts[1] for name in TEST_FILES} == kinds
    assert {Path(name).stem.split('_')[0] for name in DEMO_FILES} >= {'1', 'TecoGAN', 'STFAN', 'OVD', 'DBN'}


def test_each_run_has_its_own_folder_and_later_stages_read_from_an_earlier_one():
    runs = [read_options(OPTIONS / name) for name in TRAIN_FILES + TEST_FILES + DEMO_FILES]
    names = {opt['name'] for opt in runs}
    assert len(names) == len(runs)
    sources = {Path(path).parts[1] for opt in runs if (path := opt['path'].get('pretrain_network_g'))}
    comments = ''.join((OPTIONS / name).read_text(encoding='utf-8') for name in TRAIN_FILES)
    renamed = re.findall(r'--force_yml name=(\w+)', comments)
    assert sources - names - set(renamed) == {'pretrained_models', 'demo'}


@pytest.mark.parametrize(
    'name', [name for name in TRAIN_FILES if 'DiscriminativeSpace' in name and 'small' not in name]
)
def test_discriminative_space_configs_match_paper_settings(name):
    opt = read_options(OPTIONS / name)
    train = opt['train']
    assert (train['init_t_iters'], train['total_iter']) == (100_000, 100_000 + 30_000)
    assert train['optim_g']['type'] == train['optim_t']['type'] == 'Adam'
    assert train['optim_g']['lr'] == train['optim_t']['lr'] == 1e-5
    assert train['pixel_opt'] == {'type': 'HuberLoss', 'loss_weight': 1.0, 'delta': 0.01}
    assert train['discriminative_opt']['delta'] == 0.01
    assert train['discriminative_opt']['radius'] == 1
    assert train['discriminative_opt']['layers'] == [1, 2, 3, 4]
    if 'BasicVSR' not in name:  # its flow network does not support 32-pixel crops
        assert opt['datasets']['train']['gt_size'] == 128


@pytest.fixture(scope='module')
def reds(tmp_path_factory):
    """A folder with small datasets in the layouts of REDS, Vid4 and DVD."""
    root = tmp_path_factory.mktemp('reds')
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
    for target, source in {
        'small': 'train_sharp',
        'small_BIx4': 'train_sharp_bicubic/X4',
        'clips': 'train_sharp',
        'clips_BIx4': 'train_sharp_bicubic/X4',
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
    for name in ('paper_clips_cache', 'Vid4_cache'):
        (root / 'datasets' / name).symlink_to(cached.parent)
    (root / 'datasets/clean_clips_long').symlink_to(root / 'datasets/REDS/train_sharp')


def add_demo_layout(root):
    """Add the paths that the demo's option files use."""
    demo = root / 'datasets' / 'demo'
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
        if (loss := opt.get('train', {}).get('perceptual_opt')) and loss['type'] == 'DiscriminativeSpaceLoss':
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


@pytest.mark.slow
@pytest.mark.parametrize('name', TRAIN_FILES + DEMO_TRAIN_FILES)
def test_training_option_file_passes_dry_run(prepare, name):
    assert refusal(small_samples(prepare(name), name)) == ''


@pytest.mark.slow
@pytest.mark.parametrize('name', TEST_FILES + DEMO_TEST_FILES)
def test_evaluation_option_file_passes_dry_run(prepare, tmp_path, name):
    opt = prepare(name)
    if 'BasicVSR' in name:  # its flow network needs frames larger than 32 pixels
        root = tmp_path / 'larger'
        make_clip(root / 'GT' / '000', 3, (144, 144))
        make_lq(root / 'GT', root / 'X4')
        opt['datasets']['test'].update(dataroot_gt=str(root / 'GT'), dataroot_lq=str(root / 'X4'))
    assert refusal(opt) == ''


@pytest.mark.slow
@pytest.mark.parametrize(
    ('name', 'losses'),
    [
        ('demo/2_discriminative_space.yml', ('l_g_pix', 'l_g_content', 'l_g_relation', 'l_t_real', 't_acc_fake')),
        ('demo/2_learned_loss.yml', ('l_pix', 'l_percep')),
        ('train/small/train_EDSR_small_Adversarial.yml', ('l_g_pix', 'l_g_gan', 'l_g_percep', 'l_t_real')),
        ('train/EDVR/train_EDVR_M_x4_SR_REDS_mixed_losses.yml', ('l_pix', 'l_percep')),
        ('train/small/pretrain_FRVSR_small.yml', ('l_pix', 'l_warp')),
    ],
)
def test_training_option_file_runs_and_logs_its_losses(prepare, reds, tmp_path, name, losses, host_log):
    opt = small_samples(prepare(name, shallow=True), name)
    opt['train'].update(total_iter=2, **({'init_t_iters': 1} if 'init_t_iters' in opt['train'] else {}))
    opt['logger'].update(print_freq=1, use_tb_logger=False)
    assert train_command.main(['-opt', str(write_options(opt, tmp_path / 'short.yml'))]) == 0
    last = [message for message in host_log if 'iter:       2,' in message][-1]
    assert all(f' {key}: ' in last for key in losses)
    assert (reds / 'experiments' / opt['name'] / 'models' / 'net_g_latest.pth').is_file()
    assert 'val' not in opt or any('# psnr' in message for message in host_log)


@pytest.mark.parametrize('name', TRAIN_FILES)
def test_later_stage_chooses_its_weights_if_the_earlier_stage_saves_ema_weights(name):
    paths = read_options(OPTIONS / name)['path']
    run = Path(paths.get('pretrain_network_g') or '').parent.parent.name
    if any(read_options(each)['train'].get('ema_decay') for each in OPTIONS.glob(f'train/*/{run}.yml')):
        assert paths.get('param_key_g') == ('params' if 'pretrain_' in name else 'params_ema')


@pytest.mark.parametrize('name', TRAIN_FILES)
def test_no_run_is_evaluated_on_clips_of_reds_that_it_was_trained_on(name):
    opt = read_options(OPTIONS / name)
    partition, weights = opt['datasets']['train'].get('val_partition'), str(opt['path'].get('pretrain_network_g'))
    if 'pretrained_models' in weights and 'REDS' in weights:
        assert partition == 'REDS4'
    tests = [read_options(OPTIONS / each) for each in TEST_FILES]
    runs = [opt, *(each for each in tests if f'/{opt["name"]}/' in str(each['path'].get('pretrain_network_g')))]
    held_out = {data['name'] for run in runs for phase, data in run['datasets'].items() if phase != 'train'}
    assert {'REDS4': 'REDSofficial', 'official': 'REDS4'}.get(partition) not in held_out


@pytest.mark.parametrize('name', [name for name in TRAIN_FILES if 'LearnedLoss' in name])
def test_learned_loss_file_is_a_fine_tuning_recipe(name):
    opt = read_options(OPTIONS / name)
    train, is_degraded = opt['train'], opt['scale'] == 1 or 'RealESRGAN' in name
    assert train['perceptual_opt'] == {
        'type': 'LearnedPerceptualLoss',
        **({'excess_weight': 20} if is_degraded else {}),
    }
    assert (train['pixel_opt']['reduction'], train['pixel_opt']['loss_weight']) == ('mean', 1)
    assert train['scheduler']['periods'] == [train['total_iter']] == [3000]
    assert train['optim_g']['lr'] == (4e-4 if opt['network_g']['type'] == 'BasicVSRHead' else 1e-4)
    assert train.get('gan_opt', {}).get('loss_weight', 0) <= 0.1 / 25
    assert train.get('dcn_lr_mul', 0) < 1
    assert opt['path']['strict_load_g']


def test_each_training_file_leads_to_a_test_file_or_a_later_stage():
    text = ''.join((OPTIONS / name).read_text(encoding='utf-8') for name in TRAIN_FILES + TEST_FILES)
    assert [name for name in TRAIN_FILES if f'pretrain_network_g: experiments/{Path(name).stem}/' not in text] == []


def test_frozen_loss_example_has_the_documented_weight_and_shift():
    train = read_options(OPTIONS / 'train/EDVR/train_EDVR_M_x4_SR_REDS_mixed_losses.yml')['train']
    assert (train['pixel_opt']['loss_weight'], train['perceptual_opt']['random_shift']) == (10, 16)
