"""Optimizer updates with gradient accumulation, unscaling, divergence checks and clipping."""

import functools
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any

import torch
import torch.distributed as dist
from basicsr.models.base_model import BaseModel
from torch import Tensor, nn
from torch.nn.parallel import DistributedDataParallel
from torch.optim import Optimizer

from dlvr_plugin.core.basicsr_api import from_basicsr, get_logger
from dlvr_plugin.core.errors import DivergenceError
from dlvr_plugin.core.mistakes import with_opt_out
from dlvr_plugin.core.versions import GradScaler, clip_gradients, private, total_norm
from dlvr_plugin.ops.deform_conv import LARGE_OFFSET, warn_of_large_offset
from dlvr_plugin.runs.training.protocols import HasAverage, HasOwnLosses, WatchesOffsets, networks_of, optimizers_of

_STATISTICS = ('running_mean', 'running_var')
_MOMENTS = ('exp_avg', 'exp_avg_sq', 'square_avg', 'momentum_buffer')
DCNv2Pack = from_basicsr('archs.arch_util', 'DCNv2Pack')


# Finds NaN and infinity in a model's networks and optimizers, which finite losses and gradients do not rule out.
# A normalization layer updates its running statistics in the forward pass, even if the optimizer then skips the step.
# Training does not use them, so the losses recover while every later checkpoint is unusable.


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


class BalanceMonitor:
    """Detects when the loss network T saturates, collapses or stays at chance level for many iterations.

    The accuracies are averaged over ``patience`` iterations.
    """

    def __init__(self, patience: int = 1000) -> None:
        self.patience = patience
        self._start: int | None = None
        self._accuracies: list[tuple[float, float]] = []

    def advice(self, current_iter: int, log: dict[str, Any], *, is_generator_fixed: bool = False) -> str | None:
        """Record the loss network's accuracies, and periodically check them for signs of unhealthy training.

        The check runs every ``patience`` iterations and returns a warning message if it finds a problem. Only
        ``t_acc_real`` and ``t_acc_fake`` of ``log`` are used. Both are in [0, 1]. T is expected to saturate against
        a fixed generator, so that causes no warning.
        """
        if 't_acc_real' not in log or 't_acc_fake' not in log:
            return None
        self._start = current_iter if self._start is None else self._start
        self._accuracies.append((log['t_acc_real'], log['t_acc_fake']))
        if current_iter - self._start < self.patience:
            return None
        real, fake = (math.fsum(values) / len(values) for values in zip(*self._accuracies, strict=True))
        found = (
            f'Over the last {current_iter - self._start} iterations, the loss network T had an accuracy of {real:.0%} '
            f'on real patches and {fake:.0%} on fake patches. '
        )
        self._start, self._accuracies = None, []
        if min(real, fake) > 0.99 and not is_generator_fixed:
            return found + (
                'T has saturated and may no longer adapt to the remaining errors of the generator. '
                'Reduce train.optim_t.lr or train.init_t_iters.'
            )
        if max(real, fake) > 0.99 and min(real, fake) < 0.01:
            return found + (
                'T has collapsed to a single class and may no longer guide the generator. Resume from an earlier '
                'checkpoint with a lower train.optim_t.lr, or pretrain T for longer with train.init_t_iters.'
            )
        if max(abs(real - 0.5), abs(fake - 0.5)) < 0.02:
            return found + (
                'T is at chance level. Increase train.init_t_iters or train.optim_t.lr, unless the generator already '
                'restores the frames perfectly.'
            )
        return None


class GuardedUpdates:
    """Wraps a model's optimizers to add gradient accumulation, divergence checks and gradient clipping.

    The model's training step needs no changes. Each optimizer steps at most once per iteration, with gradients averaged
    over the batches in which ``step`` was called. The update is skipped if ``step`` was never called or no parameter
    has a gradient.

    Args:
        model: A BasicSR model. See ``protocols`` for how its optimizers and losses are found.
        accum_iter: Number of batches to accumulate per optimizer step.
        max_norms: Gradient clipping norms, keyed by optimizer suffix ('g' for ``optimizer_g``, or 't').
        max_offset: Limit on the mean absolute offset of a deformable convolution in pixels, or None for no limit.
        scalers: Gradient scalers for fp16, keyed by optimizer suffix.

    Attributes:
        grad_norms: Gradient norms before clipping for the optimizers that stepped in this iteration, keyed by suffix.
        offset: Largest mean absolute offset in pixels before this iteration's generator update. It is None if there
            are no deformable convolutions or the generator was not updated.
        stops_on_losses: If False, a loss that is not finite causes only a warning, as long as the networks stay finite.
        tensors: Finds the networks' tensors that are no longer finite.

    Raises:
        DivergenceError: During the model's training step, if a loss, gradient or running statistic is not finite, or
            the offsets exceed ``max_offset``.
    """

    def __init__(
        self,
        model: BaseModel,
        *,
        accum_iter: int = 1,
        max_norms: Mapping[str, float | None] | None = None,
        max_offset: float | None = None,
        scalers: Mapping[str, GradScaler] | None = None,
    ) -> None:
        self.model, self.accum_iter, self.max_offset, self.scalers = model, accum_iter, max_offset, scalers or {}
        self.grad_norms: dict[str, Tensor] = {}
        self.offset: Tensor | None = None
        self._losses: list[Tensor] = []
        self.stops_on_losses, self._has_warned = True, False
        self._batch = 0
        self._asked: dict[str, set[int]] = {}  # the batches that called step, by letter
        self._late_steps: dict[str, Callable[[], Any]] = {}  # steps requested before, but not in, the last batch
        self._dcns, self.tensors = self._watch_offsets(), FiniteTensors(model)
        for name, criterion in vars(model).items():
            if name.startswith('cri_') and isinstance(criterion, nn.Module):
                # A deep copy of the loss would also copy a bound method's object, and with it the whole model.
                criterion.register_forward_hook(lambda *call: self._remember_loss(*call))
        for letter, optimizer in optimizers_of(model).items():
            self._guard(optimizer, letter, (max_norms or {}).get(letter))

    def _watch_offsets(self) -> list[WatchesOffsets]:
        dcns = [
            module
            for net in networks_of(self.model, 'g').values()
            for module in net.modules()
            if isinstance(module, DCNv2Pack)
        ]
        for dcn in dcns:
            dcn.register_buffer('largest_offset', torch.zeros((), device=self.model.device), persistent=False)
            dcn.offsets_by_device = {} if isinstance(self.model.net_g, nn.DataParallel) else None
        return dcns

    def _remember_loss(self, criterion: nn.Module, inputs: Any, output: Any) -> None:
        losses = output if isinstance(output, tuple) else (output,)
        self._losses += [loss.detach().float().mean() for loss in losses if torch.is_tensor(loss)]

    @contextmanager
    def batch(self, index: int) -> Iterator[None]:
        """Context manager for the training step on the gradient accumulation batch with the zero-based ``index``."""
        self._batch = index
        if index == 0:
            self.grad_norms, self.offset = {}, None
            self._asked.clear()
            self._late_steps.clear()
        nets = [net for net in vars(self.model).values() if isinstance(net, DistributedDataParallel)]
        with ExitStack() as stack:
            if not self._is_last:  # gradients are synchronized only once per iteration
                for net in nets:
                    stack.enter_context(net.no_sync())
                if isinstance(self.model, HasAverage):
                    stack.callback(setattr, self.model, 'ema_decay', self.model.ema_decay)
                    self.model.ema_decay = 0
            yield
        if self._is_last:
            for letter, late_step in list(self._late_steps.items()):
                self._exchange_gradients(letter)
                late_step()
            self._losses.clear()

    @contextmanager
    def only_batch(self) -> Iterator[None]:
        """Context manager for a single training step with gradient accumulation disabled."""
        accum_iter, self.accum_iter = self.accum_iter, 1
        try:
            with self.batch(0):
                yield
        finally:
            self.accum_iter = accum_iter
            self._losses.clear()

    @property
    def _is_last(self) -> bool:
        return self._batch == self.accum_iter - 1

    def _guard(self, optimizer: Optimizer, letter: str, max_norm: float | None) -> None:
        """Patch an optimizer so that ``step`` checks for divergence and ``zero_grad`` runs once per iteration."""
        plain_step, plain_zero_grad = optimizer.step, optimizer.zero_grad
        scaler = self.scalers.get(letter)

        def take_step() -> Any:
            parameters = _with_gradient(optimizer)
            if not parameters:
                return None
            if scaler is not None:
                scaler.unscale_(optimizer)
            self._prepare(parameters, letter, max_norm, scaler)
            if scaler is None:
                return plain_step()
            vars(optimizer)['step'] = plain_step
            result = scaler.step(optimizer)  # skips the step if the gradients overflowed
            scaler.update()
            vars(optimizer)['step'] = step
            return result

        @functools.wraps(plain_step)  # preserves the marker attribute that the scheduler has set
        def step(*args: Any, **kwargs: Any) -> Any:
            if args or kwargs or hasattr(optimizer, 'found_inf'):  # a closure, or the model's own gradient scaler
                return plain_step(*args, **kwargs)
            self._asked.setdefault(letter, set()).add(self._batch)
            if self._is_last:
                self._late_steps.pop(letter, None)
                return take_step()
            self._late_steps[letter] = take_step
            return None

        @functools.wraps(plain_zero_grad)
        def zero_grad(*args: Any, **kwargs: Any) -> Any:
            return plain_zero_grad(*args, **kwargs) if self._batch == 0 else None

        vars(optimizer).update(step=step, zero_grad=zero_grad)

    def _exchange_gradients(self, letter: str) -> None:
        """Average gradients across processes manually, for optimizers that did not step on the last batch.

        During gradient accumulation, DDP only synchronizes gradients on the last batch of an iteration.
        """
        if not dist.is_initialized():
            return
        for gradient in _gradients(_with_gradient(optimizers_of(self.model)[letter])):
            dist.all_reduce(gradient)
            gradient /= dist.get_world_size()

    def _prepare(
        self, parameters: Sequence[Tensor], letter: str, max_norm: float | None, scaler: GradScaler | None
    ) -> None:
        """Average the accumulated gradients, check for divergence, and clip the gradients."""
        gradients = _gradients(parameters)
        if (num_batches := len(self._asked[letter])) > 1:
            _divide(gradients, num_batches)
        norm = self.grad_norms[letter] = total_norm(gradients)
        self._check(letter, norm, scaler)
        if max_norm is not None:
            clip_gradients(parameters, max_norm, norm)

    def _check(self, letter: str, norm: Tensor, scaler: GradScaler | None) -> None:
        """Raise DivergenceError on all ranks if training has diverged on any rank.

        Training has diverged if a loss, gradient or running statistic is not finite, or if deformable convolution
        offsets exceed the limit.
        """
        losses = torch.stack([*self._losses, *self._losses_of_model(), norm.new_zeros(())])
        problems = [~losses.isfinite().all(), ~norm.isfinite(), self.tensors.has_bad_statistics().to(norm.device)]
        if letter == 'g' and self._dcns:
            largest = [
                each for dcn in self._dcns for each in (dcn.largest_offset, *(dcn.offsets_by_device or {}).values())
            ]
            self.offset = torch.stack([each.to(norm.device) for each in largest]).max()
            for each in largest:
                each.zero_()
            problems.append(self.offset > LARGE_OFFSET)
            if self.max_offset is not None:
                problems.append(~(self.offset <= self.max_offset))
        found = torch.stack(problems).to(norm.dtype)
        if dist.is_initialized():
            dist.all_reduce(found, dist.ReduceOp.MAX)
        bad_loss, bad_gradient, bad_statistics, large_offset, bad_offset, *_ = map(bool, (*found.tolist(), 0, 0))
        if large_offset and self.offset is not None:
            warn_of_large_offset(self.offset.item())
        is_overflow = bad_gradient and scaler is not None and scaler.get_scale() >= 1
        if bad_loss and not (self.stops_on_losses or bad_statistics) and (is_overflow or not bad_gradient):
            bad_loss = False
            self._warn_of_dropped_loss()
        if is_overflow and not (bad_loss or bad_statistics):
            return  # the loss scale overflowed fp16, and the scaler will reduce it
        if bad_loss or bad_gradient or bad_statistics:
            raise DivergenceError(self._describe(letter, bad_loss=bad_loss, bad_statistics=bad_statistics))
        if bad_offset:
            problem = (
                f'the mean offset of a deformable convolution reached {self.offset:.0f} pixels'
                if self.offset is not None and not self.offset <= (self.max_offset or 0)
                else 'in another process, a deformable convolution reached a mean offset'
            )
            problem += f', which exceeds train.divergence.max_offset ({self.max_offset:g}).'
            raise DivergenceError(with_opt_out(problem, 'large_offsets').removesuffix('.'))

    def _describe(self, letter: str, *, bad_loss: bool, bad_statistics: bool) -> str:
        if bad_loss:
            problem = f'a loss is NaN or infinite before the update of net_{letter}'
        elif bad_statistics:
            problem = f'{self.tensors.find_problem() or "a running statistic in another process"} is NaN or infinite'
        else:
            return f'the gradient of net_{letter} is NaN or infinite'
        return problem + '. If float16 has overflowed, set train.amp: bf16' * bool(self.scalers)

    def _warn_of_dropped_loss(self) -> None:
        if not self._has_warned:
            get_logger().warning(
                'A loss is NaN or infinite. Training continues as long as the networks stay finite, and with fp16, it '
                'skips the updates whose gradients are not finite.'
            )
        self._has_warned = True

    def _losses_of_model(self) -> list[Tensor]:
        losses = self.model.current_losses() if isinstance(self.model, HasOwnLosses) else []
        return [loss.detach().float() for loss in losses]


def _with_gradient(optimizer: Optimizer) -> list[Tensor]:
    """Return the optimizer's parameters that have a gradient."""
    return [p for group in optimizer.param_groups for p in group['params'] if p.grad is not None]


def _gradients(parameters: Sequence[Tensor]) -> list[Tensor]:
    return [p.grad for p in parameters if p.grad is not None]


def _divide(gradients: Sequence[Tensor], divisor: int) -> None:
    if divide_all := private(torch, '_foreach_div_', 'gradient accumulation is slower'):
        divide_all(gradients, divisor)
    else:
        for each in gradients:
            each.div_(divisor)
