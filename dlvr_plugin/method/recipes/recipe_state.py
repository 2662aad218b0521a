"""A self-training loss whose saved state records a recipe, and which can switch to that recipe when it is loaded."""

from collections.abc import Callable, Mapping
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.versions import private
from dlvr_plugin.method.paper.loss_network import LossNetwork
from dlvr_plugin.method.recipes.builtin import ANTIALIASED, BACKBONE, POINTWISE, RANDOM_T_CHANNELS, TEXTURE
from dlvr_plugin.method.recipes.recipe import LONGEST_NAME
from dlvr_plugin.method.trainer_support.calls import warn_caller
from dlvr_plugin.method.trainer_support.hidden_state import SelfTrainingLoss, find_other_shape
from dlvr_plugin.method.trainer_support.self_training_t import SelfTrainingT

_FIRST_KERNEL = 'net_t.extractor.0.conv.weight'
_STEM, _SECOND_BLOCK = 'net_t.backbone.stem.weight', 'net_t.backbone.layers.0.1.conv1.weight'
_BY_KERNEL_SIZE = {3: TEXTURE.name, 7: POINTWISE.name}


# The record of the recipe in a saved state, and the description of the arguments that shaped a state.
# The name is part of the state dict's metadata. Safetensors and distributed checkpoints discard that, so the name is
# also a tensor. The texture and pointwise recipes have no such tensor: their stored states lack it, and
# torch.distributed.checkpoint rejects a checkpoint in which a key is missing. T's first kernel tells these two apart.


def name_tensor(name: str) -> Tensor | None:
    """Return the tensor that records a recipe's name, or None if the recipe does not need one."""
    if name in _BY_KERNEL_SIZE.values():
        return None
    return torch.tensor(list(name.encode().ljust(LONGEST_NAME, b'\0')), dtype=torch.uint8)


def saved_recipe(state: Mapping[str, Any], expected: str = BACKBONE.name, recorded: str | None = None) -> str | None:
    """Return the name of the recipe that saved a state, or None if the state does not contain T.

    Averaging states garbles the name. Unless the name that the metadata has ``recorded`` confirms it, the name is
    therefore compared with the possible averages of the ``expected`` name and of the built-in names.
    """
    if isinstance(tensor := state.get('recipe_name'), Tensor) and not tensor.is_meta:
        values = tensor.flatten().tolist()
        name = bytes(tensor.float().round().byte().flatten().tolist()).rstrip(b'\0').decode(errors='replace')
        known = [each for each in (expected, ANTIALIASED.name, BACKBONE.name) if each not in _BY_KERNEL_SIZE.values()]
        return name if name in (recorded, *known) else next((each for each in known if _is_average(values, each)), name)
    shape = _kernel_shape(state)
    return _BY_KERNEL_SIZE.get(shape[-1]) if shape else None


def _is_average(values: list[float], name: str) -> bool:
    """Return True if averaging n copies of a name can give these values. In uint8, sums overflow and EMAs truncate."""
    pairs = list(zip(values, name.encode().ljust(LONGEST_NAME, b'\0'), strict=False))
    return any(
        all(any(abs(n * max(byte - lost, 0) % 256 / n - value) < 1 for lost in (0, 1, 2)) for value, byte in pairs)
        for n in range(1, 257)
    )


def saved_backbone(state: Mapping[str, Any]) -> str | None:
    """Return 'bundled' or 'resnet18', depending on the depth of the backbone in a state, or None if it has none."""
    return None if _STEM not in state else 'resnet18' if _SECOND_BLOCK in state else 'bundled'


def has_other_backbone(*states: Mapping[str, Tensor]) -> bool:
    """Return True if the frozen weights of two states differ by more than rounding or averaging can explain."""
    stems = [each[_STEM].cpu().float() for each in states if _STEM in each and not each[_STEM].is_meta]
    return len(stems) == 2 and bool((stems[0] - stems[1]).norm() > 0.05 * stems[1].norm())


def describe(recipe: str, state: Mapping[str, Any]) -> str:
    """Return the arguments of the loss that a state fits, such as ``recipe='texture', num_channels=4``."""
    arguments = [f'recipe={recipe!r}']
    if backbone := saved_backbone(state):
        arguments.append(f'backbone={backbone!r}, num_channels=3 or 1')
    elif shape := _kernel_shape(state):
        if recipe == POINTWISE.name:
            arguments.append(f'start={"random" if shape[0] == RANDOM_T_CHANNELS[0] else "bundled"!r}')
        arguments.append(f'num_channels={"3 or 1" if (recipe, shape[1]) == (TEXTURE.name, 1) else shape[1]}')
    return ', '.join(arguments)


def _kernel_shape(state: Mapping[str, Any]) -> tuple[int, ...]:
    kernel = state.get(_FIRST_KERNEL)
    return tuple(kernel.shape) if isinstance(kernel, Tensor) and kernel.dim() == 5 else ()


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
