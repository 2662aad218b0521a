"""Recipes as objects, and their record in saved states."""

import io
import pickle
from dataclasses import replace

import pytest
import torch

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.method.paper import feature_matching
from dlvr_plugin.method.recipes.builtin import POINTWISE, TEXTURE
from dlvr_plugin.method.recipes.learned_perceptual_loss import LearnedPerceptualLoss
from dlvr_plugin.method.recipes.recipe import Term
from tests.method.calls import Model, assert_near, assert_same, pair, seeded_loss, state_of, step

UNFLIPPED = replace(TEXTURE, name='unflipped', flips=False)


@pytest.mark.parametrize('recipe', [TEXTURE, POINTWISE])
def test_renamed_recipe_gives_the_same_result(recipe):
    found = step(seeded_loss(recipe=replace(recipe, name='copy')), *pair())
    del found['recipe_name']
    assert_same(found, step(seeded_loss(recipe=recipe.name), *pair()))


def test_term_gets_its_weight_arguments_and_schedule():
    def offset(output, target, weight, size):
        return size * (output - target).flatten(1).mean(1)

    term = Term(function=offset, arguments={'size': 'grid_period'}, schedule=lambda steps: 10.0 * steps)
    criterion = seeded_loss(recipe=replace(POINTWISE, name='offset', matching_scale=0, terms={'offset': term}))
    criterion.offset_weight, (_, target) = 0.5, pair()
    for steps in (1, 2):
        assert_near(
            criterion((target.flip(-1) + 0.1).requires_grad_(), target), torch.tensor(0.5 * 10 * steps * 4 * 0.1)
        )


def test_training_calls_the_functions_of_equations_2_and_4(monkeypatch):
    monkeypatch.setattr(feature_matching, 'content_matching', lambda x, *args, **kwargs: 0 * x.sum() + 2)
    monkeypatch.setattr(feature_matching, 'relation_matching', lambda x, *args, **kwargs: 0 * x.sum() + 4)
    assert seeded_loss(recipe='pointwise', grid_weight=0)(*pair(1, 3, 3, 20, 20)).item() == 50 * (2 + 4)


@pytest.mark.parametrize('recipe', ['antialiased', 'backbone', 'texture', 'pointwise', UNFLIPPED])
def test_state_records_its_recipe(recipe):
    model, file = Model(recipe=recipe), io.BytesIO()
    torch.save(model.state_dict(), file)
    assert torch.load(io.BytesIO(file.getvalue()))._metadata['criterion']['recipe'] == model.criterion.recipe


def test_released_recipes_keep_their_keys():
    """A distributed checkpoint of an earlier release would not load into a state with more keys."""
    for recipe in ('texture', 'pointwise'):
        keys = {key.partition('.')[0] for key in seeded_loss(recipe=recipe).state_dict()}
        assert keys == {'net_t', 'exp_avg', 'exp_avg_sq', 'steps'}


@pytest.mark.parametrize(('saved', 'current'), [(UNFLIPPED, None), ('texture', UNFLIPPED)])
def test_recipes_with_the_same_network_are_told_apart_without_metadata(saved, current):
    with pytest.raises(RuntimeError, match="recipe='unflipped'"):
        LearnedPerceptualLoss(recipe=current).load_state_dict(state_of(seeded_loss(recipe=saved)))


def test_custom_recipe_resumes_from_a_state_and_from_a_pickle():
    criterion, resumed = seeded_loss(recipe=UNFLIPPED), LearnedPerceptualLoss(recipe=UNFLIPPED)
    step(criterion, *pair())
    resumed.load_state_dict(state_of(criterion))
    copied, expected = pickle.loads(pickle.dumps(criterion)), step(criterion, *pair())
    assert_same(step(resumed, *pair()), expected)
    assert_same(step(copied, *pair()), expected)


def without(state, key):
    return {name: value for name, value in state.items() if name != key}


@pytest.mark.parametrize(
    ('options', 'change', 'strict', 'message'),
    [
        ({'recipe': 'pointwise', 'num_channels': 4}, dict, False, "'pointwise'.*num_channels=4, but.*'antialiased'"),
        ({'start': 'bundled'}, dict, True, "start='bundled'.*but.*'antialiased'"),
        ({'num_channels': 4}, dict, True, 'num_channels=4, but.*num_channels=3'),
        ({'recipe': 'pointwise'}, lambda state: without(state, 'exp_avg'), True, 'exp_avg'),
        ({}, lambda state: {**state, 'other': torch.zeros(1)}, True, 'other'),
        ({}, lambda state: {**state, 'exp_avg': None}, True, 'shapes'),
    ],
)
def test_rejected_state_leaves_the_loss_unchanged(options, change, strict, message):
    if 'start' in options:
        pytest.importorskip('safetensors')
    criterion, untouched = seeded_loss(), seeded_loss()
    step(criterion, *pair()), step(untouched, *pair())
    with pytest.raises(RuntimeError, match=message):
        criterion.load_state_dict(change(LearnedPerceptualLoss(**options).state_dict()), strict=strict)
    assert criterion.recipe == 'antialiased'
    assert_same(step(criterion, *pair()), step(untouched, *pair()))


def test_state_that_a_parent_module_rejects_leaves_the_loss_unchanged():
    model = Model()
    before = state_of(model.criterion)
    with pytest.raises(RuntimeError, match='num_channels=4'):
        model.load_state_dict(Model(recipe='pointwise', num_channels=4).state_dict())
    assert_same(state_of(model.criterion), before)


def test_recipe_name_must_fit_into_a_state():
    with pytest.raises(InvalidValueError, match='64 bytes'):
        replace(TEXTURE, name=65 * 'a')


@pytest.mark.filterwarnings('error:LearnedPerceptualLoss')
def test_grid_period_of_1_warns_unless_the_penalty_is_disabled():
    with pytest.warns(UserWarning, match='grid_period=1') as caught:
        LearnedPerceptualLoss(grid_period=1)
    LearnedPerceptualLoss(grid_period=1, grid_weight=0)
    assert [each.filename for each in caught] == [__file__]


def test_term_uses_the_weight_that_it_names_and_warns_if_that_is_missing():
    term = Term(function=lambda output, target, weight: torch.tensor(3.0), weight='strength')
    criterion = seeded_loss(recipe=replace(POINTWISE, name='constant', matching_scale=0, terms={'constant': term}))
    with pytest.warns(UserWarning, match='strength'):
        assert criterion(*pair()) == 3
    criterion.strength = 2
    assert criterion(*pair()) == 6


def ema(value, decay=0.9999):
    """Average as timm's ModelEmaV2 does."""
    average = value.clone()
    for _ in range(5):
        average.copy_(decay * average + (1 - decay) * value)
    return average


AVERAGES = {
    'EMA': ema,
    'mean of 3': lambda value: sum(3 * [value]) / 3,
    'mean of 10, truncated': lambda value: (sum(10 * [value]) / 10).to(value.dtype),
    'mean of EMAs': lambda value: sum(5 * [ema(value)]) / 5,
    'weighted sum': lambda value: sum(7 * [value / 7]),
}


@pytest.mark.parametrize('average', AVERAGES)
@pytest.mark.parametrize('recipe', [None, UNFLIPPED])
def test_averaged_state_loads_and_saves_the_right_name(recipe, average):
    model, resumed = Model(recipe=recipe), Model(recipe=recipe)
    averaged = {key: AVERAGES[average](value) for key, value in model.state_dict().items()}
    resumed.load_state_dict(averaged)
    torch.testing.assert_close(state_of(resumed), state_of(model))
    with pytest.raises(RuntimeError, match='recipe'):
        Model(recipe='texture').load_state_dict(averaged, strict=False)


def test_similar_name_is_not_mistaken_for_an_average():
    first, second = (seeded_loss(recipe=replace(TEXTURE, name=name)) for name in ('v1', 'v2'))
    with pytest.raises(RuntimeError, match="recipe='v1'"):
        second.load_state_dict(first.state_dict())
