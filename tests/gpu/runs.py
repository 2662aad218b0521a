"""Tiny training runs inside the process of ``on_gpu``, through both entry points."""

import logging
import os
import sys
from contextlib import ExitStack
from typing import NamedTuple
from unittest.mock import patch

import torch

from tests.conftest import make_clips  # also applies the patches in the GPU process
from tests.helpers import write_options

_EDVR = {'num_feat': 8, 'num_frame': 3, 'deformable_groups': 2, 'num_extract_block': 1, 'num_reconstruct_block': 1}
_T = {'type': 'LossNetT', 'num_feat': [8, 8, 8, 8], 'num_feat_classifier': 8}
_HOSTS = {  # the generator, the size of the crops, and the options of the model's own phases
    'EDVRModel': ({'type': 'EDVR', **_EDVR}, 48, {'tsa_iter': 5}),
    'VideoRecurrentModel': ({'type': 'BasicVSR', 'num_feat': 4, 'num_block': 1}, 144, {'fix_flow': 5}),
    'SRModel': ({'type': 'EDSR', 'num_in_ch': 3, 'num_out_ch': 3, 'num_feat': 8, 'num_block': 1}, 48, {}),
    'SRGANModel': ({'type': 'MSRResNet', 'num_feat': 8, 'num_block': 1}, 48, {'net_d_init_iters': 4}),
}
_LOSSES = {
    'frozen': {'type': 'DiscriminativeSpaceLoss', 'loss_weight': 1.0},
    'learning': {'type': 'DiscriminativeSpaceLoss', 'loss_weight': 1.0, 'train_t': True, 'network_t': _T, 'lr': 1e-4},
    'learned': {'type': 'LearnedPerceptualLoss'},
}


def write_clips(folder):
    return make_clips(folder, number=2, length=5, size=(144, 160))


def options_of(clips, method='paper', host='SRModel', total_iter=12, **train):
    """Return the options of a run with a falling learning rate, a random shift and a rising EMA decay.

    Adam's large epsilon keeps it from amplifying the rounding errors of gradients near zero.
    """
    network, size, phases = _HOSTS[host]
    roots = {'name': 'clips', 'dataroot_gt': str(clips / 'GT'), 'dataroot_lq': str(clips / 'X4')}
    has_window = method == 'paper' or not host.startswith('SR')
    data = {'type': 'ClipDataset', 'num_frame': 3 if has_window else 1, 'gt_frames': 'all' if has_window else 'middle'}
    data |= {'gt_size': size, 'batch_size_per_gpu': 2, 'num_worker_per_gpu': 0, 'io_backend': {'type': 'disk'}}
    adam = {'type': 'Adam', 'lr': 1e-4, 'eps': 1e-6}
    opt = {'name': 'run', 'model_type': host, 'scale': 4, 'num_gpu': 1, 'manual_seed': 0, 'network_g': dict(network)}
    opt |= {'datasets': {'train': roots | data}, 'path': {}}
    opt['logger'] = {'print_freq': 1000, 'save_checkpoint_freq': 1000, 'use_tb_logger': False}
    opt['train'] = {
        'optim_g': dict(adam),
        'scheduler': {
            'type': 'CosineAnnealingRestartLR',
            'periods': [total_iter],
            'restart_weights': [1],
            'eta_min': 0,
        },
        'total_iter': total_iter,
        'pixel_opt': {'type': 'HuberLoss'},
        'ema_decay': 0.999,
        **phases,
    }
    if method == 'paper':
        opt |= {'model_type': 'DiscriminativeSpaceModel', 'host_model': host, 'network_t': dict(_T)}
        opt['train'] |= {'optim_t': dict(adam), 'init_t_iters': 4, 'discriminative_opt': {'random_shift': 8}}
    else:
        opt['train']['perceptual_opt'] = dict(_LOSSES[method])
    if host == 'SRGANModel':
        opt['network_d'] = {'type': 'UNetDiscriminatorSN', 'num_in_ch': 3, 'num_feat': 4}
        opt['train'] |= {
            'optim_d': dict(adam),
            'gan_opt': {'type': 'GANLoss', 'gan_type': 'vanilla', 'loss_weight': 1e-4},
        }
    opt['train'] |= train
    return opt


def with_validation(opt, period):
    roots = {key: opt['datasets']['train'][key] for key in ('name', 'dataroot_gt', 'dataroot_lq')}
    length = {'EDVR': 3, 'BasicVSR': -1}.get(opt['network_g']['type'], 1)
    opt['datasets']['val'] = {'type': 'ClipTestDataset', 'num_frame': length, 'max_frames': 3, **roots}
    metrics = {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}
    return opt | {'val': {'val_freq': period, 'save_img': False, 'pbar': False, 'metrics': metrics}}


class Run(NamedTuple):
    """The log, the error of a failed run, the number of replayed steps, and how training has changed each network."""

    log: str
    error: str
    num_replays: int
    changes: dict


def train(opt, root, entry='script', *flags, before_iteration=None, patched=None):
    """Run an option file, and return a ``Run``.

    ``before_iteration`` is called with the iteration and its batch. ``patched`` returns a context for the run.
    """
    from dlvr_plugin.runs.training.safeguards import Safeguards

    root.mkdir(parents=True, exist_ok=True)
    lines, replays, first, last = [], [], {}, {}
    start_iteration, replay = Safeguards.start_iteration, torch.cuda.CUDAGraph.replay

    def watch(guards, batches):
        last['model'] = guards.model
        if not first:
            first.update(_weights_of(guards.model))
        if before_iteration:
            before_iteration(guards.position.current_iter + 1, batches[0])
        start_iteration(guards, batches)

    (handler := logging.Handler()).emit = lambda record: lines.append(record.getMessage())
    with ExitStack() as stack:
        logging.getLogger('basicsr').addHandler(handler)
        stack.callback(logging.getLogger('basicsr').removeHandler, handler)
        stack.callback(torch.cuda.set_sync_debug_mode, 0)
        stack.enter_context(patch.dict(os.environ, DLVR_ROOT=str(root)))
        stack.enter_context(patch.object(Safeguards, 'start_iteration', watch))
        stack.enter_context(patch.object(torch.cuda.CUDAGraph, 'replay', lambda graph: replays.append(replay(graph))))
        if patched:
            stack.enter_context(patched())
        error = _start(['-opt', str(write_options(opt, root / 'options.yml')), *flags], root, entry, lines)
    changes = {name: each - first[name] for name, each in _weights_of(last['model']).items()} if last else {}
    return Run('\n'.join(lines), error, len(replays), changes)


def _start(arguments, root, entry, lines):
    from basicsr.train import train_pipeline

    from dlvr_plugin.core.errors import UserError
    from dlvr_plugin.core.program import RUN_RESOURCES
    from dlvr_plugin.train import main

    if entry == 'dlvr':
        return lines[-1] if main(arguments) else ''
    try:
        with patch.object(sys, 'argv', ['train.py', *arguments]):
            train_pipeline(str(root))
    except UserError as error:
        return str(error)
    finally:
        RUN_RESOURCES.close()
    return ''


def _weights_of(model):
    networks = {name: each for name, each in vars(model).items() if name.startswith('net_') and hasattr(each, 'train')}
    if hasattr(loss := vars(model).get('cri_perceptual'), 'lr'):
        networks['learning T'] = loss.net_t
    return {name: torch.cat([p.detach().cpu().flatten() for p in net.parameters()]) for name, net in networks.items()}


def distance(run, reference):
    """Return the largest difference between the changes of a network, relative to the change in ``reference``."""
    assert run.changes.keys() == reference.changes.keys()
    return max(float((run.changes[name] - each).norm() / each.norm()) for name, each in reference.changes.items())
