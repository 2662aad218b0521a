"""BasicSR's training pipeline, called from a script that imports the plugin first."""

import os
import re

import pytest
import torch

from tests.helpers import REPOSITORY, tiny_options, video_test_set, write_options
from tests.warm_python import run_python

pytestmark = pytest.mark.slow

IMPORT = 'import dlvr_plugin\n'
APPLY = 'dlvr_plugin.basicsr_integration.apply_patches()\n'
TRAIN = 'from basicsr.train import train_pipeline\ntrain_pipeline({root!r})\n'


@pytest.fixture
def start(tmp_path):
    """Run a training script in a temporary folder, and return its exit code and output."""

    def run(code, opt, *flags):
        script = tmp_path / 'train.py'
        script.write_text(code.format(root=str(tmp_path)))
        path = write_options(opt, tmp_path / 'options.yml')
        environment = {**os.environ, 'PYTHONPATH': str(REPOSITORY), 'OMP_NUM_THREADS': '1'}
        done = run_python([script, '-opt', path, *flags], cwd=tmp_path, env=environment)
        return done.returncode, done.stdout + done.stderr

    return run


def test_basicsr_train_script_works_with_explicit_plugin_import(clip_root, tmp_path, start):
    """The script uses the plugin's model on a CPU, without calling ``apply_patches()``."""
    opt = tiny_options(clip_root)
    opt['train']['ema_decay'] = 0.9
    opt['datasets']['val'] = video_test_set(clip_root, 3)
    opt['val'] = {'val_freq': 2, 'save_img': False, 'metrics': {'psnr': {'type': 'calculate_psnr', 'crop_border': 8}}}
    opt['logger']['save_checkpoint_freq'] = 2
    code, output = start(IMPORT + TRAIN, opt)
    assert code == 0, output[-3000:]
    assert re.search(r'iter: +2, .*l_g_content: .*t_acc_fake: ', output)
    assert '# psnr: ' in output
    for name in ('net_g', 'net_t'):
        weights = torch.load(tmp_path / f'experiments/tiny/models/{name}_latest.pth', weights_only=True)['params']
        assert all(value.isfinite().all() for value in weights.values())
    opt['train']['total_iter'] = 3
    code, output = start(IMPORT + TRAIN, opt, '--auto_resume')
    assert code == 0, output[-3000:]
    assert 'Resuming training from epoch: 0, iter: 2.' in output
    assert re.search(r'iter: +3, lr', output)


def test_basicsr_script_trains_with_patches_applied(clip_root, start):
    code, output = start(IMPORT + APPLY + TRAIN, tiny_options(clip_root))
    assert code == 0, output[-3000:]
    assert re.search(r'iter: +2, .*l_g_content: .*t_acc_fake: ', output)
