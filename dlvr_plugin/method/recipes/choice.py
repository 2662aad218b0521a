"""Decides which built-in recipe a ``LearnedPerceptualLoss`` uses."""

from typing import NamedTuple

from dlvr_plugin.method.recipes.builtin import ANTIALIASED, POINTWISE, RECIPES, TEXTURE, default_recipe
from dlvr_plugin.method.recipes.recipe import Recipe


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
