"""The patches preserve BasicSR's warnings, and harmful or incomplete runs get one."""

import sys
from unittest.mock import Mock

import pytest
import torch
from basicsr.archs import build_network
from basicsr.archs.arch_util import DCNv2Pack
from basicsr.data import build_dataset

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.runs.checks.loss_options import find_certain_conflicts
from dlvr_plugin.runs.evaluation.measuring import load_metrics
from dlvr_plugin.runs.training.progress import init_wandb_logger
from tests.helpers import REPOSITORY, read_options, tiny_options, write_options


@pytest.mark.parametrize('is_training', [True, False])
@pytest.mark.parametrize('offset', [49, -51])
def test_deformable_convolution_warns_above_50_pixels(host_log, is_training, offset):
    layer = DCNv2Pack(4, 4, 3, padding=1).train(is_training)
    layer.conv_offset.bias.data.fill_(offset)
    layer(*torch.rand(2, 1, 4, 8, 8))
    assert any('Offset abs mean' in line for line in host_log) == (abs(offset) > 50)


@pytest.mark.parametrize('entry', ['script', 'dlvr'])
def test_training_warns_about_large_offsets(clip_root, pipeline, monkeypatch, host_log, entry):
    opt = tiny_options(clip_root, init_t_iters=0, total_iter=1)
    opt.pop('val', None), opt['datasets'].pop('val', None)
    weights = build_network(opt['network_g']).state_dict()
    weights['pcd_align.cas_dcnpack.conv_offset.bias'].fill_(70)
    torch.save({'params': weights}, clip_root / 'net.pth')
    opt['path']['pretrain_network_g'] = str(clip_root / 'net.pth')
    monkeypatch.setenv('DLVR_ROOT', str(clip_root))
    if entry == 'script':
        pipeline(opt)
    else:
        assert main(['train', '-opt', str(write_options(opt, clip_root / 'a.yml'))]) == 0
    assert any('Offset abs mean is 70' in line for line in host_log)


def test_realesrgan_dataset_warns_and_replaces_an_unreadable_image(clip_root, monkeypatch, host_log):
    opt = read_options(REPOSITORY / 'options/train/RealESRGAN/train_realesrgan_x4plus_LearnedLoss.yml')
    (listed := clip_root / 'list.txt').write_text('gone.png\nGT/000/00000000.png\n')
    dataset = build_dataset(opt['datasets']['train'] | {'dataroot_gt': str(clip_root), 'meta_info': str(listed)})
    monkeypatch.setattr('basicsr.data.realesrgan_dataset.time', Mock())
    monkeypatch.setattr('random.randint', Mock(side_effect=[1, 0, 0, 0, 2]))
    assert dataset[0]['gt_path'].endswith('00000000.png')
    assert 'gone.png' in host_log[-1]
    for _ in ('three failures', 'an index past the end'):
        with pytest.raises(DataError, match='gone.png'):
            dataset[0]


def test_wandb_run_is_resumed_by_its_id(monkeypatch):
    monkeypatch.setitem(sys.modules, 'wandb', wandb := Mock())
    init_wandb_logger({'name': 'a', 'logger': {'wandb': {'project': 'b', 'resume_id': 'xyz'}}})
    assert wandb.init.call_args.kwargs['id'] == 'xyz'


@pytest.mark.parametrize(('pixel', 'learned', 'count'), [(1, 1, 1), (0.5, 1, 1), (0.005, 1, 0), (1, 200, 0), (1, 0, 0)])
def test_psnr_loss_drowns_the_learned_loss_unless_the_weights_compensate(pixel, learned, count):
    train = {
        'pixel_opt': {'type': 'PSNRLoss', 'loss_weight': pixel, 'reduction': 'mean'},
        'perceptual_opt': {'type': 'LearnedPerceptualLoss', 'loss_weight': learned},
    }
    assert [each.key for each in find_certain_conflicts({'train': train})] == [('train', 'pixel_opt', 'type')] * count


def test_unavailable_metric_is_skipped_only_if_allowed_and_not_needed(tmp_path, monkeypatch, host_log):
    monkeypatch.setenv('TORCH_HOME', str(tmp_path))
    lpips = {'type': 'calculate_lpips'}
    val = {'missing': 'leave-out', 'metrics': {'lpips': lpips, 'tof': {'type': 'calculate_tof'}}}
    for change in ({'missing': 'error'}, {'keep_best': 'a/lpips'}, {'metrics': {'lpips': lpips | {'weights': 'typo'}}}):
        with pytest.raises(DataError, match='val.metrics.lpips'):
            load_metrics(val | change)
    assert list(load_metrics(val)) == list(load_metrics(val)) == ['tof']
    assert sum('Skipping val.metrics.lpips' in line for line in host_log) == 1
