"""Mixed precision, memory format, compilation and deterministic algorithms for the networks of a run."""

import os
import re
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from copy import copy
from functools import partial
from typing import Any

import torch
from basicsr.models.base_model import BaseModel
from torch import Tensor, nn

from dlvr_plugin.archs.layers import convert_to_channels_last
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.versions import GradScaler
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.ops.nested_tensors import for_each_tensor
from dlvr_plugin.options.run_options import Amp
from dlvr_plugin.runs.training.protocols import LETTERS, networks_of

_NONDETERMINISTIC_ERROR = re.compile(r'^(\S+) does not have a deterministic implementation')
_CUBLAS = 'CUBLAS_WORKSPACE_CONFIG'
_CUBLAS_DETERMINISTIC = (':4096:8', ':16:8')
_DTYPES = {'bf16': torch.bfloat16, 'fp16': torch.float16}


@contextmanager
def chosen_algorithms(*, deterministic: bool) -> Iterator[None]:
    """Context manager that enables either deterministic algorithms or cuDNN benchmark mode.

    With ``deterministic``, PyTorch raises a ``RuntimeError`` for any operator without such an implementation.
    """
    cudnn = torch.backends.cudnn
    before = cudnn.benchmark, cudnn.deterministic
    mode = torch.get_deterministic_debug_mode()
    if deterministic:
        if os.environ.get(_CUBLAS) not in _CUBLAS_DETERMINISTIC:
            os.environ[_CUBLAS] = _CUBLAS_DETERMINISTIC[0]  # cuBLAS reads this on its first call in a process
        torch.use_deterministic_algorithms(True)
    cudnn.benchmark, cudnn.deterministic = not deterministic, deterministic
    try:
        yield
    finally:
        cudnn.benchmark, cudnn.deterministic = before
        torch.set_deterministic_debug_mode(mode)


class OperatorWatch:
    """Tracks which network is running, so that nondeterministic operator errors can name the network."""

    def __init__(self, model: Any) -> None:
        self._part, self._is_on_gpu = '', model.device.type == 'cuda'
        for letter, net in networks_of(model, ''.join(LETTERS)).items():
            self._follow(net, f'network_{letter}: {type(model.get_bare_model(net)).__name__}')

    def _follow(self, net: nn.Module, part: str) -> None:
        """Register hooks that record when a network's forward or backward pass is running."""

        def enter(*_: Any) -> None:
            self._part = part

        def leave(module: nn.Module, inputs: Any, output: Any) -> None:
            self._part = ''
            for_each_tensor(output, lambda each: each.requires_grad and each.register_hook(enter))

        net.register_forward_pre_hook(enter)
        net.register_forward_hook(leave)

    @contextmanager
    def naming(self) -> Iterator[None]:
        """Context manager that adds the running network's name to PyTorch's nondeterministic operator errors.

        Raises:
            InvalidValueError: If an operator in the step has no deterministic implementation.
        """
        self._part = ''
        try:
            yield
        except RuntimeError as error:
            if (found := _NONDETERMINISTIC_ERROR.match(str(error))) is None:
                raise
            where = self._part or 'a loss or other code outside the networks'
            cpu = ', train on the CPU (num_gpu: 0), where most operators are deterministic,' if self._is_on_gpu else ''
            raise InvalidValueError(
                f'deterministic: true is set, but {found[1]} (called in {where}) has no deterministic implementation '
                f'in PyTorch. Use a different network or loss{cpu} or remove the deterministic option. The sample '
                'order, augmentation and seeds are reproducible even without this option, so runs will differ only in '
                'floating-point rounding.'
            ) from error


class _ScaleGradient(torch.autograd.Function):
    """An identity function that scales the gradient in the backward pass."""

    @staticmethod
    def forward(ctx: Any, value: Tensor, factor: Tensor) -> Tensor:
        ctx.save_for_backward(factor)
        return value.view_as(value)

    @staticmethod
    def backward(ctx: Any, gradient: Tensor) -> tuple[Tensor, None]:
        (factor,) = ctx.saved_tensors
        return gradient * factor, None


def _scale_gradient(value: Tensor, factor: Tensor) -> Tensor:
    return _ScaleGradient.apply(value, factor) if value.requires_grad else value


def convert_tensors(value: Any, convert: Callable[[Tensor], Tensor]) -> Any:
    """Convert nested tensors. A container keeps its class, and also its identity if none of its tensors changes."""
    if not isinstance(value, (dict, list, tuple)):
        return convert(value) if isinstance(value, Tensor) else value
    items = value.items() if isinstance(value, dict) else enumerate(value)
    changed = {key: new for key, old in items if (new := convert_tensors(old, convert)) is not old}
    if not changed:
        return value
    if isinstance(value, tuple):
        values = [changed.get(index, each) for index, each in enumerate(value)]
        return type(value)(*values) if hasattr(value, '_fields') else type(value)(values)
    result = copy(value)
    for key, each in changed.items():
        result[key] = each
    return result


def _match_optimizer_layout(model: BaseModel) -> None:
    """Convert optimizer state loaded from a checkpoint to the memory format of the corresponding parameters.

    Fused optimizers assume that a parameter and its state have the same memory layout. A mismatch raises an error on
    CUDA and silently produces incorrect updates on the CPU.
    """
    for optimizer in getattr(model, 'optimizers', ()):
        for weight, state in optimizer.state.items():
            for name, value in state.items():
                if torch.is_tensor(value) and value.shape == weight.shape and value.stride() != weight.stride():
                    state[name] = torch.empty_like(weight, dtype=value.dtype).copy_(value)


class Precision:
    """Applies mixed precision and compilation to a model's networks. Validation runs in float32 without compilation.

    With fp16, gradients are scaled on entering a network and unscaled on leaving it, so the losses and other code
    outside the network are unaffected. Weight gradients stay scaled until ``scalers`` unscale them.

    Args:
        model: A BasicSR model with ``net_g`` and optionally ``net_t``.
        amp: 'bf16' or 'fp16', or None for float32.
        channels_last: Whether to store the generator's weights and activations in channels-last memory format.
        compiled: Names of the networks to compile: 'net_g', 'net_t' or both.

    Attributes:
        scalers: Gradient scalers for fp16, keyed by network suffix, such as 'g' for ``net_g``.

    Raises:
        InvalidValueError: If mixed precision or compilation is used with several GPUs in one process.
    """

    def __init__(
        self, model: BaseModel, *, amp: Amp | None = None, channels_last: bool = False, compiled: Collection[str] = ()
    ) -> None:
        self.is_active, self.scalers = True, {}
        self._device, self._device_type = model.device, model.device.type
        self._dtype = _DTYPES[amp] if amp else None
        if (amp or compiled) and isinstance(model.net_g, nn.DataParallel):
            raise InvalidValueError(
                'train.amp and train.compile require one process per GPU. Launch training with scripts/dist_train.sh, '
                'or set num_gpu to 1.'
            )
        if channels_last:
            convert_to_channels_last(model.net_g)
        _match_optimizer_layout(model)
        for letter, net in networks_of(model, 'gt').items():
            if not (amp or f'net_{letter}' in compiled):
                continue
            if amp == 'fp16':
                self.scalers[letter] = GradScaler() if self._device_type == 'cuda' else GradScaler(self._device_type)
            self._wrap(model.get_bare_model(net), f'net_{letter}' in compiled, self.scalers.get(letter))

    def _wrap(self, net: nn.Module, is_compiled: bool, scaler: GradScaler | None) -> None:
        forward = torch.compile(net.forward) if is_compiled else net.forward

        def run(plain_forward: Function, /, *inputs: Any, **options: Any) -> Any:
            if not self.is_active:
                return plain_forward(*inputs, **options)
            if scaler is not None:
                scale = scaler.scale(torch.ones((), device=self._device))
                inputs, options = convert_tensors((inputs, options), partial(_scale_gradient, factor=1 / scale))
            with torch.autocast(self._device_type, dtype=self._dtype, enabled=self._dtype is not None):
                output = forward(*inputs, **options)
            if self._dtype is not None:
                output = convert_tensors(
                    output, lambda value: value.float() if value.dtype in _DTYPES.values() else value
                )
            return output if scaler is None else convert_tensors(output, partial(_scale_gradient, factor=scale))

        net.forward = wrap(net.forward, run)  # type: ignore[method-assign]

    @contextmanager
    def suspended(self, *, is_suspended: bool = True) -> Iterator[None]:
        """Temporarily run the networks in float32 and without compilation, or interrupt such a context."""
        was_active, self.is_active = self.is_active, not is_suspended
        try:
            yield
        finally:
            self.is_active = was_active
