"""Losses that another loss outweighs are reported, and arguments for custom loops are rejected for stock models."""

import pytest
from basicsr.losses.basic_loss import L1Loss
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import LOSS_REGISTRY, MODEL_REGISTRY

from dlvr_plugin import LearnedPerceptualLoss
from dlvr_plugin.options.yaml_reader import dotted
from dlvr_plugin.runs.checks.loss_options import find_certain_conflicts, find_doubtful_conflicts
from tests.options.checking import lines
from tests.options.examples import CLIPS, GAN, VGG, read

PIXEL, PERCEPTUAL = 'train.pixel_opt', 'train.perceptual_opt'
SUM, LEARNED = {'type': 'CharbonnierLoss', 'reduction': 'sum'}, {'type': 'LearnedPerceptualLoss'}
SUMMED_HUBER, FROZEN = {**SUM, 'type': 'HuberLoss'}, {'type': 'DiscriminativeSpaceLoss'}
L1, WEIGHTED = {'type': 'L1Loss'}, {**FROZEN, 'loss_weight': 1}
COUNT = 16 * 3 * 128**2  # values per batch in the base file
WITH_T = {'host_model': 'SRModel', 'network_t': {'type': 'LossNetT'}, 'train.optim_t': {'type': 'Adam', 'lr': 0.1}}
SPACE, ADVERSARIAL = ({**WITH_T, 'model_type': f'{name}Model'} for name in ('DiscriminativeSpace', 'Adversarial'))
PLUGIN_LOSSES = (
    'AntialiasingLoss',
    'LearnedPerceptualLoss',
    'LPIPSLoss',
    'WarpingLoss',
    'AmplitudeLoss',
)


def reports_of(changes):
    """Return the errors and the warnings about an outweighed loss."""
    found = (*find_certain_conflicts(read(changes).value), *find_doubtful_conflicts(read(changes).value))
    return [f'{dotted(each.key)} {each.message}' for each in found if each.check == 'outweighed_loss']


@pytest.mark.parametrize(
    ('changes', 'parts'),
    [
        *(({PIXEL: SUM, PERCEPTUAL: {'type': name}}, [f'{PIXEL}.reduction', name]) for name in PLUGIN_LOSSES),
        ({PIXEL: SUM, PERCEPTUAL: WEIGHTED}, [f'{PIXEL}.reduction', 'DiscriminativeSpaceLoss']),
        ({PIXEL: {'type': 'PSNRLoss'}, PERCEPTUAL: FROZEN}, [f'{PIXEL}.type', 'L1Loss']),
        *(
            ({PIXEL: {**SUM, 'type': name}, PERCEPTUAL: LEARNED}, [f'{COUNT:,}', 'reduction: mean'])
            for name in ('L1Loss', 'MSELoss', 'HuberLoss')
        ),
        ({PIXEL: {**SUM, 'loss_weight': 0.001}, PERCEPTUAL: LEARNED}, ['0.001']),
        ({PIXEL: SUM, PERCEPTUAL: {**LEARNED, 'loss_weight': 100}}, [PERCEPTUAL]),
        ({**CLIPS, PIXEL: SUM, PERCEPTUAL: LEARNED}, [f'{16 * 15 * 3 * 256**2:,}']),
        ({**GAN, 'model_type': 'SRGANModel', 'train.ldl_opt': SUM, PIXEL: LEARNED}, ['ldl_opt.reduction', PIXEL]),
        ({**GAN, 'model_type': 'RealESRGANModel', PIXEL: SUM, PERCEPTUAL: LEARNED}, [PERCEPTUAL]),
        ({**SPACE, PIXEL: SUM}, ['train.discriminative_opt']),
        ({**SPACE, PIXEL: SUM, 'train.discriminative_opt': {'content_weight': 0}}, ['train.discriminative_opt']),
        ({**ADVERSARIAL, PIXEL: SUM, PERCEPTUAL: LEARNED}, ['train.adversarial_opt', PERCEPTUAL]),
        ({f'{PIXEL}.loss_weight': 1e5, PERCEPTUAL: LEARNED}, [f'{PIXEL}.loss_weight', PERCEPTUAL]),
    ],
)
def test_drowned_loss_is_reported_once(changes, parts):
    (report,) = reports_of(changes)
    assert all(part in report for part in parts), report


@pytest.mark.parametrize(
    ('pixel', 'perceptual', 'weight'),
    [
        (SUMMED_HUBER, WEIGHTED, 1),
        (SUMMED_HUBER, {'type': 'ContentMatchingLoss', 'loss_weight': 4}, 4),
        (SUMMED_HUBER, {**FROZEN, 'loss_weight': 0.1}, 0.1),
        ({'type': 'CombinedLoss', 'losses': [SUMMED_HUBER, WEIGHTED], 'weights': [2, 1]}, None, 0.5),
        (SUMMED_HUBER, {'type': 'CombinedLoss', 'losses': [FROZEN, LEARNED]}, 1),
        (SUMMED_HUBER, LEARNED, 1),
        (SUM, {**FROZEN, 'loss_weight': 100}, 1),
    ],
)
def test_report_advises_the_weight_ratio_of_the_mixing_guide(pixel, perceptual, weight):
    (report,) = reports_of({PIXEL: pixel, PERCEPTUAL: perceptual})
    assert report.endswith(f'a loss_weight of about {weight}.')


@pytest.mark.parametrize(
    ('changes', 'factor'),
    [
        ({PIXEL: L1, PERCEPTUAL: WEIGHTED}, 100),
        ({PIXEL: {'type': 'CharbonnierLoss', 'loss_weight': 20}, PERCEPTUAL: WEIGHTED}, 2000),
        ({PIXEL: {'type': 'CombinedLoss', 'losses': [L1, {**FROZEN, 'train_t': True}], 'weights': [1, 0.5]}}, 200),
        ({**SPACE, PIXEL: L1}, 100),
        ({PIXEL: None, 'train.l1_opt': L1, PERCEPTUAL: WEIGHTED}, 100),
        ({PIXEL: {**SUM, 'loss_weight': 1 / COUNT}, PERCEPTUAL: WEIGHTED}, 100),
    ],
)
def test_report_advises_the_weight_of_the_feature_losses_beside_l1(changes, factor):
    (report,) = reports_of(changes)
    assert report.endswith(f'by about {factor}.')


@pytest.mark.parametrize('given', [{}, {'loss_weight': 1}])
def test_advice_beside_l1_also_names_a_separate_relation_loss_that_has_a_weight(given):
    parts = [{'type': 'ContentMatchingLoss', 'loss_weight': 1}, {'type': 'RelationMatchingLoss', **given}]
    (report,) = reports_of({PIXEL: L1, PERCEPTUAL: {'type': 'CombinedLoss', 'losses': parts}})
    assert [each['type'] in report for each in parts] == [True, bool(given)]
    assert report.endswith('by about 100.')


def test_weak_feature_loss_beside_averaged_l1_is_only_a_warning():
    assert not [*find_certain_conflicts(read({PIXEL: L1, PERCEPTUAL: WEIGHTED}).value)]


@pytest.mark.parametrize(
    'changes',
    [
        {PIXEL: SUM},
        *({PIXEL: each, PERCEPTUAL: FROZEN} for each in (L1, SUM, SUMMED_HUBER, {**SUM, 'type': 'MSELoss'})),
        {PIXEL: {'type': 'CombinedLoss', 'losses': [SUM, FROZEN]}},
        {PIXEL: None, 'train.l1_opt': L1, PERCEPTUAL: FROZEN},
        {PIXEL: L1, PERCEPTUAL: {**FROZEN, 'loss_weight': 100}},
        {PIXEL: L1, PERCEPTUAL: {**FROZEN, 'loss_weight': 10}},
        {PIXEL: L1, PERCEPTUAL: {**FROZEN, 'loss_weight': 0}},
        {PIXEL: L1, PERCEPTUAL: {**FROZEN, 'delta': 1}},
        {PIXEL: {**L1, 'loss_weight': 0.01}, PERCEPTUAL: FROZEN},
        {PIXEL: {'type': 'HuberLoss'}, PERCEPTUAL: FROZEN},
        {PIXEL: {'type': 'HuberLoss'}, PERCEPTUAL: FROZEN, 'train.flow_opt': L1},
        {PIXEL: {**SUM, 'type': 'HuberLoss'}},
        {PIXEL: SUM, PERCEPTUAL: VGG},
        {f'{PIXEL}.loss_weight': 15, PERCEPTUAL: {**LEARNED, 'loss_weight': 0.01}},
        {PIXEL: {**SUM, 'loss_weight': 1 / COUNT}, PERCEPTUAL: LEARNED},
        {PIXEL: SUM, PERCEPTUAL: {**LEARNED, 'loss_weight': COUNT / 10}},
        {PIXEL: SUM, PERCEPTUAL: {**LEARNED, 'loss_weight': 0}},
        {PIXEL: {**SUM, 'loss_weight': '1e-6'}, PERCEPTUAL: LEARNED},
        {PIXEL: SUMMED_HUBER, PERCEPTUAL: {'type': 'DiscriminativeSpaceLoss', 'content_weight': COUNT}},
        {**SPACE, PIXEL: SUMMED_HUBER, 'train.discriminative_opt': {'content_weight': COUNT}},
        {**ADVERSARIAL, PIXEL: {**SUM, 'loss_weight': 1 / COUNT}},
        {PIXEL: {**SUM, 'reduction': []}, PERCEPTUAL: {**LEARNED, 'loss_weight': 'x'}, 'datasets': 3},
    ],
)
def test_balanced_losses_are_not_reported(changes):
    assert reports_of(changes) == []


def test_custom_subclasses_and_their_defaults_count(monkeypatch):
    class Summed(L1Loss):
        def __init__(self, reduction='sum'):
            super().__init__(reduction=reduction)

    monkeypatch.setitem(LOSS_REGISTRY._obj_map, 'Summed', Summed)
    monkeypatch.setitem(LOSS_REGISTRY._obj_map, 'Mine', type('Mine', (LearnedPerceptualLoss,), {}))
    assert len(reports_of({PIXEL: {'type': 'Summed'}, PERCEPTUAL: {'type': 'Mine'}})) == 1


@pytest.mark.parametrize(
    ('changes', 'key'),
    [
        ({PERCEPTUAL: {**LEARNED, 'reduction': 'none'}}, f'{PERCEPTUAL}.reduction'),
        ({f'{PIXEL}.reduction': 'none'}, f'{PIXEL}.reduction'),
        (
            {**GAN, 'model_type': 'RealESRGANModel', 'queue_size': 192, f'{PIXEL}.reduction': 'none'},
            f'{PIXEL}.reduction',
        ),
        ({**SPACE, PIXEL: {'type': 'HuberLoss', 'reduction': 'none'}}, f'{PIXEL}.reduction'),
        ({**CLIPS, PERCEPTUAL: {**LEARNED, 'time_dim': 2}}, f'{PERCEPTUAL}.time_dim'),
    ],
)
def test_arguments_for_custom_loops_are_rejected_by_name(changes, key):
    assert [line.partition(':')[0] for line in lines(read(changes).value)] == [key]


@pytest.mark.parametrize('method', ['init_training_settings', 'optimize_parameters'])
def test_custom_models_may_use_unreduced_losses(monkeypatch, method):
    name = f'Own_{method}'
    monkeypatch.setitem(MODEL_REGISTRY._obj_map, name, type(name, (SRModel,), {method: lambda self: None}))
    assert lines(read({'model_type': name, PERCEPTUAL: {**LEARNED, 'reduction': 'none', 'time_dim': 2}}).value) == []
