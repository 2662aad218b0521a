"""Tests of the code paths that run only on a GPU."""

import os
import re
import subprocess
import sys

import pytest
import torch
from basicsr.models import build_model

from dlvr_plugin import train as train_command
from dlvr_plugin.core.errors import DivergenceError
from dlvr_plugin.runs.training.updates import GuardedUpdates
from tests.helpers import REPOSITORY, as_host_model, tiny_options, write_options
from tests.models.conftest import model_options, sample
from tests.runs.training.runs import assert_equal, everything

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not torch.cuda.is_available(), reason='requires a GPU')]

PRECISIONS = {
    'float32': {},
    'bf16': {'amp': 'bf16'},
    'fp16': {'amp': 'fp16'},
    'channels_last': {'channels_last': True},
    'bf16 channels_last': {'amp': 'bf16', 'channels_last': True},
    'bf16 compiled': {'amp': 'bf16', 'compile': ['net_g', 'net_t']},
}


@pytest.fixture
def opt(clip_root):
    opt = tiny_options(clip_root, init_t_iters=1, total_iter=4)
    opt['num_gpu'] = 1
    opt['datasets']['train'].update(num_worker_per_gpu=1, prefetch_mode='cuda', pin_memory=True)
    return opt


@pytest.fixture
def exact_float32(monkeypatch):
    """Disable TensorFloat-32, which has only a 10-bit mantissa."""
    monkeypatch.setattr(torch.backends.cudnn, 'allow_tf32', False)


def losses_of(log):
    lines = [line for line in log if re.search(r'iter:\s+\d+, lr: ', line)]
    return [{name: float(value) for name, value in re.findall(r'\b([lt]_\w+): ([-+.e\d]+)', line)} for line in lines]


def run(opt, tmp_path, monkeypatch, host_log, name):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    host_log.clear()
    assert train_command.main(['-opt', str(write_options({**opt, 'name': name}, tmp_path / f'{name}.yml'))]) == 0
    return losses_of(host_log)


@pytest.mark.parametrize('precision', PRECISIONS)
def test_gpu_losses_match_cpu_losses(opt, tmp_path, monkeypatch, host_log, exact_float32, precision):
    train = {**opt['datasets']['train'], 'prefetch_mode': None, 'pin_memory': False}
    on_cpu = run({**opt, 'num_gpu': 0, 'datasets': {'train': train}}, tmp_path, monkeypatch, host_log, 'cpu')
    opt['train'].update(PRECISIONS[precision])
    on_gpu = run(opt, tmp_path, monkeypatch, host_log, 'gpu')
    assert 'on the GPU' in '\n'.join(host_log)
    assert len(on_cpu) == len(on_gpu) == 4
    for one, other in zip(on_cpu[:2], on_gpu[:2], strict=True):  # the first iteration trains only T
        assert one.keys() == other.keys()
        for key in one:
            if 'acc' not in key:
                assert other[key] == pytest.approx(one[key], rel=0.1 if '16' in precision else 5e-3), key
    before, after = (everything(tmp_path, name, 4) for name in ('cpu', 'gpu'))
    assert [*before] == [*after]
    assert all(value.isfinite().all() for value in after['net_g_4.pth']['params'].values())


@pytest.mark.parametrize('precision', ['float32', 'fp16'])
def test_resumed_gpu_run_matches_uninterrupted_run(opt, tmp_path, monkeypatch, host_log, exact_float32, precision):
    """The match is approximate, because GPU reductions have no fixed order."""
    opt['train'].update(PRECISIONS[precision])
    whole = run(opt, tmp_path, monkeypatch, host_log, 'whole')
    opt['train']['total_iter'] = 2
    parts = run(opt, tmp_path, monkeypatch, host_log, 'parts')
    opt['train']['total_iter'] = 4
    opt['path']['resume_state'] = str(tmp_path / 'experiments/parts/training_states/2.state')
    parts += run(opt, tmp_path, monkeypatch, host_log, 'parts')
    for one, other in zip(whole, parts, strict=True):
        assert one.keys() == other.keys()
        for key in one:
            if 'acc' not in key:
                assert other[key] == pytest.approx(one[key], rel=0.1), key
    scalers = everything(tmp_path, 'parts', 4)['4.state']['scalers']
    assert set(scalers) == ({'g', 't'} if precision == 'fp16' else set())


def test_gpu_optimizers_are_fused():
    model = build_model({**model_options(), 'num_gpu': 1})
    assert model.optimizer_g.defaults['fused']
    assert model.optimizer_t.defaults['fused']
    assert {p.device.type for p in [*model.net_g.parameters(), *model.net_t.parameters()]} == {'cuda'}


def test_nan_loss_prevents_update_on_gpu():
    model = build_model({**model_options(), 'num_gpu': 1})
    updates = GuardedUpdates(model)
    before = [p.detach().clone() for p in model.net_g.parameters()]
    batch = sample()
    batch['gt'][0, 1, 0, 3, 3] = torch.nan
    model.feed_data(batch)
    with pytest.raises(DivergenceError, match='loss is NaN.*net_g'), updates.batch(0):
        model.optimize_parameters(1)
    assert all(torch.equal(p, q) for p, q in zip(before, model.net_g.parameters(), strict=True))


@pytest.mark.parametrize('norm', ['batch', 'sync'])
def test_nccl_run_matches_single_process_run(opt, tmp_path, monkeypatch, host_log, exact_float32, norm):
    alone = run(opt, tmp_path, monkeypatch, host_log, 'alone')
    opt['network_t']['norm'] = norm
    path = write_options({**opt, 'name': 'distributed'}, tmp_path / 'options.yml')
    environment = {**os.environ, 'PYTHON': sys.executable, 'DLVR_ROOT': str(tmp_path)}
    command = ['bash', 'scripts/dist_train.sh', '1', str(path)]
    done = subprocess.run(command, cwd=REPOSITORY, env=environment, capture_output=True, text=True, timeout=200)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
    distributed = losses_of((done.stdout + done.stderr).splitlines())
    for key, value in alone[0].items():
        if 'acc' not in key:
            assert distributed[0][key] == pytest.approx(value, rel=5e-3), key


def test_plain_basicsr_model_trains_on_gpu(opt, tmp_path, monkeypatch, host_log):
    opt = as_host_model(opt)
    opt['datasets']['train']['gt_frames'] = 'middle'
    losses = run(opt, tmp_path, monkeypatch, host_log, 'stock')
    assert len(losses) == 4
    assert all(0 < each['l_pix'] < 1 for each in losses)


def test_deterministic_gpu_runs_are_bit_exact(opt, tmp_path, monkeypatch, host_log):
    """Convolutions, pixel shuffle and all of the loss network's operators have deterministic implementations."""
    opt.update(deterministic=True, host_model='SRModel', generator_type='image')
    opt['network_g'] = {'type': 'EDSR', 'num_in_ch': 3, 'num_out_ch': 3, 'num_feat': 8, 'num_block': 1, 'upscale': 4}
    for name in ('one', 'other'):
        run(opt, tmp_path, monkeypatch, host_log, name)
    assert_equal(*(everything(tmp_path, name, 4) for name in ('one', 'other')))


def test_nondeterministic_gpu_operator_is_reported(opt, tmp_path, monkeypatch, host_log):
    """Torchvision's deformable convolution accumulates its gradients in a nondeterministic order."""
    opt['deterministic'] = True
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    assert train_command.main(['-opt', str(write_options(opt, tmp_path / 'tiny.yml'))]) == 1
    assert re.search(r'deterministic.*network_g: EDVR', host_log[-1])
    assert 'num_gpu: 0' in host_log[-1]
