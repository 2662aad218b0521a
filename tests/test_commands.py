"""End-to-end tests of the train and test commands, including multi-process training."""

import os
import re
import subprocess
import sys
from copy import deepcopy

import cv2
import pytest

from dlvr_plugin import test as test_command
from dlvr_plugin import train as train_command
from dlvr_plugin.metrics import tof
from tests.helpers import REPOSITORY, as_adversarial, as_host_model, tiny_options, video_test_set, write_options
from tests.runs.training.runs import finish, start_together

pytestmark = pytest.mark.slow

SWINIR = {
    'type': 'SwinIR',
    'upscale': 4,
    'img_size': 12,
    'window_size': 4,
    'embed_dim': 12,
    'depths': [2],
    'num_heads': [2],
    'mlp_ratio': 2,
    'upsampler': 'pixelshuffle',
    'resi_connection': '1conv',
}


@pytest.fixture
def root(tmp_path, monkeypatch):
    """A temporary root folder for experiments and results."""
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))
    return tmp_path / 'root'


def run_command(command, **environment):
    environment = {**os.environ, 'OMP_NUM_THREADS': '1', **environment}
    done = subprocess.run(command, cwd=REPOSITORY, env=environment, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
    return done.stdout + done.stderr


def train_in_two(opt, root):
    """Train in two preloaded processes, and return their combined output."""
    processes = start_together(opt, root, number=2)
    codes = [finish(process) for process in processes]
    output = ''.join((root / f'{rank}.log').read_text() for rank in range(2))
    assert codes == [0, 0], output[-3000:]
    return output


def test_test_command_writes_frames_and_metrics(clip_root, tmp_path, root, host_log):
    path = write_options(tiny_options(clip_root), tmp_path / 'tiny.yml')
    assert train_command.main(['-opt', str(path)]) == 0
    opt = tiny_options(clip_root, name='tiny_test')
    opt['datasets'] = {'test': video_test_set(clip_root, num_frame=3)}
    opt['path'] = {'pretrain_network_g': str(root / 'experiments/tiny/models/net_g_latest.pth')}
    opt['val'] = {'save_img': True, 'suffix': None, 'metrics': {'psnr': {'type': 'calculate_psnr', 'crop_border': 8}}}
    for options in (opt, as_host_model(deepcopy(opt))):
        assert test_command.main(['-opt', str(write_options(options, tmp_path / 'test.yml'))]) == 0
        assert any('# psnr' in message for message in host_log)
        assert len(list((root / 'results/tiny_test').rglob('*.png'))) == 21
    assert (root / 'results/tiny_test/visualization/Vid4/002/00000006_tiny_test.png').is_file()


PRINTING = """
import hashlib

from dlvr_plugin.models import LossNetworkModel


def save(self, epoch, current_iter):
    for label in ('net_g', 'net_t'):
        net = self.get_bare_model(getattr(self, label))
        digest = hashlib.sha256(b''.join(p.detach().numpy().tobytes() for p in net.parameters()))
        print(f'{label} {digest.hexdigest()}', flush=True)


LossNetworkModel.save = save
"""


@pytest.mark.parametrize(
    ('losses', 'find_unused_parameters', 'by_script'),
    [('discriminative_opt', False, True), ('adversarial_opt', True, False)],
)
def test_weights_stay_in_sync_across_processes(clip_root, tmp_path, root, losses, find_unused_parameters, by_script):
    """Only rank 0 saves checkpoints, so each rank prints a checksum of its weights for the comparison."""
    (tmp_path / 'printing.py').write_text(PRINTING)
    opt = tiny_options(clip_root, init_t_iters=2, total_iter=5)
    opt['imports'] = [str(tmp_path / 'printing.py')]
    opt['find_unused_parameters'] = find_unused_parameters
    if losses == 'adversarial_opt':  # all processes must agree on whether to update T
        as_adversarial(opt, gan_type='relativistic', update_interval=2, update_threshold=0.02)
    opt['train'].setdefault(losses, {})['random_shift'] = 8
    opt['datasets']['train']['num_worker_per_gpu'] = 0 if by_script else 1
    if by_script:  # the script starts fresh processes
        path = write_options(opt, tmp_path / 'tiny.yml')
        output = run_command(['bash', 'scripts/dist_train.sh', '2', str(path)], PYTHON=sys.executable)
    else:
        output = train_in_two(opt, root)
    for label in ('net_g', 'net_t'):
        digests = re.findall(rf'{label} (\w{{64}})', output)
        assert len(digests) == 4  # two processes, each saving the final iteration and the latest checkpoint
        assert len(set(digests)) == 1


def test_distributed_validation_works_for_network_with_buffers(clip_root, root):
    """The 21 frames do not split evenly, and the second process starts in the middle of a clip."""
    opt = tiny_options(clip_root)
    opt.update(host_model='SwinIRModel', generator_type='image', network_g=SWINIR)
    opt['datasets']['val'] = video_test_set(clip_root, num_frame=1)
    opt['datasets']['train']['gt_size'] = 48
    metrics = {'psnr': {'type': 'calculate_psnr', 'crop_border': 8}, 'tof': {'type': 'calculate_tof'}}
    opt['val'] = {'val_freq': 2, 'save_img': True, 'metrics': metrics}
    output = train_in_two(opt, root)
    found = re.findall(r'# tof: (\S+)\s+# 000: (\S+)\s+# 001: (\S+)\s+# 002: (\S+)', output)
    assert len(found) == 1  # the second iteration is the last
    images = root / 'experiments/tiny/visualization/2/Vid4'
    assert len(list(images.rglob('*.png'))) == 21
    for clip, value in zip(('000', '001', '002'), found[-1][1:], strict=True):
        restored = [cv2.imread(str(path)) for path in sorted((images / clip).iterdir())]
        gt = [cv2.imread(str(path)) for path in sorted((clip_root / 'GT' / clip).iterdir())]
        expected = [tof(restored[t - 1], restored[t], gt[t - 1], gt[t]) for t in range(1, 7)]
        assert float(value) == pytest.approx(sum(expected) / 6, abs=1e-4)
