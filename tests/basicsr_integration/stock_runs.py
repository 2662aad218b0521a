"""Options for runs of BasicSR's stock models, and a reader for the weights that they save."""

import torch

from tests.conftest import make_clip
from tests.helpers import as_host_model, tiny_options
from tests.tools.restoration.videos import NETWORKS

LOSS = {'type': 'LearnedPerceptualLoss'}


def stock_options(clip_root, model, slot):
    opt = as_host_model(tiny_options(clip_root, total_iter=4))
    opt.update(model_type=model)
    opt['train'][slot] = dict(LOSS)
    opt['logger']['save_checkpoint_freq'] = 2
    opt['datasets']['train']['gt_size'] = 48
    if model == 'VideoRecurrentModel':
        opt['network_g'] = NETWORKS['RRN']
    else:
        opt['datasets']['train']['gt_frames'] = 'middle'
    if model == 'SRModel':
        opt['network_g'], opt['datasets']['train']['num_frame'] = NETWORKS['SRVGGNetCompact'], 1
    return opt


def image_options(root):
    """Write two image pairs, and return options that train and validate on them without any class of the plugin."""
    for name, size in (('hr', (48, 48)), ('lr', (12, 12))):
        make_clip(root / name, 2, size)
    folders = {'dataroot_gt': str(root / 'hr'), 'dataroot_lq': str(root / 'lr')}
    pairs = {'name': 'pairs', 'type': 'PairedImageDataset', **folders}
    loader = {'gt_size': 32, 'use_hflip': True, 'use_rot': True, 'num_worker_per_gpu': 0, 'batch_size_per_gpu': 2}
    return {
        'name': 'tiny', 'model_type': 'SRModel', 'scale': 4, 'num_gpu': 0, 'manual_seed': 0, 'path': {},
        'network_g': {'type': 'MSRResNet', 'num_feat': 4, 'num_block': 1},
        'datasets': {
            'train': {**pairs, **loader, 'io_backend': {'type': 'disk'}},
            'val': {**pairs, 'io_backend': {'type': 'disk'}},
        },
        'train': {
            'optim_g': {'type': 'Adam', 'lr': 1e-3}, 'total_iter': 1, 'pixel_opt': {'type': 'L1Loss'},
            'scheduler': {'type': 'MultiStepLR', 'milestones': [4], 'gamma': 0.5},
        },
        'val': {'val_freq': 1, 'save_img': False, 'metrics': {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}},
        'logger': {'print_freq': 1, 'save_checkpoint_freq': 1, 'use_tb_logger': False},
    }  # fmt: skip


def weights_in(root, iteration='latest'):
    files = sorted(root.glob(f'experiments/tiny/models/net_*_{iteration}.pth'))
    assert files
    checkpoints = [torch.load(path, weights_only=True) for path in files]
    return [{key: each[key] for key in each if key.startswith('params')} for each in checkpoints]
