"""``scripts/reproduce_paper.py`` runs from the pretrained weights to the table, on a tiny stand-in for REDS."""

import argparse
from pathlib import Path
from unittest.mock import Mock

import cv2
import numpy as np
import pytest
import torch
from basicsr.archs import build_network

from dlvr_plugin.basicsr_integration.patches import launchers
from dlvr_plugin.core.errors import UserError
from scripts import reproduce_paper
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, make_lmdb, make_lq, read_options, save_backbone


def train(*changes, weights=b'official', processes=1):
    Path('a.pth').write_bytes(weights)
    args = argparse.Namespace(processes=processes, lpips_weights=None, force_yml=list(changes))
    return reproduce_paper.train(Path('a.pth'), args)


def test_only_a_run_with_the_same_settings_is_reused(tmp_path, monkeypatch):
    def finish(*words, all_gpus):
        names.append(words[-1].removeprefix('name='))
        Path('experiments', names[-1], 'models').mkdir(parents=True)
        Path('experiments', names[-1], 'models/net_g_latest.pth').touch()

    names = []
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(reproduce_paper, 'python', finish)
    trial, real = train('train:total_iter=2', 'train:init_t_iters=1'), train()
    assert trial != real == train()
    assert names == [f'{reproduce_paper.RUN}_trial', reproduce_paper.RUN]
    with pytest.raises(UserError, match='--force_yml'):
        train('train:optim_g:lr=0.1')
    with pytest.raises(UserError, match='--weights'):
        train(weights=b'other')
    (real.parents[1] / 'train_1.log').write_text('Total epochs: 1; iters: 2.')
    with pytest.raises(UserError, match='2 iterations instead'):
        train()


def test_table_has_the_changes_that_the_paper_reports():
    ours = {'pretrained': (0.2, 2.0, 30.0, 0.8), 'fine-tuned': (0.1, 2.2, 29.5, 0.8)}
    *_, tuned, change = reproduce_paper.table({'Vid4': ours}).splitlines()
    assert tuned == '| Vid4 | fine-tuned | 0.1000 (0.1581) | 2.2000 (0.0568) | 29.50 (25.13) | 0.8000 (0.7832) |'
    assert change == '| Vid4 | change | -50.0% (-32.8%) | +10.0% (+4.2%) | -0.50 dB (-0.73 dB) | +0.0% (-3.1%) |'


@pytest.mark.parametrize(('processes', 'message'), [(0, '--processes'), (1, 'missing.pth')])
def test_wrong_arguments_are_rejected_before_training(tmp_path, monkeypatch, processes, message):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delattr(reproduce_paper, 'train')
    for part in ('GT', 'BIx4'):
        (tmp_path / 'datasets/REDS4' / part).mkdir(parents=True)
    with pytest.raises(UserError, match=message):
        reproduce_paper.reproduce(argparse.Namespace(processes=processes, lpips_weights=tmp_path / 'missing.pth'))


@pytest.mark.slow
def test_script_trains_tests_and_prints_the_table(tmp_path, python):
    reds, reds4 = tmp_path / 'datasets/REDS', tmp_path / 'datasets/REDS4'
    for clip in ('000', '001'):
        make_clip(reds / 'train_sharp' / clip, 100, (48, 48), seed=int(clip))
    make_clip(reds4 / 'GT/000', 6, (64, 64))
    make_lq(reds / 'train_sharp', reds / 'X4'), make_lq(reds4 / 'GT', reds4 / 'BIx4')
    make_lmdb(reds / 'train_sharp', reds / 'train_sharp.lmdb')
    make_lmdb(reds / 'X4', reds / 'train_sharp_bicubic_X4.lmdb')
    network = read_options(REPOSITORY / f'options/train/EDVR/{reproduce_paper.RUN}.yml')['network_g']
    torch.save({'params': build_network(network).state_dict()}, tmp_path / 'edvr.pth')
    save_backbone(tmp_path / 'alexnet.pth')
    changes = ['train:init_t_iters=1', 'train:total_iter=2', 'train:optim_g:lr=0.001', 'logger:use_tb_logger=false']
    changes += [f'datasets:train:{each}' for each in ('gt_size=48', 'batch_size_per_gpu=2', 'num_worker_per_gpu=0')]
    flags = ['--weights', 'edvr.pth', '--lpips-weights', 'alexnet.pth', '--force_yml', *changes]
    output = python(REPOSITORY / 'scripts/reproduce_paper.py', *flags, GLOO_SOCKET_IFNAME='lo')
    assert 'Number of train images: 100\n' in output  # clip 000 is held out
    assert 'Total batch size: 2 ' in output
    assert all(part in output for part in ('EDVR-L', 'val_sharp', '# lpips'))
    rows = {line.split(' | ')[1]: line.split(' | ')[4] for line in output.splitlines() if '| REDS4' in line}
    assert rows['pretrained'] != rows['fine-tuned']
    for method, paper in (('pretrained', '30.88'), ('fine-tuned', '29.81')):
        results = sorted((tmp_path / f'results/paper_REDS4_{method}/visualization/REDS4/000').glob('*.png'))
        pairs = list(zip(results, sorted((reds4 / 'GT/000').glob('*.png')), strict=True))[2:-2]
        psnr = np.mean([cv2.PSNR(*(cv2.imread(str(each))[8:-8, 8:-8] for each in pair)) for pair in pairs])
        assert rows[method] == f'{psnr:.2f} ({paper})'


@pytest.mark.parametrize(('processes', 'visible'), [(1, '3'), (2, '3,5')])
def test_one_process_runs_on_one_gpu_without_a_launcher(tmp_path, monkeypatch, processes, visible):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv('CUDA_VISIBLE_DEVICES', '3,5')
    monkeypatch.setattr(reproduce_paper.subprocess, 'run', run := Mock(return_value=Mock(returncode=0)))
    train(processes=processes)
    assert [word in run.call_args.args[0] for word in ('torch.distributed.run', '--launcher')] == [processes > 1] * 2
    assert run.call_args.kwargs['env']['CUDA_VISIBLE_DEVICES'] == visible


@pytest.mark.parametrize('backend', ['nccl', 'gloo'])
def test_gpus_use_gloo_if_nccl_is_missing(monkeypatch, backend):
    for name in ('RANK', 'LOCAL_RANK', 'WORLD_SIZE', 'MASTER_ADDR'):
        monkeypatch.setenv(name, '1')
    monkeypatch.setattr(launchers, 'torch', gpus := Mock())
    monkeypatch.setattr(launchers, 'gpus_of_run', lambda: 2)
    monkeypatch.setattr(launchers, 'dist', dist := Mock(is_nccl_available=lambda: backend == 'nccl'))
    launchers.init_dist_pytorch()
    dist.init_process_group.assert_called_once_with(backend=backend)
    gpus.cuda.set_device.assert_called_once_with(1)
