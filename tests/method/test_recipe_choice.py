"""The recipe that follows from the arguments and from a loaded state."""

import pytest
import torch.distributed.checkpoint as dcp

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.method.recipes.builtin import RECIPES, RecipeArguments, choose_recipe
from tests.method.calls import assert_same, pair, seeded_loss, step

A, B, T, P = RECIPES
SAVED = (None, A, B, T, P, 'custom')


@pytest.mark.parametrize(
    ('arguments', 'expected'),
    [
        ({}, (A, A, B, T, P, A)),
        ({'num_channels': 1}, (A, A, B, T, P, A)),
        ({'num_channels': 4}, (T, T, T, T, P, T)),
        ({'backbone': 'resnet18'}, (A, A, B, A, A, A)),
        ({'backbone': 'resnet18', 'deepest_layer': 2}, (A, A, B, A, A, A)),
        ({'deepest_layer': 3}, (A, A, B, T, P, A)),
        ({'deepest_layer': 4}, (A, A, B, A, P, A)),
        ({'deepest_layer': 4, 'num_channels': 4}, (P,) * 6),
        ({'start': 'bundled'}, (P,) * 6),
        ({'recipe': T, 'deepest_layer': 1}, (T,) * 6),
        ({'recipe': 'custom'}, ('custom',) * 6),
    ],
)
def test_recipe_for_each_saved_state(arguments, expected):
    assert tuple(choose_recipe(RecipeArguments(**arguments), saved) for saved in SAVED) == expected


@pytest.mark.filterwarnings('ignore:torch.distributed')
def test_load_in_place_keeps_the_saved_recipe_or_warns(tmp_path):
    old, default, explicit = seeded_loss(recipe=B), seeded_loss(), seeded_loss(recipe=A)
    step(old, *pair())
    dcp.save(old.state_dict(), checkpoint_id=tmp_path)
    for criterion in (default, explicit):
        dcp.load(criterion.state_dict(), checkpoint_id=tmp_path)
        criterion.state_dict()  # saving before the next call must not hide the load
    assert_same(step(default, *pair(seed=1)), step(old, *pair(seed=1)))
    with pytest.warns(UserWarning, match="recipe='backbone'"):
        explicit(*pair())


@pytest.mark.parametrize('recipe', RECIPES)
def test_network_of_each_recipe_is_a_lossnett(recipe):
    assert isinstance(seeded_loss(recipe=recipe).net_t, LossNetT)
