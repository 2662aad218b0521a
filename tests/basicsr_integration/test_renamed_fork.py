"""The steps in ``docs/other_trainers.md`` make the losses train and resume in a fork that has renamed the package."""

import shutil

import pytest
import torch

import dlvr_plugin
from dlvr_plugin.core.errors import InvalidValueError
from tests.basicsr_integration.conftest import INSTALLED
from tests.conftest import make_clip
from tests.docs.pages import blocks_of
from tests.helpers import REPOSITORY, write_options

# The fork gets none of the plugin's patches, so it needs its own fixes for a CPU and for current torchvision.
EDITS = {
    'basicsr': 'lbasicsr',
    'functional_tensor': 'functional',
    'torch.cuda.current_device()': '0',
    'storage.cuda(device_id)': 'storage',
}
OWN_LOSS = """
@LOSS_REGISTRY.register()
class ForkLoss(L1Loss): ...

@LOSS_REGISTRY.register()
class LPIPSLoss(L1Loss): ...
"""


@pytest.fixture
def fork(tmp_path):
    package = shutil.copytree(INSTALLED, tmp_path / 'lbasicsr', ignore=shutil.ignore_patterns('meta_info', '*.pyc'))
    for path in package.rglob('*.py'):
        text = path.read_text(encoding='utf-8')
        for old, new in EDITS.items():
            text = text.replace(old, new)
        path.write_text(text + OWN_LOSS * (path.name == 'basic_loss.py'), encoding='utf-8')
    (steps,) = (each.code for each in blocks_of(REPOSITORY / 'docs/other_trainers.md') if 'lbasicsr' in each.code)
    with (package / '__init__.py').open('a', encoding='utf-8') as file:
        file.write(f"\n{steps}\nimport sys\nassert 'basicsr' not in sys.modules\n")
    return package


@pytest.mark.slow
def test_documented_steps_train_and_resume_a_nested_t(fork, tmp_path, python):
    for name, size in (('hr', (48, 48)), ('lr', (12, 12))):
        make_clip(tmp_path / name, 4, size)
    pairs = {'name': 'pairs', 'type': 'PairedImageDataset', 'dataroot_gt': 'hr', 'dataroot_lq': 'lr', 'gt_size': 32}
    loader = {'use_hflip': True, 'use_rot': True, 'num_worker_per_gpu': 0, 'batch_size_per_gpu': 2}
    losses = [{'type': name} for name in ('ForkLoss', 'LearnedPerceptualLoss', 'HuberLoss', 'ContentMatchingLoss')]
    opt = {
        'name': 'run', 'model_type': 'SRModel', 'scale': 4, 'num_gpu': 0, 'path': {},
        'network_g': {'type': 'MSRResNet', 'num_feat': 8, 'num_block': 1},
        'datasets': {'train': {**pairs, **loader, 'io_backend': {'type': 'disk'}}},
        'train': {
            'optim_g': {'type': 'Adam', 'lr': 1e-3}, 'scheduler': {'type': 'MultiStepLR', 'milestones': [9]},
            'pixel_opt': {'type': 'CombinedLoss', 'losses': losses}, 'extra_opt': {'type': 'AmplitudeLoss'},
        },
        'logger': {'print_freq': 1, 'save_checkpoint_freq': 2, 'use_tb_logger': False},
    }  # fmt: skip
    for total in (2, 4):
        opt['train']['total_iter'] = total
        file = write_options(opt, tmp_path / 'run.yml')
        output = python(fork / 'train.py', '-opt', file, '--auto_resume', path=[tmp_path], warm=False, code=1)
        state = torch.load(tmp_path / f'experiments/run/training_states/{total}.state', weights_only=True)
        assert state['losses']['cri_pix.losses.1']['steps'] == total
    assert 'Resuming' in output
    assert output.count(' is not used: ') == output.count('train.extra_opt (AmplitudeLoss) is not used') == 1
    assert 'LPIPSLoss from lbasicsr' in output
    losses[0]['reduction'] = 'sum'
    file = write_options(opt, tmp_path / 'run.yml')
    assert 'allow: [outweighed_loss]' in python(fork / 'train.py', '-opt', file, path=[tmp_path], warm=False, code=1)


@pytest.mark.parametrize('package', ['no_such_fork', 'json'])
def test_package_that_is_not_a_fork_is_rejected(package):
    with pytest.raises(InvalidValueError, match=package):
        dlvr_plugin.register(package)
