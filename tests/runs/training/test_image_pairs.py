"""Tests of training on BasicSR's image pairs: a bad pair loses no iterations, and errors report their cause."""

from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from basicsr.archs.srvgg_arch import SRVGGNetCompact
from basicsr.utils.registry import ARCH_REGISTRY

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.clips.clip_store import read_meta_info
from dlvr_plugin.losses import DiscriminativeSpaceLoss
from dlvr_plugin.ops.nested_tensors import for_each_tensor
from dlvr_plugin.runs.training.loaders import DataOrder
from tests.helpers import write_options
from tests.runs.training.runs import assert_equal, everything, finish, start_together

NUM_PAIRS = 12
FAULTS = {
    'smaller than the crop': lambda name: write_pair(name, (4, 4)),
    'one pixel too wide': lambda name: cv2.imwrite(f'lr/{name}', np.zeros((12, 13, 3), np.uint8)),
    'corrupt': lambda name: Path(f'hr/{name}').write_bytes(b'not an image'),
}


def write_pair(name, size=(12, 12)):
    image = np.random.default_rng(int(name[:2])).integers(0, 256, (4 * size[0], 4 * size[1], 3), np.uint8)
    cv2.imwrite(f'hr/{name}', image)
    cv2.imwrite(f'lr/{name}', image[::4, ::4])


@pytest.fixture
def opt(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    for folder in ('hr', 'lr'):
        Path(folder).mkdir()
    names = [f'{index:02d}.png' for index in range(NUM_PAIRS)]
    for name in names:
        write_pair(name)
    Path('names.txt').write_text('\n'.join(names))
    train = {
        'name': 'pairs', 'type': 'PairedImageDataset', 'io_backend': {'type': 'disk'}, 'gt_size': 32,
        'dataroot_gt': str(tmp_path / 'hr'), 'dataroot_lq': str(tmp_path / 'lr'), 'use_hflip': True, 'use_rot': True,
        'meta_info_file': str(tmp_path / 'names.txt'), 'num_worker_per_gpu': 0, 'batch_size_per_gpu': 1,
    }  # fmt: skip
    return {
        'name': 'pairs', 'model_type': 'SRModel', 'scale': 4, 'num_gpu': 0, 'manual_seed': 0, 'path': {},
        'datasets': {'train': train},
        'network_g': {'type': 'SRVGGNetCompact', 'num_feat': 4, 'num_conv': 1, 'upscale': 4},
        'train': {
            'optim_g': {'type': 'Adam', 'lr': 1e-3}, 'pixel_opt': {'type': 'L1Loss'}, 'total_iter': 6,
            'scheduler': {'type': 'MultiStepLR', 'milestones': [4], 'gamma': 0.5},
        },
        'logger': {'print_freq': 1, 'save_checkpoint_freq': 5000, 'use_tb_logger': False},
    }  # fmt: skip


def train(opt, *flags):
    return main(['train', '-opt', str(write_options(opt, Path('pairs.yml'))), *flags])


def name_at(position):
    """Return the file that a run reads at a position of its first epoch."""
    return f'{DataOrder(num_samples=NUM_PAIRS, enlarge_ratio=1, batch_size=1, seed=0).places(0)[position]:02d}.png'


@pytest.mark.parametrize(('fault', 'workers'), [*((fault, 0) for fault in FAULTS), ('one pixel too wide', 1)])
def test_resume_is_exact_after_invalid_image_pair_error(opt, tmp_path, host_log, fault, workers):
    opt['train']['accum_iter'] = 2
    opt['datasets']['train']['num_worker_per_gpu'] = workers
    assert train({**opt, 'name': 'intact'}) == 0
    name = name_at(7)  # the second batch of iteration 4
    FAULTS[fault](name)
    assert train(opt) == 1
    assert name in host_log[-1]
    assert 'Traceback' not in host_log[-1]
    assert [path.name for path in Path('experiments/pairs/training_states').iterdir()] == ['3.state']
    write_pair(name)
    assert train(opt, '--auto_resume') == 0
    assert_equal(everything(tmp_path, 'pairs', 6), everything(tmp_path, 'intact', 6))


@pytest.mark.slow
def test_data_error_on_other_rank_saves_checkpoint(opt, tmp_path):
    FAULTS['corrupt'](name_at(7))
    assert [finish(process) for process in start_together(opt, tmp_path, number=2)] == [1, 1]
    assert Path('experiments/pairs/training_states/3.state').exists()
    assert name_at(7) in Path('0.log').read_text()


@pytest.mark.parametrize('phase', ['train', 'val'])
def test_data_check_lists_all_invalid_image_pairs(opt, capsys, phase):
    section = {key: value for key, value in opt['datasets']['train'].items() if key != 'meta_info_file'}
    if phase == 'val':
        opt['datasets']['val'] = {
            key: section[key] for key in ('name', 'type', 'io_backend', 'dataroot_gt', 'dataroot_lq')
        }
    opt['datasets']['train'] = section
    words = ['data', 'check', str(write_options(opt, Path('pairs.yml'))), '--jobs', '1']
    assert main(words) == 0
    for index, fault in enumerate(FAULTS.values()):
        fault(f'{index:02d}.png')
    assert main(words) == 1
    errors = [line for line in capsys.readouterr().out.splitlines() if line.startswith('error') and f'.{phase}' in line]
    named = [index for index in range(NUM_PAIRS) if any(f'{index:02d}.png' in line for line in errors)]
    assert named == ([0, 1, 2] if phase == 'train' else [1, 2])  # validation images are not cropped
    Path('lr/05.png').unlink()
    assert main(words) == 1
    assert str(Path('hr/05.png')) in capsys.readouterr().out


@pytest.mark.parametrize('first', [True, False])
def test_resuming_with_different_memory_format_preserves_optimizer_state(opt, first):
    assert train({**opt, 'name': 'plain'}) == 0
    for total_iter, channels_last in ((3, first), (6, not first)):
        opt['train'].update(total_iter=total_iter, channels_last=channels_last)
        assert train(opt, '--auto_resume') == 0
    weights = [torch.load(f'experiments/{name}/models/net_g_6.pth')['params'] for name in ('pairs', 'plain')]
    torch.testing.assert_close(*weights, rtol=0, atol=1e-5)


def test_channels_last_run_saves_contiguous_tensors(opt):
    opt['train'].update(total_iter=1, channels_last=True)
    assert train(opt) == 0
    saved = []
    for file in ('models/net_g_1.pth', 'training_states/1.state'):
        for_each_tensor(torch.load(f'experiments/pairs/{file}'), saved.append)
    assert {each.is_contiguous() for each in saved if each.dim() == 4} == {True}


def test_perceptual_loss_in_pixel_opt_raises_helpful_error(opt, host_log):
    opt['train']['pixel_opt'] = {'type': 'LPIPSLoss', 'net': 'alex', 'random_weights': True}
    assert train(opt) == 1
    assert 'perceptual_opt' in host_log[-1]


def test_batch_norm_error_suggests_larger_batch_size(opt, monkeypatch, host_log):
    class Attending(SRVGGNetCompact):
        def forward(self, x):  # like the channel attention of DAT
            pooled = x.mean((2, 3), keepdim=True)
            return super().forward(x) * torch.nn.functional.batch_norm(pooled, None, None, training=True)

    monkeypatch.setitem(ARCH_REGISTRY._obj_map, 'Attending', Attending)
    opt['network_g']['type'] = 'Attending'
    assert train(opt) == 1
    assert 'batch_size_per_gpu' in host_log[-1]


def test_dlvr_test_fails_if_model_output_is_not_finite(opt, host_log):
    weights = SRVGGNetCompact(num_feat=4, num_conv=1).state_dict()
    torch.save({'params': {name: 1e30 * value for name, value in weights.items()}}, 'huge.pth')
    section = {
        key: opt['datasets']['train'][key] for key in ('name', 'type', 'io_backend', 'dataroot_gt', 'dataroot_lq')
    }
    test = {key: opt[key] for key in ('name', 'model_type', 'scale', 'num_gpu', 'network_g')}
    test.update(datasets={'test': section}, path={'pretrain_network_g': 'huge.pth'}, val={'save_img': True})
    assert main(['test', '-opt', str(write_options(test, Path('test.yml')))]) == 1
    assert 'NaN' in host_log[-1]


def test_bundled_loss_network_treats_grayscale_as_three_equal_channels():
    loss, (output, gt) = DiscriminativeSpaceLoss(), torch.rand(2, 1, 1, 32, 32)
    torch.testing.assert_close(loss(output, gt)[0], loss(output.repeat(1, 3, 1, 1), gt.repeat(1, 3, 1, 1))[0])


def test_meta_info_file_accepts_tab_separated_columns(tmp_path):
    (tmp_path / 'meta.txt').write_text('a\t7\t(48, 64, 3)\nb   5 (8,8,3)\n')
    assert read_meta_info(tmp_path / 'meta.txt') == {'a': (7, (48, 64)), 'b': (5, (8, 8))}
