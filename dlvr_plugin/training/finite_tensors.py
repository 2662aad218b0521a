"""Finds NaN and infinity in a model's networks, which finite losses and gradients do not rule out.

A normalization layer updates its running statistics in the forward pass, even if the optimizer then skips the step.
Training does not use them, so the losses recover while every later checkpoint is unusable.
"""

from collections.abc import Iterator
from typing import Any

import torch
from torch import Tensor, nn

_STATISTICS = ('running_mean', 'running_var')


class FiniteTensors:
    """Watches the tensors of a model that are finite at the start. Buffers such as masks may become infinite."""

    def __init__(self, model: Any) -> None:
        self._model = model
        self._exempt = set(self._not_finite())
        self._statistics = [
            (module, key)
            for prefix, net in self._networks()
            for name, module in net.named_modules(prefix=prefix)
            for key, _ in module.named_buffers(recurse=False)
            if key in _STATISTICS and f'{name}.{key}' not in self._exempt
        ]

    @property
    def corrupt_at_start(self) -> str | None:
        """The name of a running statistic that the loaded checkpoints have already supplied as NaN or infinite."""
        return min((name for name in self._exempt if name.endswith(_STATISTICS)), default=None)

    def has_bad_statistics(self) -> Tensor:
        """Return a boolean scalar on the model's device, without waiting for that device."""
        found = (getattr(module, key) for module, key in self._statistics)
        values = [each.detach().flatten().to(self._model.device) for each in found if each is not None]
        return ~torch.cat([*values, torch.zeros(1, device=self._model.device)]).isfinite().all()

    def find_problem(self) -> str | None:
        """Return the name of a parameter or saved buffer that has become NaN or infinite, or None."""
        return next((name for name in self._not_finite() if name not in self._exempt), None)

    def _networks(self) -> list[tuple[str, nn.Module]]:
        found = vars(self._model).items()
        return [(name, self._model.get_bare_model(each)) for name, each in found if isinstance(each, nn.Module)]

    def _not_finite(self) -> Iterator[str]:
        for prefix, net in self._networks():
            parameters = dict(net.named_parameters())
            for name, value in net.state_dict().items():
                is_plain = type(value) is Tensor and value.layout == torch.strided  # a lazy layer has no values yet
                if not (is_plain and value.is_floating_point()):
                    continue
                may_be_mask = name not in parameters and not name.endswith(_STATISTICS)
                if (value.float().isnan() if may_be_mask else ~value.float().isfinite()).any():
                    yield f'{prefix}.{name}'
