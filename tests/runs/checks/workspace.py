"""Real clips in the documented layout, and included option files that are reduced to run on them."""

import re
from copy import deepcopy
from pathlib import Path

import cv2
import pytest
import skimage.data
import torch

import dlvr_plugin
from tests.helpers import REPOSITORY, make_lmdb, make_lq, read_options
from tests.process_state import restored_state

REMOVED = object()
SMALL_EDVR = {'num_feat': 32, 'deformable_groups': 4, 'num_extract_block': 2, 'num_reconstruct_block': 16}
SMALL_T = {'type': 'LossNetT', 'num_feat': [8, 8, 8, 8], 'num_feat_classifier': 8}
FILES = {
    'paper': 'train/EDVR/train_EDVR_M_x4_SR_REDS4_DiscriminativeSpace.yml',
    'mixed': 'train/EDVR/train_EDVR_M_x4_SR_REDS4_mixed_losses.yml',
    'stock': 'train/EDVR/train_EDVR_M_x4_SR_REDS4_mixed_losses.yml',  # without anything of the plugin
    'test': 'test/EDVR/test_EDVR_S_zoo_REDS4.yml',
    'stock test': 'test/EDVR/test_EDVR_S_zoo_REDS4.yml',
}
VIMEO = {'dataroot_gt': 'datasets/vimeo/GT', 'dataroot_lq': 'datasets/vimeo/LQ', 'io_backend': {'type': 'disk'}}
VIMEO |= {'name': 'Vimeo90K', 'meta_info_file': 'datasets/vimeo/list.txt', 'num_frame': 5}
VIMEO_TEST = {**VIMEO, 'type': 'VideoTestVimeo90KDataset', 'cache_data': False}
VIMEO_TRAIN = {**VIMEO, 'type': 'Vimeo90KRecurrentDataset', 'gt_size': 48, 'flip_sequence': False}
VIMEO_TRAIN |= {'random_reverse': False, 'use_hflip': True, 'use_rot': True}
VIMEO_TRAIN |= {'num_worker_per_gpu': 0, 'batch_size_per_gpu': 1}
SCRATCH, NO_VAL = {'path.pretrain_network_g': None}, {'val': None, 'datasets.val': REMOVED}
CUSTOM_CLASSES = '''
from basicsr.utils.registry import ARCH_REGISTRY
from torch import nn
from torch.nn.functional import interpolate


@ARCH_REGISTRY.register()
class UndeclaredWindowNet(nn.Module):
    """Upscales one frame of a window. It has no ArchSpec."""

    def __init__(self, frames=5, shown=2, channels=3, stride=1, gain=1, keeps_time=False):
        super().__init__()
        self.shown, self.channels, self.gain, self.keeps_time = shown, channels, gain, keeps_time
        self.body = nn.Sequential(nn.Conv2d(3 * frames, 3, stride, stride), nn.Upsample(scale_factor=stride))

    def forward(self, window):
        frame = self.gain * window[:, self.shown] + 1e-6 * self.body(window.flatten(1, 2))
        frame = interpolate(frame[:, : self.channels], scale_factor=4, mode='bicubic')
        return frame[:, None] if self.keeps_time else frame
'''


def film(folder, photo, names, *, start=0, size=96):
    """Write a clip that swings around the center of a photograph, so that a delay differs from a shift."""
    Path(folder).mkdir(parents=True)
    for index, name in enumerate(names, start):
        turn = cv2.getRotationMatrix2D((80, 80), 4 * abs(index % 40 - 20), 1)
        cv2.imwrite(f'{folder}/{name}.png', cv2.warpAffine(photo, turn, (160, 160))[32 : 32 + size, 32 : 32 + size])


def first_release_name(name):
    """Return the name of a tensor in EDVR's first release, by the rules of BasicSR's script for the other direction."""
    for pattern, replacement in (
        (r'^conv_l(\d)_(\d)', r'fea_L\1_conv\2'),
        (r'(offset_conv\d)\.l(\d)', r'L\2_\1'),
        (r'dcn_pack\.l(\d)', r'L\1_dcnpack'),
        (r'feat_conv\.l(\d)', r'L\1_fea_conv'),
        (r'\.conv_offset\.', '.conv_offset_mask.'),
        ('temporal_attn1', 'tAtt_2'),
        ('temporal_attn2', 'tAtt_1'),
        (
            r'spatial_attn(_l|_add|)(\d)',
            lambda match: f'sAtt_{ {"_l": "L", "_add": "add_", "": ""}[match[1]] }{match[2]}',
        ),
        ('feat_fusion', 'fea_fusion'),
        ('^fusion', 'tsa_fusion'),
        ('^reconstruction', 'recon_trunk'),
        ('^conv_hr', 'HRconv'),
    ):
        name = re.sub(pattern, replacement, name)
    return name


@pytest.fixture(scope='session')
def real_data(tmp_path_factory):
    with restored_state(tmp_path_factory.getbasetemp()):
        return _write_real_data(tmp_path_factory.mktemp('real_data'))


def _write_real_data(root):
    photos = [each()[..., ::-1] for each in (skimage.data.astronaut, skimage.data.coffee, skimage.data.chelsea)]
    photos = [cv2.resize(each, (160, 160), interpolation=cv2.INTER_AREA) for each in photos]
    frames = [f'{index:08d}' for index in range(100)]
    for clip, photo in zip(('000', '001'), photos[::-2], strict=True):
        film(root / 'REDS/GT' / clip, photo, frames, size=80)
    make_lq(root / 'REDS/GT', root / 'REDS/LQ')
    make_lmdb(root / 'REDS/GT', root / 'REDS/train_sharp.lmdb')
    make_lmdb(root / 'REDS/LQ', root / 'REDS/train_sharp_bicubic_X4.lmdb')
    film(root / 'REDS4/GT/000', photos[0], frames[:7])
    film(root / 'REDS4/late/000', photos[0], frames[:7], start=1)
    film(root / 'REDS4/other/000', photos[1], frames[:7])
    film(root / 'REDS4/odd/000', photos[0], frames[:7], size=88)
    for source, target in (('GT', 'BIx4'), ('late', 'late_x4'), ('other', 'other_x4'), ('odd', 'odd_x4')):
        make_lq(root / 'REDS4' / source, root / 'REDS4' / target)
    make_lq(root / 'REDS4/GT', root / 'REDS4/BDx4', 'BD')
    sequences = [f'{group:05d}/0001' for group in range(6)]
    for number, name in enumerate(sequences):
        film(root / 'vimeo/GT' / name, photos[number % 3], [f'im{each}' for each in range(1, 8)], start=number, size=64)
    make_lq(root / 'vimeo/GT', root / 'vimeo/LQ')
    for file, order in (('list.txt', range(6)), ('shuffled.txt', (2, 0, 4, 5, 1, 3))):
        (root / 'vimeo' / file).write_text(''.join(f'{sequences[each]} 7 (64,64,3)\n' for each in order))
    weights = dlvr_plugin.load_network('edvr-s-pixel').state_dict()
    torch.save({first_release_name(name): value for name, value in weights.items()}, root / 'first_release.pth')
    torch.save({'params': {**weights, 'conv_last.bias': weights['conv_last.bias'] + 0.3}}, root / 'bright.pth')
    torch.save({'body.0.weight': torch.zeros(3, 15, 1, 1), 'body.0.bias': torch.zeros(3)}, root / 'undeclared.pth')
    (root / 'start_check_classes.py').write_text(CUSTOM_CLASSES)
    return root


def included_file(kind, root, changes=()):
    """Return an included option file for edvr-s-pixel and two iterations. ``changes`` maps dotted keys to values."""
    opt = read_options(REPOSITORY / 'options' / FILES[kind])
    opt.update(name='run', num_gpu=0)
    opt['network_g'].update(SMALL_EDVR)
    opt['path']['pretrain_network_g'] = 'edvr-s-pixel'
    opt['val']['metrics'].pop('lpips', None)
    if 'train' in opt:
        opt['datasets']['train'].update(gt_size=48, batch_size_per_gpu=1, num_worker_per_gpu=0, dataset_enlarge_ratio=1)
        opt['train']['total_iter'], opt['logger']['use_tb_logger'] = 2, False
        opt['train'].pop('ema_decay', None)  # it cannot follow so short a run
    if kind == 'paper':
        opt['train']['init_t_iters'], opt['network_t'] = 1, dict(SMALL_T)
    if kind == 'stock':
        opt['datasets']['train'].update(type='REDSDataset', dataroot_flow=None)
        del opt['datasets']['train']['test_mode']
        opt['train'].update(pixel_opt={'type': 'L1Loss'}, perceptual_opt=None)
    if kind == 'stock test':
        opt['val'] = {
            'save_img': True,
            'suffix': None,
            'metrics': {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}},
        }
    for key, value in dict(changes).items():
        *sections, name = key.split('.')
        place = opt
        for section in sections:
            place = place[section]
        if value is REMOVED:
            del place[name]
        else:
            place[name] = deepcopy(value)
    return _in_folder(opt, root)


def _in_folder(value, root):
    if isinstance(value, dict):
        return {key: _in_folder(each, root) for key, each in value.items()}
    if isinstance(value, list):
        return [_in_folder(each, root) for each in value]
    return str(root / value[9:]) if isinstance(value, str) and value.startswith('datasets/') else value
