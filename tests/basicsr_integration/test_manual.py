"""Follows the manual from the published datasets to the test of every recommended option file.

BasicSR's unmodified scripts run each file in a new process. Only the data, networks, batches and schedules shrink.
The downloads are replaced by seeded random weights.
"""

import math
import os
import re
import shlex
import shutil
import sys
from functools import cache
from pathlib import Path

import pytest
import torch
from basicsr.archs import build_network

from dlvr_plugin.cli.main import main
from tests.basicsr_integration.conftest import INSTALLED
from tests.conftest import make_clip
from tests.docs.pages import BLOCKS
from tests.helpers import REPOSITORY, make_lq, read_options, save_backbone
from tests.warm_python import run_shell

TEXT = ''.join((REPOSITORY / page).read_text('utf-8') for page in ('README.md', 'options/README.md'))
RECIPES = re.findall(r'`(options/\S+\.yml)` \| `(options/\S+\.yml)`', TEXT)
DVD_TEST = ['720p_240fps_2', *(f'IMG_{number:04d}' for number in (3, 21, 30, 31, 32, 33, 37, 39, 49))]
SMALL = {'num_feat': 8, 'deformable_groups': 1, 'num_block': 1, 'num_extract_block': 1, 'num_reconstruct_block': 1}
SMALL |= {'mid_channels': 8, 'num_blocks': 1}
SIDE = 144  # BasicVSR's flow network needs more than 32 input pixels


def write_published_layouts(datasets, side):
    reds = datasets / 'REDS'
    for clip in ('000', '001', '011', '015', '020'):
        # BasicSR assumes 100 frames only in the training clips.
        make_clip(reds / 'train_sharp' / clip, 100 if clip == '001' else 6, (side, side), seed=int(clip))
    make_lq(reds / 'train_sharp', reds / 'train_sharp_bicubic/X4')
    shutil.copytree(reds / 'train_sharp', reds / 'train_blur')
    for seed, scene in enumerate([*DVD_TEST, 'IMG_0001']):
        for part in ('GT', 'input'):
            make_clip(folder := datasets / 'DVD/quantitative_datasets' / scene / part, 6, (64, 64), '.jpg', seed)
            for frame in sorted(folder.iterdir()):
                frame.rename(frame.with_name(frame.name[3:]))
    for seed, part in enumerate(('DF2K_HR', 'DIV2K_valid_HR')):
        make_clip(datasets / 'DF2K' / part, 2, (96, 130), seed=seed)


def side_for(file):
    return 256 if 'BasicVSRPP' in file else SIDE


@cache
def prepare(parent, side):
    """Return a folder in which the preparation commands of the manual have run."""
    root = parent / f'manual_{side}'
    write_published_layouts(root / 'datasets', side)
    for name in ('dlvr_plugin', 'options', 'scripts'):
        (root / name).symlink_to(REPOSITORY / name)
    pages = ('docs/train.md', 'docs/tutorial.md')
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(root)
        patch.setenv('PATH', str(Path(sys.executable).parent), prepend=os.pathsep)
        for command in (line for block in BLOCKS if block.page in pages for line in block.commands):
            if 'scripts/data_preparation' in command:
                run_shell(command + ' --num_frames 6 --size 64 64' * command.endswith('datasets/demo'))
            elif command.startswith('dlvr data prepare datasets/demo'):
                assert main(shlex.split(command)[1:]) == 0
    for frame in root.glob('datasets/demo_textures/*/*.png'):
        if int(frame.stem) >= 6:
            frame.unlink()
    save_backbone(root / 'alexnet.pth')
    (root / 'experiments').mkdir()
    return root


def smaller_network(opt):
    if opt['name'].startswith('demo'):  # its weights are included
        return {}
    fixed = {'num_feat'} if 'BasicVSR' in opt['name'] else set()
    return {key: SMALL[key] for key in SMALL.keys() & opt['network_g'].keys() - fixed}


def run_script(python, file, *overrides, **environment):
    opt = read_options(REPOSITORY / file)
    changes = {f'network_g:{key}': value for key, value in smaller_network(opt).items()} | {'num_gpu': 0}
    if 'lpips' in opt.get('val', {}).get('metrics', ()):
        changes['val:metrics:lpips:weights'] = 'alexnet.pth'
    if 'train' in opt:
        samples = {'gt_size': side_for(file), 'num_frame': 3} if 'BasicVSR' in file else {'gt_size': 64}
        samples |= {'batch_size_per_gpu': 2, 'num_worker_per_gpu': 0}
        changes |= {f'datasets:train:{key}': value for key, value in samples.items()}
        changes |= {'train:total_iter': 2, 'logger:print_freq': 1}
        changes |= {'train:init_t_iters': 1} if 'init_t_iters' in opt['train'] else {}
        changes |= {'gt_size': 64, 'network_d:num_feat': 8} if 'network_d' in opt else {}
    script = 'basicsr.train' if 'train' in opt else 'basicsr.test'
    flags = (f'{key}={value}' for key, value in changes.items())
    output = python('-m', script, '-opt', file, '--force_yml', *flags, *overrides, **environment)
    assert not re.search('almost no effect|pairs by position|broadcast|relation loss is disabled', output)
    return output, {name: float(value) for name, value in re.findall(r'\n\t # (\w+): (\S+)', output)}


def test_every_recommended_file_is_part_of_a_recipe():
    # The zoo's test files need no training.
    recommended = {file for file in re.findall(r'options/[\w/]+\.yml', TEXT) if '_zoo_' not in file}
    assert recommended == {file for pair in RECIPES for file in pair}
    assert {*REPOSITORY.glob('options/train/*/*LearnedLoss.yml')} < {REPOSITORY / train for train, _ in RECIPES}


@pytest.mark.slow
@pytest.mark.parametrize(('train', 'test'), RECIPES, ids=[Path(train).stem for train, _ in RECIPES])
def test_recommended_recipe_trains_validates_and_tests(tmp_path_factory, tmp_path, python, train, test):
    for each in prepare(tmp_path_factory.getbasetemp(), side_for(train)).iterdir():
        (tmp_path / each.name).symlink_to(each)
    opt = read_options(REPOSITORY / train)
    start, key = tmp_path / opt['path']['pretrain_network_g'], opt['path'].get('param_key_g', 'params')
    if 'pretrained_models' in start.parts:
        assert any(start.name in (REPOSITORY / f'docs/{x}.md').read_text('utf-8') for x in ('generators', 'pretrained'))
        start.parent.mkdir(parents=True, exist_ok=True)
        torch.save({key: build_network(opt['network_g'] | smaller_network(opt)).state_dict()}, start)
    elif not start.exists():
        run_script(python, Path(train).with_stem(start.parts[-3].removeprefix('demo_')).as_posix())

    output, validated = run_script(python, train)
    assert re.search(r'iter: +2,.* (l_percep|l_g_percep|l_g_content): \d', output)
    _, tested = run_script(python, test)
    assert all(
        map(math.isfinite, ((tested if 'mixed' in train else validated)['lpips'], *validated.values(), tested['psnr']))
    )
    if not re.search('demo|mixed', train):  # these test other clips, or skip other frames
        # BasicSR's recurrent model validates the current weights, but the test loads the EMA weights.
        assert {key: tested[key] for key in validated} == pytest.approx(
            validated, abs=2e-4, rel=0.03 if 'BasicVSR' in train else 0
        )
    assert list(tmp_path.glob('results/*/visualization/**/*.png'))

    before, after = torch.load(start)[key], torch.load(tmp_path / f'experiments/{opt["name"]}/models/net_g_latest.pth')
    changed = {name.split('.')[0] for name in before if not torch.equal(before[name], after['params'][name])}
    assert 'conv_last' in changed
    if 'BasicVSR' in train:
        assert changed == {
            'reconstruction' if 'PP' in train else 'fusion',
            'upconv1',
            'upconv2',
            'conv_hr',
            'conv_last',
        }


@pytest.mark.slow
def test_mixed_losses_train_without_the_patches(tmp_path, python, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv('PATH', str(Path(sys.executable).parent), prepend=os.pathsep)
    write_published_layouts(tmp_path / 'datasets', 64)
    for name in ('options', 'scripts'):
        Path(name).symlink_to(REPOSITORY / name)
    # Without the patches, BasicSR writes its experiments next to its package.
    shutil.copytree(INSTALLED, 'basicsr')
    run_shell('bash scripts/data_preparation/prepare_reds.sh --codec png')
    run_shell('bash scripts/data_preparation/prepare_reds4.sh')
    opt = read_options(REPOSITORY / (file := 'options/train/EDVR/train_EDVR_M_x4_SR_REDS4_mixed_losses.yml'))
    (start := Path(opt['path']['pretrain_network_g'])).parent.mkdir(parents=True)
    torch.save({'params': build_network(opt['network_g'] | smaller_network(opt)).state_dict()}, start)
    # BasicSR's own video validation requires a GPU.
    output, _ = run_script(python, file, 'val=~', DLVR_PATCHES='0', warm=False)
    assert re.search(r'(?s)DLVR_PATCHES=0.*iter: +2,.* l_pix: \d.* l_percep: \d', output)
    assert Path(f'experiments/{opt["name"]}/models/net_g_latest.pth').exists()
