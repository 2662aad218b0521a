"""Options that are certain to conflict stop a run that uses the plugin, and ``allow`` overrides them."""

import pytest
import torch
from basicsr.archs import build_network
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import LOSS_REGISTRY, MODEL_REGISTRY

from dlvr_plugin.basicsr_integration.patches.loss_warnings import check_options_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.yaml_reader import dotted
from dlvr_plugin.runs.checks.loss_options import check_conflicts, find_doubtful_conflicts
from dlvr_plugin.runs.checks.option_values import find_problems
from tests.basicsr_integration.stock_runs import image_options, stock_options
from tests.options.examples import CLIPS, GAN, read

PIXEL, PERCEPTUAL = 'train.pixel_opt', 'train.perceptual_opt'
LEARNED, FROZEN = {'type': 'LearnedPerceptualLoss'}, {'type': 'DiscriminativeSpaceLoss'}
SUM = {'type': 'CharbonnierLoss', 'reduction': 'sum'}
WITH_T = {'host_model': 'SRModel', 'network_t': {'type': 'LossNetT'}, 'train.optim_t': {'type': 'Adam', 'lr': 0.1}}
SPACE, ADVERSARIAL = ({**WITH_T, 'model_type': f'{name}Model'} for name in ('DiscriminativeSpace', 'Adversarial'))
SPACE[PIXEL] = {'type': 'HuberLoss'}
EDVR = {'model_type': 'EDVRModel', 'path.pretrain_network_g': 'net.pth'}
SRGAN, REAL = {**GAN, 'model_type': 'SRGANModel'}, {**GAN, 'model_type': 'RealESRGANModel', 'queue_size': 192}
CLIPS_GAN = {**CLIPS, **GAN, 'model_type': 'VideoRecurrentGANModel', 'train.flow_lr_mul': None, 'train.lr_flow': 1e-5}
COSINE = {'type': 'CosineAnnealingRestartLR', 'periods': [300], 'restart_weights': [1]}
IDLE, IGNORED = 'untrained_generator', 'ignored_options'

# The base file has 300 iterations.
ERRORS = [
    ({PIXEL: SUM, PERCEPTUAL: LEARNED}, f'{PIXEL}.reduction', 'outweighed_loss'),
    ({**SPACE, PIXEL: {**SUM, 'type': 'HuberLoss'}}, f'{PIXEL}.reduction', 'outweighed_loss'),
    *(({**EDVR, 'train.tsa_iter': each}, 'train.tsa_iter', IDLE) for each in (1, 300, 50_000)),
    ({**SPACE, **EDVR, 'model_type': SPACE['model_type'], 'host_model': 'EDVRModel', 'train.init_t_iters': 50,
      'train.tsa_iter': 260}, 'train.tsa_iter', IDLE),
    ({**SPACE, 'train.total_iter': 600, 'train.init_t_iters': 601}, 'train.init_t_iters', IDLE),
    ({PERCEPTUAL: {**FROZEN, 'train_t': True, 'init_t_iters': 301}}, f'{PERCEPTUAL}.init_t_iters', IDLE),
    *(({**each, 'train.net_d_init_iters': 300}, 'train.net_d_init_iters', IDLE) for each in (SRGAN, REAL, CLIPS_GAN)),
    ({**SRGAN, 'train.net_d_iters': 301}, 'train.net_d_iters', IDLE),
    ({**SRGAN, 'train.net_d_iters': 200, 'train.net_d_init_iters': 200}, 'train.net_d_iters', IDLE),
    ({'train.optim_g.lr': 0}, 'train.optim_g.lr', IDLE),
    ({'train.scheduler': {**COSINE, 'restart_weights': [0]}}, 'train.scheduler.restart_weights[0]', None),
    ({'train.scheduler.milestones': [1], 'train.scheduler.gamma': 0}, 'train.scheduler', IDLE),
    *(({PERCEPTUAL: {**loss, 'radius': 0, 'relation_weight': 5}}, f'{PERCEPTUAL}.relation_weight', IGNORED)
      for loss in (LEARNED, FROZEN)),
    ({PERCEPTUAL: {**FROZEN, 'radius': 0, 'relation_distance': 'mean'}}, f'{PERCEPTUAL}.relation_distance', IGNORED),
    ({PERCEPTUAL: {**FROZEN, 'train_t': True, 'network_t': {'type': 'LossNetT'}, 'param_key': 'params_ema'}},
     f'{PERCEPTUAL}.param_key', IGNORED),
    *(({PIXEL: {'type': 'CombinedLoss', 'losses': [{**LEARNED, 'grid_period': 1, name: 20}]}},
       f'{PIXEL}.losses[0].{name}', IGNORED) for name in ('grid_weight', 'alias_weight')),
    *(({**SPACE, 'train.discriminative_opt': {'radius': 0, name: value}}, f'train.discriminative_opt.{name}', IGNORED)
      for name, value in (('relation_weight', 5), ('relation_distance', 'mean'), ('fake', 'generated'))),
    ({**ADVERSARIAL, 'train.adversarial_opt': {'radius': 0, 'fake': 'generated'}}, 'train.adversarial_opt.fake',
     IGNORED),
    ({**CLIPS, 'network_g': {'type': 'SteadyNet', 'burn_in': 8}, 'datasets.train.batch_size_per_gpu': 1},
     'network_g.burn_in', IGNORED),
    ({**SRGAN, 'train.ldl_opt': {'type': 'L1Loss'}}, 'train.ldl_opt', IGNORED),
    ({**REAL, 'train.ldl_opt': {'type': 'L1Loss'}}, 'train.ldl_opt', None),
    ({**CLIPS_GAN, 'train.lr_flow': None}, 'train.fix_flow', None),
]  # fmt: skip
WARNINGS = [
    ({f'{PIXEL}.loss_weight': 1e5, PERCEPTUAL: LEARNED}, f'{PIXEL}.loss_weight'),
    ({PIXEL: {**SUM, 'loss_weight': 1e-6}, PERCEPTUAL: {**LEARNED, 'loss_weight': 1e-3}}, f'{PIXEL}.reduction'),
    ({**EDVR, 'train.tsa_iter': 50_000, 'path.strict_load_g': False}, 'train.tsa_iter'),
    ({**EDVR, 'train.tsa_iter': 50_000, 'path.pretrain_network_g': None}, 'train.tsa_iter'),
    ({**EDVR, 'train.tsa_iter': 50_000, 'path.resume_state': '8.state'}, 'train.tsa_iter'),
    ({**CLIPS, 'train.fix_flow': 5000}, 'train.fix_flow'),
    ({'train.scheduler': {**COSINE, 'restart_weights': [0.001]}}, 'train.scheduler'),
    ({'train.warmup_iter': 5000}, 'train.warmup_iter'),
    ({'train.scheduler.milestones': [1, 2, 3], 'train.scheduler.gamma': 0.1}, 'train.scheduler'),
    ({**REAL, PERCEPTUAL: LEARNED, 'train.gan_opt.loss_weight': 0.1}, 'train.gan_opt.loss_weight'),
]
VALID = [
    {**EDVR, 'train.tsa_iter': 100},
    {**CLIPS, 'train.fix_flow': 5000, 'network_g.spynet_path': 'spynet.pth'},
    {**CLIPS, 'train.flow_lr_mul': 0},
    {**SPACE, 'train.init_t_iters': 300},  # trains only T
    {**SPACE, 'train.discriminative_opt': {'radius': 0, 'relation_weight': 1.0, 'relation_distance': 'elementwise'}},
    {**SPACE, 'train.discriminative_opt': {'relation_weight': 0, 'relation_distance': 'mean', 'radius': 2}},
    {PERCEPTUAL: {**LEARNED, 'grid_weight': 0, 'alias_weight': 0, 'grid_period': 8}},
    {**SRGAN, 'train.net_d_iters': 5, 'train.net_d_init_iters': 100},
    {**REAL, 'train.ldl_opt': {'type': 'L1Loss'}, 'train.ema_decay': 0.999},
    {'train.scheduler': {**COSINE, 'periods': [200, 100], 'restart_weights': [1, 0.001]}},
]


def errors_of(opt):
    return [(dotted(each.key), each.check) for each in find_problems(opt, is_train=True)[1]]


def warnings_of(opt):
    return [dotted(each.key) for each in find_doubtful_conflicts(opt)]


@pytest.mark.parametrize(('changes', 'key', 'check'), ERRORS)
def test_certain_conflict_is_an_error_unless_allowed(changes, key, check):
    opt = read(changes).value
    assert errors_of(opt) == [(key, check)]
    if check:
        with pytest.raises(InvalidValueError, match=rf'allow: \[{check}\]'):
            check_conflicts(opt)
        check_conflicts(opt := {**opt, 'allow': [check]})
        assert errors_of(opt) == []


def test_flow_rate_without_fix_flow_is_an_error():
    opt = read(CLIPS_GAN).value
    opt['train']['fix_flow'] = None
    assert errors_of(opt) == [('train.lr_flow', IGNORED)]
    opt['train']['lr_flow'] = 0  # as in BasicSR's own file
    assert errors_of(opt) == []


@pytest.mark.parametrize(('changes', 'key'), [*WARNINGS, *((each, None) for each in VALID)])
def test_doubtful_options_cause_a_warning_and_valid_ones_none(changes, key):
    opt = read(changes).value
    assert (errors_of(opt), warnings_of(opt)) == ([], [key] * bool(key))


def test_custom_training_step_turns_an_error_into_a_warning(monkeypatch):
    monkeypatch.setitem(
        MODEL_REGISTRY._obj_map, 'OwnRate', type('OwnRate', (SRModel,), {'setup_schedulers': warnings_of})
    )
    opt = read({'model_type': 'OwnRate', 'train.optim_g.lr': 0}).value
    check_conflicts(opt)
    assert warnings_of(opt) == ['train.optim_g.lr']


@pytest.mark.parametrize(
    ('train', 'key', 'check'),
    [
        ({'pixel_opt': SUM}, 'reduction', 'outweighed_loss'),
        ({'perceptual_opt': {**LEARNED, 'relation_weight': 0.5}}, 'relation_weight', IGNORED),
        ({'perceptual_opt': {**LEARNED, 'radius': 2}}, 'radius', IGNORED),
        ({'perceptual_opt': {**LEARNED, 'recipe': 'pointwise', 'alias_weight': 8}}, 'alias_weight', IGNORED),
    ],
)
@pytest.mark.filterwarnings('ignore:LearnedPerceptualLoss ignores')
def test_both_entry_points_stop_before_the_first_step(entry_point, tmp_path, host_log, train, key, check):
    opt = image_options(tmp_path)
    opt['train'] |= {'perceptual_opt': LEARNED, **train}
    assert entry_point(opt) == 1
    assert any(key in line and f'allow: [{check}]' in line for line in host_log)
    assert not [*tmp_path.rglob('*.pth')]
    assert entry_point(opt | {'allow': [check]}) == 0


@pytest.mark.parametrize(('is_complete', 'code'), [(True, 1), (False, 0)])
def test_warm_up_of_edvr_may_outlast_a_run_only_if_layers_are_new(entry_point, clip_root, is_complete, code):
    opt = stock_options(clip_root, 'EDVRModel', 'pixel_opt')
    weights = build_network(opt['network_g']).state_dict()
    torch.save({'params': {k: v for k, v in weights.items() if is_complete or 'fusion' not in k}}, clip_root / 'a.pth')
    opt['path'].update(pretrain_network_g=str(clip_root / 'a.pth'), strict_load_g=False)
    opt['train'].update(tsa_iter=50_000, total_iter=1, pixel_opt={'type': 'HuberLoss'})
    opt['train']['scheduler'] = {**COSINE, 'periods': [1]}  # not a trial
    assert entry_point(opt) == code


def test_script_only_warns_if_the_file_uses_nothing_of_the_plugin(pipeline, tmp_path, host_log):
    opt = image_options(tmp_path)
    opt['train']['optim_g']['lr'], opt['train']['ldl_opt'] = 0, {'type': 'L1Loss'}
    pipeline(opt)
    assert all(any(line.startswith(key) for line in host_log) for key in ('train.optim_g.lr', 'train.ldl_opt'))


@pytest.mark.parametrize(
    ('train', 'check'),
    [
        ({'pixel_opt': {'type': 'PSNRLoss'}, 'perceptual_opt': LEARNED}, 'outweighed_loss'),
        ({'pixel_opt': {'type': 'OwnLoss', 'reduction': 'sum'}, 'perceptual_opt': LEARNED}, 'outweighed_loss'),
        ({'freeze_g': ['intro']}, IGNORED),
        ({'amp': 'fp16', 'perceptual_opt': LEARNED}, IGNORED),
    ],
)
def test_fork_with_unpatched_scripts_stops_when_it_builds_its_model(train, check):
    class ForkModel:
        def __init__(self, opt):
            self.opt = opt

    check_options_of(ForkModel, is_basicsr=True)
    with pytest.raises(InvalidValueError, match=check):
        ForkModel({'is_train': True, 'train': train})
    ForkModel({'is_train': True, 'train': train, 'allow': [check]})
    ForkModel({'is_train': True, 'train': {'pixel_opt': {'type': 'PSNRLoss'}, 'amp': True}})


@pytest.mark.filterwarnings('ignore:LearnedPerceptualLoss ignores')
def test_stored_run_resumes_with_an_alias_weight_that_its_recipe_ignores(entry_point, tmp_path):
    opt = image_options(tmp_path)
    opt['train']['perceptual_opt'] = {**LEARNED, 'recipe': 'pointwise', 'alias_weight': 8}
    assert entry_point(opt | {'allow': [IGNORED]}) == 0
    opt['train']['total_iter'] = 2
    assert entry_point(opt, '--auto_resume') == 0


@pytest.mark.parametrize(('name', 'key'), [('PSNRWeightedL1', 'type'), ('HistogramLoss', 'reduction')])
def test_size_of_a_custom_loss_is_only_a_guess(monkeypatch, name, key):
    class OwnLoss(torch.nn.Module):
        def __init__(self, loss_weight=1.0, reduction='mean'):
            super().__init__()

    monkeypatch.setitem(LOSS_REGISTRY._obj_map, name, OwnLoss)
    opt = read({PIXEL: {'type': name, 'reduction': 'sum' if key == 'reduction' else 'mean'}, PERCEPTUAL: LEARNED}).value
    assert (errors_of(opt), warnings_of(opt)) == ([], [f'{PIXEL}.{key}'])


@pytest.mark.parametrize('schedule', [{'train.net_d_iters': 2}, {'train.net_d_init_iters': 150}])
def test_gan_updates_t_only_in_its_generator_steps(schedule):
    opt = read({**SRGAN, **schedule, PERCEPTUAL: {**FROZEN, 'train_t': True, 'init_t_iters': 200}}).value
    assert errors_of(opt) == [(f'{PERCEPTUAL}.init_t_iters', IDLE)]
