"""The plugin imports and trains in copies of BasicSR with some modules removed, as in published forks."""

import re
import shutil

import pytest
import torch
from basicsr.data.data_util import generate_frame_indices

from dlvr_plugin.basicsr_integration.hidden_fork import warn_of_hidden_fork
from dlvr_plugin.ops.frame_windows import window_indices
from tests.basicsr_integration.conftest import INSTALLED
from tests.conftest import make_clip
from tests.helpers import legacy_bytes, write_options

FAMILIES = {
    'video archs': ('archs', 'basicvsr basicvsrpp edvr duf tof spynet'),
    'image archs': ('archs', 'ecbsr edsr rcan ridnet rrdbnet srresnet srvgg swinir discriminator'),
    'face archs': ('archs', 'dfdnet hifacegan stylegan2'),
    'video models': ('models', 'edvr video_base video_gan video_recurrent video_recurrent_gan'),
    'image models': ('models', 'esrgan hifacegan realesrgan realesrnet srgan stylegan2 swinir video_gan'),
    'datasets': ('data', 'ffhq realesrgan realesrgan_paired reds single_image video_test vimeo90k'),
}
ARCH = """
from torch import nn
from basicsr.utils.registry import ARCH_REGISTRY

@ARCH_REGISTRY.register()
class ForkNet(nn.Sequential):
    def __init__(self):
        super().__init__(nn.Conv2d(3, 48, 3, padding=1), nn.PixelShuffle(4))
"""
OWN_LPIPS = """
from basicsr.utils.registry import LOSS_REGISTRY

@LOSS_REGISTRY.register()
class LPIPSLoss: ...
"""


@pytest.fixture
def fork(tmp_path):
    """A checkout of BasicSR with a custom architecture."""
    package = shutil.copytree(INSTALLED, tmp_path / 'fork/basicsr', ignore=shutil.ignore_patterns('meta_info'))
    (package / 'archs/forknet_arch.py').write_text(ARCH)
    return package


def delete(fork, family):
    folder, names = FAMILIES[family]
    kind = {'archs': 'arch', 'models': 'model', 'data': 'dataset'}[folder]
    for name in names.split():
        (fork / folder / f'{name}_{kind}.py').unlink(missing_ok=True)


def mixed_loss_options(tmp_path):
    for name, size in (('hr', (48, 48)), ('lr', (12, 12))):
        make_clip(tmp_path / name, 4, size)
    pairs = {'name': 'pairs', 'type': 'PairedImageDataset', 'dataroot_gt': 'hr', 'dataroot_lq': 'lr'}
    loader = {'gt_size': 32, 'use_hflip': True, 'use_rot': True, 'num_worker_per_gpu': 0, 'batch_size_per_gpu': 2}
    return {
        'name': 'mixed', 'model_type': 'SRModel', 'scale': 4, 'num_gpu': 0, 'network_g': {'type': 'ForkNet'},
        'path': {},
        'datasets': {
            'train': {**pairs, **loader, 'io_backend': {'type': 'disk'}},
            'val': {**pairs, 'io_backend': {'type': 'disk'}},
        },
        'train': {
            'optim_g': {'type': 'Adam', 'lr': 1e-3}, 'total_iter': 2,
            'scheduler': {'type': 'MultiStepLR', 'milestones': [4], 'gamma': 0.5},
            'pixel_opt': {'type': 'HuberLoss'}, 'perceptual_opt': {'type': 'DiscriminativeSpaceLoss'},
        },
        'val': {'val_freq': 10, 'save_img': False, 'metrics': {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}},
        'logger': {'print_freq': 1, 'save_checkpoint_freq': 10, 'use_tb_logger': False},
    }  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize('family', FAMILIES)
def test_loss_works_in_basicsr_fork(fork, tmp_path, python, family):
    delete(fork, family)
    file = write_options(mixed_loss_options(tmp_path), tmp_path / 'mixed.yml')
    output = python(fork / 'train.py', '-opt', file, path=[fork.parent])
    assert 'l_percep: ' in output
    assert '# psnr: ' in output
    assert (fork.parent / 'experiments/mixed/models/net_g_latest.pth').is_file()


@pytest.mark.slow
def test_fork_loads_legacy_checkpoint_with_its_own_code(fork, tmp_path, python):
    (tmp_path / 'old.pth').write_bytes(legacy_bytes({'0.bias': torch.full((48,), 7.0)}))
    loading = """
        import torch
        del torch.serialization._legacy_load  # as restricted in recent versions
        self.load_state_dict(torch.load('old.pth'), strict=False)
        print('bias', self[0].bias[0].item())
    """
    (fork / 'archs/forknet_arch.py').write_text(ARCH + loading)
    file = write_options(mixed_loss_options(tmp_path), tmp_path / 'mixed.yml')
    assert 'bias 7.0' in python(fork / 'train.py', '-opt', file, path=[fork.parent])


@pytest.mark.slow
def test_cli_reports_missing_classes_in_minimal_basicsr_fork(fork, tmp_path, python):
    for family in FAMILIES:
        delete(fork, family)
    (fork / 'archs/arch_util.py').unlink()
    opt, options = mixed_loss_options(tmp_path), {'path': [fork.parent], 'DLVR_ROOT': str(tmp_path)}
    file = write_options(opt, tmp_path / 'mixed.yml')
    assert 'l_percep: ' in python('-m', 'dlvr_plugin.cli', 'train', '-opt', file, **options)
    output = python(fork / 'train.py', '-opt', file, '--force_yml', 'model_type=FRVSRModel', code=1, **options)
    assert re.search('FRVSRModel .*basicsr.models.video_recurrent_model.VideoRecurrentModel', output)
    assert 'Traceback' not in output


@pytest.mark.slow
@pytest.mark.parametrize('is_inside', [True, False], ids=['registered first', 'registered later'])
def test_fork_class_takes_precedence_on_name_conflict(fork, python, is_inside):
    (fork / 'losses/own_loss.py' if is_inside else fork.parent / 'own_loss.py').write_text(OWN_LPIPS)
    code = f'import basicsr{"" if is_inside else ", own_loss"}; from basicsr.utils.registry import LOSS_REGISTRY as R; '
    output = python('-c', code + "print(R.get('LPIPSLoss'), R.get('HuberLoss'))", path=[fork.parent])
    assert "own_loss.LPIPSLoss'> <class 'dlvr_plugin." in output
    assert output.count('dlvr_plugin: LPIPSLoss') == 1


@pytest.mark.slow
def test_skipped_patches_are_logged_in_one_line(fork, tmp_path, python):
    for file, text in (('models/base_model.py', 'decay=0.999'), ('train.py', 'start_epoch = 0')):
        (fork / file).write_text((fork / file).read_text().replace(text, f'{text} * 1'))
    file = write_options(mixed_loss_options(tmp_path), tmp_path / 'mixed.yml')
    python(fork / 'train.py', '-opt', file, path=[fork.parent])
    log = next(fork.parent.glob('experiments/mixed/*.log')).read_text()
    (line,) = (line for line in log.splitlines() if 'not patched' in line)
    assert 'BaseModel.model_ema' in line
    assert log.count('gets no safeguards') == 1


@pytest.mark.slow
def test_plugin_registers_if_a_fork_imports_it_while_loading(fork, python):
    (fork / 'archs/with_plugin_arch.py').write_text('from dlvr_plugin import LearnedPerceptualLoss')
    code = "from basicsr.utils.registry import *; print('FRVSRModel' in MODEL_REGISTRY, 'HuberLoss' in LOSS_REGISTRY)"
    assert python('-c', code, path=[fork.parent], DLVR_REGISTER='0') == 'True True\n'


@pytest.fixture
def old_fork(tmp_path):
    """The layout of NAFNet and Restormer: no registries, and no ``__init__.py`` at the top."""
    package = tmp_path / 'old/basicsr'
    (package / 'losses').mkdir(parents=True)
    (package / 'losses/__init__.py').write_text('from dlvr_plugin.losses import DiscriminativeSpaceLoss\n')
    (package / 'train.py').write_text(
        'import torch\nimport basicsr.losses\nimport dlvr_plugin.losses\n'
        "print('loss', basicsr.losses.DiscriminativeSpaceLoss()(*torch.rand(2, 1, 3, 32, 32))[0] > 0)\n"
    )
    return package


@pytest.mark.slow
def test_losses_can_be_imported_in_fork_without_registries(old_fork, python):
    hidden = python(old_fork / 'train.py', path=[old_fork.parent], code=1)
    assert f'{old_fork} is not used' in hidden
    assert str(old_fork / '__init__.py') in hidden
    (old_fork / '__init__.py').touch()
    assert 'loss tensor(True)' in python(old_fork / 'train.py', path=[old_fork.parent])
    assert 'registries' in python('-m', 'dlvr_plugin.cli', 'options', 'table', path=[old_fork.parent], code=1)


def test_color_utils_are_importable_with_basicsr_1_3():
    from basicsr.utils import color_util, matlab_functions

    assert matlab_functions.rgb2ycbcr is color_util.rgb2ycbcr


@pytest.mark.parametrize('padding', ['replicate', 'reflection', 'reflection_circle', 'circle'])
def test_sliding_window_frame_indices_match_basicsr(padding):
    for length in range(1, 9):
        for center in range(length):
            for num_frame in (1, 3, 5, 7):
                expected = generate_frame_indices(center, length, num_frame, padding)
                assert window_indices(center, length, num_frame, padding) == expected


@pytest.mark.slow
def test_fork_without_registries_finds_outweighed_losses_and_ignored_options(old_fork, python):
    (old_fork / '__init__.py').touch()
    (old_fork / 'models').mkdir()
    (old_fork / 'models/base_model.py').write_text('class BaseModel:\n    def __init__(self, opt): self.opt = opt')
    train = {'pixel_opt': {'type': 'PSNRLoss'}, 'perceptual_opt': {'type': 'LearnedPerceptualLoss'}}
    train['freeze_g'] = ['intro']
    code = f'import basicsr.losses, basicsr.models.base_model as m; m.BaseModel(dict(is_train=True, train={train}'
    for allow, text in (([], 'pixel_opt.type is PSNRLoss'), (['outweighed_loss'], 'train.freeze_g has no effect')):
        assert text in python('-c', f'{code}, allow={allow}))', path=[old_fork.parent], code=1)


@pytest.mark.slow
def test_fork_without_registries_finds_the_losses_in_its_own_module(old_fork, python):
    (old_fork / '__init__.py').touch()
    (old_fork / 'models').mkdir()
    (old_fork / 'models/base_model.py').write_text('class BaseModel:\n    def __init__(self, opt): self.opt = opt')
    (old_fork / 'models/losses.py').write_text('class HuberLoss: pass')
    code = (
        'from basicsr.models import base_model, losses; base_model.BaseModel({}); '
        'print(losses.HuberLoss.__module__, losses.CombinedLoss.__module__)'
    )
    assert 'basicsr.models.losses dlvr_plugin.losses.combined_loss' in python('-c', code, path=[old_fork.parent])


MODEL_WITHOUT_REGISTRIES = """
import basicsr.losses, torch
from basicsr.models.base_model import BaseModel
from dlvr_plugin import losses

class Model(BaseModel):
    def __init__(self, opt):
        super().__init__(opt)
        self.cri_pix, self.cri_perceptual = (getattr(losses, each.pop('type'))() for each in opt['train'].values())

    def optimize_parameters(self, current_iter, tb_logger):
        self.cri_pix(torch.rand(1, 3, 8, 8, requires_grad=True), torch.rand(1, 3, 8, 8))

train = {'pixel_opt': {'type': 'HuberLoss'}, 'perceptual_opt': {'type': 'AmplitudeLoss'}}
model = Model({'is_train': True, 'train': train})
for current_iter in (1, 2, 3):
    model.optimize_parameters(current_iter, None)
"""


@pytest.mark.slow
def test_fork_without_registries_stops_at_an_unused_loss(old_fork, python):
    (old_fork / '__init__.py').touch()
    (old_fork / 'models').mkdir()
    (old_fork / 'models/base_model.py').write_text('class BaseModel:\n    def __init__(self, opt): self.opt = opt')
    (old_fork.parent / 'loop.py').write_text(MODEL_WITHOUT_REGISTRIES)
    output = python(old_fork.parent / 'loop.py', path=[old_fork.parent], warm=False, code=1)
    assert output.count('train.perceptual_opt (AmplitudeLoss) is not used') == 1
    assert output.count('does call train.pixel_opt') == 1


def test_fresh_checkout_of_basicsr_is_not_sent_to_pythonpath(old_fork, host_log):
    (old_fork / '__init__.py').write_text('from .version import __version__')
    warn_of_hidden_fork(old_fork.parent)
    assert f'pip install --no-deps -e {old_fork.parent}' in host_log[-1]  # which generates version.py
