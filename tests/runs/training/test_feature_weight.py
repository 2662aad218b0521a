"""Without a weight, the paper's feature losses have the same strength beside every known pixel loss."""

# ruff: noqa: F811

import pytest
import torch
from basicsr.losses.basic_loss import L1Loss
from basicsr.models import build_model
from basicsr.utils.registry import LOSS_REGISTRY

from dlvr_plugin.basicsr_integration.patches.loss_warnings import check_options_of
from dlvr_plugin.cli.main import main
from dlvr_plugin.losses import DiscriminativeSpaceLoss
from tests.basicsr_integration.conftest import entry_point, pipeline  # noqa: F401
from tests.basicsr_integration.stock_runs import image_options, weights_in
from tests.helpers import write_options
from tests.runs.training.runs import assert_equal, go_back_to

FEATURES, L1, MSE = {'type': 'DiscriminativeSpaceLoss'}, {'type': 'L1Loss'}, {'type': 'MSELoss'}
HUBER, SUM = {'type': 'HuberLoss'}, {'reduction': 'sum'}
COUNT = 2 * 3 * 32 * 32  # values per batch
KEY = 'train.perceptual_opt.loss_weight'


@pytest.fixture(autouse=True)
def custom_losses(monkeypatch):
    for name, base in (('OwnPixels', L1Loss), ('OwnFeatures', DiscriminativeSpaceLoss)):
        monkeypatch.setitem(LOSS_REGISTRY._obj_map, name, type(name, (base,), {}))


@pytest.fixture
def opt(tmp_path):
    opt = image_options(tmp_path)
    del opt['val'], opt['datasets']['val']
    return opt


def build(opt, **train):
    return build_model({**opt, 'is_train': True, 'dist': False, 'train': {**opt['train'], **train}})


def combined(*losses, **options):
    return {'type': 'CombinedLoss', 'losses': list(losses), **options}


def resume(opt, model, root, **entries):
    """Make the options resume from a state of the model, in which ``entries`` are replaced."""
    model.opt['path']['training_states'] = str(root)
    model.save_training_state(0, 1)
    torch.save(torch.load(root / '1.state') | entries, root / '1.state')
    opt['path']['resume_state'] = str(root / '1.state')


def weight_in(model):
    """Return the ``loss_weight`` of the model's only feature loss."""
    modules = (each for loss in (model.cri_pix, model.cri_perceptual) if loss for each in loss.modules())
    (weight,) = (each.loss_weight for each in modules if hasattr(each, 'matching'))
    return weight


@pytest.mark.parametrize('reduction', ['mean', 'sum'])
@pytest.mark.parametrize(
    'pixel',
    [L1, {'type': 'CharbonnierLoss', 'loss_weight': 3}, MSE, HUBER, *({**HUBER, 'delta': x} for x in (0.002, 1))],
)
def test_ratio_of_the_gradients_is_that_of_the_paper(opt, pixel, reduction):
    """At 30 dB, the weight is the pixel loss's gradient as a multiple of the gradient of PyTorch's Huber loss."""
    model = build(opt, pixel_opt={**pixel, 'reduction': reduction}, perceptual_opt=FEATURES)
    output, gt = torch.full((2, 3, 32, 32), 10 ** (-30 / 20), requires_grad=True), torch.zeros(2, 3, 32, 32)
    losses = model.cri_pix(output, gt), torch.nn.functional.huber_loss(output, gt, delta=0.01)
    own, paper = (torch.autograd.grad(each, output)[0].norm().item() for each in losses)
    assert weight_in(model) == pytest.approx(own / paper, rel=0.06)


@pytest.mark.parametrize('name', ['DiscriminativeSpaceLoss', 'ContentMatchingLoss', 'RelationMatchingLoss'])
@pytest.mark.parametrize(('pixel', 'weight'), [(HUBER, 1), (L1, 100)])
def test_each_feature_loss_gets_and_logs_the_exact_weight(opt, host_log, name, pixel, weight):
    assert weight_in(build(opt, pixel_opt=pixel, perceptual_opt={'type': name})) == weight
    assert any(f'{KEY} defaults to {weight},' in line and pixel['type'] in line for line in host_log)


@pytest.mark.parametrize(
    ('pixel', 'features', 'weight'),
    [
        (combined(L1, FEATURES), None, 100),
        ({'type': 'AntialiasingLoss', 'l1_weight': 0.5}, FEATURES, 50),
        (combined(L1, FEATURES, loss_weight=2), None, 100),
        (combined(L1, FEATURES, loss_weight=2, weights=[0.25, 1]), None, 25),
        (combined(L1, FEATURES, weights=[3, 3]), None, 100),
        (combined(combined({**L1, **SUM}), combined(FEATURES)), None, 100 * COUNT),
        (combined(L1, HUBER, weights=[0.5, 2]), FEATURES, 52),
        (combined(L1, {'type': 'OwnPixels'}), FEATURES, 100),
        (L1, {'type': 'OwnFeatures'}, 100),
        (L1, {**FEATURES, 'delta': 0.1}, 10),
        (L1, {**FEATURES, 'content_weight': 0}, 100),
        (HUBER, {**FEATURES, 'delta': 0.1}, 1),
        ({**HUBER, 'delta': 0.1}, {**FEATURES, 'delta': 0.1}, 1),
        # The user has chosen a weight.
        (L1, {**FEATURES, 'loss_weight': 1}, 1),
        (L1, {**FEATURES, 'content_weight': 100}, 1),
        (L1, combined(FEATURES, loss_weight=100), 1),
        (combined(L1, FEATURES, weights=[1, 100]), None, 1),
    ],
)
def test_weight_accounts_for_the_other_options(opt, pixel, features, weight):
    assert weight_in(build(opt, pixel_opt=pixel, perceptual_opt=features)) == pytest.approx(weight)


@pytest.mark.parametrize(
    ('train', 'weight'),
    [
        ({'l1_opt': L1}, 100),
        ({'pixel_opt': HUBER, 'flow_opt': L1}, 1),
        ({'pixel_opt': {'type': 'OwnPixels'}, 'flow_opt': L1}, None),
        ({'pixel_opt': {**L1, **SUM, 'loss_weight': 1e-6}}, None),  # there is no gt_size
        ({}, None),  # the model's code may contain a pixel loss
    ],
)
def test_fork_follows_its_pixel_loss_or_logs_that_it_is_unknown(host_log, train, weight):
    class ForkModel:
        def __init__(self, opt):
            self.opt = opt

    check_options_of(ForkModel)
    model = ForkModel({'is_train': True, 'train': {**train, 'perceptual_opt': dict(FEATURES)}})
    assert model.opt['train']['perceptual_opt'].get('loss_weight') == weight
    assert any(KEY in line and 'unknown' in line for line in host_log) == (weight is None)


@pytest.mark.parametrize(
    ('pixel', 'is_logged'), [({'type': 'OwnPixels'}, True), (None, False), ({**L1, 'loss_weight': 0}, False)]
)
def test_stock_model_logs_an_unknown_pixel_loss_only_if_it_has_one(opt, host_log, pixel, is_logged):
    assert weight_in(build(opt, pixel_opt=pixel, perceptual_opt=FEATURES)) == 1
    assert any(KEY in line and 'unknown' in line for line in host_log) == is_logged


@pytest.mark.parametrize(
    ('before', 'has_options', 'weight'),
    [
        (FEATURES, False, 1),
        (FEATURES, True, 1),
        ({'type': 'OwnFeatures'}, True, 1),
        ({**FEATURES, 'loss_weight': 100}, True, 100),  # the user removes the weight that has become unnecessary
        (None, True, 100),
        (None, False, 100),  # a run without the plugin, to which the user adds the loss
    ],
)
def test_run_of_an_earlier_release_keeps_its_weight(opt, tmp_path, host_log, before, has_options, weight):
    opt['train'].update(pixel_opt=L1, perceptual_opt=before)
    resume(opt, build(opt), tmp_path, automatic_settings={}, options=opt if has_options else None)
    after = {'type': (before or FEATURES)['type']}
    model = build(opt, perceptual_opt=after)
    assert weight_in(model) == weight
    assert any(f'set {KEY}: 100' in line for line in host_log) == (weight == 1)
    resume(opt, model, tmp_path)
    assert weight_in(build(opt, perceptual_opt=after)) == weight


def test_state_that_the_plugin_cannot_read_keeps_the_derived_weight(opt, tmp_path):
    opt['train'].update(pixel_opt=L1, perceptual_opt=FEATURES)
    (tmp_path / '1.state').write_bytes(b'another format')
    opt['path']['resume_state'] = str(tmp_path / '1.state')
    assert weight_in(build(opt)) == 100


def test_sum_in_a_custom_video_model_is_unknown(host_log):
    class ForkModel:
        def __init__(self, opt):
            self.opt = opt

    check_options_of(ForkModel)
    data = {'train': {'gt_size': 64, 'batch_size_per_gpu': 2, 'num_frame': 5}}
    train = {'pixel_opt': L1 | SUM, 'perceptual_opt': dict(FEATURES)}
    with pytest.raises(ValueError, match='reduction: mean'):
        ForkModel({'is_train': True, 'datasets': data, 'train': train})
    assert any(KEY in line and 'unknown' in line for line in host_log)


@pytest.mark.parametrize(('pixel', 'weight'), [(L1, 100), ({'type': 'CharbonnierLoss', **SUM}, 100 * COUNT)])
def test_run_equals_one_with_the_explicit_weight_also_after_resuming(
    entry_point, opt, tmp_path, host_log, pixel, weight
):
    opt['train'].update(total_iter=2, pixel_opt=pixel, perceptual_opt={**FEATURES, 'loss_weight': weight})
    assert entry_point(opt) == 0
    expected = weights_in(tmp_path)
    (tmp_path / 'experiments/tiny').rename(tmp_path / 'explicit')
    opt['train']['perceptual_opt'] = FEATURES
    assert entry_point(opt) == 0
    assert_equal(weights_in(tmp_path), expected)
    go_back_to(tmp_path, 'tiny', 1)
    assert entry_point(opt, '--auto_resume') == 0
    assert_equal(weights_in(tmp_path), expected)
    assert any(f'{KEY} defaults to {weight},' in line for line in host_log)
    assert not any(line.startswith('train.pixel_opt') for line in host_log)


@pytest.mark.parametrize(('given', 'code'), [({}, 0), ({'loss_weight': 1}, 1)])
def test_options_check_sees_the_derived_weight(opt, tmp_path, given, code):
    opt['train'].update(pixel_opt={**L1, **SUM}, perceptual_opt={**FEATURES, **given})
    assert main(['options', 'check', '--no-files', str(write_options(opt, tmp_path / 'run.yml'))]) == code
