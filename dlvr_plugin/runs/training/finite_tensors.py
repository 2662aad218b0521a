"""Finds NaN and infinity in a model's networks and optimizers, which finite losses and gradients do not rule out.

A normalization layer updates its running statistics in the forward pass, even if the optimizer then skips the step.
Training does not use them, so the losses recover while every later checkpoint is unusable.
"""

from collections.abc import Iterator
from typing import Any

import torch
from torch import Tensor, nn

_STATISTICS = ('running_mean', 'running_var')
_MOMENTS = ('exp_avg', 'exp_avg_sq', 'square_avg', 'momentum_buffer')


class FiniteTensors:
    """Watches the tensors of a model that are finite at the start. A buffer may become -inf, as a mask does.

    Attributes:
        corrupt_at_start: The name of a weight, running statistic or moment that was loaded corrupt, or None.
    """

    def __init__(self, model: Any) -> None:
        self._model = model
        found = dict(self._not_finite())
        self._exempt = set(found)
        self.corrupt_at_start = min((name for name, is_corrupt in found.items() if is_corrupt), default=None)
        self._statistics = [
            (module, key)
            for prefix, net in self._networks()
            for name, module in net.named_modules(prefix=prefix)
            for key, _ in module.named_buffers(recurse=False)
            if key in _STATISTICS and f'{name}.{key}' not in self._exempt
        ]

    def has_bad_statistics(self) -> Tensor:
        """Return a boolean scalar on the model's device, without waiting for that device."""
        found = (getattr(module, key) for module, key in self._statistics)
        values = [each.detach().flatten().to(self._model.device) for each in found if each is not None]
        return ~torch.cat([*values, torch.zeros(1, device=self._model.device)]).isfinite().all()

    def find_problem(self) -> str | None:
        """Return the name of a parameter, saved buffer or moment that has become NaN or infinite, or None."""
        return next((name for name, _ in self._not_finite() if name not in self._exempt), None)

    def _networks(self) -> list[tuple[str, nn.Module]]:
        found = vars(self._model).items()
        return [(name, self._model.get_bare_model(each)) for name, each in found if isinstance(each, nn.Module)]

    def _not_finite(self) -> Iterator[tuple[str, bool]]:
        """Yield the name of each such tensor, and False if it can be a placeholder or a mask."""
        for prefix, net in self._networks():
            parameters = dict(net.named_parameters())
            has_t = any(getattr(each, 'trains_itself', False) for each in net.modules())
            is_saved = prefix.startswith('net') or has_t  # unlike a helper for logging
            for name, value in _floats(net.state_dict()):
                if name in parameters or name.endswith(_STATISTICS):
                    if not value.isfinite().all():
                        yield f'{prefix}.{name}', name not in parameters or bool(value.isnan().any())
                elif is_saved and not (value < torch.inf).all():
                    yield f'{prefix}.{name}', False
        for index, optimizer in enumerate(getattr(self._model, 'optimizers', ())):
            for state in getattr(optimizer, 'state', {}).values():
                for name, value in _floats(state if isinstance(state, dict) else {}):
                    if name in _MOMENTS and not value.isfinite().all():
                        yield f'optimizers[{index}].{name}', True


def _floats(tensors: dict[str, Any]) -> Iterator[tuple[str, Tensor]]:
    for name, value in tensors.items():
        is_plain = type(value) is Tensor and value.layout == torch.strided  # a lazy layer has no values yet
        if is_plain and value.is_floating_point():
            yield name, value.float()
