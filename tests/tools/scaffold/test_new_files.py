"""``dlvr options new`` generates valid option files that run without changes."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import torch

from dlvr_plugin import test as test_command
from dlvr_plugin import train as train_command
from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.scaffold import time_budget
from dlvr_plugin.tools.scaffold.option_files import FILES
from tests.cli.restore_files import write_model
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, make_lmdb, read_options, write_options
from tests.tools.restoration.videos import NETWORKS, tiny_generator


@pytest.fixture
def here(clip_root, monkeypatch):
    """Change to a folder with clips, whose low-quality frames are where ``dlvr data prepare`` would write them."""
    monkeypatch.chdir(clip_root)
    monkeypatch.setenv('DLVR_ROOT', str(clip_root))
    shutil.move('X4', 'GT_BIx4')
    return clip_root


@pytest.fixture(autouse=True)
def _negligible_validation(monkeypatch, request):
    if not request.node.get_closest_marker('slow'):
        monkeypatch.setattr(time_budget, 'measure_validation', lambda document, root: 1e-6)


def test_generated_option_files_are_valid(here, capsys):
    assert main(['options', 'new', 'mine', '--gt', 'GT']) == 0
    assert f'dlvr test -opt {Path("mine/3_test.yml")}' in capsys.readouterr().out
    assert main(['options', 'check', 'mine/1_pretrain.yml']) == 0
    assert main(['options', 'check', '--no-files', *(f'mine/{file}' for file in FILES)]) == 0
    opt = read_options(here / 'mine/2_discriminative_space.yml')
    assert opt['name'] == 'mine_2_discriminative_space'
    assert opt['datasets']['train']['exclude_clips'] == ['002']
    assert opt['datasets']['train']['gt_size'] == 64
    assert (opt['datasets']['val']['type'], opt['datasets']['val']['clips']) == ('ClipTestDataset', ['002'])
    assert read_options(here / 'mine/3_test.yml')['path']['pretrain_network_g'].split('/')[1] == opt['name']


def test_single_clip_with_small_frames_must_be_named_for_validation(here, host_log, capsys):
    make_clip(here / 'small' / '0', 13, (40, 40))
    assert main(['options', 'new', 'mine', '--gt', 'small']) == 1
    make_clip(here / 'small' / 'flash', 2, (40, 40))  # too short to train on
    assert main(['options', 'new', 'mine', '--gt', 'small']) == 1
    assert '--val-clips 0' in host_log[-1]
    assert not (here / 'mine').exists()
    assert main(['options', 'new', 'mine', '--gt', 'small', '--val-clips', '0']) == 0
    assert 'also used for training' in (here / 'mine/3_test.yml').read_text()
    space = here / 'mine/2_discriminative_space.yml'
    assert main(['options', 'check', str(space)]) == 1
    assert capsys.readouterr().out.count('problem') == 1  # only the weights from step 1 are missing
    space.write_bytes(space.read_bytes().replace(b'random_shift: 0', b'random_shift: 16'))
    assert main(['options', 'check', str(space)]) == 1
    out = capsys.readouterr().out
    assert 'net_g_latest.pth does not exist' in out
    assert 'gt_size' in out


def test_command_line_flags_are_applied_to_generated_options(here):
    make_clip(here / 'sharp' / '1', 7, (96, 208))
    make_clip(here / 'sharp' / '2', 7, (160, 208))
    make_clip(here / 'sharp' / 'a b', 7, (96, 96))
    shutil.copytree(here / 'sharp', here / 'blurred')
    flags = ['--gt', 'sharp', '--lq', 'blurred', '--scale', '1', '--name', 'x', '--val-clips', '1', 'a b']
    assert main(['options', 'new', 'a/b', *flags]) == 0
    opt = read_options(here / 'a/b/1_pretrain.yml')
    assert (opt['name'], opt['scale'], opt['network_g']['hr_in']) == ('x_1_pretrain', 1, True)
    assert (opt['datasets']['train']['gt_size'], opt['datasets']['train']['exclude_clips']) == (96, ['1', 'a b'])
    assert main(['options', 'check', 'a/b/1_pretrain.yml']) == 0


@pytest.mark.parametrize('scale', [4, 1])
def test_gt_only_lmdb_uses_on_the_fly_degradation(here, scale):
    make_lmdb(here / 'GT', here / 'GT.lmdb')
    assert main(['options', 'new', 'mine', '--gt', 'GT.lmdb', '--scale', str(scale)]) == 0
    assert read_options(here / 'mine/1_pretrain.yml')['datasets']['train']['dataroot_lq'] is None
    assert main(['options', 'check', 'mine/1_pretrain.yml']) == 0


@pytest.mark.parametrize(
    ('flags', 'message'),
    [
        (['--gt', 'nowhere', '--lq', 'GT_BIx4'], 'nowhere does not exist'),
        (['--gt', 'nowhere'], 'nowhere does not exist'),
        (['--gt', 'GT', '--val-clips', '9'], 'clip 9.*000, 001, 002'),
        (['--gt', 'GT', '--name', '../x'], "'../x' is not a valid"),
        (['--gt', 'GT.lmdb', '--lq', 'GT_BIx4'], 'GT.lmdb and GT_BIx4.*same format'),
        (['--gt', 'GT', '--opt', 'GT'], '--opt.*--finetune'),
        (['--gt', 'tiny', '--lq', 'tiny'], '32 pixels.*24'),
    ],
)
def test_invalid_arguments_are_reported_and_nothing_is_written(here, host_log, flags, message):
    make_lmdb(here / 'GT', here / 'GT.lmdb')
    make_clip(here / 'tiny' / '0', 7, (24, 48))
    assert main(['options', 'new', 'mine', *flags]) == 1
    assert re.search(message, host_log[-1])
    assert not (here / 'mine').exists()


def test_existing_files_are_not_overwritten(here, host_log):
    (here / 'mine').mkdir()
    (here / 'mine/3_test.yml').write_text('mine')
    assert main(['options', 'new', 'mine', '--gt', 'GT']) == 1
    assert f'{Path("mine/3_test.yml")} already exists' in host_log[-1]
    assert [path.name for path in (here / 'mine').iterdir()] == ['3_test.yml']


@pytest.mark.parametrize(
    ('hours', 'seconds', 'num_feat', 'batch_size', 'iterations'),
    [
        (24, 1, 64, 4, 51_000),
        (1, 1, 16, 4, 34_000),
        (3, 1, 32, 4, 25_000),
        (0.01, 1, 16, 4, 340),
        (100, 0.5, 64, 8, 210_000),  # the batch size doubles once, because a larger batch runs out of memory
        (10**4, 0.001, 64, 8, 600_000),
    ],
)
def test_generated_config_fits_time_budget(here, monkeypatch, hours, seconds, num_feat, batch_size, iterations):
    def measure(document, root):
        size, batch = document.value['network_g']['num_feat'], document.value['datasets']['train']['batch_size_per_gpu']
        if batch > 8:
            raise DataError('too large') from torch.cuda.OutOfMemoryError()
        return seconds * (size / 64) ** 2 * batch / 4

    monkeypatch.setattr(time_budget, 'measure_step', measure)
    assert main(['options', 'new', 'mine', '--gt', 'GT', '--hours', str(hours)]) == 0
    opt, second = (read_options(here / 'mine' / file) for file in FILES[:2])
    assert opt['network_g'] == second['network_g']
    assert opt['network_g']['num_feat'] == num_feat
    assert opt['datasets']['train']['batch_size_per_gpu'] == batch_size
    assert (opt['train']['total_iter'], second['train']['total_iter']) == (iterations, iterations // 2)


def test_time_budget_config_enables_bfloat16_on_supported_gpus(here, monkeypatch):
    monkeypatch.setattr(time_budget, 'measure_step', lambda document, root: 0.1)
    monkeypatch.setattr(time_budget, '_machine_settings', lambda: {'precision': '  amp: bf16\n'})
    assert main(['options', 'new', 'mine', '--gt', 'GT', '--hours', '1']) == 0
    assert [read_options(here / 'mine' / file)['train']['amp'] for file in FILES[:2]] == ['bf16', 'bf16']


@pytest.mark.parametrize(
    ('name', 'num_frame', 'host_model'),
    [('SRVGGNetCompact', 3, 'SRModel'), ('EDVR', 5, 'EDVRModel'), ('FRNet', 7, 'VideoRecurrentModel')],
)
def test_finetune_flag_generates_option_files_for_pretrained_network(here, monkeypatch, name, num_frame, host_model):
    monkeypatch.setattr(time_budget, 'measure_step', lambda document, root: 3.0)
    weights = write_model(here / 'trained.pth', name)
    assert main(['options', 'new', 'mine', '--gt', 'GT', '--finetune', weights, '--hours', '1']) == 0
    opt, test = (read_options(here / 'mine' / file) for file in ('1_discriminative_space.yml', '2_test.yml'))
    assert opt['network_g'] == test['network_g'] == NETWORKS[name]
    assert (opt['host_model'], opt['datasets']['train']['num_frame']) == (host_model, num_frame)
    assert (opt['train']['init_t_iters'], opt['train']['total_iter']) == (500, 1000)
    assert main(['options', 'check', 'mine/1_discriminative_space.yml']) == 0


def test_finetune_requires_config_if_checkpoint_lacks_metadata(here, host_log):
    torch.save(tiny_generator('FRNet').net.state_dict(), here / 'published.pth')
    words = ['options', 'new', 'mine', '--gt', 'GT', '--finetune', 'published.pth']
    assert main(words) == 1
    assert re.search('published.pth.*--opt', host_log[-1])
    write_options({'network_g': NETWORKS['FRNet']}, here / 'any.yml')
    assert main([*words, '--opt', 'any.yml']) == 0
    assert main(['options', 'check', 'mine/1_discriminative_space.yml']) == 0


@pytest.mark.slow
def test_time_budget_generates_valid_configs_end_to_end(here):
    assert main(['options', 'new', 'mine', '--gt', 'GT', '--hours', '0.5']) == 0
    assert main(['options', 'check', 'mine/1_pretrain.yml']) == 0


@pytest.mark.slow
def test_generated_configs_run_end_to_end(here, host_log):
    assert main(['options', 'new', 'mine', '--gt', 'GT']) == 0
    small = ['num_feat=8', 'deformable_groups=2', 'num_extract_block=1', 'num_reconstruct_block=1']
    flags = ['--force_yml', 'num_gpu=0', *(f'network_g:{each}' for each in small)]
    few = ['train:total_iter=2', 'logger:use_tb_logger=false', 'datasets:train:num_worker_per_gpu=0']
    assert train_command.main(['-opt', 'mine/1_pretrain.yml', *flags, *few]) == 0, host_log[-1]
    assert train_command.main(['-opt', f'mine/{FILES[1]}', *flags, *few, 'train:init_t_iters=1']) == 0, host_log[-1]
    assert test_command.main(['-opt', 'mine/3_test.yml', *flags]) == 0, host_log[-1]
    assert len(list((here / 'results/mine_3_test').rglob('*.png'))) == 7
    weights = torch.load(here / 'experiments/mine_2_discriminative_space/models/net_t_latest.pth', weights_only=True)
    assert 'params' in weights
    assert main(['options', 'check', *(f'mine/{file}' for file in FILES), *flags]) == 0


def test_built_package_includes_the_templates(tmp_path):
    command = [sys.executable, 'setup.py', '-q', 'build_py', '--build-lib', str(tmp_path)]
    subprocess.run(command, cwd=REPOSITORY, check=True, capture_output=True, timeout=100)
    made = {path.name for path in (tmp_path / 'dlvr_plugin/tools/scaffold/templates').iterdir()}
    assert made == {*FILES, 'finetune.yml', 'learned_loss.yml'}


@pytest.mark.parametrize('has_hardware', [True, False])
def test_time_budget_config_uses_one_gpu_and_avoids_emulated_bfloat16(here, monkeypatch, has_hardware):
    measured = []
    monkeypatch.setattr(time_budget, 'has_usable_gpu', lambda: True)
    monkeypatch.setattr(torch.cuda, 'get_device_name', lambda device: 'one of two')
    monkeypatch.setattr(
        torch.cuda, 'is_bf16_supported', lambda including_emulation=True: including_emulation or has_hardware
    )
    monkeypatch.setattr(time_budget, 'measure_step', lambda document, root: measured.append(document.value) or 0.1)
    assert main(['options', 'new', 'mine', '--gt', 'GT', '--hours', '1']) == 0
    for opt in (*measured, *(read_options(here / 'mine' / file) for file in FILES[:2])):
        assert (opt['num_gpu'], opt['train'].get('amp')) == (1, 'bf16' if has_hardware else None)


@pytest.mark.parametrize(('memory', 'chosen'), [(64 * 8, (64, 8)), (16 * 4, (16, 4)), (16, (16, 1)), (1, None)])
def test_time_budget_config_limits_model_and_batch_size_to_memory(here, monkeypatch, host_log, memory, chosen):
    def measure(document, root):
        if document.value['network_g']['num_feat'] * document.value['datasets']['train']['batch_size_per_gpu'] > memory:
            raise torch.OutOfMemoryError('CUDA out of memory.')
        return 0.001

    monkeypatch.setattr(time_budget, 'measure_step', measure)
    assert main(['options', 'new', 'mine', '--gt', 'GT', '--hours', '100']) == (0 if chosen else 1)
    if chosen:
        opt = read_options(here / 'mine' / FILES[0])
        assert (opt['network_g']['num_feat'], opt['datasets']['train']['batch_size_per_gpu']) == chosen
    else:
        assert 'out of memory' in host_log[-1]


def test_unsupported_scale_error_suggests_finetune_flag(here, host_log):
    assert main(['options', 'new', 'mine', '--gt', 'GT', '--scale', '8']) == 1
    assert '--finetune' in host_log[-1]


@pytest.mark.parametrize(
    ('scale', 'flags', 'code', 'text'),
    [
        (2, ['--scale', '2'], 0, 'frames are read from small'),
        (2, ['--scale', '4'], 1, 'have scale 2'),
        (8, [], 1, 'The scale of the pairs must be between'),
    ],
)
def test_scale_that_comes_from_the_pairs_is_reported(here, host_log, scale, flags, code, text):
    for clip in 'ab':
        make_clip(here / 'large' / clip, 7, (64, 64))
        make_clip(here / 'small' / clip, 7, (64 // scale, 64 // scale))
    assert main(['options', 'new', 'mine', '--gt', 'large', '--lq', 'small', *flags]) == code
    assert any(text in line for line in host_log)
