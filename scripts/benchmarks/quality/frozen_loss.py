"""The learned loss without its learned heads, for use in the ``imports`` of an option file."""

from dataclasses import replace
from functools import partial

from basicsr.utils.registry import LOSS_REGISTRY

from dlvr_plugin import LearnedPerceptualLoss
from dlvr_plugin.method.recipes.builtin import ANTIALIASED


@LOSS_REGISTRY.register()
class FrozenBackboneLoss(LearnedPerceptualLoss):
    """The default recipe with its antialiasing terms, in which the generator matches only the frozen features."""

    def __init__(self) -> None:
        recipe = replace(ANTIALIASED, name='frozen backbone', network=partial(ANTIALIASED.network, learned_weight=0))
        super().__init__(recipe=recipe)
