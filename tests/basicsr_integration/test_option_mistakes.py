"""A certain mistake in the options stops both entry points before a folder is archived, and a valid file runs."""

import errno
import logging
import os
import shutil
import sys
import threading
from copy import deepcopy

import pytest
import torch
import yaml
from basicsr.archs import build_network
from basicsr.archs.srresnet_arch import MSRResNet
from basicsr.models.sr_model import SRModel
from basicsr.utils import get_root_logger
from basicsr.utils.registry import ARCH_REGISTRY, MODEL_REGISTRY

import dlvr_plugin
from dlvr_plugin.basicsr_integration.scripts.command_line import CommandLine
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.yaml_reader import OptionsError, check_limits, dotted
from dlvr_plugin.runs.checks.option_values import find_problems
from tests.basicsr_integration import conftest
from tests.basicsr_integration.stock_runs import image_options
from tests.options.checking import set_key
from tests.options.examples import read


@pytest.fixture
def stock(tmp_path):
    """A training file that uses nothing of the plugin."""
    return image_options(tmp_path)


@pytest.fixture
def opt(stock):
    options = deepcopy(stock)
    options['train']['pixel_opt'] = {'type': 'HuberLoss'}
    return options


@pytest.fixture
def weights(stock, tmp_path):
    state = build_network(stock['network_g']).state_dict()
    torch.save({'params': state, 'params_ema': state}, tmp_path / 'net.pth')
    return str(tmp_path / 'net.pth')


@pytest.fixture
def earlier_run(tmp_path, weights):
    (folder := tmp_path / 'experiments/tiny/models').mkdir(parents=True)
    return shutil.copy(weights, folder / 'net_g_latest.pth')


@pytest.fixture
def edit_text(monkeypatch):
    """Change the text of the option file that ``pipeline`` and ``entry_point`` write."""

    def edit(change):
        def write(options, path):
            path.write_text(change(yaml.safe_dump(options, sort_keys=False)))
            return path

        monkeypatch.setattr(conftest, 'write_options', write)

    return edit


def as_test(opt, weights):
    kept = {key: value for key, value in opt.items() if key not in ('train', 'logger')}
    return kept | {'datasets': {'test': opt['datasets']['val']}, 'path': {'pretrain_network_g': weights}}


@pytest.mark.parametrize(
    ('key', 'value', 'text'),
    [
        ('train.freeze_G', ['conv_first'], 'allow: [unknown_options]'),
        ('logger.print_freq', 0, 'logger.print_freq'),
        ('logger.wandb.project', 'mine', 'allow: [ignored_options]'),
        ('allow', ['unknown_option'], 'Did you mean unknown_options?'),
        ('allow', 'unknown_options', 'a list'),
    ],
)
def test_failed_option_check_stops_before_archiving(entry_point, opt, earlier_run, host_log, key, value, text):
    set_key(opt, key, value)
    assert entry_point(opt) == 1
    assert text in host_log[-1]
    assert earlier_run.exists()


@pytest.mark.parametrize('is_forced', [False, True])
def test_allow_accepts_unknown_options(entry_point, opt, is_forced):
    opt['train']['note'] = 1
    opt.update({} if is_forced else {'allow': ['unknown_options']})
    assert entry_point(opt, *['--force_yml', 'allow=[unknown_options, unused_loss]'] * is_forced) == 0


def test_allowed_unknown_option_does_not_hide_other_problems():
    changes = {'allow': ['unknown_options'], 'network_x': 3, 'datasets.other': 3, 'train.scheduler.milestones': [2, 1]}
    (problem,) = find_problems(read(changes).value, is_train=True)[1]
    assert problem.key == ('train', 'scheduler', 'milestones')


def test_unknown_constructor_argument_has_no_opt_out():
    (problem,) = find_problems(read({'allow': ['unknown_options'], 'network_g.blocks': 1}).value, is_train=True)[1]
    assert 'allow' not in problem.message


@pytest.mark.parametrize('custom', ['model', 'loader', 'network'])
def test_unknown_option_is_a_warning_if_custom_code_may_read_it(pipeline, opt, monkeypatch, host_log, custom):
    opt['train']['own_key'] = 1
    if custom == 'model':
        monkeypatch.setattr(SRModel, 'own_method', lambda self: None, raising=False)
        assert MODEL_REGISTRY.get('SRModel') is SRModel
    elif custom == 'loader':
        build = sys.modules['basicsr.train'].build_dataloader
        monkeypatch.setattr(sys.modules['basicsr.train'], 'build_dataloader', lambda *a, **k: build(*a, **k))
    else:  # a network receives only its own section
        monkeypatch.setitem(ARCH_REGISTRY._obj_map, 'MSRResNet', type('OwnNet', (MSRResNet,), {'__module__': __name__}))
        with pytest.raises(OptionsError, match='train.own_key'):
            pipeline(opt)
        return
    pipeline(opt)
    assert any(line.startswith('Continuing') and 'train.own_key' in line for line in host_log)


def test_file_without_the_plugin_gets_no_new_error(pipeline, stock, edit_text, host_log):
    stock['train']['own_key'] = 1
    edit_text(lambda text: f'{text}scale: 4\nown_tag: !!python/tuple [1]\n')
    pipeline(stock)
    assert any('duplicate key scale' in line for line in host_log)


def test_overrides_in_the_spelling_of_basicsr_pass_the_check(pipeline, opt, tmp_path, host_log):
    pipeline(opt, '--force_yml', 'train:perceptual_opt=None', 'train:scheduler:milestones=[4]*2', 'val:suffix=yes')
    assert not any(line.startswith(('Continuing', 'The options are not checked')) for line in host_log)
    assert torch.load(tmp_path / 'experiments/tiny/training_states/1.state')['schedulers'][0]['milestones'] == {4: 2}


@pytest.mark.parametrize('tag', ['', 'own_tag: !!python/tuple [1]\n'])
def test_duplicate_key_that_hides_the_plugin_stops(entry_point, stock, edit_text, earlier_run, host_log, tag):
    stock['train']['perceptual_opt'] = {'type': 'LearnedPerceptualLoss'}
    edit_text(lambda text: text.replace('\nval:', '\n  perceptual_opt: ~\nval:') + tag)
    assert entry_point(stock) == 1
    assert 'duplicate key perceptual_opt' in host_log[-1]
    assert earlier_run.exists()


@pytest.mark.parametrize('key', ['train.optim_g.lr', 'train:optim_g.lr'])
def test_override_with_dots_is_applied(entry_point, stock, tmp_path, key):
    assert entry_point(stock, '--force_yml', f'{key}=3.0e-5') == 0
    state = torch.load(tmp_path / 'experiments/tiny/training_states/1.state')
    assert state['optimizers'][0]['param_groups'][0]['lr'] == 3e-5


def test_only_overrides_get_colons():
    words = ['-opt', 'a.b=c.yml', '--own', 'a.b=1', '--force_yml=c.d=0.5']
    assert [*map(CommandLine.read(words).with_colons, words)] == [*words[:-1], '--force_yml=c:d=0.5']


def test_change_that_cannot_be_resumed_stops(entry_point, opt, tmp_path, host_log):
    assert entry_point(opt) == 0
    opt['train'].update(total_iter=2, optim_g={'type': 'Adam', 'lr': 1e-3, 'amsgrad': True})
    assert entry_point(opt, '--auto_resume') == 1
    assert 'train.optim_g.amsgrad' in host_log[-1]


def test_training_file_stops_a_test_unless_allowed(entry_point, opt, weights, edit_text, host_log):
    opt['path']['pretrain_network_g'] = weights
    edit_text(lambda text: yaml.safe_dump(opt | {'deterministic': False}))
    assert entry_point({}) == 1
    assert 'allow: [training_file]' in host_log[-1]
    assert entry_point({}, '--force_yml', 'allow=[training_file]') == 0
    assert sum(line.startswith('Testing pairs') for line in host_log) == 1


@pytest.mark.parametrize(
    'changes',
    [
        {},
        {'val.skip_frames': 0},
        {'val.metrics.psnr.type': 'calculate_psnr_fast'},
        {'imports': ['json']},
        {'datasets.test': {'name': 'clips', 'type': 'ClipTestDataset', 'num_frame': 1}},
    ],
)
def test_unrelated_options_do_not_choose_the_tested_weights(pipeline, stock, weights, tmp_path, host_log, changes):
    test = as_test(stock, weights)
    for key, value in changes.items():
        set_key(test, key, value | {'dataroot_gt': str(tmp_path / 'hr')} if key == 'datasets.test' else value)
    pipeline(test)
    assert any('with param key: [params]' in line for line in host_log)


@pytest.mark.parametrize(('is_changed', 'allowed'), [(True, []), (True, ['other_basicsr']), (False, [])])
def test_script_inside_a_hidden_fork_stops(pipeline, opt, tmp_path, monkeypatch, is_changed, allowed):
    (fork := tmp_path / 'fork/basicsr').mkdir(parents=True)
    (fork / 'train.py').write_bytes((conftest.INSTALLED / 'train.py').read_bytes() + b'own = 1\n' * is_changed)
    monkeypatch.setattr(sys.modules['__main__'], '__file__', str(fork / 'train.py'), raising=False)
    if is_changed and not allowed:
        with pytest.raises(InvalidValueError, match=r'is not used.*allow: \[other_basicsr\]'):
            pipeline(opt)
    else:
        pipeline(opt | {'allow': allowed})


def test_run_starts_from_weights_in_the_folder_that_it_archives(entry_point, opt, earlier_run, tmp_path):
    opt['path']['pretrain_network_g'] = str(earlier_run)
    assert entry_point(opt) == 0
    assert len([*tmp_path.glob('experiments/*/models/net_g_latest.pth')]) == 2


def test_option_file_and_loss_weights_follow_their_folder(opt, earlier_run, tmp_path, monkeypatch):
    seen = []
    monkeypatch.setattr(SRModel, 'setup_schedulers', lambda self: seen.append(self.opt['train']['own']['files'][0]))
    opt['train']['own'] = {'files': [str(earlier_run)]}
    (file := earlier_run.parents[1] / 'run.yml').write_text(yaml.safe_dump(opt))
    monkeypatch.setattr(sys, 'argv', ['train.py', '-opt', str(file)])
    sys.modules['basicsr.train'].train_pipeline(str(tmp_path))
    assert 'tiny_archived_' in seen[0]
    assert file.exists()


def test_data_in_the_folder_that_would_be_archived_stops(entry_point, opt, earlier_run, tmp_path, host_log):
    opt['datasets']['val']['dataroot_lq'] = str(shutil.copytree(tmp_path / 'lr', earlier_run.parents[1] / 'lr'))
    assert entry_point(opt) == 1
    assert all(part in host_log[-1] for part in ('datasets.val.dataroot_lq', 'different name'))
    assert earlier_run.exists()


OVERSIZED = {
    'aliases': (
        'x0: &x0 [1]\n' + ''.join(f'x{i}: &x{i} [{f"*x{i - 1}, " * 9}]\n' for i in range(1, 12)),
        '20000 keys',
    ),
    'values': (f'x: [{"1," * 100_000}]\n', '20000 keys'),
    'characters': (f'x: &x {"a" * 100_000}\ny: [{"*x, " * 20}]\n', '1048576 characters'),
    'bytes': (f'# {"a" * 2**18}\n', '262144 bytes'),
    'nesting': (f'x: {"[" * 100_000}\n', '50 levels'),
    'nested aliases': ('x0: &x0 1\n' + ''.join(f'x{i}: &x{i} [*x{i - 1}]\n' for i in range(1, 60)), '50 levels'),
    'cycle': ('x: &x !own [*x]\n', '50 levels'),
}


@pytest.mark.parametrize('case', OVERSIZED)
def test_oversized_file_is_rejected_before_it_is_parsed(entry_point, stock, edit_text, monkeypatch, host_log, case):
    edit_text(lambda text: text + OVERSIZED[case][0])
    monkeypatch.delattr(yaml, 'load')
    monkeypatch.delattr(yaml.composer.Composer, 'compose_document')
    assert entry_point(stock) == 1
    assert OVERSIZED[case][1] in host_log[-1]


def test_limits_admit_a_long_list_and_the_deepest_nesting():
    check_limits(yaml.safe_dump({'clips': [f'{index:08}' for index in range(19_000)]}), 'x.yml')
    check_limits('[' * 50 + ']' * 50, 'x.yml')
    with pytest.raises(OptionsError, match='50 levels'):
        check_limits('[' * 51 + ']' * 51, 'x.yml')


@pytest.mark.parametrize(
    ('key', 'options', 'switch'),
    [
        ('logger.wandb.project', {'logger.wandb.project': 'mine'}, {'logger.use_tb_logger': False}),
        (
            'train.divergence.max_rollbacks',
            {'train.divergence': {'policy': 'rollback', 'max_rollbacks': 9}},
            {'train.divergence.policy': 'stop'},
        ),
        ('train.compile', {'train.compile': ['net_g']}, {'train.compile': ['net_t']}),
        ('val.keep_best', {'val.keep_best': 'psnr'}, {'datasets.val': None}),
    ],
)
def test_option_that_another_switches_off_is_rejected_unless_allowed(key, options, switch):
    def find(changes):
        return [(dotted(each.key), each.check) for each in find_problems(read(changes).value, is_train=True)[1]]

    assert find(options) == find(options | switch | {'allow': ['ignored_options']}) == []
    assert find(options | switch) == [(key, 'ignored_options')]


def test_settings_of_unused_features_are_harmless():
    changes = {
        'path': {'strict_load_g': False, 'param_key_g': 'params', 'ignore_resume_networks': ['network_g']},
        'logger.wandb': {'project': None, 'resume_id': 'abc'},
        'train.divergence': {'policy': 'stop', 'max_rollbacks': 3},
        'find_unused_parameters': True,
        'datasets.val.type': 'ClipTestDataset',  # with BasicSR's io_backend
        'datasets.val.num_frame': 1,
        'val': None,
    }
    assert find_problems(read(changes).value, is_train=True)[1] == []


@pytest.mark.parametrize(('key', 'value'), [('num_frame', -1), ('num_frame', 0), ('num_feat', -8)])
def test_impossible_network_size_names_its_key(key, value):
    (problem,) = find_problems(read({'network_g': {'type': 'EDVR', key: value}}).value, is_train=True)[1]
    assert problem.key == ('network_g', key)


@pytest.mark.parametrize('package', ['', '.x', 'a..b'])
def test_register_rejects_an_invalid_package_name(package):
    with pytest.raises(InvalidValueError, match='package must be'):
        dlvr_plugin.register(package)


def test_listings_go_only_to_the_log_file(entry_point, opt, tmp_path):
    screen, handler = [], logging.StreamHandler()
    handler.emit = lambda record: screen.append(record.getMessage())
    get_root_logger().addHandler(handler)
    assert entry_point(opt) == 0
    log = next(tmp_path.glob('experiments/tiny/*.log')).read_text()
    assert all(text in log and text not in ''.join(screen) for text in ('(conv_first)', 'num_feat: 4'))


@pytest.mark.posix('/dev/full')
def test_disk_that_fills_gives_no_traceback(entry_point, opt, tmp_path, monkeypatch, host_log):
    feed, tracebacks = SRModel.feed_data, []

    def fill_and_feed(self, data):
        for file in (each for each in tmp_path.glob('tb_logger/tiny/events*') if not each.is_symlink()):
            file.unlink()
            file.symlink_to('/dev/full')
            with open('/dev/full', 'wb') as full:
                (handler,) = (each for each in get_root_logger().handlers if each.name == 'dlvr_run_log')
                os.dup2(full.fileno(), handler.stream.fileno())
        feed(self, data)

    if not os.path.exists('/dev/full'):
        pytest.skip('requires Linux')
    monkeypatch.setattr(SRModel, 'feed_data', fill_and_feed)
    monkeypatch.setattr(logging.Handler, 'handleError', tracebacks.append)
    monkeypatch.setattr(threading, '__excepthook__', tracebacks.append)
    monkeypatch.setattr(threading, 'excepthook', threading.__excepthook__)
    opt['train']['total_iter'] = 20
    opt['logger'].update(use_tb_logger=True, save_checkpoint_freq=99)
    assert entry_point(opt) == 1
    assert all(part in host_log[-1] for part in ('tb_logger', 'No space left', '--auto_resume'))
    assert not tracebacks


@pytest.mark.posix('/dev/full')
def test_resuming_on_a_full_disk_gives_one_message(entry_point, opt, tmp_path, monkeypatch, host_log):
    def fail(path, content):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(path))

    if not os.path.exists('/dev/full'):
        pytest.skip('requires Linux')
    assert entry_point(opt) == 0
    monkeypatch.setattr('dlvr_plugin.runs.training.resume.write_atomic', fail)
    monkeypatch.setattr(logging.FileHandler, '_open', lambda self: open('/dev/full', 'w'))  # noqa: SIM115
    monkeypatch.setattr(logging.Handler, 'handleError', lambda *call: host_log.append('No space left'))
    assert entry_point(opt, '--auto_resume', '--force_yml', 'train:total_iter=2') == 1
    assert sum('No space left' in line for line in host_log) == 1
