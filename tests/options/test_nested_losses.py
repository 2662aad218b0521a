"""The losses in a ``CombinedLoss`` are checked like those in options of their own."""

import pytest
import yaml
from basicsr.utils.registry import LOSS_REGISTRY
from jsonschema import Draft202012Validator

from dlvr_plugin.options.yaml_reader import OptionsError, read_text
from dlvr_plugin.runs.checks.loss_options import find_loop_arguments
from dlvr_plugin.runs.checks.option_values import check_options, find_warnings
from dlvr_plugin.tools.scaffold.schema_export import options_json_schema
from tests.options.checking import lines
from tests.options.examples import read

L1, LEARNED = {'type': 'L1Loss'}, {'type': 'LearnedPerceptualLoss'}


def combined(*losses, **options):
    return {'type': 'CombinedLoss', 'losses': list(losses), **options}


@pytest.fixture(scope='module')
def validator():
    return Draft202012Validator(options_json_schema())


@pytest.mark.parametrize(
    ('loss', 'key'),
    [
        (combined(L1, combined(LEARNED), weights=[1, 0.5]), None),
        (combined(L1, {**LEARNED, 'loss_wieght': 1}), 'losses[1].loss_wieght'),
        (combined(combined({**LEARNED, 'recipe': 'other'})), 'losses[0].losses[0].recipe'),
        (combined({**L1, 'reduction': 'max'}), 'losses[0].reduction'),
        (combined({'type': 'L1Los'}), 'losses[0].type'),
        (combined('L1Loss'), 'losses[0]'),
        (combined(), 'losses'),
        ({'type': 'CombinedLoss', 'losses': L1}, 'losses'),
        ({'type': 'CombinedLoss'}, 'losses'),
    ],
)
def test_checker_and_json_schema_agree_on_nested_options(validator, loss, key):
    opt = read({'train.pixel_opt': loss}).value
    assert [line.partition(': ')[0] for line in lines(opt)] == [f'train.pixel_opt.{key}'] * bool(key)
    assert validator.is_valid(opt) == (key is None)


@pytest.mark.parametrize(
    ('loss', 'key'),
    [
        (combined(L1, LEARNED, weights=[1]), 'weights'),
        (combined(L1, combined({**LEARNED, 'reduction': 'none'})), 'losses[1].losses[0].reduction'),
    ],
)
def test_conflicting_nested_options_are_rejected(loss, key):
    (line,) = lines(read({'train.pixel_opt': loss}).value)
    assert line.startswith(f'train.pixel_opt.{key}: ')


def test_error_has_the_line_of_the_nested_option():
    text = yaml.safe_dump(read({'train.pixel_opt': combined(L1, {**LEARNED, 'lr': -7})}).value)
    number = next(index for index, line in enumerate(text.splitlines(), 1) if 'lr: -7' in line)
    with pytest.raises(OptionsError, match=f'x.yml:{number}: '):
        check_options(read_text(text, 'x.yml'), is_train=True)


@pytest.mark.parametrize(
    ('loss', 'key'),
    [
        (combined(L1, LEARNED), None),
        (combined(L1, LEARNED, loss_weight=1e5), None),
        (combined({**L1, 'reduction': 'sum'}), None),
        (combined({**L1, 'reduction': 'sum'}, LEARNED, weights=[1e-6, 1]), None),
        (combined({**L1, 'reduction': 'sum'}, LEARNED), 'losses[0].reduction'),
        (combined(L1, LEARNED, weights=[1, 1e-5]), 'losses[0].loss_weight'),
        (combined(combined(L1, loss_weight=1e5), LEARNED), 'losses[0].losses[0].loss_weight'),
        (combined(L1, {**LEARNED, 'grid_period': 3}), 'losses[1].grid_period'),
    ],
)
def test_checks_use_the_effective_weights(loss, key):
    document = read({'train.pixel_opt': loss})
    found = [each for each in lines(document.value) + find_warnings(document, is_train=True) if 'pixel_opt' in each]
    assert [f'train.pixel_opt.{key}: ' in each for each in found] == [True] * bool(key)


def test_custom_class_of_the_same_name_may_reduce_by_itself(monkeypatch):
    monkeypatch.setitem(LOSS_REGISTRY._obj_map, 'CombinedLoss', type('CombinedLoss', (), {}))
    train = {'pixel_opt': combined({**L1, 'reduction': 'none'})}
    assert not list(find_loop_arguments({'model_type': 'SRModel', 'train': train}))
