"""Static validation of options, and the format of the error report."""

import re

import pytest

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.models.host_contract import find_host_model, host_models
from dlvr_plugin.options.run import run_options
from dlvr_plugin.options.yaml_reader import OptionsError, read_file, read_text
from dlvr_plugin.runs.checks.option_values import check_options
from tests.helpers import tiny_options, write_options
from tests.options.checking import lines, read, set_key

SPACE = 'train/EDVR/train_EDVR_M_x4_SR_REDS_DiscriminativeSpace.yml'
ADVERSARIAL = 'train/EDVR/train_EDVR_M_x4_SR_REDS_Adversarial.yml'
PRETRAIN = 'train/EDVR/pretrain_EDVR_M_x4_SR_REDS.yml'


@pytest.mark.parametrize(
    ('file', 'changes', 'line'),
    [
        (SPACE, {'host_model': 'StyleGAN2Model'}, 'host_model: expected one of'),
        (SPACE, {'host_model': {}, 'val': 'EDVRModel'}, 'host_model: expected one of'),
        (PRETRAIN, {'model_type': 'a\x00b', 'path.pretrain_network_g': True}, 'model_type: expected one of'),
        (PRETRAIN, {'val.metrics.psnr.crop_border': -1}, 'val.metrics.psnr.crop_border: .*integer.*at least 0'),
        (PRETRAIN, {'val.metrics.psnr': {'type': 'calculate_psnr_pt'}}, 'val.metrics.psnr.type: .*tensor'),
        (PRETRAIN, {'val.nan': 'ignore'}, 'val.nan: expected one of error, leave-out'),
        (PRETRAIN, {'val.skip_frames': -1}, 'val.skip_frames: .*integer.*at least 0'),
        (SPACE, {'network_t.num_feat': []}, 'network_t.num_feat: .*empty'),
        (SPACE, {'network_t.num_feat': [10**9] * 4}, r'network_t.num_feat\[0\]: .*integer.*at most'),
        (ADVERSARIAL, {'train.adversarial_opt.gan_type': 'hinge'}, '.*gan_type: expected one of va'),
        (ADVERSARIAL, {'train.adversarial_opt.gan_typ': 'lsgan'}, 'train.adversarial_opt.gan_typ: .*mean gan_type?'),
        (ADVERSARIAL, {'train.discriminative_opt': {}}, '.*: is not supported.*AdversarialModel over EDVRModel'),
        (SPACE, {'train.pixel_opt.loss_weight': 1e40}, 'train.pixel_opt.loss_weight: .*too large'),
        (SPACE, {'train.optim_g.betas': [0.9, 1.0]}, r'train.optim_g.betas\[1\]: .*got 1.0'),
        (SPACE, {'train.optim_g.lr': 2**40000}, 'train.optim_g.lr: .*12042 digits'),
        (SPACE, {'manual_seed': 2**32}, 'manual_seed: .*at most 4293918720'),
        (SPACE, {'datasets.train.num_worker_per_gpu': 10**6}, 'datasets.train.num_worker_per_gpu: must be at most'),
        (SPACE, {'train.scheduler.gamma': -1}, 'train.scheduler.gamma: .*at least 0, got -1'),
        (PRETRAIN, {'train.total_iter': 10**6}, 'train.scheduler.periods: .*1000000.*600000'),
        (PRETRAIN, {'val.keep_best': 'lpips'}, 'val.keep_best: .*psnr, ssim, tof'),
        (SPACE, {'val.keep_best': 'Vid4/tof'}, 'val.keep_best: .*REDSofficial'),
    ],
)
def test_invalid_values_are_reported_with_their_key(file, changes, line):
    opt = read(file)
    for key, value in changes.items():
        set_key(opt, key, value)
    found = lines(opt)
    assert any(re.match(line, each) for each in found), found


def test_validation_accepts_init_t_iters_equal_to_total_iter():
    opt = read(SPACE)
    opt['train']['init_t_iters'] = 130000
    assert lines(opt) == []


def test_plugin_validation_options_are_accepted():
    opt = read(PRETRAIN)
    opt['val'].update(nan='error', skip_frames=0, picture_clips=['000', 1], keep_best='psnr', pbar=False)
    assert lines(opt) == []


def test_error_report_lists_all_problems_sorted_by_line_number(clip_root, tmp_path):
    opt = tiny_options(clip_root)
    opt['train']['optim_g']['lr'] = '1e-4'
    opt['train']['warmup_itr'] = opt['train'].pop('warmup_iter')
    opt['network_g']['with_tsa'] = 1
    del opt['logger']['print_freq']
    path = write_options(opt, tmp_path / 'x.yml')
    document = read_file(path)
    with pytest.raises(OptionsError) as caught:
        check_options(document, is_train=True)
    title, *rest = str(caught.value).split('\n')
    assert title == f'4 problems in {path}:'
    text = path.read_text().split('\n')
    places = [line.split(': ')[0] for line in rest]
    assert places == sorted(places, key=lambda place: int(place.rpartition(':')[2]))
    for line in rest:
        number, key = int(line.split(': ')[0].rpartition(':')[2]), line.split(': ')[1].split('.')[-1]
        assert key in text[number - 1] or key == 'print_freq'
    patterns = [
        'network_g.with_tsa: .*true or false, got 1',
        "train.optim_g.lr: .*got '1e-4'.*!!float 1e-4",
        'train.warmup_itr: unknown option. Did you mean warmup_iter',
        'logger.print_freq: is missing.*an integer',
    ]
    for line, pattern in zip(rest, patterns, strict=True):
        assert re.match(pattern, line.partition(': ')[2])


def test_long_error_report_is_truncated():
    text = '\n'.join(f'datasets_{index}: 1' for index in range(100))
    with pytest.raises(OptionsError) as caught:
        check_options(read_text(text, 'x.yml'), is_train=True)
    shown = str(caught.value).split('\n')
    assert len(shown) == 22
    assert shown[-1] == f'... and {len(caught.value.problems) - 20} more.'


NO_HOSTS = {
    'HiFaceGANModel': 'training mode',
    'RealESRGANModel_basicsr': 'low-quality',
    'RealESRNetModel_basicsr': 'low-quality',
    'StyleGAN2Model': 'subclass',
}


@pytest.mark.parametrize('name', NO_HOSTS)
def test_unsupported_host_models_are_rejected_with_a_reason(name):
    opt = read(SPACE)
    opt['host_model'] = name
    (line,) = lines(opt)
    assert line.startswith('host_model: expected one of EDVRModel, ESRGANModel, FRVSRModel, SRGANModel, SRModel, ')
    assert re.search(f"got '{name}'.*{NO_HOSTS[name]}", line)
    with pytest.raises(InvalidValueError, match=f'host_model: {name} .*{NO_HOSTS[name]}.*train_t: true'):
        find_host_model(opt)


def test_schema_and_model_agree_on_valid_host_model_values():
    hosts, refused = host_models()
    for name in ('AdversarialModel', 'DiscriminativeSpaceModel'):
        assert run_options(True).sections[name].sections.keys() == hosts.keys()
    assert refused.keys() == NO_HOSTS.keys()
    assert all(find_host_model({'host_model': name}) is model for name, model in hosts.items())
