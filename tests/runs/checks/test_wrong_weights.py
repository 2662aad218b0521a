"""Wrong weights, the wrong frame and diverged offsets stop both entry points, unless ``allow`` lists the check."""

import os
import sys
from pathlib import Path

import pytest
import torch
import torch.distributed as dist
from basicsr.archs import build_network

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.runs.checks.verdicts import Mistake, reject_together
from tests.basicsr_integration.stock_runs import image_options
from tests.forkserver import run_two_ranks
from tests.helpers import as_host_model, tiny_options
from tests.options.checking import refusal

FAST_PSNR = {'psnr': {'type': 'calculate_psnr_fast', 'crop_border': 0}}


@pytest.fixture
def opt(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    opt = image_options(tmp_path)
    opt['network_g']['num_block'], opt['val']['metrics'] = 2, FAST_PSNR
    return opt


def as_test(opt):
    val = {'save_img': False, 'suffix': None, 'metrics': opt['val']['metrics']}
    kept = {key: value for key, value in opt.items() if key not in ('train', 'logger')}
    return kept | {'datasets': {'test': opt['datasets']['val']}, 'val': val}


def save_weights(opt, *, fill=None, ending='conv_last.bias', **network):
    weights = build_network(opt['network_g'] | network).state_dict()
    for name in weights if fill is not None else ():
        if name.endswith(ending):
            weights[name].fill_(fill)
    torch.save({'params': weights}, 'start.pth')
    opt['path'].update(pretrain_network_g='start.pth', strict_load_g=not network)


def assert_stops_unless_allowed(entry_point, opt, host_log, check):
    assert entry_point(opt) == 1
    assert f'allow: [{check}]' in host_log[-1]
    assert entry_point(opt | {'allow': [check]}) == 0


@pytest.mark.parametrize(
    ('check', 'weights', 'path'),
    [
        ('random_weights', None, {}),
        ('partial_weights', {'num_block': 1}, {}),
        ('partial_weights', {'num_block': 3}, {}),
        ('ignored_options', {}, {'param_key_g': 'param_ema'}),
    ],
)
def test_test_of_other_weights_stops(entry_point, opt, host_log, check, weights, path):
    if weights is not None:
        save_weights(opt, **weights)
    opt['path'].update(path)
    assert_stops_unless_allowed(entry_point, as_test(opt), host_log, check)


@pytest.mark.parametrize('is_train', [False, True])
def test_weights_with_nan_stop_the_run(entry_point, opt, host_log, is_train):
    save_weights(opt, fill=torch.nan)
    assert entry_point(opt if is_train else as_test(opt)) == 1
    assert 'allow: [non_finite_weights]' in host_log[-1]


def test_nan_that_no_step_would_meet_stops_the_run(entry_point, clip_root, host_log):
    opt = tiny_options(clip_root, init_t_iters=0, total_iter=1)
    weights = build_network(opt['network_t']).state_dict()
    weights['extractor.0.norm.running_var'].fill_(torch.nan)  # T trains with the statistics of its batch
    torch.save({'params': weights}, file := clip_root / 'net_t.pth')
    opt['path']['pretrain_network_t'] = str(file)
    assert_stops_unless_allowed(entry_point, opt, host_log, 'non_finite_weights')


def test_stock_test_without_weights_only_gets_a_warning(pipeline, opt, host_log):
    opt['val']['metrics'] = {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}
    pipeline(as_test(opt))
    assert any('random weights' in line for line in host_log)


def test_sweep_can_try_a_test_before_its_weights_exist(opt):
    assert refusal(as_test(opt)) == ''


@pytest.fixture
def edvr(clip_root, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    opt = as_host_model(tiny_options(clip_root, total_iter=1))
    opt['datasets']['train']['gt_frames'] = 'middle'
    return opt


def test_generator_that_restores_another_frame_stops(entry_point, edvr, host_log):
    edvr['network_g']['center_frame_idx'] = 0
    assert_stops_unless_allowed(entry_point, edvr, host_log, 'wrong_frame')


def test_large_offsets_stop_without_a_divergence_section(entry_point, edvr, host_log):
    save_weights(edvr, fill=500, ending='conv_offset.bias')
    assert_stops_unless_allowed(entry_point, edvr, host_log, 'large_offsets')


def test_script_resumes_an_earlier_run_without_the_offset_limit(pipeline, edvr):
    save_weights(edvr, fill=500, ending='conv_offset.bias')
    pipeline(edvr | {'allow': ['large_offsets']})
    state = torch.load(file := 'experiments/tiny/training_states/1.state')
    del state['defaults']
    torch.save(state, file)
    for edvr['train']['total_iter'] in (2, 3):
        pipeline(edvr, '--auto_resume')


def test_validation_that_cannot_work_stops_before_training(entry_point, opt):
    opt['datasets']['val']['dataroot_lq'] = opt['datasets']['val']['dataroot_gt']
    assert entry_point(opt) == 1
    assert not list(Path().rglob('*.state'))


@pytest.mark.parametrize(('total_iter', 'expected'), [(2, 1), (3, 2)])
def test_last_validation_is_logged_once(entry_point, opt, host_log, total_iter, expected):
    opt['train']['total_iter'], opt['val']['val_freq'] = total_iter, 2
    assert entry_point(opt) == 0
    assert sum(line.startswith('Validation pairs') for line in host_log) == expected


def reject_in_one_rank(rank, folder):
    if sys.platform == 'linux':
        os.environ['GLOO_SOCKET_IFNAME'] = 'lo'
    dist.init_process_group('gloo', init_method=f'file://{folder}/store', rank=rank, world_size=2)
    with pytest.raises(InvalidValueError, match='Only here'):
        reject_together({'dist': True}, [Mistake('partial_weights', 'Only here.')] * rank)
    dist.barrier()
    dist.destroy_process_group()


@pytest.mark.posix('the fork server')
def test_all_ranks_stop_at_the_mistake_of_one(tmp_path):
    run_two_ranks(reject_in_one_rank, tmp_path)
