"""``parse_options`` returns the same result as BasicSR's function, without executing code from the file."""

import os
import random
import shutil
import sys
from collections import OrderedDict
from copy import deepcopy

import pytest
import torch
from basicsr import test as host_test
from basicsr import train as host_train
from basicsr.data import build_dataloader, build_dataset
from basicsr.models import build_model
from basicsr.utils import options as host_options

from dlvr_plugin import test as test_command
from dlvr_plugin import train as train_command
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.yaml_reader import OptionsError
from dlvr_plugin.runs.pipelines.parse import parse_options
from tests.conftest import make_clip
from tests.helpers import as_host_model, make_lq, read_options, tiny_options, video_test_set, write_options
from tests.warm_python import run_python


@pytest.fixture
def path(clip_root, tmp_path):
    """The option file of a small run."""
    opt = tiny_options(clip_root)
    opt['datasets']['val'] = video_test_set(clip_root, num_frame=3)
    opt['val'] = {'val_freq': 5e3, 'save_img': False}
    return write_options(opt, tmp_path / 'x.yml')


def plain(value):
    """Recursively convert BasicSR's ordered dictionaries to plain dictionaries."""
    return {key: plain(each) for key, each in value.items()} if isinstance(value, (dict, OrderedDict)) else value


@pytest.mark.parametrize('flags', [[], ['--debug'], ['--auto_resume'], ['--force_yml', 'train:total_iter=7', 'name=y']])
@pytest.mark.parametrize('is_train', [True, False])
def test_parsed_options_match_basicsr(path, tmp_path, monkeypatch, flags, is_train):
    if not is_train:
        opt = read_options(path)
        del opt['datasets']['train']
        opt['datasets']['test'] = opt['datasets'].pop('val')
        write_options(opt, path)
    monkeypatch.setattr(sys, 'argv', ['train.py', '-opt', str(path), *flags])
    expected, _ = host_options.parse_options(str(tmp_path), is_train=is_train)
    opt, args = parse_options(str(tmp_path), is_train=is_train)
    assert opt == plain(expected)
    assert args.opt == str(path)
    assert type(opt) is dict
    assert type(opt['train']) is dict
    assert type(opt['logger']['save_checkpoint_freq']) is int


def test_tilde_expands_to_the_home_folder(path, tmp_path, monkeypatch):
    monkeypatch.setenv('HOME', str(tmp_path))
    monkeypatch.setenv('USERPROFILE', str(tmp_path))  # used instead of HOME on Windows
    opt, _ = parse_options(str(tmp_path), argv=['-opt', str(path), '--force_yml', 'datasets:train:dataroot_gt=~/GT'])
    assert opt['datasets']['train']['dataroot_gt'] == f'{tmp_path}/GT'


def test_seed_is_random_unless_manual_seed_is_set(path, tmp_path):
    parse_options(str(tmp_path), argv=['-opt', str(path), '--force_yml', 'manual_seed=3'])
    sampled = random.random(), torch.rand(1)
    opt, _ = parse_options(str(tmp_path), argv=['-opt', str(path), '--force_yml', 'manual_seed=3'])
    assert (random.random(), torch.rand(1)) == sampled
    assert opt['manual_seed'] == 3
    opt, _ = parse_options(str(tmp_path), argv=['-opt', str(path), '--force_yml', 'manual_seed=~'])
    assert 1 <= opt['manual_seed'] <= 10000


@pytest.mark.parametrize(
    ('entry', 'message'),
    [
        ('train:optim_g:lr=1e-5', r"--force_yml .*: train.optim_g.lr: .*got '1e-5'.* 1.0e-5"),
        ('train:optim_g:lrr=1.0e-5', r'--force_yml train:optim_g:lrr=1.0e-5: train.optim_g.lrr: unknown option'),
        ('train:new:key=5', r'--force_yml .*: train.new: unknown option'),
        ('name=../x', r"--force_yml name=../x: name: .*got '../x' .*separator"),
        ('name=.', r'--force_yml name=.: name: .* a dot'),
        ('datasets:train:name=a/b', r'datasets.train.name: .*221 characters'),
        ('val:suffix=../../esc', r'val.suffix: .*separator'),
        ('network_g=~', r'--force_yml network_g=~: network_g: expected a section, got ~'),
        ('train:total_iter=!!python/name:os.system', 'the tag .* is not allowed'),
    ],
)
def test_force_yml_values_are_validated(path, tmp_path, entry, message):
    with pytest.raises(OptionsError, match=message):
        parse_options(str(tmp_path), argv=['-opt', str(path), '--force_yml', entry])


@pytest.mark.parametrize('main', [train_command.main, test_command.main])
@pytest.mark.parametrize(
    'damage',
    [
        lambda text, marker: text + f'x: !!python/object/apply:os.system ["touch {marker}"]\n',
        lambda text, marker: text.replace('total_iter', 'total_itre'),
        lambda text, marker: text.replace('print_freq: 1', 'print_freq: often'),
        lambda text, marker: text + 'name: twice\n',
        lambda text, marker: text.replace('lr: 0.0001', 'lr: 1e-4'),
        lambda text, marker: text.replace('strict_load_g: true', 'strict_load_g: true\n  oddity: folder'),
        lambda text, marker: text.replace('num_feat: 8', 'num_feat: 8]'),
        lambda text, marker: '',
    ],
)
def test_invalid_file_creates_no_output_and_executes_no_code(path, tmp_path, monkeypatch, host_log, damage, main):
    root = tmp_path / 'root'
    root.mkdir()
    monkeypatch.setenv('DLVR_ROOT', str(root))
    monkeypatch.chdir(root)
    marker = tmp_path / 'marker'
    text = path.read_text()
    path.write_text(damage(text, marker))
    assert path.read_text() != text
    assert main(['-opt', str(path)]) == 1
    assert str(path) in host_log[-1]
    assert host_log[-1].count('\n') <= 22
    assert list(root.iterdir()) == []
    assert not marker.exists()


def test_commands_do_not_replace_basicsr_parse_options(path):
    originals = host_test.parse_options, host_train.parse_options
    train_command.main(['-opt', str(path), '--force_yml', 'name=5'])
    test_command.main(['-opt', str(path), '--force_yml', 'name=5'])
    assert (host_test.parse_options, host_train.parse_options) == originals


def host_run(opt):
    """Run the steps of BasicSR's pipeline up to the first iteration, using only BasicSR's classes."""
    section = {**opt['datasets']['train'], 'phase': 'train', 'scale': opt['scale']}
    dataset = build_dataset(section)
    build_dataloader(dataset, section, num_gpu=opt['num_gpu'], dist=False, sampler=None, seed=0)
    opt = {**opt, 'dist': False, 'is_train': True, 'rank': 0, 'world_size': 1}
    opt['path'].setdefault('models', '')
    build_model(opt)
    assert opt['train']['total_iter']
    assert opt['logger']['print_freq']
    assert opt['logger']['save_checkpoint_freq']
    dataset[0]


REQUIRED_BY_THE_HOST = [
    'num_gpu', 'path', 'network_g', 'network_g.type', 'model_type', 'train.optim_g', 'train.optim_g.type',
    'train.optim_g.lr', 'train.scheduler', 'train.scheduler.type', 'train.scheduler.milestones', 'train.total_iter',
    'datasets.train.name', 'datasets.train.type', 'datasets.train.dataroot_flow', 'datasets.train.val_partition',
    'datasets.train.interval_list', 'datasets.train.random_reverse', 'datasets.train.meta_info_file',
    'datasets.train.io_backend', 'datasets.train.io_backend.type', 'datasets.train.num_frame',
    'datasets.train.gt_size', 'datasets.train.use_hflip', 'datasets.train.batch_size_per_gpu',
    'datasets.train.num_worker_per_gpu', 'logger.print_freq', 'logger.save_checkpoint_freq',
]  # fmt: skip


@pytest.fixture(scope='module')
def reds_options(tmp_path_factory):
    """Options and data for a run with BasicSR's own model and dataset, created once per module."""
    root = tmp_path_factory.mktemp('clips')
    make_clip(root / 'GT' / '001', 100, (64, 80))
    make_lq(root / 'GT', root / 'X4')
    (root / 'meta.txt').write_text('001 100 (64,80,3)\n')
    opt = as_host_model(tiny_options(root))
    del opt['datasets']['train']['exclude_clips']
    opt['datasets']['train'].update(
        type='REDSDataset', dataroot_flow=None, meta_info_file=str(root / 'meta.txt'), val_partition='REDS4'
    )
    opt['train']['pixel_opt'] = {'type': 'CharbonnierLoss'}
    yield opt
    shutil.rmtree(root)


@pytest.mark.parametrize('key', REQUIRED_BY_THE_HOST)
def test_required_keys_match_basicsr(reds_options, tmp_path, key):
    opt = deepcopy(reds_options)
    host_run(deepcopy(opt))
    *sections, name = key.split('.')
    section = opt
    for each in sections:
        section = section[each]
    del section[name]
    with pytest.raises((KeyError, TypeError, InvalidValueError)) as caught:
        host_run(deepcopy(opt))
    assert name in str(caught.value) or name == 'type'
    path = write_options(opt, tmp_path / 'x.yml')
    with pytest.raises(OptionsError) as error:
        parse_options(str(tmp_path), argv=['-opt', str(path)])
    assert tuple(key.split('.')) in [problem.key for problem in error.value.problems if problem.is_missing]


PRINT_SEED = """
import pathlib
import sys

import dlvr_plugin
import torch.distributed

from dlvr_plugin.runs.pipelines.parse import parse_options

dlvr_plugin.basicsr_integration.apply_patches()  # as the commands do

opt, _ = parse_options(sys.argv[1], argv=sys.argv[2:])
pathlib.Path(sys.argv[1], f"seed_{opt['rank']}_{opt['world_size']}").write_text(str(opt['manual_seed']))
torch.distributed.destroy_process_group()
"""


@pytest.mark.slow
def test_processes_share_one_random_seed(path, tmp_path):
    """Without ``manual_seed``, BasicSR would sample a different seed in each process."""
    script = tmp_path / 'seed.py'
    script.write_text(PRINT_SEED)
    command = ['-m', 'torch.distributed.run', '--standalone', '--nproc_per_node=2', str(script)]
    command += [str(tmp_path), '-opt', str(path), '--launcher', 'pytorch', '--force_yml', 'manual_seed=~']
    environment = {**os.environ, 'OMP_NUM_THREADS': '1', 'CUDA_VISIBLE_DEVICES': ''}
    done = run_python(command, env=environment)
    assert done.returncode == 0, done.stderr[-2000:]
    seeds = [(tmp_path / f'seed_{rank}_2').read_text() for rank in range(2)]
    assert seeds[0] == seeds[1]
