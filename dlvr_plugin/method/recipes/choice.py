"""Decides which built-in recipe a ``LearnedPerceptualLoss`` uses."""

from typing import NamedTuple

from dlvr_plugin.method.recipes.builtin import ANTIALIASED, BACKBONE, POINTWISE, RECIPES, default_recipe


class RecipeArguments(NamedTuple):
    """The arguments of the loss that affect its recipe."""

    recipe: str | None = None
    backbone: str = 'bundled'
    has_layers: bool = False
    start: str = 'random'
    num_channels: int = 3


def choose_recipe(arguments: RecipeArguments, saved: str | None = None) -> str:
    """Return the name of the recipe, given the name in a loaded state, if any.

    Explicit arguments come first. Next is the state, so that a resumed run keeps its loss if the default has changed.
    """
    has_backbone = arguments.backbone != 'bundled'
    if arguments.recipe is not None:
        return arguments.recipe
    # These two arguments are older than the default recipe, and keep their meaning.
    if arguments.has_layers or (arguments.start == 'bundled' and not has_backbone):
        return (BACKBONE if has_backbone else POINTWISE).name
    found = RECIPES.get(saved or '')
    if found and found.accepts(arguments.num_channels) and (found.has_backbone or not has_backbone):
        return found.name
    return (ANTIALIASED if has_backbone else default_recipe(arguments.num_channels)).name
