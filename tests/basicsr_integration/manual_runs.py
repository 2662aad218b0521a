"""Prepares tiny datasets with the commands of the manual, and runs its option files in a small form."""

import os
import re
import shlex
import shutil
import sys
from functools import cache
from pathlib import Path

import pytest

from dlvr_plugin.cli.main import main
from tests.conftest import make_clip
from tests.docs.pages import BLOCKS
from tests.helpers import REPOSITORY, make_lq, read_options, save_backbone
from tests.warm_python import run_shell

TEXT = ''.join((REPOSITORY / page).read_text('utf-8') for page in ('README.md', 'options/README.md'))
RECIPES = re.findall(r'`(options/\S+\.yml)` \| `(options/\S+\.yml)`', TEXT)
RECIPES += [('options/demo/2_finetune_loss.yml', 'options/demo/3_test_loss.yml')]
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
    pages = (
        'docs/train.md',
        'docs/training_reference.md',
        'docs/paper_experiments.md',
        'docs/tutorial.md',
        'options/README.md',
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(root)
        patch.setenv('PATH', str(Path(sys.executable).parent), prepend=os.pathsep)
        for command in (line for block in BLOCKS if block.page in pages for line in block.commands):
            if 'scripts/data_preparation' in command:
                run_shell(command + ' --num_frames 6 --size 64 64' * command.endswith('datasets/demo'))
            elif command.startswith('dlvr data prepare datasets/demo'):
                assert main(shlex.split(command)[1:]) == 0
    for frame in (*root.glob('datasets/demo_textures/*/*.png'), *root.glob('datasets/demo_video/GT/*/*.png')):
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
