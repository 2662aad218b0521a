"""Tests that mistakes in an option file abort the run with a helpful error before any files are written.

Each case lists the words that the error must contain: the section or key, and the offending value or the fix. The tests
do not depend on how the mistake is detected.
"""

import random
from copy import deepcopy

import pytest
import torch

from dlvr_plugin import train as train_command
from tests.helpers import as_host_model, tiny_options, write_options

SPACE, PIXELS, GAN = 'space', 'pixels', 'gan'
ADAM = {'type': 'Adam', 'lr': 1e-4}
COSINE = {'type': 'CosineAnnealingRestartLR', 'periods': [5, 5], 'restart_weights': [1, 1], 'eta_min': 0}
X2 = {'type': 'EDSR', 'num_in_ch': 3, 'num_out_ch': 3, 'num_feat': 8, 'num_block': 1, 'upscale': 2}
REMOVED = object()


def options(clip_root, kind, changes):
    opt = tiny_options(clip_root, total_iter=3)
    if kind != SPACE:
        opt = as_host_model(opt)
        opt['datasets']['train']['gt_frames'] = 'middle'
    if kind == GAN:
        opt['model_type'] = 'VideoGANModel'
        opt['network_d'] = {'type': 'UNetDiscriminatorSN', 'num_in_ch': 3, 'num_feat': 8}
        opt['train'].update(optim_d=dict(ADAM), gan_opt={'type': 'GANLoss', 'gan_type': 'vanilla'})
        for key in ('tsa_iter', 'dcn_lr_mul'):
            opt['train'].pop(key, None)
    for key, value in changes.items():
        *sections, name = key.split('.')
        place = opt
        for section in sections:
            place = place.setdefault(section, {})
        if value is REMOVED:
            del place[name]
        else:
            place[name] = deepcopy(value)
    return opt


@pytest.mark.extended
@pytest.mark.parametrize(
    ('kind', 'changes', 'words'),
    [
        # Misspelled, missing or wrongly typed options.
        (SPACE, {'network_g.num_feats': 8}, ['network_g.num_feats', 'num_feat?']),
        (SPACE, {'train.warmup_iters': 5}, ['train.warmup_iters', 'warmup_iter?']),
        (SPACE, {'datasets.train.gt_sizes': 32}, ['datasets.train.gt_sizes', 'gt_size?']),
        (SPACE, {'network_g.type': 'EDRV'}, ['network_g.type', 'EDVR']),
        (SPACE, {'host_model': 'EDVR'}, ['host_model', 'EDVRModel']),
        (SPACE, {'train.pixel_opt.type': 'Huber'}, ['train.pixel_opt.type', 'HuberLoss']),
        (SPACE, {'datasets.train.type': 'ClipsDataset'}, ['datasets.train.type', 'ClipDataset']),
        (SPACE, {'train.optim_g.lr': '1e-4 '}, ['train.optim_g.lr', 'number']),
        (SPACE, {'train.total_iter': REMOVED}, ['train.total_iter', 'missing']),
        (SPACE, {'network_t': REMOVED}, ['network_t', 'missing']),
        (SPACE, {'train.pixel_opt.delta': -1}, ['train.pixel_opt.delta', '-1']),
        (SPACE, {'train.ema_decay': 1}, ['train.ema_decay', 'got 1']),
        # Missing files, clips and devices.
        (SPACE, {'datasets.train.dataroot_gt': 'nowhere'}, ['datasets.train', 'nowhere does not exist']),
        (SPACE, {'path.pretrain_network_g': 'nowhere.pth'}, ['nowhere.pth does not exist']),
        (SPACE, {'path.pretrain_network_t': 'nowhere.pth'}, ['nowhere.pth does not exist']),
        (SPACE, {'datasets.train.exclude_clips': ['017']}, ['exclude_clips', '017']),
        (SPACE, {'num_gpu': 1}, ['num_gpu', 'GPU']),
        # Incompatible frame sizes and counts.
        (SPACE, {'datasets.train.gt_size': 34}, ['gt_size', 'multiple', '34']),
        (SPACE, {'datasets.train.gt_size': 40}, ['EDVR', 'multiple', '4']),
        (SPACE, {'datasets.train.gt_size': 96}, ['gt_size', '96', '64x80']),
        (SPACE, {'datasets.train.gt_size': 16}, ['16', 'T']),
        (SPACE, {'train.discriminative_opt.random_shift': 30}, ['gt_size']),
        (SPACE, {'datasets.train.num_frame': 5}, ['num_frame', '5']),
        (SPACE, {'datasets.train.num_frame': 9}, ['num_frame', '7 frames']),
        (SPACE, {'scale': 2}, ['scale', '2']),
        (SPACE, {'network_g': X2, 'host_model': 'SRModel'}, ['scale', 'EDSR']),
        (SPACE, {'datasets.train.batch_size_per_gpu': 99}, ['datasets.train', 'batch_size_per_gpu', '99']),
        (PIXELS, {'train.perceptual_opt': {'type': 'RelationMatchingLoss'}}, ['RelationMatchingLoss', 'gt_frames']),
        (SPACE, {'train.perceptual_opt': {'type': 'RelationMatchingLoss'}}, ['perceptual_opt', 'EDVRModel']),
        # Networks.
        (SPACE, {'network_g.num_feat': 12, 'network_g.deformable_groups': 8}, ['network_g', 'deformable_groups']),
        (SPACE, {'network_g.num_feat': 0}, ['network_g']),
        (SPACE, {'network_g.num_in_ch': 1}, ['network_g', '3 channels']),
        (SPACE, {'network_g.center_frame_idx': 7}, ['network_g.center_frame_idx is 7', '~']),
        (SPACE, {'network_t.num_in_ch': 1}, ['network_t', '1 channels']),
        (SPACE, {'network_t': {'type': 'FRNet'}}, ['network_t', 'FRNet']),
        (SPACE, {'network_t.num_feat': [8, 8]}, ['discriminative_opt.layers', '[1, 2]']),
        (SPACE, {'network_t.norm': 'sync'}, ['network_t.norm', 'batch']),
        (SPACE, {'generator_type': 'recurrent'}, ['generator_type', 'sliding_window']),
        (GAN, {'network_d.num_in_ch': 1}, ['network_d', '3 channels']),
        (GAN, {'network_d': {'type': 'LossNetT'}}, ['network_d', 'LossNetT']),
        # Losses.
        (GAN, {'train.gan_opt': {'type': 'L1Loss'}}, ['train.gan_opt', 'L1Loss']),
        (PIXELS, {'train.pixel_opt': {'type': 'L1Loss', 'reduction': 'none'}}, ['train.pixel_opt.reduction', 'scalar']),
        (PIXELS, {'train.pixel_opt': {'type': 'GANLoss', 'gan_type': 'lsgan'}}, ['train.pixel_opt', 'GANLoss']),
        (PIXELS, {'train.perceptual_opt': {'type': 'L1Loss'}}, ['train.perceptual_opt', 'style loss']),
        (PIXELS, {'train.pixel_opt': REMOVED}, ['pixel', 'perceptual']),
        (SPACE, {'train.perceptual_opt': {'type': 'L1Loss'}}, ['train.perceptual_opt', 'style loss']),
        (SPACE, {'train.discriminative_opt.layers': [5]}, ['discriminative_opt.layers', '[5]']),
        (SPACE, {'train.discriminative_opt.radius': 3}, ['num_frame', 'radius', '7']),
        (SPACE, {'train.discriminative_opt.fake': 'generated'}, ['num_frame', 'generated']),
        (SPACE, {'train.discriminative_opt.edge_frames': True}, ['edge_frames', 'recurrent']),
        # Optimizers, and inconsistent settings that the trial step cannot detect.
        (SPACE, {'train.optim_g.differentiable': True}, ['train.optim_g', 'differentiable']),
        (SPACE, {'train.init_t_iters': 4000, 'train.total_iter': 3000}, ['train.init_t_iters', 'total_iter', '3000']),
        (SPACE, {'train.scheduler.milestones': [9, 5]}, ['train.scheduler.milestones', '[9, 5]']),
        (SPACE, {'train.scheduler': {**COSINE, 'restart_weights': [1]}}, ['restart_weights', 'periods']),
        (SPACE, {'datasets.train.persistent_workers': True}, ['persistent_workers', 'num_worker']),
    ],
    ids=lambda value: ' '.join(value) if isinstance(value, dict) else None,
)
def test_invalid_options_fail_before_writing_files(clip_root, tmp_path, monkeypatch, host_log, kind, changes, words):
    if 'num_gpu' in changes and torch.cuda.is_available():
        pytest.skip('requires a machine without a GPU')
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))
    path = write_options(options(clip_root, kind, changes), tmp_path / 'wrong.yml')
    assert train_command.main(['-opt', str(path)]) == 1
    message = next(line for line in reversed(host_log) if 'Error' in line)
    assert [word for word in words if word not in message] == [], message
    assert 'a bug' not in message
    assert list((tmp_path / 'root').rglob('*')) == []


@pytest.mark.parametrize('kind', [SPACE, PIXELS, GAN])
def test_valid_options_train_successfully(clip_root, tmp_path, monkeypatch, kind):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))
    path = write_options(options(clip_root, kind, {}), tmp_path / 'right.yml')
    assert train_command.main(['-opt', str(path)]) == 0


def keys_of(section, path=()):
    for name, value in section.items():
        yield '.'.join((*path, name))
        if isinstance(value, dict):
            yield from keys_of(value, (*path, name))


@pytest.mark.extended
def test_fuzzed_options_never_cause_unexpected_errors(clip_root, tmp_path, monkeypatch, host_log):
    """Random options are set to values of a different type or size, which must never cause an unexpected error."""
    draw = random.Random(0)
    outcomes = []
    for number in range(80):
        kind = draw.choice((SPACE, PIXELS, GAN))
        key = draw.choice(sorted(keys_of(options(clip_root, kind, {}))))
        value = draw.choice((0, -1, 3, 2.5, 'x', [1], [], {}, None, True, REMOVED))
        root = tmp_path / str(number)
        monkeypatch.setenv('DLVR_ROOT', str(root))
        host_log.clear()
        outcomes.append(
            train_command.main(['-opt', str(write_options(options(clip_root, kind, {key: value}), tmp_path / 'x.yml'))])
        )
        log = '\n'.join(host_log)
        assert 'a bug' not in log, (kind, key, value, log[-2000:])
        assert outcomes[-1] == 0 or 'iter: ' in log or not list(root.rglob('*')), (kind, key, value)
    assert 20 < sum(outcomes) < 70
