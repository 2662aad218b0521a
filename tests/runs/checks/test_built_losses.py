"""Under BasicSR's scripts, wrong loss options are errors, and T and the tested weights never change silently."""

from functools import partial
from types import SimpleNamespace

import pytest
import torch
from basicsr.archs import build_network
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import LOSS_REGISTRY, MODEL_REGISTRY
from torch import nn

from dlvr_plugin import LearnedPerceptualLoss
from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import InvalidValueError
from tests.basicsr_integration.stock_runs import stock_options, weights_in
from tests.helpers import write_options
from tests.runs.training.runs import assert_equal, go_back_to
from tests.tools.restoration.videos import NETWORKS

LOSS = {'type': 'LearnedPerceptualLoss'}


@pytest.mark.parametrize(
    ('train', 'top', 'message'),
    [
        ({'perceptual_opt': {**LOSS, 'loss_wieght': 1}}, {}, r'train.perceptual_opt.loss_wieght: .*loss_weight'),
        ({'perceptual_opt': {**LOSS, 'layer_weights': {'conv5_4': 1}}}, {}, 'train.perceptual_opt.layer_weights'),
        ({'perceptual_opt': {**LOSS, 'perceptual_weight': 1}}, {}, 'perceptual_weight: (?!.*Did you).*loss_weight'),
        ({'pixel_opt': {'type': 'L1Loss', 'delta': 1}}, {}, 'train.pixel_opt.delta'),
        ({'perceptual_opt': {'type': 'LearnedPerceptualLos'}}, {}, r'perceptual_opt.type:.*mean LearnedPerceptualLoss'),
        ({'perceptual_opt': 'LearnedPerceptualLoss'}, {}, 'train.perceptual_opt: expected a section'),
        ({'perceptual_opt': {'type': 'HuberLoss'}}, {}, 'train.perceptual_opt .*train.pixel_opt'),
        ({'pixel_opt': {'type': 'WarpingLoss'}}, {}, 'train.pixel_opt.*train.perceptual_opt'),
        ({'pixel_opt': {**LOSS, 'reduction': 'none'}}, {}, 'train.pixel_opt.reduction: must be mean'),
        ({'perceptual_opt': None, 'percep_opt': LOSS}, {}, 'train.percep_opt: unknown option'),
        ({'perceptual_opt': None}, {'perceptual_opt': LOSS}, ' perceptual_opt: unknown option'),
        ({'discriminative_opt': {'radius': 1}}, {}, 'discriminative_opt: .*change model_type'),
    ],
)
def test_wrong_loss_option_is_named(clip_root, pipeline, train, top, message):
    opt = stock_options(clip_root, 'SRModel', 'perceptual_opt') | top
    opt['train'].update(train)
    with pytest.raises(InvalidValueError, match=message):
        pipeline(opt)


@pytest.fixture(params=['script', 'dlvr train'])
def train(request, pipeline, tmp_path, monkeypatch, host_log):
    """Return a function that trains with one of the two entry points, and returns the log, including any error."""
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))

    def run(opt, *flags):
        host_log.clear()
        if request.param == 'dlvr train':
            main(['train', '-opt', str(write_options(opt, tmp_path / 'a.yml')), *flags])
            return list(host_log)
        try:
            pipeline(opt, *flags)
        except InvalidValueError as error:
            return [*host_log, str(error)]
        return list(host_log)

    return run


def test_summed_pixel_loss_is_named(clip_root, train):
    opt = stock_options(clip_root, 'SRModel', 'perceptual_opt')
    opt['train'].update(total_iter=1, pixel_opt={'type': 'CharbonnierLoss', 'reduction': 'sum'})
    *_, error = (line for line in train(opt) if 'almost no effect' in line)
    assert all(part in error for part in ('train.pixel_opt.reduction', 'LearnedPerceptualLoss', 'reduction: mean'))


class OwnStep(SRModel):
    def optimize_parameters(self, current_iter):
        super().optimize_parameters(current_iter)


@pytest.mark.parametrize(('model', 'batch_size'), [('SRModel', 2), ('OwnStep', 2), ('OwnStep', 3)])
def test_per_sample_values_are_not_unpacked_as_two_losses(clip_root, train, monkeypatch, model, batch_size):
    monkeypatch.setitem(MODEL_REGISTRY._obj_map, 'OwnStep', OwnStep)
    opt = stock_options(clip_root, 'SRModel', 'perceptual_opt') | {'model_type': model}
    opt['train']['perceptual_opt']['reduction'] = 'none'
    opt['datasets']['train']['batch_size_per_gpu'] = batch_size
    assert 'train.perceptual_opt.reduction' in train(opt)[-1]


POINTWISE = {'recipe': 'pointwise'}


@pytest.mark.extended
@pytest.mark.parametrize(
    ('before', 'after', 'recipe', 'reason', 'restarts'),
    [
        (POINTWISE, {}, 'pointwise', 'set recipe: antialiased', False),
        ({'recipe': 'texture'}, {}, 'texture', 'set recipe: antialiased', False),
        (POINTWISE, {'recipe': 'texture'}, 'texture', 'recipe is set', True),
        ({}, {'layers': [1, 2]}, 'antialiased', 'default', False),
        (POINTWISE, {'layers': [1, 2]}, 'pointwise', 'training state', False),
        (POINTWISE, {'start': 'bundled'}, 'pointwise', 'start: bundled', True),
    ],
)
def test_changed_recipe_on_resume_does_what_the_log_says(
    clip_root, tmp_path, train, before, after, recipe, reason, restarts
):
    opt = stock_options(clip_root, 'SRModel', 'perceptual_opt')
    opt['logger']['save_checkpoint_freq'] = 1
    opt['train'].update(total_iter=1, perceptual_opt=LOSS | before)
    (line,) = (line for line in train(opt) if 'train.perceptual_opt uses' in line)
    assert before.get('recipe', 'antialiased recipe, which is the default') in line
    opt['train'].update(total_iter=2, perceptual_opt=LOSS | after)
    opt['allow'] = ['new_loss_network'] * restarts
    log = train(opt, '--auto_resume')
    (line,) = (line for line in log if 'train.perceptual_opt uses' in line)
    assert f'the {recipe} recipe' in line
    assert reason in line
    assert sum('so its loss network T restarts' in line for line in log) == restarts
    assert all('saved T' in line for line in log if line.startswith('train.perceptual_opt.'))
    saved = torch.load(tmp_path / 'experiments/tiny/training_states/2.state', weights_only=True)['losses']
    assert saved['cri_perceptual']['steps'] == (1 if restarts else 2)
    LearnedPerceptualLoss(**after | {'recipe': recipe}).load_state_dict(saved['cri_perceptual'])


class Nested(SRModel):
    """Holds its losses in containers, and none as a direct attribute."""

    def init_training_settings(self):
        super().init_training_settings()
        self.losses = nn.ModuleDict({'learned': LearnedPerceptualLoss()})
        self.more = {'terms': [SimpleNamespace(call=partial(LearnedPerceptualLoss(), weight=None))]}
        self.cri_perceptual = lambda *pair: (self.losses['learned'](*pair), self.more['terms'][0].call(*pair))


class OwnStates(Nested):
    """Saves and resumes without calling BasicSR's methods, as forks with a gradient scaler do."""

    def save_training_state(self, epoch, current_iter):
        parts = {name: [each.state_dict() for each in getattr(self, name)] for name in ('optimizers', 'schedulers')}
        state = {'epoch': epoch, 'iter': current_iter, **parts}
        if current_iter != -1:
            torch.save(state, f'{self.opt["path"]["training_states"]}/{current_iter}.state')

    def resume_training(self, state):
        for name in ('optimizers', 'schedulers'):
            getattr(self, name)[0].load_state_dict(state[name][0])


class CallsSuper(Nested):
    """Both its own method and BasicSR's are wrapped."""

    def resume_training(self, state):
        super().resume_training(state)


@pytest.fixture(params=[Nested, OwnStates, CallsSuper])
def nested_options(request, clip_root, monkeypatch):
    monkeypatch.setitem(MODEL_REGISTRY._obj_map, request.param.__name__, request.param)
    opt = stock_options(clip_root, 'SRModel', 'perceptual_opt') | {'model_type': request.param.__name__}
    del opt['train']['perceptual_opt']
    return opt


def steps_in(root, iteration):
    losses = torch.load(root / f'experiments/tiny/training_states/{iteration}.state', weights_only=True)['losses']
    return {name: int(state['steps']) for name, state in losses.items()}


@pytest.mark.extended
def test_nested_losses_resume_exactly(nested_options, pipeline, tmp_path):
    pipeline(nested_options)
    expected = weights_in(tmp_path, 4)
    go_back_to(tmp_path, 'tiny', 2)
    pipeline(nested_options, '--auto_resume')
    assert steps_in(tmp_path, 4) == {'losses.learned': 4, 'more.terms.0.call.func': 4}
    assert_equal(weights_in(tmp_path, 4), expected)


@pytest.mark.extended
def test_resuming_without_loss_state_logs_the_restart(nested_options, pipeline, tmp_path, host_log):
    pipeline(nested_options)
    go_back_to(tmp_path, 'tiny', 2)
    path = tmp_path / 'experiments/tiny/training_states/2.state'
    state = torch.load(path, weights_only=True)
    del state['losses']['losses.learned']
    torch.save(state, path)
    pipeline(nested_options, '--auto_resume')
    assert ['losses.learned' in line for line in host_log if 'T restarts' in line] == [True]


@pytest.mark.parametrize('nested_options', [Nested], indirect=True)
def test_trial_step_is_undone_for_nested_losses(nested_options, tmp_path, monkeypatch):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    assert main(['train', '-opt', str(write_options(nested_options, tmp_path / 'a.yml'))]) == 0
    assert set(steps_in(tmp_path, 4).values()) == {4}


@pytest.mark.parametrize(
    ('dataset', 'metric', 'given', 'tested'),
    [
        ('PairedImageDataset', 'calculate_psnr', None, 'params'),
        ('PairedImageDataset', 'calculate_ssim_fast', None, 'params'),
        ('PairedImageDataset', 'calculate_ssim_fast', 'params_ema', 'params_ema'),
        ('ClipTestDataset', 'calculate_psnr', None, 'params'),
    ],
)
def test_metrics_do_not_select_the_weights(clip_root, pipeline, host_log, dataset, metric, given, tested):
    network, folder = NETWORKS['SRVGGNetCompact'], '/000' * (dataset == 'PairedImageDataset')
    torch.save({key: build_network(network).state_dict() for key in ('params', 'params_ema')}, clip_root / 'net.pth')
    roots = {'dataroot_gt': f'{clip_root}/GT{folder}', 'dataroot_lq': f'{clip_root}/X4{folder}'}
    pipeline({
        'name': 'tested', 'model_type': 'SRModel', 'scale': 4, 'num_gpu': 0, 'network_g': network,
        'datasets': {'test': {'name': 'set', 'type': dataset, **roots, 'io_backend': {'type': 'disk'}, 'num_frame': 1}},
        'path': {'pretrain_network_g': str(clip_root / 'net.pth'), **({'param_key_g': given} if given else {})},
        'val': {'save_img': False, 'metrics': {'value': {'type': metric, 'crop_border': 0}}},
    })  # fmt: skip
    assert any(f'param key: [{tested}]' in line for line in host_log)
    assert [f'Testing {tested}.' in line for line in host_log if 'path.param_key_g' in line] == [True] * (not given)


@pytest.mark.parametrize('given', [None, 'params', 'params_ema'])
def test_new_run_warns_if_it_does_not_choose_between_two_sets_of_weights(clip_root, train, given):
    opt = stock_options(clip_root, 'SRModel', 'perceptual_opt')
    state = build_network(opt['network_g']).state_dict()
    torch.save({'params': state, 'params_ema': state}, clip_root / 'net.pth')
    opt['path'].update(pretrain_network_g=str(clip_root / 'net.pth'), **({'param_key_g': given} if given else {}))
    opt['train'].update(total_iter=2, ema_decay=0.9)
    assert ['from params.' in line for line in train(opt) if 'path.param_key_g' in line] == [True] * (not given)
    assert not [line for line in train(opt, '--auto_resume') if 'path.param_key_g' in line]


def test_custom_loss_may_reduce_by_itself(clip_root, train, monkeypatch):
    class ReducingLoss(nn.L1Loss):
        def forward(self, output, target):
            return super().forward(output, target).mean()

    monkeypatch.setitem(LOSS_REGISTRY._obj_map, 'ReducingLoss', ReducingLoss)
    opt = stock_options(clip_root, 'SRModel', 'perceptual_opt')
    opt['train']['pixel_opt'] = {'type': 'ReducingLoss', 'reduction': 'none'}
    log = train(opt)
    assert list(clip_root.rglob('net_g_latest.pth')), log[-1]
