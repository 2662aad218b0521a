"""Tests that a stopped and resumed run is bit-exact with an uninterrupted run."""

import os
import signal
import threading
from copy import deepcopy
from pathlib import Path

import pytest

from dlvr_plugin import train as train_command
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.runs.evaluation import measuring
from dlvr_plugin.runs.training import loaders
from tests.conftest import make_clip, make_clips
from tests.helpers import as_adversarial, as_host_model, tiny_options, video_test_set, write_options
from tests.runs.training.runs import assert_equal, everything, go_back_to

pytestmark = pytest.mark.slow

TOTAL = 8


def validated(opt):
    """Enable validation. The best metrics must be preserved, including those from the checkpoint's iteration."""
    clip_root = Path(opt['datasets']['train']['dataroot_gt']).parent
    opt['datasets']['val'] = video_test_set(make_clips(clip_root / 'val', number=2, length=4), num_frame=3)
    metrics = {'psnr': {'type': 'calculate_psnr_fast', 'crop_border': 8}}
    opt['val'] = {'val_freq': 2, 'save_img': False, 'keep_best': 'psnr', 'metrics': metrics}
    opt['train']['ema_decay'] = 0.9


def degraded(opt):
    """Use a schedule with warm-up, decay and a restart, and sample random degradations in worker processes."""
    opt['datasets']['train'].update(
        num_worker_per_gpu=2, dataroot_lq=None, degradation={'type': 'realistic', 'preset': 'real_basicvsr'}
    )
    schedule = {'type': 'CosineAnnealingRestartLR', 'periods': [3, 5], 'restart_weights': [1, 0.5]}
    opt['train'].update(warmup_iter=3, scheduler=schedule)


def accumulated(opt):
    opt['datasets']['train'].update(prefetch_mode='cpu', num_worker_per_gpu=1)
    optim_g = {'type': 'AdamW', 'lr': 1e-3, 'weight_decay': 0.1}
    opt['train'].update(accum_iter=2, grad_clip_g=1e-3, grad_clip_t=0.1, optim_g=optim_g)


def in_bf16(opt):
    opt['train'].update(amp='bf16', channels_last=True)
    opt['train']['discriminative_opt']['random_shift'] = 8


def in_fp16(opt):
    """Use fp16, and freeze parts of the generator until the second iteration after the init phase."""
    opt['network_g']['with_tsa'] = True
    opt['datasets']['train']['batch_size_per_gpu'] = 1  # fp16 convolutions are very slow on a CPU
    opt['train'].update(amp='fp16', tsa_iter=4)


def stock(opt):
    """Use a plain BasicSR model, as in pretraining."""
    as_host_model(opt)
    opt['datasets']['train']['gt_frames'] = 'middle'
    opt['network_g']['with_tsa'] = True
    opt['train']['tsa_iter'] = 5


def adversarial(opt):
    """Use adversarial training in which ``update_interval`` and ``update_threshold`` skip some updates of T."""
    as_adversarial(opt, weight=0.1, fake='mixed', update_interval=2, update_threshold=0.4, random_shift=8)
    opt['train'].update(ema_decay=0.9, accum_iter=2, grad_clip_t=0.1)


def recurrent(opt):
    """Train RRN with Muon, using the warping loss in addition to the losses from T."""
    opt.update(host_model='VideoRecurrentModel', network_g={'type': 'RRN', 'num_feat': 4, 'num_block': 1})
    opt['train'].update(optim_g={'type': 'Muon', 'lr': 1e-3}, perceptual_opt={'type': 'WarpingLoss'})


CASES = [validated, degraded, accumulated, in_bf16, in_fp16, stock, adversarial, recurrent]


def run(opt, tmp_path, *flags):
    path = write_options(opt, tmp_path / 'options.yml')
    assert train_command.main(['-opt', str(path), *flags]) == 0


def compare(opt, stops, tmp_path, monkeypatch, total=TOTAL):
    """Compare an uninterrupted run without workers to runs resumed with ``--auto_resume`` or ``resume_state``."""
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))
    opt['train']['total_iter'] = total
    opt['logger']['save_checkpoint_freq'] = 1
    undisturbed = deepcopy(opt)
    undisturbed['datasets']['train']['num_worker_per_gpu'] = 0
    run(undisturbed, tmp_path)
    whole = everything(tmp_path / 'root', 'tiny', total)
    assert len(whole) == 1 + sum(key.startswith('network_') for key in opt)
    for index, stop in enumerate(stops):
        go_back_to(tmp_path / 'root', 'tiny', stop)
        first = everything(tmp_path / 'root', 'tiny', stop)
        if index % 2:
            state = tmp_path / f'root/experiments/tiny/training_states/{stop}.state'
            run({**opt, 'path': {**opt['path'], 'resume_state': str(state)}}, tmp_path)
        else:
            run(opt, tmp_path, '--auto_resume')
        assert_equal(whole, everything(tmp_path / 'root', 'tiny', total))
        with pytest.raises(AssertionError):  # the weights did change after resuming
            assert_equal(first[f'net_g_{stop}.pth'], whole[f'net_g_{total}.pth'])


@pytest.mark.parametrize('case', CASES)
def test_resume_is_bit_exact(clip_root, tmp_path, monkeypatch, host_log, case):
    """All cases stop in the middle of an epoch. Some also stop in the init phase and in the next epoch."""
    opt = tiny_options(clip_root, init_t_iters=2)
    opt['datasets']['train']['batch_size_per_gpu'] = 3  # 7 iterations an epoch
    case(opt)
    compare(opt, (1, 4, 7) if case in (validated, degraded, adversarial) else (4,), tmp_path, monkeypatch)


def test_resume_reruns_interrupted_validation(clip_root, tmp_path, monkeypatch, host_log):
    """A signal interrupts the first validation. The last validation fails, and succeeds once the clip is fixed."""
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    opt = tiny_options(clip_root, total_iter=4)
    validated(opt)
    opt['logger']['save_checkpoint_freq'] = 1000
    run({**opt, 'name': 'undisturbed'}, tmp_path)
    assert [path.name for path in tmp_path.glob('experiments/undisturbed/*/*.state')] == ['4.state']  # as configured
    path, measure_frame = write_options(opt, tmp_path / 'options.yml'), measuring.measure_frame
    frames = iter(range(1, 100))  # 8 frames per validation

    def measure(*args, **options):
        number = next(frames)
        if number == 3:
            os.kill(os.getpid(), signal.SIGUSR1)
        if number > 20:
            raise DataError('00000003.png is truncated')
        return measure_frame(*args, **options)

    monkeypatch.setattr(measuring, 'measure_frame', measure)
    assert train_command.main(['-opt', str(path), '--auto_resume']) == 128 + signal.SIGUSR1
    assert any('Stopped and saved at iteration 2' in message for message in host_log)
    frames = iter(range(9, 100))
    assert train_command.main(['-opt', str(path), '--auto_resume']) == 1
    assert any('Validation failed at iteration 4' in message for message in host_log)
    assert (tmp_path / 'experiments/tiny/models/net_g_latest.pth').exists()
    monkeypatch.setattr(measuring, 'measure_frame', measure_frame)
    run(opt, tmp_path, '--auto_resume')
    assert_equal(everything(tmp_path, 'undisturbed', 4), everything(tmp_path, 'tiny', 4))


@pytest.mark.parametrize('host_model', ['VideoRecurrentModel', 'VideoRecurrentGANModel'])
def test_recurrent_model_with_frozen_flow_resumes_exactly(tmp_path, monkeypatch, host_log, host_model):
    """This covers training in the discriminative space and BasicSR's own GAN model."""
    for index in range(2):
        make_clip(tmp_path / 'GT' / f'{index:03d}', 4, (144, 160), seed=index)
    opt = tiny_options(tmp_path, init_t_iters=1)
    opt['host_model'] = host_model
    opt['network_g'] = {'type': 'BasicVSR', 'num_feat': 4, 'num_block': 1, 'spynet_path': None}
    if host_model == 'VideoRecurrentGANModel':
        opt['network_d'] = {'type': 'UNetDiscriminatorSN_basicsr', 'num_in_ch': 3, 'num_feat': 4}
        opt['train'].update(
            fix_flow=4,
            lr_flow=1e-4,
            net_d_iters=2,
            optim_d={'type': 'Adam', 'lr': 1e-4},
            gan_opt={'type': 'GANLoss', 'gan_type': 'vanilla', 'loss_weight': 1e-2},
        )
        as_host_model(opt)
    else:
        opt['train'].update(fix_flow=3, flow_lr_mul=0.5)
    opt['datasets']['train'].update(dataroot_lq=None, gt_size=144, batch_size_per_gpu=1)
    compare(opt, (2,), tmp_path, monkeypatch, total=5)


def test_samples_are_seeded_when_num_workers_is_zero(clip_root, tmp_path, monkeypatch):
    """Threads share the random generators, so a prefetching thread without workers would race with the step."""
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    threads, seed_cpu = set(), loaders.seed_cpu
    monkeypatch.setattr(loaders, 'seed_cpu', lambda *seed: (threads.add(threading.get_ident()), seed_cpu(*seed)))
    opt = tiny_options(clip_root)
    opt['datasets']['train'].update(prefetch_mode='cpu', num_worker_per_gpu=0)
    run(opt, tmp_path)
    assert threads == {threading.get_ident()}
