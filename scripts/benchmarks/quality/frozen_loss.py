"""The benchmark's control for the learned heads, for use in the ``imports`` of an option file."""

from dataclasses import replace
from functools import partial

from basicsr.utils.registry import LOSS_REGISTRY

from dlvr_plugin import LearnedPerceptualLoss
from dlvr_plugin.method.recipes.builtin import BACKBONE


@LOSS_REGISTRY.register()
class FrozenBackboneLoss(LearnedPerceptualLoss):
    """The backbone recipe with all of its extra terms, in which the generator matches only the frozen features."""

    def __init__(self, *, excess_weight: float = 0.0) -> None:
        recipe = replace(BACKBONE, name='frozen backbone', network=partial(BACKBONE.network, learned_weight=0))
        super().__init__(recipe=recipe, excess_weight=excess_weight)
