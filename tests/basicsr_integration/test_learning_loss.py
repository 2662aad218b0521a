"""The paper's losses as entries of a stock model: what a run logs, saves and keeps when it resumes."""

import re
import shlex
from pathlib import Path
from types import SimpleNamespace

import pytest
import torch
from basicsr.losses import build_loss
from basicsr.models import build_model
from basicsr.models.base_model import BaseModel
from basicsr.utils import MessageLogger
from basicsr.utils.registry import ARCH_REGISTRY, MODEL_REGISTRY
from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.basicsr_integration.patches.loss_states import additions_to_state
from dlvr_plugin.basicsr_integration.patches.unused_losses import watch_losses
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.weights.checkpoint import read_weights
from tests.basicsr_integration.stock_runs import image_options, stock_options, weights_in
from tests.models.conftest import model_options
from tests.runs.training.runs import assert_equal, go_back_to

TINY = {'type': 'LossNetT', 'num_feat': [4, 4, 4, 4], 'num_feat_classifier': 4}
LEARNING = {'type': 'DiscriminativeSpaceLoss', 'train_t': True, 'network_t': TINY, 'lr': 1e-2}


def state_file(root, iteration):
    return root / f'experiments/tiny/training_states/{iteration}.state'


@pytest.mark.extended
@pytest.mark.parametrize(
    ('model', 'slot'), [('SRModel', 'pixel_opt'), ('EDVRModel', 'perceptual_opt'), ('VideoRecurrentModel', 'pixel_opt')]
)
def test_learning_t_resumes_exactly_and_can_be_reused(entry_point, clip_root, tmp_path, model, slot):
    opt = stock_options(clip_root, model, slot)
    opt['train'].update({'pixel_opt': {'type': 'HuberLoss'}, slot: LEARNING})
    if model == 'EDVRModel':
        opt['datasets']['train']['gt_frames'] = 'all'
    assert entry_point(opt) == 0
    expected = weights_in(tmp_path, 4), torch.load(state_file(tmp_path, 4), weights_only=True)['losses']
    go_back_to(tmp_path, 'tiny', 2)
    assert entry_point(opt, '--auto_resume') == 0
    assert_equal((weights_in(tmp_path, 4), torch.load(state_file(tmp_path, 4), weights_only=True)['losses']), expected)
    (state,) = expected[1].values()
    frozen = build_loss({'type': 'ContentMatchingLoss', 'path': str(state_file(tmp_path, 4)), 'network_t': TINY})
    assert state['steps'] == 4
    assert all(value.equal(state[f'net_t.{name}']) for name, value in frozen.net_t.state_dict().items())


@pytest.mark.extended
def test_log_and_tensorboard_show_each_entry_each_t_the_rate_and_a_crop(entry_point, tmp_path, host_log):
    opt = image_options(tmp_path)
    opt['logger']['use_tb_logger'] = True
    opt['train']['pixel_opt'] = {'type': 'CombinedLoss', 'loss_weight': 2, 'losses': [{'type': 'L1Loss'}, LEARNING]}
    opt['train']['perceptual_opt'] = {'type': 'LearnedPerceptualLoss', 'recipe': 'texture'}
    assert entry_point(opt) == 0
    events = EventAccumulator(str(tmp_path / 'tb_logger/tiny')).Reload()
    values = {tag.removeprefix('losses/'): events.Scalars(tag)[0].value for tag in events.Tags()['scalars']}
    entries = 'l_pix_0_L1Loss', 'l_pix_1_DiscriminativeSpaceLoss'
    assert sum(values[name] for name in entries) == pytest.approx(values['l_pix'])
    assert values['l_t_pix_1'] == pytest.approx(1.386, abs=0.2) == values['l_t_percep']  # 2 ln 2 for an untrained T
    assert values['learning_rate/g'] == pytest.approx(1e-3)
    (line,) = (each for each in host_log if 'l_pix' in each)
    assert {*entries, 'l_t_pix_1', 't_acc_pix_1', 'l_t_percep', 't_acc_percep'} <= set(re.findall(r'(\w+):', line))
    crop = events.Images('images/pairs/crop')[0]
    assert (crop.height, crop.width // 48) == (48, 2)


def test_model_in_a_modified_loop_logs_the_accuracy_of_t(tmp_path):
    opt = image_options(tmp_path) | {'is_train': True, 'dist': False}
    opt['train']['perceptual_opt'] = LEARNING
    model = build_model(opt)
    watch_losses(model, [])
    written = []
    _logger = MessageLogger(opt, 1, SimpleNamespace(add_scalar=lambda *values: written.append(values)))
    model.cri_perceptual(*torch.rand(2, 2, 3, 32, 32))  # a first call would reset such a classifier
    model.cri_perceptual.net_t.classifier[3].bias.data.fill_(100)  # every patch is called real
    model.feed_data({'lq': torch.rand(2, 3, 8, 8), 'gt': torch.rand(2, 3, 32, 32)})
    model.optimize_parameters(1)
    log = model.get_current_log()
    assert written == [('learning_rate/g', 1e-3, 1)]
    assert (log['t_acc_percep'], log['l_t_percep']) == (0.5, pytest.approx(100, abs=1))


@pytest.mark.extended
def test_run_of_an_earlier_release_keeps_its_settings_and_reports_the_new_t(entry_point, clip_root, tmp_path, host_log):
    opt = stock_options(clip_root, 'SRModel', 'perceptual_opt')
    opt['logger']['save_checkpoint_freq'] = 1
    opt['train']['perceptual_opt'] = {'type': 'DiscriminativeSpaceLoss', 'random_shift': 0}
    assert entry_point(opt) == 0
    expected = weights_in(tmp_path, 4)
    go_back_to(tmp_path, 'tiny', 1)
    state = torch.load(state_file(tmp_path, 1), weights_only=True)
    del state['loss_settings'], state['options']['train']['perceptual_opt']['random_shift']
    torch.save(state, state_file(tmp_path, 1))
    del opt['train']['perceptual_opt']['random_shift']
    for iteration in (1, 3):  # the second state is from this release
        go_back_to(tmp_path, 'tiny', iteration)
        assert entry_point(opt, '--auto_resume') == 0
        assert_equal(weights_in(tmp_path, 4), expected)
    assert sum('train.perceptual_opt keeps random_shift: 0' in line for line in host_log) == 2
    assert sum('the bundled T differs' in line for line in host_log) == 1


@pytest.mark.extended
def test_loss_that_is_added_on_resuming_gets_the_current_defaults(entry_point, clip_root, tmp_path):
    opt = stock_options(clip_root, 'SRModel', 'perceptual_opt')
    opt['train'].update(total_iter=2, perceptual_opt=None)
    assert entry_point(opt) == 0
    opt['train'].update(total_iter=4, perceptual_opt={'type': 'DiscriminativeSpaceLoss'})
    assert entry_point(opt, '--auto_resume') == 0
    settings = torch.load(state_file(tmp_path, 4), weights_only=True)['loss_settings']['cri_perceptual']
    assert (settings['random_shift'], settings['flips']) == (None, None)


def resumed(tmp_path, before, after, *, is_earlier=False, allow=()):
    """Return the loss of a model with the options ``after``, which has resumed a run with the options ``before``."""
    models = []
    for loss in (before, after):
        opt = image_options(tmp_path / str(len(models))) | {'is_train': True, 'dist': False, 'allow': allow}
        opt['train']['perceptual_opt'] = {'type': 'DiscriminativeSpaceLoss', **loss}
        models.append(build_model(opt))
    state = {name: [each.state_dict() for each in getattr(models[0], name)] for name in ('optimizers', 'schedulers')}
    models[1].resume_training(state | ({'options': models[0].opt} if is_earlier else additions_to_state(models[0])))
    return models[1].cri_perceptual


@pytest.mark.parametrize('is_earlier', [False, True])
def test_removed_shift_gives_the_current_default(tmp_path, is_earlier):
    given = {'random_shift': 8} if is_earlier else {**LEARNING, 'random_shift': 8, 'flips': True, 'layers': [1]}
    assert resumed(tmp_path, given, {} if is_earlier else LEARNING, is_earlier=is_earlier).random_shift is None


def test_flips_that_are_added_to_an_earlier_run_get_their_shift(tmp_path):
    assert resumed(tmp_path, {}, {'flips': True}, is_earlier=True).random_shift is None


def test_freezing_a_learning_t_on_resuming_reports_the_other_t(tmp_path, host_log):
    resumed(tmp_path, LEARNING, {}, allow=['new_loss_network'])
    assert any('another loss network' in line and 'path to the training state' in line for line in host_log)


def test_shallower_t_restarts_with_all_its_layers(tmp_path):
    shallow = {**LEARNING, 'network_t': {**TINY, 'num_feat': [4, 4]}}
    assert resumed(tmp_path, LEARNING, shallow, allow=['new_loss_network']).matching.layers == (1, 2)


@pytest.mark.parametrize('width', [256, 64])
def test_model_starts_from_the_bundled_t_by_name(width):
    opt = model_options('EDVRModel') | {'network_t': {'type': 'LossNetT', 'num_feat_classifier': width}}
    opt['path']['pretrain_network_t'] = 'bundled_t'
    assert build_model(opt).net_t.classifier[1].bias.equal(read_weights('bundled_t')['classifier.1.bias'][:width])


def test_pretrained_t_of_a_stock_model_points_to_the_path_of_the_loss(entry_point, tmp_path, host_log, capsys):
    opt = image_options(tmp_path) | {'path': {'pretrain_network_t': 'bundled_t'}}
    opt['train']['perceptual_opt'] = LEARNING
    assert entry_point(opt) == 1
    assert re.search('pretrain_network_t: .*path in that loss', ' '.join([*host_log, capsys.readouterr().err]))


class DeepT(LossNetT):
    def __init__(self, *, depth: int):
        super().__init__(num_feat=(4,) * depth, num_feat_classifier=4)


def deep_model(monkeypatch, depth, **options):
    monkeypatch.setitem(ARCH_REGISTRY._obj_map, 'DeepT', DeepT)
    opt = model_options('EDVRModel') | {'network_t': {'type': 'DeepT', 'depth': depth}}
    opt['train']['discriminative_opt'] = options
    return build_model(opt)


@pytest.mark.parametrize('depth', [3, 5])
def test_layers_come_from_the_built_network(monkeypatch, depth):
    assert deep_model(monkeypatch, depth).options.matching.layers == tuple(range(1, depth + 1))
    assert deep_model(monkeypatch, depth, layers=[depth]).options.matching.layers == [depth]
    with pytest.raises(InvalidValueError, match=rf'train.discriminative_opt.layers.*\[{depth + 1}\]'):
        deep_model(monkeypatch, depth, layers=[depth + 1])


def test_earlier_run_with_a_deep_t_keeps_its_four_layers(monkeypatch):
    model = deep_model(monkeypatch, 5)
    state = {name: [each.state_dict() for each in getattr(model, name)] for name in ('optimizers', 'schedulers')}
    model.resume_training({**state, 'options': model.opt})
    assert model.options.matching.layers == [1, 2, 3, 4]


def test_model_that_cannot_be_a_host_gets_the_reason_and_the_loss_entry(monkeypatch):
    monkeypatch.setitem(MODEL_REGISTRY._obj_map, 'ForkModel', type('ForkModel', (BaseModel,), {}))
    for name, reason in (('ForkModel', 'subclass of .*SRModel'), ('RealESRGANModel', 'synthesizes')):
        with pytest.raises(InvalidValueError, match=f'{reason}.*model_type: {name}.*train_t: true'):
            build_model(model_options('EDVRModel') | {'host_model': name})


def test_documented_commands_train_a_t_and_reuse_it_frozen(entry_point, clip_root, tmp_path, host_log):
    guide = (Path(__file__).parents[2] / 'docs/extend.md').read_text('utf-8').partition('## Train your own T')[2]
    commands = re.findall(r'--force_yml (.*)', guide.replace('\\\n', '').replace('800', '3'))[:2]
    opt = stock_options(clip_root, 'EDVRModel', 'perceptual_opt')
    opt['datasets']['train']['gt_frames'] = 'all'
    opt['train']['perceptual_opt'] = {'type': 'DiscriminativeSpaceLoss'}
    for changes in (*commands, 'name=bundled'):
        flags = shlex.split(changes.replace('=experiments', f'={tmp_path}/experiments'))
        assert entry_point(opt, '--force_yml', *flags) == 0
    first, last = (read_weights(tmp_path / f'experiments/my_t/models/net_g_{each}.pth') for each in (2, 3))
    assert_equal(first, last)
    values = [float(each) for each in re.findall(r'l_percep: (\S+)', '\n'.join(host_log))]
    own, bundled = values[3], values[7]  # the first iterations of the second and third runs
    assert own != bundled
    assert 0.5 < own / bundled < 2
