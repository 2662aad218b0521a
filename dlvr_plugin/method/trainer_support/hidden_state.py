"""A base class that saves and loads a self-training network with its owner, but hides it from training wrappers.

An optimizer, an EMA or ``model.apply(init)`` must not change T. DDP must not overwrite its optimizer state, and FSDP or
``model.half()`` must not shard or round it. T is therefore not a submodule. Checkpoint tools, however, look up every
key of ``state_dict()`` as an attribute path, so each tensor can be found by name.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, ClassVar

import torch
from torch import Tensor, nn

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.versions import private
from dlvr_plugin.method.paper.loss_network import LossNetwork
from dlvr_plugin.method.trainer_support.self_training_t import SelfTrainingT

_OVERRIDDEN = {
    '_apply': 'the loss moves to a device only when it is called',
    '_save_to_state_dict': 'you must save criterion.learner.state_dict() yourself',
    '_load_from_state_dict': 'you must call criterion.learner.load_state_dict() yourself',
}


class SelfTrainingLoss(nn.Module):
    """A module whose state is a ``SelfTrainingT``. Subclasses define ``_new_learner`` and call ``_set_learner``."""

    trains_itself: ClassVar = True  # BasicSR's training states then include state_dict()
    learner: SelfTrainingT
    _new_learner: Callable[[], SelfTrainingT]

    def __setstate__(self, state: dict[str, Any]) -> None:
        super().__setstate__(state)
        self._set_learner(self.learner)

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

    def _move_learner(self, device: torch.device, dtype: torch.dtype = torch.float32) -> None:
        """Move T to a device. If T was constructed on the meta device, initialize it first."""
        with torch.inference_mode(False):  # weights that are created in inference mode could never be trained
            if device.type != 'meta' and any(each.is_meta for each in self.learner.parameters()):
                self._set_learner(self._new_learner())
            self.learner.to(device, self._precision(dtype))

    def _precision(self, dtype: torch.dtype) -> torch.dtype:
        """Return the data type of T for an owner or an input of the given type."""
        return torch.float32

    def _apply(self, fn: Callable[[Tensor], Tensor], *args: Any, **kwargs: Any) -> Any:
        """Follow ``to`` and ``to_empty`` to another device, but keep the values, the precision and the layout."""
        probe = fn(self.learner.exp_avg.new_empty(0))
        self._move_learner(probe.device, probe.dtype)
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

    def load_state_dict(self, *args: Any, **kwargs: Any) -> Any:
        """Load a state as ``nn.Module`` does. If the state is rejected, the loss stays unchanged."""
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
        try:
            self._prepare_to_load(saved, local_metadata)
        except CheckpointError as error:
            error_msgs.append(str(error))
            return
        names = self.learner.state_dict()
        own = {name: saved[name] for name in names if name in saved}
        missing_keys.extend(prefix + name for name in names if name not in own)
        # A subclass may have parameters and buffers of its own, which a state is allowed to lack.
        others = {key: value for key, value in state_dict.items() if key.removeprefix(prefix) not in own}
        super()._load_from_state_dict(others, prefix, local_metadata, strict, [], unexpected_keys, error_msgs)
        if own:
            self._load_learner(own, is_assigned=local_metadata.get('assign_to_params_buffers', False))

    def _prepare_to_load(self, saved: Mapping[str, Any], metadata: Mapping[str, Any]) -> None:
        """Raise CheckpointError if a state does not fit. A subclass may instead replace its learner."""
        if name := find_other_shape(saved, self.learner.state_dict()):
            raise CheckpointError(
                f'The saved loss network has another shape in {name}. Construct the loss with the saved network_t, and '
                'freeze the same layers of T before you load the state.'
            )

    def _load_learner(self, state: Mapping[str, Tensor], *, is_assigned: bool) -> None:
        # The values are copied even with assign=True, because training would otherwise change the caller's tensors.
        if is_assigned or any(each.is_meta for each in self.learner.parameters()):
            self._move_learner(next(iter(state.values())).device)
        self.learner.load_state_dict(state, strict=False)
        self.learner.is_synchronized = False


def find_other_shape(saved: Mapping[str, Any], own: Mapping[str, Tensor]) -> str | None:
    """Return the name of a tensor that has different shapes in two states, if any."""
    return next((name for name in own if name in saved and getattr(saved[name], 'shape', 0) != own[name].shape), None)


class _BuffersWithHidden(dict[str, Tensor | None]):
    """A module's buffers, plus hidden buffers that can be read and replaced by name but are not listed."""

    hidden: dict[str, Tensor | None] = {}  # noqa: RUF012  empty while the instance is being unpickled

    def __contains__(self, name: object) -> bool:
        return name in self.hidden or super().__contains__(name)

    def __missing__(self, name: str) -> Tensor | None:
        return self.hidden[name]

    def __setitem__(self, name: str, value: Tensor | None) -> None:
        dict.__setitem__(self.hidden if name in self.hidden else self, name, value)
