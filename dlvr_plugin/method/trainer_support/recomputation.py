"""Support for activation checkpointing around a loss that changes its own state.

``torch.utils.checkpoint`` discards the tensors that a function saves for the backward pass, and runs the function again
to get them back. A second run of the loss would train T again, and return the gradient of a different T.

With ``use_reentrant=True``, the first run has gradients disabled, so only the second run trains T. This module handles
``use_reentrant=False``: the loss keeps its gradient, and the second run only returns the value of the first.
"""

from collections import deque
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from weakref import WeakKeyDictionary

import torch
from torch import Tensor, nn

from dlvr_plugin.core.versions import private
from dlvr_plugin.method.paper.joint_step import with_gradient
from dlvr_plugin.method.trainer_support.calls import callers

try:
    import torch.utils._python_dispatch as _dispatch
except ImportError:
    _dispatch = None  # type: ignore[assignment]

_CHECKPOINT = 'torch.utils.checkpoint'
_REMEMBERED_CALLS = 1024  # far more than a training step makes before its backward pass
_SAMPLES = 64  # values per input that identify a call

_results: WeakKeyDictionary[nn.Module, deque[tuple[Tensor, Tensor]]] = WeakKeyDictionary()


def compute_once(owner: nn.Module, compute: Callable[[], Tensor], inputs: Sequence[Tensor]) -> Tensor:
    """Return ``compute()``, or its earlier result if activation checkpointing is repeating the call.

    ``owner`` is the loss module. The loss is differentiable with respect to the first of the call's ``inputs``.
    """
    if not torch.is_grad_enabled():
        return compute()
    # Selective checkpointing requires the same operators in both runs, so it must not see any of these.
    lost = 'the loss must stay outside selective checkpointing'
    current, suspended = (
        private(_dispatch, name, lost) for name in ('_get_current_dispatch_mode', '_pop_mode_temporarily')
    )
    with suspended() if current and suspended and type(current()).__module__ == _CHECKPOINT else nullcontext():
        return _compute_or_repeat(owner, compute, inputs)


def _compute_or_repeat(owner: nn.Module, compute: Callable[[], Tensor], inputs: Sequence[Tensor]) -> Tensor:
    results, samples = _results.setdefault(owner, deque(maxlen=_REMEMBERED_CALLS)), _sample(inputs)
    # Only the innermost hooks apply, so these hide the saved tensors from the checkpoint.
    with torch.autograd.graph.saved_tensors_hooks(Tensor.detach, lambda tensor: tensor):
        if _is_recomputing():
            value = _closest(results, samples)
            return with_gradient(inputs[0], value, value.new_zeros(()))  # this graph is never differentiated
        loss = compute()
    results.appendleft((samples, loss.detach().clone()))
    return loss


def _is_recomputing() -> bool:
    return any(
        module == _CHECKPOINT and frame.f_code.co_name.startswith(('unpack', 'recompute'))
        for module, frame in callers()
    )


def _sample(inputs: Sequence[Tensor]) -> Tensor:
    """Return evenly spaced values from the inputs, as a tensor of shape (batch size, number of values)."""
    rows = (each.detach().flatten(1).expand(len(inputs[0]), -1) for each in inputs)
    return torch.cat([row[:, :: row.shape[1] // _SAMPLES | 1].float() for row in rows], 1).nan_to_num(0, 0, 0)


def _closest(results: deque[tuple[Tensor, Tensor]], samples: Tensor) -> Tensor:
    """Return the result of the latest call with the most similar inputs, without reading a value from the device."""
    alike = [each for each in results if (each[0].shape, each[0].device) == (samples.shape, samples.device)]
    earlier, values = (torch.stack(column) for column in zip(*alike, strict=True))
    return values.index_select(0, (earlier - samples).abs().sum((1, 2)).argmin().view(1))[0]
