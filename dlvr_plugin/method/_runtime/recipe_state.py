"""A self-training loss whose saved state records a recipe, and which can switch to that recipe when it is loaded."""

from collections.abc import Callable, Mapping
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.versions import private
from dlvr_plugin.method._runtime.call_stack import warn_caller
from dlvr_plugin.method._runtime.hidden_state import SelfTrainingLoss, find_other_shape
from dlvr_plugin.method._runtime.saved_recipe import (
    describe,
    has_other_backbone,
    name_tensor,
    saved_backbone,
    saved_recipe,
)
from dlvr_plugin.method._runtime.self_training_t import SelfTrainingT
from dlvr_plugin.method.paper.loss_network import LossNetwork


class RecipeState(SelfTrainingLoss):
    """The base of ``LearnedPerceptualLoss``, which defines the attributes below.

    Attributes:
        recipe: The name of the recipe in use.
        _build_network: Builds a new T for the recipe with the given name.
        _can_adopt: Returns True if loading a state may switch to the recipe with the given name.
        _adopt: Switches everything but T to that recipe.
    """

    recipe: str
    _build_network: Callable[[str], LossNetwork]
    _can_adopt: Callable[[str], bool]
    _adopt: Callable[[str], None]
    _exported_name: tuple[Tensor, int] | None = None  # the name in the last state_dict(), and its version then

    def _new_learner(self, recipe: str | None = None) -> SelfTrainingT:
        """Return a new T for a recipe, by default the one in use, with the settings of the current optimizer."""
        old, recipe = self.learner, recipe or self.recipe
        return SelfTrainingT(
            self._build_network(recipe), old.lr, old.betas, is_shared=old.is_shared, name=name_tensor(recipe)
        )

    def _save_to_state_dict(self, destination: dict[str, Any], prefix: str, keep_vars: bool) -> None:
        super()._save_to_state_dict(destination, prefix, keep_vars)
        getattr(destination, '_metadata', {}).get(prefix[:-1], {})['recipe'] = self.recipe
        name = getattr(self.learner, 'recipe_name', None)
        if name is not None and not self._is_name_overwritten():
            self._exported_name = name, _version_of(name)

    def _is_name_overwritten(self) -> bool:
        return self._exported_name is not None and _version_of(self._exported_name[0]) != self._exported_name[1]

    def _follow_load_in_place(self) -> None:
        """Use the saved recipe if ``torch.distributed.checkpoint.load`` has written into ``state_dict()``."""
        if not self._is_name_overwritten():  # reading the name in each call would wait for the GPU
            return
        self._exported_name = None
        if (name := saved_recipe(self.learner.state_dict(), self.recipe) or self.recipe) == self.recipe:
            return
        if self._can_adopt(name):
            self.load_state_dict(self.state_dict())
        else:
            warn_caller(
                f'{type(self).__name__} has the {self.recipe} recipe, but loaded the state of another one. '
                f'Set recipe={name!r}.'
            )

    def _prepare_to_load(self, saved: Mapping[str, Any], metadata: Mapping[str, Any]) -> None:
        recipe, learner = saved_recipe(saved, self.recipe, metadata.get('recipe')) or self.recipe, self.learner
        if recipe != self.recipe and self._can_adopt(recipe):
            # The new weights are overwritten, so creating them must not change the caller's random numbers.
            with torch.random.fork_rng([]), torch.inference_mode(False):
                learner = self._new_learner(recipe)
        names = learner.state_dict()
        has_recipe = recipe == self.recipe or learner is not self.learner
        fits = has_recipe and saved_backbone(saved) in (None, saved_backbone(names))
        if not fits or find_other_shape(saved, names):
            raise CheckpointError(self._mismatch(describe(recipe, saved)))
        if has_other_backbone(saved, names):
            warn_caller(f'{type(self).__name__} ignores its backbone argument, because the state has other weights.')
        if learner is not self.learner:
            device = self.learner.steps.device
            self._set_learner(learner)
            self._adopt(recipe)
            self._move_learner(device)

    def _mismatch(self, saved: str) -> str:
        name, current = type(self).__name__, describe(self.recipe, self.learner.state_dict())
        if saved == current:
            return f'The saved {name} has {saved}, but its tensors have other shapes. Use another state.'
        return (
            f'The saved {name} has {saved}, but this one has {current}. Construct the loss with the saved arguments, '
            'or do not load the state, so that its loss network restarts.'
        )

    def _load_learner(self, state: Mapping[str, Tensor], *, is_assigned: bool) -> None:
        if 'recipe_name' in state and (name := name_tensor(self.recipe)) is not None:  # do not pass a garbled name on
            state = {**state, 'recipe_name': name}
        super()._load_learner(state, is_assigned=is_assigned)
        self._exported_name = None


def _version_of(tensor: Tensor) -> int:
    if tensor.is_inference():  # it has no version
        return 0
    return private(tensor, '_version', 'you must call load_state_dict() after loading in place') or 0
