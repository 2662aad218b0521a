"""Options for runs of BasicSR's stock models, and a reader for the weights that they save."""

import torch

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


def weights_in(root, iteration='latest'):
    files = sorted(root.glob(f'experiments/tiny/models/net_*_{iteration}.pth'))
    assert files
    checkpoints = [torch.load(path, weights_only=True) for path in files]
    return [{key: each[key] for key in each if key.startswith('params')} for each in checkpoints]
