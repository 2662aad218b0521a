"""BasicSR's scripts report a wrong option file, a wrong override and missing weights."""

import sys

import pytest

from dlvr_plugin.basicsr_integration.scripts.command_line import adapt_argument, describe_option_problems
from dlvr_plugin.core.errors import CheckpointError, DataError, InvalidValueError
from tests.basicsr_integration.stock_runs import stock_options
from tests.helpers import REPOSITORY, read_options, write_options


@pytest.fixture
def opt(clip_root):
    options = stock_options(clip_root, 'SRModel', 'perceptual_opt')
    options['train']['total_iter'] = 1
    return options


def test_training_script_rejects_a_test_file_before_writing(opt, pipeline, tmp_path):
    del opt['train']
    with pytest.raises(InvalidValueError, match='basicsr.test'):
        pipeline(opt, script='train')
    assert not (tmp_path / 'experiments').exists()


def test_test_script_names_missing_weights(opt, pipeline):
    del opt['train'], opt['datasets']['train']
    opt['val'] = {'save_img': False}
    with pytest.raises(CheckpointError, match='missing.pth.*path.pretrain_network_g'):
        pipeline(opt, '--force_yml', 'path:pretrain_network_g=missing.pth')


@pytest.mark.parametrize(('file', 'advice'), [('notes.txt', 'Train the run my_run'), ('net_g_1.pth', 'another check')])
def test_advice_on_a_missing_checkpoint_depends_on_the_run(opt, pipeline, tmp_path, file, advice):
    (tmp_path / 'experiments/my_run/models').mkdir(parents=True)
    (tmp_path / 'experiments/my_run/models' / file).touch()
    opt.update(allow=['training_file'], val={'save_img': False})
    with pytest.raises(CheckpointError, match=advice):
        pipeline(opt, '--force_yml', 'path:pretrain_network_g=experiments/my_run/models/net_g_9.pth', script='test')


@pytest.mark.parametrize(
    ('file', 'page'),
    [
        ('train/EDVR/train_EDVR_M_x4_SR_REDS4_DiscriminativeSpace', 'train'),
        ('train/EDVR/train_EDVR_L_deblur_DVD_DiscriminativeSpace', 'paper_experiments'),
        ('test/OVD/test_OVD_S_zoo_REDS4', 'train'),
        ('test/EDVR/test_EDVR_S_zoo_Vid4', 'models'),
        ('demo/train_learned', 'tutorial'),
    ],
)
def test_recipe_without_its_data_points_to_the_preparation(pipeline, tmp_path, monkeypatch, file, page):
    monkeypatch.chdir(tmp_path)  # the checkout may contain the data
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    opt = read_options(REPOSITORY / f'options/{file}.yml')
    with pytest.raises(DataError, match=f'datasets.*current folder.*docs/{page}.md'):
        pipeline(opt, script='train' if 'train' in opt else 'test')


def test_overrides_accept_exponents_and_negative_numbers(opt, pipeline, host_log):
    pipeline(opt, '--force_yml', 'train:optim_g:lr=3e-5', 'train:warmup_iter=-1', 'logger:print_freq=1')
    assert any('lr:(3.000e-05' in line for line in host_log)


@pytest.mark.parametrize('word', ['name=1e5', 'train:total_iter=10', 'train:perceptual_opt:weights=1e5.pth'])
def test_other_overrides_keep_their_type(word):
    assert adapt_argument(word) == word


@pytest.mark.parametrize('key', ['train.optim_g.lr', 'datasets.train.gt_size'])
def test_failed_run_names_a_quoted_number(opt, pipeline, host_log, monkeypatch, clip_root, key):
    frames = str(min(clip_root.rglob('*.png')).parent)
    # The plugin's datasets check their own options, but BasicSR's datasets do not.
    opt['datasets']['train'] = {
        **{name: opt['datasets']['train'][name] for name in ('name', 'gt_size', 'batch_size_per_gpu')},
        'type': 'PairedImageDataset',
        'dataroot_gt': frames,
        'dataroot_lq': frames,
        'io_backend': {'type': 'disk'},
        'num_worker_per_gpu': 0,
        'use_hflip': False,
        'use_rot': False,
    }
    monkeypatch.setattr(sys, 'excepthook', sys.__excepthook__)
    outer, inner, name = key.split('.')
    opt[outer][inner][name] = str(opt[outer][inner][name])
    del opt['train']['perceptual_opt']
    opt['train']['pixel_opt'] = {'type': 'L1Loss'}  # a file that uses the plugin would not start
    with pytest.raises(Exception, match='str') as failure:
        pipeline(opt)
    sys.excepthook(failure.type, failure.value, failure.tb)
    assert key in host_log[-1]
    assert '(a string)' in host_log[-1]


@pytest.mark.parametrize(('content', 'message'), [(None, 'does not exist'), (b'train:\n\tlr: 1', 'run.yml:2')])
def test_unreadable_option_file_is_explained(tmp_path, content, message):
    if content:
        (tmp_path / 'run.yml').write_bytes(content)
    assert message in describe_option_problems(['-opt', str(tmp_path / 'run.yml'), '--auto_resume'])


def test_valid_files_and_files_of_forks_are_not_blamed(opt, tmp_path):
    for options in (opt, {'model_type': 'ForkModel', 'own_key': 1}):
        assert not describe_option_problems(['-opt', str(write_options(options, tmp_path / 'run.yml'))])
