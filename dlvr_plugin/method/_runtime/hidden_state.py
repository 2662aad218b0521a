"""A base class that saves and loads a self-training network with its owner, but hides it from training wrappers.

An optimizer, an EMA or ``model.apply(init)`` must not change T. DDP must not overwrite its optimizer state, and FSDP or
``model.half()`` must not shard or round it. T is therefore not a submodule. Checkpoint tools, however, look up every
key of ``state_dict()`` as an attribute path, so each tensor can be found by name.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, ClassVar

import torch
from torch import Tensor, nn

from dlvr_plugin.core.versions import private
from dlvr_plugin.method._runtime.call_stack import warn_caller
from dlvr_plugin.method._runtime.saved_recipe import (
    describe,
    has_other_backbone,
    name_tensor,
    saved_backbone,
    saved_recipe,
)
from dlvr_plugin.method._runtime.self_training_t import SelfTrainingT
from dlvr_plugin.method.paper.loss_network import LossNetwork

_OVERRIDDEN = {
    '_apply': 'the loss moves to a device only when it is called',
    '_save_to_state_dict': 'you must save criterion.learner.state_dict() yourself',
    '_load_from_state_dict': 'you must call criterion.learner.load_state_dict() yourself',
}


class SelfTrainingLoss(nn.Module):
    """A module whose state is a ``SelfTrainingT``. Subclasses define the attributes below and call ``_set_learner``.

    Attributes:
        recipe: The name of the recipe in use.
        _build_network: Builds a new T for the recipe with the given name.
        _can_adopt: Returns True if loading a state may switch to the recipe with the given name.
        _adopt: Switches everything but T to that recipe.
    """

    trains_itself: ClassVar = True  # BasicSR's training states then include state_dict()
    learner: SelfTrainingT
    recipe: str
    _build_network: Callable[[str], LossNetwork]
    _can_adopt: Callable[[str], bool]
    _adopt: Callable[[str], None]
    _exported_name: tuple[Tensor, int] | None = None  # the name in the last state_dict(), and its version then

    @property
    def net_t(self) -> LossNetwork:
        """The loss network T."""
        return self.learner.net_t

    @property
    def lr(self) -> float:
        """The learning rate of T."""
        return self.learner.lr

    @lr.setter
    def lr(self, lr: float) -> None:
        self.learner.lr = lr

    def _set_learner(self, learner: SelfTrainingT) -> None:
        vars(self)['learner'] = learner  # setattr would register a submodule
        for name, consequence in _OVERRIDDEN.items():
            private(nn.Module, name, consequence)
        if private(self, '_buffers', "distributed checkpoints and accelerate cannot load the loss's state") is not None:
            vars(self)['_buffers'] = buffers = _BuffersWithHidden(self._buffers)
            buffers.hidden = learner._buffers

    def _move_learner(self, device: torch.device) -> None:
        """Move T to a device in float32. If T was constructed on the meta device, initialize it first."""
        with torch.inference_mode(False):  # weights that are created in inference mode could never be trained
            if device.type != 'meta' and any(each.is_meta for each in self.learner.parameters()):
                self._set_learner(self._new_learner(self.recipe))
            self.learner.to(device, torch.float32)

    def _new_learner(self, recipe: str) -> SelfTrainingT:
        """Return a new T for a recipe, with the settings of the current optimizer."""
        old = self.learner
        return SelfTrainingT(
            self._build_network(recipe), old.lr, old.betas, is_shared=old.is_shared, name=name_tensor(recipe)
        )

    def _apply(self, fn: Callable[[Tensor], Tensor], *args: Any, **kwargs: Any) -> Any:
        """Follow ``to`` and ``to_empty`` to another device, but keep the values, data type and memory format."""
        self._move_learner(fn(self.learner.exp_avg.new_empty(0)).device)
        return super()._apply(fn, *args, **kwargs)

    def named_buffers(
        self, prefix: str = '', recurse: bool = True, *args: Any, **kwargs: Any
    ) -> Iterator[tuple[str, Tensor]]:
        """Yield the buffers. With ``recurse=False``, as ``torch.distributed.checkpoint`` calls it, include T."""
        yield from super().named_buffers(prefix, recurse, *args, **kwargs)
        if not recurse:
            yield from self.learner.state_dict(prefix=prefix and f'{prefix}.', keep_vars=True).items()

    def _save_to_state_dict(self, destination: dict[str, Any], prefix: str, keep_vars: bool) -> None:
        super()._save_to_state_dict(destination, prefix, keep_vars)
        destination.update(self.learner.state_dict(prefix=prefix, keep_vars=keep_vars))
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

    def load_state_dict(self, *args: Any, **kwargs: Any) -> Any:
        """Load a state as ``nn.Module`` does. If the state is rejected, T and the recipe stay unchanged."""
        before = [(each, dict(vars(each))) for each in (self, self.learner)]
        values = {name: value.clone() for name, value in self.learner.state_dict().items()}
        try:
            return super().load_state_dict(*args, **kwargs)
        except RuntimeError:  # PyTorch reports missing and unexpected keys only after it has loaded the others
            for module, attributes in before:
                vars(module).update(attributes)
            self.learner.load_state_dict(values)
            raise

    def _load_from_state_dict(
        self,
        state_dict: dict[str, Any],
        prefix: str,
        local_metadata: dict[str, Any],
        strict: bool,
        missing_keys: list[str],
        unexpected_keys: list[str],
        error_msgs: list[str],
    ) -> None:
        saved = {key.removeprefix(prefix): value for key, value in state_dict.items() if key.startswith(prefix)}
        recipe, learner = saved_recipe(saved, self.recipe, local_metadata.get('recipe')) or self.recipe, self.learner
        if recipe != self.recipe and self._can_adopt(recipe):
            # The new weights are overwritten, so creating them must not change the caller's random numbers.
            with torch.random.fork_rng([]), torch.inference_mode(False):
                learner = self._new_learner(recipe)
        names = learner.state_dict()
        own = {name: saved[name] for name in names if name in saved}
        has_recipe = recipe == self.recipe or learner is not self.learner
        fits = has_recipe and saved_backbone(saved) in (None, saved_backbone(names))
        if not fits or any(getattr(value, 'shape', None) != names[name].shape for name, value in own.items()):
            error_msgs.append(self._mismatch(describe(recipe, saved)))
            return
        if has_other_backbone(own, names):
            warn_caller(f'{type(self).__name__} ignores its backbone argument, because the state has other weights.')
        missing_keys.extend(prefix + name for name in names if name not in own)
        # A subclass may have parameters and buffers of its own. Checkpoints of 0.4 do not contain them.
        others = {key: value for key, value in state_dict.items() if key.removeprefix(prefix) not in own}
        super()._load_from_state_dict(others, prefix, local_metadata, strict, [], unexpected_keys, error_msgs)
        if learner is not self.learner:
            device = self.learner.steps.device
            self._set_learner(learner)
            self._adopt(recipe)
            self._move_learner(device)
        if 'recipe_name' in own:  # do not pass a garbled name on
            own['recipe_name'] = name_tensor(recipe)
        if own:
            self._load_learner(own, is_assigned=local_metadata.get('assign_to_params_buffers', False))

    def _mismatch(self, saved: str) -> str:
        name, current = type(self).__name__, describe(self.recipe, self.learner.state_dict())
        if saved == current:
            return f'The saved {name} has {saved}, but its tensors have other shapes. Use another state.'
        return (
            f'The saved {name} has {saved}, but this one has {current}. Construct the loss with the saved arguments, '
            'or do not load the state, so that its loss network restarts.'
        )

    def _load_learner(self, state: Mapping[str, Tensor], *, is_assigned: bool) -> None:
        # The values are copied even with assign=True, because training would otherwise change the caller's tensors.
        if is_assigned or any(each.is_meta for each in self.learner.parameters()):
            self._move_learner(next(iter(state.values())).device)
        self.learner.load_state_dict(state, strict=False)
        self.learner.is_synchronized, self._exported_name = False, None


def _version_of(tensor: Tensor) -> int:
    if tensor.is_inference():  # it has no version
        return 0
    return private(tensor, '_version', 'you must call load_state_dict() after loading in place') or 0


class _BuffersWithHidden(dict[str, Tensor | None]):
    """A module's buffers, plus hidden buffers that can be read and replaced by name but are not listed."""

    hidden: dict[str, Tensor | None] = {}  # noqa: RUF012  empty while the instance is being unpickled

    def __contains__(self, name: object) -> bool:
        return name in self.hidden or super().__contains__(name)

    def __missing__(self, name: str) -> Tensor | None:
        return self.hidden[name]

    def __setitem__(self, name: str, value: Tensor | None) -> None:
        dict.__setitem__(self.hidden if name in self.hidden else self, name, value)
