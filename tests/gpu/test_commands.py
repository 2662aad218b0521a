"""The README's training, test and restore commands on simulated machines, in the tiny form of test_manual.py."""

import platform
import re
import socket
import sys
from functools import partial

import numpy as np
import pytest
import torch
from basicsr.archs import build_network

from tests.basicsr_integration import conftest
from tests.basicsr_integration.manual_runs import RECIPES, SIDE, prepare, run_script, smaller_network
from tests.cli.restore_files import decoded, write_model, write_video
from tests.gpu.conftest import CAN_SIMULATE, IS_REAL
from tests.helpers import REPOSITORY, read_options, tiny_options, write_options

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(IS_REAL or not CAN_SIMULATE, reason='requires the simulation'),
    pytest.mark.posix('shell'),
]
python = conftest.python  # a fixture
LEARNED = 'options/train/BasicVSR/train_BasicVSR_REDS_LearnedLoss.yml'
PAPER = 'options/train/EDVR/train_EDVR_M_x4_SR_REDS4_DiscriminativeSpace.yml'
ENTRY_POINTS = ['basicsr.train', 'dlvr_plugin.train']
DIVERGE_ON_SECOND_GPU = """
import runpy, torch
def diverge(layer, inputs, output):
    is_offset = isinstance(layer, torch.nn.Conv2d) and layer.out_channels == 54
    return output + 500 if is_offset and output.device.index == 1 else output
torch.nn.modules.module.register_module_forward_hook(diverge)
runpy.run_module('basicsr.train', run_name='__main__')
"""


@pytest.fixture
def on(python, tmp_path):
    """Run Python on a simulated machine. With ``ranks``, torchrun starts the command."""
    file = str(REPOSITORY / 'tests/gpu/machine/sitecustomize.py')
    with open(tmp_path / 'site/sitecustomize.py', 'a') as site:
        site.write(f'\n__file__ = {file!r}; exec(open(__file__).read())')
    (tmp_path / 'nvidia-smi').touch(0o755)  # hides the real one
    (tmp_path / 'nvidia-smi').write_text('#!/bin/sh\nexit 9')

    def run(machine, *words, ranks=0, code=0):
        if ranks:
            with socket.create_server(('127.0.0.1', 0)) as free:
                address = ['--master-addr', '127.0.0.1', '--master-port', free.getsockname()[1]]
            words = [
                '-m',
                'torch.distributed.run',
                *address,
                '--nproc-per-node',
                ranks,
                *words,
                '--launcher',
                'pytorch',
            ]
        variables = {'SIM_MACHINE': str(machine), 'SIM_REPORT': '1', 'CUDA_VISIBLE_DEVICES': '0,1'}
        return python(*words, code=code, DLVR_ROOT=str(tmp_path), PATH=f'{tmp_path}:/usr/bin:/bin', **variables)

    return run


@pytest.fixture
def tiny(clip_root, tmp_path):
    """An option file with every setting that involves a GPU."""
    opt = tiny_options(clip_root, init_t_iters=1, total_iter=2) | {'num_gpu': 'auto'}
    opt['datasets']['train'].update(pin_memory=True, prefetch_mode='cuda', num_worker_per_gpu=0)
    opt['val'] = {
        'val_freq': 9,
        'save_img': False,
        'metrics': {'lpips': {'type': 'calculate_lpips', 'random_weights': True}},
    }
    clips = {'dataroot_gt': str(clip_root / 'GT'), 'degradation': 'BI', 'max_frames': 2, 'padding': 'replicate'}
    opt['datasets']['val'] = {
        'name': 'val',
        'type': 'ClipTestDataset',
        'num_frame': opt['network_g']['num_frame'],
        **clips,
    }
    return write_options(opt, tmp_path / 'tiny.yml')


@pytest.mark.parametrize('file', [LEARNED, PAPER], ids=['learned', 'paper'])
@pytest.mark.parametrize(('gpus', 'ranks'), [(1, 0), (2, 0), (2, 2)], ids=['one', 'DataParallel', 'ranks'])
def test_training_and_test_use_every_gpu(on, tmp_path_factory, tmp_path, file, gpus, ranks):
    assert file in (REPOSITORY / 'docs' / ('train.md' if file == PAPER else 'learned_loss.md')).read_text('utf-8')
    for name in ('datasets', 'options', 'alexnet.pth'):
        (tmp_path / name).symlink_to(prepare(tmp_path_factory.getbasetemp(), SIDE) / name)
    opt, python = read_options(REPOSITORY / file), partial(on, gpus, ranks=ranks)
    (start := tmp_path / opt['path']['pretrain_network_g']).parent.mkdir(parents=True)
    torch.save({'params': build_network(opt['network_g'] | smaller_network(opt)).state_dict()}, start)
    output, validated = run_script(python, file, 'num_gpu=auto', f'train:channels_last={bool(ranks)}')
    assert re.search(f'Training on the GPU.*total batch size is {2 * gpus}', output)
    assert 'skips the comparison' not in output
    assert f'Used GPUs: {[1] if ranks else list(range(gpus))}' in output
    assert '3, 3], strides()' not in output  # DDP also warns about 1x1 kernels, whose two layouts are the same
    output, tested = run_script(python, dict(RECIPES)[file], 'num_gpu=auto')
    assert 'Testing on the GPU' in output
    assert 'skips the comparison' not in output
    assert [tested[key] for key in ('psnr', 'lpips')] == pytest.approx(
        [validated['psnr'], validated['lpips']], rel=0.03
    )


def test_data_parallel_restores_on_all_gpus_while_only_t_is_trained(on, tiny):
    code = 'import runpy, torch; from basicsr.archs.edvr_arch import EDVR; torch.nn.modules.module.'
    code += 'register_module_forward_pre_hook(lambda net, x: print("G on", x[0].device) if type(net) is EDVR else None)'
    flags = ['-opt', tiny, '--force_yml', 'train:total_iter=1']
    assert 'G on cuda:1' in on(2, '-c', f'{code}; runpy.run_module("basicsr.train", run_name="__main__")', *flags)


def test_offsets_of_the_second_replica_stop_the_run(on, tiny):
    assert 'reached 500 pixels' in on(2, '-c', DIVERGE_ON_SECOND_GPU, '-opt', tiny, code=1)


def test_synchronized_norm_requires_a_launcher(on, tiny):
    tiny.write_text(tiny.read_text().replace('network_t:\n', 'network_t:\n  norm: sync\n'))
    assert '--launcher pytorch' in on(2, '-m', 'basicsr.train', '-opt', tiny, code=1)


@pytest.mark.parametrize('flags', ['', '--devices cuda:0,cuda:1 --segment 12 --tile 64 --tile-overlap 8'])
def test_restored_video_matches_the_cpu(on, tmp_path, flags):
    video, model = write_video(tmp_path / 'in.mp4', [20], (36, 80)), write_model(tmp_path / 'net.pth', 'BasicVSR')
    command = ['-m', 'dlvr_plugin.cli', 'restore', video, '--model', model, '--quality', 'lossless', *flags.split()]
    assert 'Used GPUs: [0]' in on(2, *command, '-o', 'gpu.mp4')
    assert 'Used GPUs: []' in on(2, *command, '--devices', 'cpu', '-o', 'cpu.mp4')
    gpu, cpu = (np.array([rgb for _, rgb in decoded(tmp_path / f'{x}.mp4')], float) for x in ('gpu', 'cpu'))
    assert gpu.shape == (20, 144, 320, 3)
    assert np.abs(gpu - cpu).mean() < 0.01


@pytest.mark.parametrize('module', ENTRY_POINTS)
@pytest.mark.parametrize('machine', ['old-driver', 'old-card'])
def test_unusable_gpu_is_skipped_unless_it_is_requested(on, tiny, machine, module):
    output = on(machine, '-m', module, '-opt', tiny)
    assert 'Training on the CPU' in output
    rejected = on(machine, '-m', module, '-opt', tiny, '--force_yml', 'num_gpu=1', code=1)
    assert all(re.search(f'{re.escape(sys.executable)}.? -m pip install .*cu126', each) for each in (output, rejected))
    assert 'Traceback' not in rejected


@pytest.mark.parametrize('module', ENTRY_POINTS)
def test_run_on_the_cpu_never_uses_the_gpu(on, tiny, module):
    output = on(1, '-m', module, '-opt', tiny, '--force_yml', 'num_gpu=0', ranks=2)
    assert 'the CPU (num_gpu: 0) in each of 2 processes' in output
    assert set(re.findall(r'Used GPUs: (\[.*?\])', output)) == {'[]'}


@pytest.mark.parametrize(('machine', 'num_gpu', 'amp'), [(2, 1, 'bf16'), ('old-card', 'auto', None)])
def test_time_budget_is_measured_on_one_usable_device(on, clip_root, tmp_path, machine, num_gpu, amp):
    flags = ['--gt', clip_root / 'GT', '--finetune', write_model(tmp_path / 'net.pth', 'SRVGGNetCompact')]
    output = on(
        machine, '-m', 'dlvr_plugin.cli', 'options', 'new', 'mine', *flags, '--degradation', 'BI', '--hours', 0.01
    )
    opt = read_options(tmp_path / 'mine/1_discriminative_space.yml')
    assert (opt['num_gpu'], opt['train'].get('amp')) == (num_gpu, amp)
    assert 'CUDA error' not in output


def test_tests_do_not_see_the_gpus_of_the_machine(on):
    assert on(2, '-c', 'import os, tests; print(os.environ["CUDA_VISIBLE_DEVICES"])').startswith('-1')


LATE_THREAD = """
import atexit, ctypes, sys, threading, time, torch
libc, stop = ctypes.PyDLL(None), threading.Event()  # calls through PyDLL hold the GIL
sys.setswitchinterval(1)
atexit._clear()
atexit.register(libc.usleep, 600_000)
atexit.register(lambda: (stop.set(), thread.join()))

class SlowShutdown:
    def __del__(self, sleep=time.sleep):
        sleep(0.3)

def run():
    print(torch.ones(1, device='cuda').is_cuda)
    libc.__cxa_thread_atexit_impl(libc.usleep, ctypes.c_void_p(200_000), libc.usleep)  # delays the destructors
    stop.wait()

slow = SlowShutdown()
(thread := threading.Thread(target=run, daemon=True)).start()
"""


@pytest.mark.skipif(platform.libc_ver()[0] != 'glibc', reason='requires glibc')
def test_thread_that_ends_during_shutdown_does_not_abort_the_simulation(on):
    """Reproduces the timing that tqdm's monitor thread sometimes has on a busy machine."""
    assert 'True' in on(1, '-c', LATE_THREAD)
