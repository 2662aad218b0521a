"""The recipes that ``LearnedPerceptualLoss`` accepts by name, and the choice between them."""

from dataclasses import replace
from functools import partial
from typing import Literal, NamedTuple

from dlvr_plugin.method.frames.antialiasing import alias_penalty, coarse_error, local_grid_penalty
from dlvr_plugin.method.paper.bundled_t import BUNDLED_T, narrowed
from dlvr_plugin.method.paper.loss_network import LossNetT
from dlvr_plugin.method.recipes.backbone_network import BackboneNetT
from dlvr_plugin.method.recipes.extra_terms import (
    coarse_scale,
    detail_contrast,
    excess_penalty,
    fidelity_loss,
    fidelity_scale,
    final_fidelity_scale,
    grid_penalty,
)
from dlvr_plugin.method.recipes.recipe import Recipe, Term
from dlvr_plugin.method.recipes.texture_network import TextureNetT

MATCHING_SCALE = 50.0
"""The scale of the matching losses, chosen so that ``loss_weight=1`` pairs well with an L1 loss of weight 1."""
RANDOM_T_CHANNELS = (32, 64, 128, 256)
"""The channel counts of the pointwise recipe's random T. They are half the paper's, and about three times faster."""
CLASSIFIER_CHANNELS = 64
"""The width of the classifier in the pointwise recipe. The paper's is four times as wide, and slower."""
SETTINGS = {'fidelity_weight': 1.0, 'grid_weight': 10.0, 'grid_period': 4, 'alias_weight': 4.0, 'excess_weight': 0.0}
FIDELITY = Term(function=fidelity_loss, weight='fidelity_weight', schedule=fidelity_scale)
GRID = Term(function=grid_penalty, weight='grid_weight', arguments={'period': 'grid_period'})
EXCESS = Term(function=excess_penalty, weight='excess_weight')


def bundled_network() -> LossNetT:
    """Return the bundled T with the classifier of the pointwise recipe. On the meta device, nothing is loaded."""
    from dlvr_plugin.weights.checkpoint import read_weights  # slow to import, and rarely needed

    net_t = LossNetT(num_feat_classifier=CLASSIFIER_CHANNELS)
    if not next(net_t.parameters()).is_meta:
        net_t.load_state_dict(narrowed(read_weights(BUNDLED_T), net_t))
    return net_t


POINTWISE = Recipe(
    name='pointwise',
    # This recipe also serves channels that are not colors, so its initial filters are not made gray.
    network=partial(LossNetT, num_feat=RANDOM_T_CHANNELS, num_feat_classifier=CLASSIFIER_CHANNELS, color_init_scale=1),
    pretrained=bundled_network,
    layers=(1, 2, 3, 4),
    matching_scale=MATCHING_SCALE,
    terms={'grid': GRID, 'excess': EXCESS},
)
TEXTURE = Recipe(
    name='texture',
    network=TextureNetT,
    layers=(2, 3),
    flips=True,  # they prevent hatching in one direction
    matching_scale=MATCHING_SCALE,
    batch_scale=detail_contrast,
    terms={'fidelity': FIDELITY, 'grid': GRID, 'excess': EXCESS},
)
BACKBONE = Recipe(
    name='backbone',
    network=BackboneNetT,
    has_backbone=True,
    layers=(1, 2, 3, 4),
    flips=True,
    matching_scale=MATCHING_SCALE,
    negligible_relation=1.0,  # at this weight, it has less than 1% of the gradient
    terms={'fidelity': replace(FIDELITY, schedule=final_fidelity_scale), 'grid': GRID, 'excess': EXCESS},
)
ANTIALIASED = replace(
    BACKBONE,
    name='antialiased',
    network=partial(BackboneNetT, frozen_weights=(4.2, 5.6, 5.6, 5.6)),
    matching_scale=MATCHING_SCALE / 2,  # on clean input, the whole gradient is then near the backbone recipe's
    terms={
        'fidelity': replace(FIDELITY, function=coarse_error, schedule=coarse_scale),
        'grid': replace(GRID, function=local_grid_penalty),
        'alias': Term(function=alias_penalty, weight='alias_weight', arguments=GRID.arguments),
        'excess': EXCESS,  # its weight is 0 by default
    },
)
RecipeName = Literal['antialiased', 'backbone', 'texture', 'pointwise']
RECIPES = {recipe.name: recipe for recipe in (ANTIALIASED, BACKBONE, TEXTURE, POINTWISE)}


def default_recipe(num_channels: int) -> Recipe:
    """Return the best recipe for a number of input channels."""
    return ANTIALIASED if ANTIALIASED.accepts(num_channels) else TEXTURE


class RecipeArguments(NamedTuple):
    """The arguments of the loss that affect its recipe."""

    recipe: str | None = None
    backbone: str = 'bundled'
    deepest_layer: int = 0  # in ``layers``, or 0 if that is not set
    start: str = 'random'
    num_channels: int = 3


def choose_recipe(arguments: RecipeArguments, saved: str | None = None) -> str:
    """Return the name of the recipe, given the name in a loaded state, if any.

    Explicit arguments come first. Next is the state, so that a resumed run keeps its loss if the default has changed.
    """
    has_backbone = arguments.backbone != 'bundled'
    if arguments.recipe is not None:
        return arguments.recipe
    if arguments.start == 'bundled' and not has_backbone:
        return POINTWISE.name
    found = RECIPES.get(saved or '')
    if found and _fits(found, arguments) and (found.has_backbone or not has_backbone):
        return found.name
    default = ANTIALIASED if has_backbone else default_recipe(arguments.num_channels)
    return (POINTWISE if default is TEXTURE and not _fits(default, arguments) else default).name


def _fits(recipe: Recipe, arguments: RecipeArguments) -> bool:
    return recipe.accepts(arguments.num_channels) and arguments.deepest_layer <= max(recipe.layers)
