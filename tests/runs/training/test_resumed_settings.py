"""A stored run resumes with its defaults and its trained T, or it stops before anything is lost."""

from pathlib import Path

import pytest
import torch
from basicsr.utils.registry import LOSS_REGISTRY

from dlvr_plugin.losses import HuberLoss
from dlvr_plugin.options.defaults import defaults_of, restore_defaults
from dlvr_plugin.stored.states import upgrade_defaults
from tests.basicsr_integration.conftest import entry_point, pipeline  # noqa: F401
from tests.basicsr_integration.stock_runs import image_options, weights_in
from tests.data.video.field_videos import FILM, NTSC, weave, write
from tests.helpers import tiny_options
from tests.runs.training.runs import assert_equal, go_back_to

L1, TEXTURE = {'type': 'L1Loss'}, {'type': 'LearnedPerceptualLoss', 'recipe': 'texture'}
TINY_T = {'type': 'LossNetT', 'num_feat': [4, 4], 'num_feat_classifier': 4}
LEARNING = {'type': 'DiscriminativeSpaceLoss', 'train_t': True, 'network_t': TINY_T}


@pytest.fixture
def opt(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    opt = image_options(tmp_path)
    del opt['val'], opt['datasets']['val']
    opt['train']['pixel_opt'] = {'type': 'HuberLoss'}
    return opt


@pytest.fixture
def train(entry_point):  # noqa: F811
    """Start or resume a run until an iteration, and return the exit code."""

    def run(opt, total_iter, **changes):
        return entry_point({**opt, 'train': {**opt['train'], 'total_iter': total_iter, **changes}}, '--auto_resume')

    return run


def state_file(iteration):
    return Path(f'experiments/tiny/training_states/{iteration}.state')


def combined(*losses):
    return {'type': 'CombinedLoss', 'losses': [dict(each) for each in losses]}


def change_default(monkeypatch, delta):
    """Imitate a later release. A new class in the registry also discards the cached schemas."""
    monkeypatch.setitem(HuberLoss.__init__.__kwdefaults__, 'delta', delta)
    monkeypatch.setitem(LOSS_REGISTRY._obj_map, f'Release{delta}', HuberLoss)


def test_run_keeps_a_default_that_has_changed(train, opt, monkeypatch, host_log):
    assert train(opt, 3) == 0
    expected = weights_in(Path(), 3)
    change_default(monkeypatch, 0.5)
    for iteration in (1, 2):  # the second state is from the later release
        go_back_to(Path(), 'tiny', iteration)
        assert train(opt, 3) == 0
        assert_equal(weights_in(Path(), 3), expected)
    assert sum('train.pixel_opt keeps delta: 0.01' in line for line in host_log) == 2
    assert train(opt, 4, pixel_opt={'type': 'HuberLoss', 'delta': 0.5}) == 0
    assert any('train.pixel_opt.delta: 0.01 -> 0.5' in line for line in host_log)


def test_default_follows_a_loss_to_another_place(opt, monkeypatch):
    saved = defaults_of(opt, {})
    change_default(monkeypatch, 0.25)
    opt['train']['pixel_opt'] = combined(L1, {'type': 'HuberLoss'}, {'type': 'HuberLoss', 'delta': 1})
    assert restore_defaults(opt, saved) == {('train', 'pixel_opt', 'losses', 1, 'delta'): 0.01}
    assert [each.get('delta') for each in opt['train']['pixel_opt']['losses']] == [None, 0.01, 1]


@pytest.mark.parametrize('is_script', [False, True])
def test_earlier_state_keeps_the_last_stage_and_the_offset_limit(clip_root, is_script):
    opt = tiny_options(clip_root)
    opt['datasets']['train'].update(type='ClipDataset', degradation={'type': 'realistic', 'last': None})
    saved = upgrade_defaults({'options': opt}, is_script=is_script)
    assert saved['ClipDataset.skip_restored'] is False
    assert upgrade_defaults({'defaults': defaults_of(opt, saved)})['realistic.last'] == {}
    restore_defaults(opt, saved)
    assert opt['datasets']['train']['degradation']['last'] == {}
    assert opt['train'].get('divergence') == ({'max_offset': None} if is_script else None)


@pytest.mark.parametrize('name', ['lpips', 'tlp', 'tof', 'warping_error', 'flicker'])
def test_earlier_state_keeps_its_uncropped_metrics(opt, name):
    opt['val'] = {'metrics': {'score': (metric := {'type': f'calculate_{name}', 'crop_border': 4})}}
    saved = upgrade_defaults({'options': opt})
    assert defaults_of(opt, saved)[f'calculate_{name}.crop'] == saved[f'calculate_{name}.crop'] == 'none'
    restore_defaults(opt, {f'calculate_{name}.crop': 'other'})
    assert metric['crop'] == 'other'


@pytest.mark.parametrize(
    ('before', 'after'),
    [
        ([L1, TEXTURE], [L1, L1, TEXTURE]),
        ([LEARNING, LEARNING], [L1, LEARNING, LEARNING]),
        ([TEXTURE, LEARNING], [LEARNING, TEXTURE]),
    ],
    ids=['inserted', 'equal', 'swapped'],
)
def test_moved_losses_keep_their_t(train, opt, before, after):
    def networks(iteration):
        states = torch.load(state_file(iteration))['losses']
        return [(int(each['steps']), each['net_t.extractor.0.conv.weight']) for each in states.values()]

    assert train(opt, 1, pixel_opt=combined(*before)) == train(opt, 2, pixel_opt=combined(*after)) == 0
    for (_, old), (steps, new) in zip(networks(1), networks(2), strict=True):
        assert steps == 2
        torch.testing.assert_close(new, old, atol=2e-3, rtol=0)


@pytest.mark.parametrize('after', [LEARNING | {'network_t': TINY_T | {'num_feat': [4, 8]}}, TEXTURE, None])
def test_t_that_no_loss_can_load_stops_the_run(train, opt, host_log, after):
    opt['logger']['keep_last'] = 1
    assert (train(opt, 1, perceptual_opt=LEARNING), train(opt, 2, perceptual_opt=after)) == (0, 1)
    assert 'allow: [new_loss_network]' in host_log[-1]
    assert [*state_file(1).parent.iterdir()] == [state_file(1)]
    assert train(opt | {'allow': ['new_loss_network']}, 2, perceptual_opt=after) == 0


def test_trained_t_can_be_frozen_from_the_resumed_state(train, opt):
    frozen = {'type': 'DiscriminativeSpaceLoss', 'path': str(state_file(1)), 'network_t': TINY_T}
    assert train(opt, 1, perceptual_opt=LEARNING) == train(opt, 2, perceptual_opt=frozen) == 0


def test_adam_continues_as_adamw_with_its_moments(train, opt, host_log):
    assert train(opt, 1) == train(opt, 2, optim_g={'type': 'AdamW', 'lr': 1e-3}) == 0
    (optimizer,) = torch.load(state_file(2))['optimizers']
    assert (optimizer['state'][0]['step'], optimizer['param_groups'][0]['weight_decay']) == (2, 0.01)
    assert not any('cannot be resumed' in line for line in host_log)


@pytest.mark.parametrize('entry_point', ['dlvr'], indirect=True)
def test_rejected_change_names_its_opt_out(train, opt, host_log):
    opt['network_g'] = {'type': 'EDSR', 'num_in_ch': 3, 'num_out_ch': 3, 'num_feat': 4, 'num_block': 1}
    assert train(opt, 1) == 0
    opt['network_g']['res_scale'] = 0.5
    assert train(opt, 2) == 1
    assert 'allow: [changed_options]' in host_log[-1]
    assert train(opt | {'allow': ['changed_options']}, 2) == 0
    assert any(line.startswith('network_g.res_scale: 1') for line in host_log)


def test_state_with_nan_is_not_resumed(train, opt, host_log):
    assert train(opt, 1) == 0
    state = torch.load(state_file(1))
    state['optimizers'][0]['state'][0]['exp_avg'].fill_(torch.nan)
    torch.save(state, state_file(1))
    assert train(opt, 2) == 1
    assert 'allow: [non_finite_weights]' in host_log[-1]


def test_interlaced_validation_video_stops_only_a_new_run(train, opt, tmp_path, host_log):
    video = write(tmp_path / 'a.mkv', weave(FILM[:8]), NTSC, '-c:v', 'libx264', '-qp', '0', '-vf', 'setfield=tff')
    opt['datasets']['val'] = {'name': 'tape', 'type': 'ClipTestDataset', 'dataroot_gt': str(video), 'num_frame': 1}
    opt['val'] = image_options(tmp_path / 'other')['val']
    assert train(opt, 1) == 1
    assert all(each in host_log[-1] for each in ('its container', 'allow: [interlaced_video]'))
    assert train(opt | {'allow': ['interlaced_video']}, 1) == 0
    host_log.clear()
    assert train(opt, 2) == 0
    assert all(any(each in line for line in host_log) for each in ('is interlaced', '# psnr'))


def test_earlier_run_logs_that_its_loss_gets_other_inputs(train, opt, host_log):
    opt['train']['pixel_opt'] = combined(L1, {'type': 'WeightedTVLoss'})
    assert train(opt, 1) == 0
    torch.save({key: each for key, each in torch.load(state_file(1)).items() if key != 'defaults'}, state_file(1))
    assert train(opt, 2) == train(opt, 3) == 0
    (line,) = (each for each in host_log if each.startswith('Unlike before resuming'))
    assert 'train.pixel_opt.losses[1] (WeightedTVLoss)' in line
