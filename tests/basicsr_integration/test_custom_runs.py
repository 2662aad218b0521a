"""Freezing, resuming and cleaning up with a user's own classes."""

import logging
import multiprocessing
import runpy
import shutil
import signal
import sys
from copy import deepcopy
from pathlib import Path
from types import SimpleNamespace

import lmdb
import pytest
import torch
from basicsr.archs import build_network
from basicsr.models.sr_model import SRModel
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.program import RUN_RESOURCES
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.core.workers import StopRequest
from dlvr_plugin.runs.evaluation.own_loops import _schedules_kept
from tests.basicsr_integration.conftest import INSTALLED
from tests.basicsr_integration.reference_cases import SWIN
from tests.basicsr_integration.stock_runs import weights_in
from tests.conftest import make_clip
from tests.helpers import make_lmdb, make_lq, write_options
from tests.own_classes import forgetting_classes
from tests.runs.training.runs import assert_equal, go_back_to
from tests.warm_python import run_python

pytestmark = pytest.mark.extended


@pytest.fixture
def opt(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shutil.copy(Path(__file__).with_name('unusual_classes.txt'), 'mine.py')
    train = {'total_iter': 2, 'optim_g': {'type': 'Adam', 'lr': 0.01}, 'pixel_opt': {'type': 'MSELoss'}}
    data = {'name': 'data', 'type': 'ConstantDataset', 'batch_size_per_gpu': 2, 'num_worker_per_gpu': 0}
    with forgetting_classes(tmp_path):
        load_user_classes(['mine.py'])
        yield {
            **{'name': 'tiny', 'model_type': 'SRModel', 'scale': 4, 'num_gpu': 0, 'manual_seed': 0},
            **{'imports': ['mine.py'], 'datasets': {'train': data}, 'network_g': {'type': 'Chain'}, 'path': {}},
            'train': train | {'scheduler': {'type': 'MultiStepLR', 'milestones': [99]}},
            'logger': {'print_freq': 1, 'save_checkpoint_freq': 99, 'use_tb_logger': False},
        }


def changed_by(entry_point, opt, *flags):
    start = build_network(opt['network_g']).state_dict()
    start.update({name: each + 0.1 for name, each in start.items() if name.endswith('running_mean')})  # as if trained
    torch.save({'params': start}, 'start.pth')
    opt['path']['pretrain_network_g'] = 'start.pth'
    assert entry_point(opt, *flags) == 0
    return {name for name, value in weights_in(Path())[0]['params'].items() if not value.equal(start[name])}


def state_file(iteration):
    return f'experiments/tiny/training_states/{iteration}.state'


def extend(entry_point, opt, *, without=(), **train):
    """Resume a finished run for one iteration, and return the exit code. ``without`` imitates an older state."""
    without = [*without, 'tensor_names'] if without else ()
    torch.save({key: value for key, value in torch.load(state_file(2)).items() if key not in without}, state_file(2))
    opt['train'].update(total_iter=3, **train)
    return entry_point(opt, '--auto_resume')


@settings(max_examples=8, deadline=None, derandomize=True, database=None, suppress_health_check=list(HealthCheck))
@example(kinds=['plain', 'instance', 'spectral'], frozen={1, 2, 3}, recomputes=False, keeps_norms=False)
@example(kinds=['batch', 'conv', 'shared'], frozen={3}, recomputes=True, keeps_norms=True)
@given(
    kinds=st.lists(
        st.sampled_from(['conv', 'batch', 'plain', 'instance', 'spectral', 'shared']), min_size=3, max_size=3
    ),
    frozen=st.sets(st.integers(0, 3), min_size=1),
    recomputes=st.booleans(),
    keeps_norms=st.booleans(),
)
def test_exactly_the_logged_tensors_change_and_resuming_is_exact(
    entry_point, opt, host_log, kinds, frozen, recomputes, keeps_norms
):
    opt = deepcopy(opt)
    host_log.clear()
    opt['network_g'].update(kinds=['conv', *kinds], recomputes=recomputes)
    opt['train'].update(freeze_g=[f'body.{index}' for index in frozen], freeze_norm_g=keeps_norms)
    opt['logger']['save_checkpoint_freq'] = 1
    net, changed = build_network(opt['network_g']), changed_by(entry_point, opt)
    fixed = {tensor for index in frozen for tensor in net.body[index].state_dict(keep_vars=True).values()}
    for name, tensor in net.state_dict(keep_vars=True).items():
        if tensor in fixed or (keeps_norms and 'running' in name):
            assert name not in changed
        elif tensor.is_floating_point():
            assert name in changed
    count = sum(each.numel() for name, each in net.named_parameters() if name in changed)
    assert any(f'training {count} of' in line for line in host_log)
    whole = weights_in(Path())
    go_back_to(Path(), 'tiny', 1)
    assert entry_point(opt, '--auto_resume') == 0
    assert_equal(weights_in(Path()), whole)
    shutil.rmtree('experiments')


@pytest.mark.parametrize('option', [None, False])
def test_pretrained_statistics_are_kept_by_default(entry_point, opt, option):
    opt['network_g']['kinds'], opt['train']['freeze_norm_g'] = ['batch'], option
    assert ('body.0.running_mean' in changed_by(entry_point, opt)) == (option is False)


@pytest.mark.parametrize('model', ['SimilarName', 'OwnFreezing'])
def test_option_is_left_only_to_a_model_that_reads_its_key(entry_point, opt, host_log, model):
    opt['model_type'], opt['train']['grad_clip_g'] = model, 1.0
    changed = changed_by(entry_point, opt, '--force_yml', 'train:freeze_g=[body.0,tail]')
    assert ('tail.weight' in changed) == sum('is left to' in line for line in host_log) == (model == 'OwnFreezing')


@pytest.mark.parametrize('has_hooks', [True, False], ids=['PyTorch 2', 'PyTorch 1'])
def test_layer_without_a_gradient_is_named_once(entry_point, opt, host_log, monkeypatch, has_hooks):
    if not has_hooks:
        monkeypatch.delattr(torch.optim.Optimizer, 'register_step_pre_hook')
    opt['network_g']['detaches'], opt['train']['freeze_g'] = True, ['body.0']
    assert entry_point(opt) == 0
    assert sum('does not train them: body.1.weight, body.1.bias.' in line for line in host_log) == 1


@pytest.mark.parametrize(('change', 'rate'), [({}, 0.001), ({'eps': 0.1}, 0.001), ({'lr': 0.5}, 0.5)])
@pytest.mark.parametrize('without', [[], ['setups']])
def test_extending_a_finished_run_changes_only_the_changed_settings(entry_point, opt, change, rate, without):
    opt['model_type'] = 'LowersRate'
    assert entry_point(opt) == extend(entry_point, opt, without=without, optim_g=opt['train']['optim_g'] | change) == 0
    (group,) = torch.load(state_file(3))['optimizers'][0]['param_groups']
    assert (group['lr'], group['eps'], group['learned']) == (rate, change.get('eps', 1e-8), 7)
    files = {each.name for each in Path('experiments').glob('*/*/*')}
    assert files == {'2.state', '3.state', 'net_g_2.pth', 'net_g_3.pth', 'net_g_latest.pth'}


def test_changed_rate_applies_to_a_state_without_options(entry_point, opt):
    assert entry_point(opt) == 0
    assert extend(entry_point, opt, without=['options', 'setups'], optim_g={'type': 'Adam', 'lr': 0.5}) == 0
    assert torch.load(state_file(3))['optimizers'][0]['param_groups'][0]['lr'] == 0.5


@pytest.mark.parametrize(('layers', 'steps'), [(['body.1'], [1, 3]), (['tail'], [1, 3]), (None, [1, 3, 3])])
def test_moments_stay_with_their_tensors_if_the_frozen_layers_change(entry_point, opt, host_log, layers, steps):
    opt['train']['freeze_g'] = ['body.0']
    assert entry_point(opt) == extend(entry_point, opt, freeze_g=layers) == 0
    moments = torch.load(state_file(3))['optimizers'][0]['state']
    assert [moments[index]['step'] for index in range(0, len(moments), 2)] == steps
    go_back_to(Path(), 'tiny', 2)
    assert extend(entry_point, opt, without=['setups']) == 1
    assert all(each in host_log[-1] for each in ('train.freeze_g', 'has changed'))


def test_second_run_has_its_own_log_and_the_edited_code(entry_point, opt):
    assert entry_point(opt | {'name': 'first'}) == 0
    Path('mine.py').write_text((code := Path('mine.py').read_text()) + 'typo')
    assert entry_point(opt) == 1
    Path('mine.py').write_text(code.replace('self.tail', 'self.renamed'))
    assert entry_point(opt) == 0
    assert 'renamed.weight' in weights_in(Path())[0]['params']
    assert [each.read_text().count('l_pix: ') for each in Path('experiments').glob('*/*.log')] == [2, 2]


def test_commented_script_keeps_the_safeguards_and_releases_them(opt, monkeypatch, host_log):
    source = (INSTALLED / 'train.py').read_text()
    Path('fork').mkdir()
    Path('fork/train.py').write_text(source.replace('    # parse options', '    """Trains."""\n    # no \'amp\''))
    monkeypatch.setattr(sys, 'argv', ['train.py', '-opt', str(write_options(opt, Path('run.yml')))])
    handler = signal.getsignal(signal.SIGTERM)
    runpy.run_path(str(Path('fork/train.py').resolve()), run_name='__main__')
    assert 'seed' in torch.load(state_file(2))
    assert not any('differ' in line for line in host_log)
    assert signal.getsignal(signal.SIGTERM) == handler
    assert not list(Path('experiments').glob('.*.lock'))
    assert not any(isinstance(each, logging.FileHandler) for each in logging.getLogger('basicsr').handlers)


@pytest.fixture
def reds(opt):
    make_clip(Path('GT/000_s001'), 99, (16, 16))
    make_lq(Path('GT'), Path('X4'))
    data = opt['datasets']['train']
    for key, name in (('dataroot_gt', 'GT'), ('dataroot_lq', 'X4')):
        make_lmdb(Path(name), Path(data.setdefault(key, f'{name}.lmdb')))
    data.update(type='REDSDataset', io_backend={'type': 'lmdb'}, meta_info_file='GT.lmdb/meta_info_clips.txt')
    data.update(
        val_partition='REDS4', num_frame=3, gt_size=16, interval_list=[1], dataroot_flow=None, random_reverse=False
    )
    return opt


def test_script_diagnoses_a_dataset_and_closes_it_after_the_failure(pipeline, reds, host_log):
    reds['allow'] = ['missing_data', 'test_clips_in_training']
    reds['model_type'] = 'OwnSchedule'  # with a stock model, the option check stops the run earlier
    with pytest.raises(ValueError, match='requires the option use_hflip') as held:
        pipeline(reds)
    assert all(any(text in line for line in host_log) for text in ('Use type: ClipDataset', 'does not hold out'))
    with lmdb.open('GT.lmdb', readonly=True, lock=False) as environment:
        assert (environment.stat()['entries'], bool(held.traceback)) == (99, True)


@pytest.mark.parametrize(
    ('override', 'code', 'text'),
    [
        ('train:ema_decay=0.99', 0, 'the decay rises'),
        ('train:warmup_iter=20', 0, 'over half of the 2'),
        ('train:freeze_g=true', 1, 'all_but_reconstruction'),
        ('datasets:train:prefetch_mode=cuda', 0, 'Ignoring datasets.train.prefetch_mode'),
    ],
)
def test_unsuitable_option_is_named(entry_point, opt, host_log, override, code, text):
    assert entry_point(opt, '--force_yml', override) == code
    assert any(text in line for line in host_log)


@pytest.mark.parametrize('without', [[], ['setups']])
def test_settings_that_a_model_derives_follow_their_options(entry_point, opt, without):
    opt['model_type'] = 'OwnSchedule'
    assert entry_point(opt) == extend(entry_point, opt, without=without, decay=0.25) == 0
    (group,) = torch.load(state_file(3))['optimizers'][0]['param_groups']
    assert (group['lr'], group['weight_decay']) == pytest.approx((0.01 * (1 - 2 / 4), 0.25))


def test_custom_and_converted_layers_keep_their_buffers(entry_point, opt):
    opt['model_type'], opt['network_g']['kinds'], opt['train']['freeze_g'] = 'Converts', ['batch', 'counter'], 'body'
    assert entry_point(opt) == 0
    weights = weights_in(Path())[0]['params']
    assert weights['0.body.0.num_batches_tracked'] == weights['0.body.1.calls'] == 0


@pytest.mark.posix('signals')
def test_run_under_nohup_ignores_a_hangup():
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    with StopRequest() as request:
        signal.raise_signal(signal.SIGHUP)
    signal.signal(signal.SIGHUP, before)
    assert not request.is_seen


HANGUP = """
import os, signal, sys
from dlvr_plugin.core.workers import StopRequest
signal.signal(signal.SIGHUP, signal.SIG_DFL)  # the tests may run under nohup
window, terminal = os.{kind}()
os.dup2(terminal, {descriptor})
with StopRequest():
    signal.raise_signal(signal.{name})
    os.close(window)
    print('progress', flush=True)
    print('progress', file=sys.stderr)
print('stopped')
"""


@pytest.mark.posix('terminals')
@pytest.mark.parametrize('descriptor', [1, 2])
@pytest.mark.parametrize(('kind', 'name'), [('openpty', 'SIGHUP'), ('pipe', 'SIGINT')])
def test_printing_survives_a_closed_terminal_and_still_reaches_a_file(descriptor, kind, name):
    done = run_python(['-c', HANGUP.format(descriptor=descriptor, kind=kind, name=name)])
    assert done.returncode == 0, done.stderr
    assert 'progress' in done.stdout + done.stderr


def test_swinirs_broken_checkpointing_is_named(entry_point, opt, host_log):
    opt['network_g'] = SWIN | {'use_checkpoint': True, 'img_size': 4, 'window_size': 4}
    assert entry_point(opt) == 1
    assert 'network_g.use_checkpoint' in host_log[-1]


@pytest.mark.parametrize('entry_point', ['script'], indirect=True)
@pytest.mark.parametrize('how', ['adds early', 'adds late', 'rebuilds early', 'rebuilds late'])
@pytest.mark.parametrize('without', [[], ['setups']])
def test_model_that_changes_its_optimizer_resumes_exactly(entry_point, opt, how, without):
    opt['model_type'], opt['logger']['save_checkpoint_freq'] = 'Unfreezes', 1
    opt['train'].update(how=how, total_iter=3)
    assert entry_point(opt) == 0
    whole = weights_in(Path())
    go_back_to(Path(), 'tiny', 2)
    assert extend(entry_point, opt, without=without) == 0
    assert_equal(weights_in(Path()), whole)


def test_tensor_outside_a_module_keeps_its_own_moments(entry_point, opt):
    opt['model_type'], opt['train']['terms'] = 'LearnsLossWeights', [1000, 1]
    assert entry_point(opt) == extend(entry_point, opt, terms=[1]) == 0
    assert torch.load(state_file(3))['optimizers'][0]['state'][0]['exp_avg'] == pytest.approx(1 - 0.9**3)


def test_changed_settings_and_schedule_apply_to_a_state_without_options(entry_point, opt):
    changes = {
        'optim_g': opt['train']['optim_g'] | {'eps': 0.1},
        'scheduler': {'type': 'MultiStepLR', 'milestones': [1]},
    }
    assert entry_point(opt) == extend(entry_point, opt, without=['options', 'setups'], **changes) == 0
    (group,) = torch.load(state_file(3))['optimizers'][0]['param_groups']
    assert (group['lr'], group['eps']) == pytest.approx((0.001, 0.1))


@pytest.mark.parametrize('name', ['mine', 'mine.py'])
def test_run_in_another_folder_uses_that_folders_module(opt, monkeypatch, name):
    Path('other').mkdir()
    Path('other/mine.py').write_text(Path('mine.py').read_text().replace('self.tail', 'self.renamed'))
    monkeypatch.chdir('other')
    load_user_classes([name])
    assert 'renamed.weight' in build_network(opt['network_g']).state_dict()


def test_norm_option_covers_custom_layers_and_enables_the_safeguards(entry_point, opt):
    opt['imports'], opt['network_g']['kinds'], opt['train']['freeze_norm_g'] = None, ['own'], True
    assert changed_by(entry_point, opt) == {'tail.weight', 'tail.bias'}
    assert Path(state_file(2)).exists()


@pytest.mark.parametrize(('milestone', 'rate'), [(50, 0.001), (2, 0.0005), (1, 0.005)])
def test_later_milestone_keeps_a_rate_that_the_model_lowered(entry_point, opt, milestone, rate):
    opt['model_type'], opt['train']['scheduler']['gamma'] = 'LowersRate', 0.5
    scheduler = opt['train']['scheduler'] | {'milestones': [milestone, 99]}
    assert entry_point(opt) == extend(entry_point, opt, scheduler=scheduler) == 0
    assert torch.load(state_file(3))['optimizers'][0]['param_groups'][0]['lr'] == pytest.approx(rate)


def test_option_check_names_an_option_that_is_left_to_the_model(opt, capsys):
    opt['model_type'], opt['train']['freeze_g'] = 'OwnFreezing', ['tail']
    assert main(['options', 'check', str(write_options(opt, Path('run.yml')))]) == 0
    assert 'train.freeze_g is left to the model' in capsys.readouterr().out


@pytest.mark.parametrize('layers', [['body.1'], None])
def test_modified_loop_does_not_give_moments_to_other_layers(opt, monkeypatch, layers):
    Path('fork').mkdir()
    Path('fork/train.py').write_text((INSTALLED / 'train.py').read_text().replace('epoch = 0', 'epoch = 0 * 1'))
    monkeypatch.setattr(sys, 'argv', ['train.py', '-opt', 'run.yml', '--auto_resume'])
    opt['logger']['save_checkpoint_freq'] = 1

    def train(**changes):
        write_options(opt | {'train': opt['train'] | changes}, Path('run.yml'))
        with RUN_RESOURCES:
            runpy.run_path(str(Path('fork/train.py').resolve()), run_name='__main__')

    train(freeze_g=['body.0'])
    train(freeze_g='body.0', total_iter=3)
    with pytest.raises(CheckpointError, match='freeze_g'):
        train(freeze_g=layers, total_iter=4)


def test_unrelated_import_in_another_folder_keeps_the_loaded_modules(opt, monkeypatch):
    Path('other').mkdir()
    monkeypatch.chdir('other')
    for name in ('mine.py', 'unrelated.py'):
        Path(name).touch()
    load_user_classes(['unrelated.py'])
    assert 'tail.weight' in build_network(opt['network_g']).state_dict()


def test_null_switches_off_a_section(entry_point, opt):
    assert entry_point(opt | {'val': {'val_freq': 'never'}}, '--force_yml', 'val=null', 'train:total_iter=1') == 0
    assert Path(state_file(1)).exists()


def test_layers_that_the_model_replaces_are_also_frozen(entry_point, opt):
    opt['model_type'], opt['network_g']['kinds'] = 'ReplacesLayers', ['batch', 'batch']
    opt['train'].update(freeze_g=['body.0'], freeze_norm_g=True)
    assert changed_by(entry_point, opt) == {'body.1.weight', 'body.1.bias', 'tail.weight', 'tail.bias'}


def test_frozen_layer_that_the_model_renames_stops_the_run(entry_point, opt, host_log, monkeypatch):
    def wrap_first_layer(model, original=SRModel.init_training_settings):
        model.net_g.body[0] = torch.nn.Sequential(deepcopy(model.net_g.body[0]))
        original(model)

    monkeypatch.setattr(SRModel, 'init_training_settings', wrap_first_layer)
    opt['train']['freeze_g'] = ['body.0.weight']
    assert entry_point(opt) == 1
    assert all(part in host_log[-1] for part in ('the model has replaced', 'allow: [ignored_options]'))


def test_changed_network_is_not_resumed(entry_point, opt, host_log):
    assert entry_point(opt) == 0
    opt['network_g']['recomputes'] = True  # the saved tensors still fit, so no other check would stop the run
    assert extend(entry_point, opt) == 1
    assert all(part in host_log[-1] for part in ('network_g.recomputes', 'allow: [changed_options]'))


def test_resuming_accepts_another_spelling(entry_point, opt, host_log):
    opt['train'].update(freeze_g=['tail'], freeze_norm_g=True)
    assert entry_point(opt) == extend(entry_point, opt, freeze_g='tail', freeze_norm_g=None) == 0
    assert not any('other layers' in line for line in host_log)


def test_rate_that_follows_the_validation_changes_once_and_is_saved(entry_point, opt, clip_root, host_log):
    data = {'type': 'ClipTestDataset', 'dataroot_gt': str(clip_root / 'GT'), 'degradation': 'BI', 'num_frame': 1}
    opt['datasets']['val'], opt['logger']['save_checkpoint_freq'] = {'name': 'clips', **data}, 2
    opt['val'] = {'val_freq': 2, 'save_img': False, 'metrics': {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}}
    assert entry_point(opt | {'name': 'fails', 'model_type': 'AdaptsRate'}) == 1
    assert 'reads the metrics' in host_log[-1]
    assert entry_point(opt | {'model_type': 'AdaptsRateInOwnLoop'}) == 0
    assert sum('changes the learning rate' in line for line in host_log) == 1
    assert torch.load(state_file(2))['optimizers'][0]['param_groups'][0]['lr'] == 0.01
    roots = {
        f'dataroot_{key}': str(min((clip_root / part).glob('[!.]*'))) for key, part in (('gt', 'GT'), ('lq', 'X4'))
    }
    opt['datasets']['val'] = {'name': 'images', 'type': 'PairedImageDataset', 'io_backend': {'type': 'disk'}, **roots}
    assert entry_point(opt | {'model_type': 'AdaptsRate'}) == 0
    assert torch.load(state_file(2))['optimizers'][0]['param_groups'][0]['lr'] == 0.005


@pytest.mark.parametrize('entry_point', ['script'], indirect=True)
def test_workers_end_although_the_loop_is_still_referenced(entry_point, opt, monkeypatch):
    opt['datasets']['train'].update(num_worker_per_gpu=1, persistent_workers=True)
    kept, before = [], set(multiprocessing.active_children())
    monkeypatch.setattr('basicsr.data.prefetch_dataloader.CPUPrefetcher.reset', lambda self: kept.append(self))
    assert entry_point(opt) == 0
    assert kept
    assert set(multiprocessing.active_children()) <= before


@pytest.mark.parametrize(
    ('model', 'kinds', 'name'),
    [
        ('OwnStep', ['conv'], 'net_g.tail.bias'),
        ('OwnStepWithClosure', ['conv'], 'exp_avg_sq'),
        ('SRModel', ['overflows'], 'net_g.body.0.moving_var'),
    ],
)
def test_tensors_that_are_not_finite_replace_no_checkpoint(entry_point, opt, host_log, model, kinds, name):
    opt['train']['total_iter'], opt['network_g']['kinds'] = 4, kinds
    opt['logger'].update(save_checkpoint_freq=2, keep_last=1)
    assert entry_point(opt | {'model_type': model}) == 1
    assert name in host_log[-1]
    assert sorted(each.name for each in Path('experiments').rglob('*[0-9t].*[he]')) == ['2.state', 'net_g_2.pth']


def test_corrupt_statistics_that_a_custom_network_does_not_read_only_cause_a_warning(entry_point, opt, host_log):
    opt['network_g']['kinds'], opt['logger']['keep_last'] = ['batch'], 1
    weights = build_network(opt['network_g']).state_dict()
    weights['body.0.running_var'][0] = float('nan')
    torch.save({'params': weights}, 'start.pth')
    opt['train']['freeze_norm_g'] = False
    assert entry_point(opt | {'path': {'pretrain_network_g': 'start.pth'}}) == 0
    assert sum('net_g.body.0.running_var is NaN' in line for line in host_log) == 1


def test_run_that_resumes_from_corrupt_statistics_keeps_the_earlier_checkpoints(entry_point, opt, host_log):
    opt['network_g']['kinds'] = ['batch']
    opt['logger'].update(save_checkpoint_freq=1, keep_last=2)
    assert entry_point(opt) == 0
    content = torch.load(file := 'experiments/tiny/models/net_g_2.pth')
    content['params']['body.0.running_var'][0] = float('inf')
    torch.save(content, file)
    assert extend(entry_point, opt, without=['networks']) == 0
    assert all(Path(state_file(each)).exists() for each in (1, 2, 3))
    assert any('keep_last removes none' in line for line in host_log)


def test_nan_in_a_helper_that_is_not_saved_is_ignored(entry_point, opt):
    assert entry_point(opt | {'model_type': 'KeepsLastTerm'}) == 0
    assert Path(state_file(2)).exists()


def test_validation_in_training_mode_keeps_the_running_statistics(entry_point, opt, clip_root):
    opt['model_type'], opt['network_g']['kinds'] = 'TestsInTrainingMode', ['batch', 'spectral']
    assert entry_point(opt) == 0
    unvalidated = weights_in(Path())
    shutil.rmtree('experiments')
    data = {'type': 'ClipTestDataset', 'dataroot_gt': str(clip_root / 'GT'), 'degradation': 'BI', 'num_frame': 1}
    opt['datasets']['val'] = {'name': 'clips', **data}
    opt['val'] = {'val_freq': 1, 'save_img': False, 'metrics': {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}}
    assert entry_point(opt) == 0
    assert_equal(weights_in(Path()), unvalidated)


def test_attribute_of_a_module_is_not_mistaken_for_an_option(entry_point, opt, host_log):
    opt['train']['channels_last'] = True
    assert entry_point(opt | {'model_type': 'FeedsChannelsLast'}) == 0
    assert not any('is left to' in line for line in host_log)


def test_parsing_an_explicit_gpu_count_does_not_start_cuda(opt, monkeypatch):
    monkeypatch.setattr(sys, 'argv', ['train.py', '-opt', str(write_options(opt | {'num_gpu': 1}, Path('run.yml')))])
    monkeypatch.setattr(torch.cuda, 'is_available', lambda: pytest.fail('CUDA was started'))
    with RUN_RESOURCES:
        assert sys.modules['basicsr.train'].parse_options('.', is_train=True)[0]['num_gpu'] == 1


def test_mask_that_becomes_infinite_is_saved(entry_point, opt):
    opt['network_g']['kinds'], opt['logger']['keep_last'] = ['mask'], 1
    assert entry_point(opt) == 0
    assert weights_in(Path())[0]['params']['body.0.mask'].isneginf().all()


def test_custom_loop_keeps_the_mode_of_its_optimizer():
    group = {'lr': 1, 'train_mode': True}  # a schedule-free optimizer moves the weights when its mode changes
    with _schedules_kept(SimpleNamespace(optimizers=[SimpleNamespace(param_groups=[group])], schedulers=[], opt={})):
        group.update(lr=2, train_mode=False)
    assert group == {'lr': 1, 'train_mode': False}


@pytest.mark.filterwarnings('ignore:Detected call')
def test_custom_loop_changes_no_wrapped_scheduler_milestone_or_list_of_schedulers():
    optimizer = torch.optim.SGD([torch.zeros(1)], 1.0)
    inner = torch.optim.lr_scheduler.MultiStepLR(optimizer, [1])
    model = SimpleNamespace(optimizers=[optimizer], schedulers=[outer := SimpleNamespace(after=inner)], opt={})
    with _schedules_kept(model):
        inner.step()
        inner.milestones[5] += 1
        model.schedulers[0] = None
    assert (inner.last_epoch, inner.milestones, model.schedulers) == (0, {1: 1}, [outer])


@pytest.mark.parametrize('model', ['PassesMore', 'Unfreezes', 'CountsSteps'])
def test_trial_step_neither_saves_nor_changes_the_parameter_groups(opt, pipeline, monkeypatch, tmp_path, model):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    opt['train']['how'] = 'adds early'
    opt['model_type'] = model
    assert main(['train', '-opt', str(write_options(opt | {'name': 'dlvr'}, Path('dlvr.yml')))]) == 0
    pipeline(opt)
    assert_equal(*(torch.load(f'experiments/{name}/models/net_g_latest.pth')['params'] for name in ('dlvr', 'tiny')))
