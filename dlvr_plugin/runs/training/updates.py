"""Optimizer updates with gradient accumulation, unscaling, divergence checks and clipping."""

import functools
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import Any

import torch
import torch.distributed as dist
from basicsr.models.base_model import BaseModel
from torch import Tensor
from torch.nn.parallel import DistributedDataParallel
from torch.optim import Optimizer

from dlvr_plugin.core.versions import GradScaler, clip_gradients, private, total_norm
from dlvr_plugin.runs.training.divergence import DivergenceCheck, Verdict
from dlvr_plugin.runs.training.protocols import HasAverage, optimizers_of


@dataclass
class UpdateResults:
    """The tensors that the updates of one iteration have computed.

    Attributes:
        grad_norms: Gradient norms before clipping for the optimizers that stepped, keyed by suffix.
        verdicts: The divergence check of each update.
    """

    grad_norms: dict[str, Tensor] = field(default_factory=dict)
    verdicts: list[Verdict] = field(default_factory=list)

    @property
    def offset(self) -> Tensor | None:
        """The largest mean absolute offset in pixels, or None if no deformable convolution was updated."""
        return next((each.offset for each in reversed(self.verdicts) if each.offset is not None), None)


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
        runs_ahead: Whether to report a divergence up to two steps late, instead of waiting for the GPU. It requires one
            CUDA device and fused Adam, and that the caller calls ``check.catch_up`` before it uses the model's state.

    Attributes:
        check: The divergence check.
        results: The results of the current iteration.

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
        runs_ahead: bool = False,
    ) -> None:
        self.model, self.accum_iter, self.scalers = model, accum_iter, scalers or {}
        self.check = DivergenceCheck(model, max_offset=max_offset, uses_fp16=bool(scalers))
        self.results = UpdateResults()
        self._has_diverged = torch.zeros((), device=model.device) if runs_ahead else None
        self._batch = 0
        self._asked: dict[str, set[int]] = {}  # the batches that called step, by letter
        self._late_steps: dict[str, Callable[[], Any]] = {}  # steps requested before, but not in, the last batch
        for letter, optimizer in optimizers_of(model).items():
            self._guard(optimizer, letter, (max_norms or {}).get(letter))

    @contextmanager
    def batch(self, index: int) -> Iterator[None]:
        """Context manager for the training step on the gradient accumulation batch with the zero-based ``index``."""
        self._batch = index
        if index == 0:
            self.results = UpdateResults()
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
            self.check.losses.clear()
            if self._has_diverged is not None and self.results.verdicts:
                self.check.report_later(self.results.verdicts)

    @contextmanager
    def only_batch(self) -> Iterator[None]:
        """Context manager for a single training step, without gradient accumulation and with an immediate check."""
        before, self.accum_iter, self._has_diverged = (self.accum_iter, self._has_diverged), 1, None
        try:
            with self.batch(0):
                yield
        finally:
            self.accum_iter, self._has_diverged = before
            self.check.losses.clear()

    def forget_step(self) -> None:
        """Discard what an interrupted step has left, so that it can start again."""
        self.results = UpdateResults()
        self.check.losses.clear()
        for scaler in self.scalers.values():
            scaler.update(scaler.get_scale())  # otherwise, it rejects unscaling the next gradients

    @property
    def _is_last(self) -> bool:
        return self._batch == self.accum_iter - 1

    def _guard(self, optimizer: Optimizer, letter: str, max_norm: float | None) -> None:
        """Patch an optimizer so that ``step`` checks for divergence and ``zero_grad`` runs once per iteration."""
        plain_step, plain_zero_grad = optimizer.step, optimizer.zero_grad
        scaler = self.scalers.get(letter)
        step_unless_diverged = functools.partial(self._step_unless_diverged, optimizer, plain_step)

        def take_step() -> Any:
            parameters = _with_gradient(optimizer)
            if not parameters:
                return None
            if scaler is not None:
                scaler.unscale_(optimizer)
            self._prepare(parameters, letter, max_norm, scaler)
            if scaler is None:
                return step_unless_diverged()
            vars(optimizer)['step'] = step_unless_diverged
            try:
                result = scaler.step(optimizer)  # skips the step if the gradients overflowed
            finally:  # a failed capture is repeated as an ordinary step
                vars(optimizer)['step'] = step
                vars(optimizer).pop('found_inf', None), vars(optimizer).pop('grad_scale', None)
            scaler.update()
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

    def _step_unless_diverged(self, optimizer: Optimizer, plain_step: Callable[[], Any]) -> Any:
        """Set the flag by which fused Adam skips a step. A gradient scaler may have set it already."""
        if self._has_diverged is None:
            return plain_step()
        overflow = vars(optimizer).get('found_inf')
        vars(optimizer)['found_inf'] = self._has_diverged if overflow is None else self._has_diverged.maximum(overflow)
        try:
            return plain_step()
        finally:
            if overflow is None:
                del vars(optimizer)['found_inf']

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
        norm = self.results.grad_norms[letter] = total_norm(gradients)
        self.results.verdicts.append(verdict := self.check.examine(letter, norm, scaler))
        if self._has_diverged is None:
            self.check.report(verdict)
        else:
            torch.maximum(self._has_diverged, verdict.values[0], out=self._has_diverged)
        if max_norm is not None:
            clip_gradients(parameters, max_norm, norm)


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
