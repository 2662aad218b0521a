"""A short trial runs with a warning when only ``total_iter`` is lowered, and a run of full length still stops."""

import pytest
import torch
from basicsr.archs import build_network

from dlvr_plugin.options.yaml_reader import dotted
from dlvr_plugin.runs.checks.option_values import find_problems
from tests.basicsr_integration.stock_runs import image_options, stock_options
from tests.helpers import read_options, tiny_options
from tests.option_workspace import OPTIONS, prepare, reds, small_samples  # noqa: F401
from tests.options.examples import GAN, read

FILES = {path.relative_to(OPTIONS).as_posix(): path for path in sorted(OPTIONS.rglob('*.yml'))}
TRAINING = [name for name, path in FILES.items() if not name.startswith('sweep') and 'train' in read_options(path)]
CONSTANT = {'type': 'MultiStepLR', 'milestones': [10**6], 'gamma': 0.5}
COSINE = {'type': 'CosineAnnealingRestartLR', 'restart_weights': [1]}
LEARNING = {'type': 'DiscriminativeSpaceLoss', 'train_t': True, 'init_t_iters': 50_000}
EDVR = {'model_type': 'EDVRModel', 'path.pretrain_network_g': 'net.pth', 'train.tsa_iter': 50_000}
SPACE = {'model_type': 'DiscriminativeSpaceModel', 'host_model': 'SRModel', 'network_t': {'type': 'LossNetT'}}
SPACE |= {'train.optim_t': {'type': 'Adam', 'lr': 0.1}, 'train.pixel_opt': {'type': 'HuberLoss'}}
PHASES = {
    'train.tsa_iter': EDVR,
    'train.init_t_iters': {**SPACE, 'train.init_t_iters': 50_000},
    'train.perceptual_opt.init_t_iters': {'train.perceptual_opt': LEARNING},
    'train.net_d_init_iters': {**GAN, 'model_type': 'SRGANModel', 'train.net_d_init_iters': 50_000},
}


def errors_of(opt, total_iter):
    opt = {**opt, 'train': {**opt['train'], 'total_iter': total_iter}}
    return [(dotted(each.key), each.check) for each in find_problems(opt, is_train=True)[1]]


@pytest.mark.parametrize('name', TRAINING)
def test_lower_total_iter_adds_no_error_to_an_included_file(name):
    opt = read_options(FILES[name])
    full = opt['train']['total_iter']
    expected = errors_of(opt, full)  # such as a class that the file imports
    assert [errors_of(opt, min(each, full)) for each in (1, 2, 100, 500)] == [expected] * 4


@pytest.mark.slow
@pytest.mark.parametrize('name', ['demo/train_paper.yml', 'train/small/train_EDSR_small_Adversarial.yml'])
def test_trial_of_an_included_file_runs(entry_point, prepare, name):  # noqa: F811
    opt = small_samples(prepare(name, shallow=True), name)
    opt['logger']['use_tb_logger'] = False
    assert entry_point(opt, '--force_yml', 'train:total_iter=1') == 0


@pytest.mark.parametrize('key', PHASES)
def test_late_phase_stops_only_a_run_of_full_length(key):
    opt = read({**PHASES[key], 'train.scheduler': CONSTANT}).value
    assert errors_of(opt, 2) == errors_of(opt, 500) == []
    assert errors_of(opt, 800) == errors_of(opt, 30_000) == [(key, 'untrained_generator')]


@pytest.mark.parametrize(
    ('period', 'total_iter', 'stops'), [(600_000, 5000, False), (600_000, 30_000, True), (300, 300, True)]
)
def test_learning_rate_schedule_shows_the_intended_length(period, total_iter, stops):
    opt = read({**EDVR, 'train.scheduler': {**COSINE, 'periods': [period]}}).value
    assert bool(errors_of(opt, total_iter)) == stops


@pytest.mark.parametrize('changes', [{**EDVR, 'train.tsa_iter': 1}, {'train.optim_g.lr': 0}])
def test_mistake_that_the_full_run_has_too_stops_a_trial(changes):
    assert [check for _, check in errors_of(read(changes).value, 2)] == ['untrained_generator']


@pytest.mark.parametrize('key', list(PHASES)[:3])
def test_trial_trains_with_a_warning(entry_point, clip_root, tmp_path, problems, key):
    if key == 'train.tsa_iter':
        opt = stock_options(clip_root, 'EDVRModel', 'pixel_opt')
        torch.save({'params': build_network(opt['network_g']).state_dict()}, file := tmp_path / 'a.pth')
        opt['path']['pretrain_network_g'] = str(file)
        opt['train'].update(tsa_iter=50_000, pixel_opt={'type': 'HuberLoss'})
    elif key == 'train.init_t_iters':
        (opt := tiny_options(clip_root))['train']['init_t_iters'] = 50_000
    else:
        (opt := image_options(tmp_path))['train']['perceptual_opt'] = LEARNING
    opt['train'].update(scheduler=CONSTANT, total_iter=30_000)
    assert entry_point(opt) == 1
    assert all(part in problems[-1] for part in (key, 'allow: [untrained_generator]'))
    assert entry_point(opt, '--force_yml', 'train:total_iter=2') == 0
    assert sum(key in each and 'short trial' in each for each in problems) == 1
