"""Detects a diverged training run before an update is applied.

The check is computed on the model's device. Reading its verdict makes the CPU wait for a GPU, which then has nothing to
do. A run that is ahead of its GPU therefore reads each verdict two steps later. Until then, a flag on the GPU makes the
optimizers skip the diverged update and all later ones.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

import torch
import torch.distributed as dist
from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import from_basicsr, get_logger
from dlvr_plugin.core.errors import DivergenceError
from dlvr_plugin.core.mistakes import with_opt_out
from dlvr_plugin.core.versions import GradScaler
from dlvr_plugin.ops.deform_conv import LARGE_OFFSET, warn_of_large_offset
from dlvr_plugin.runs.training.protocols import HasOwnLosses, WatchesOffsets, networks_of

_STATISTICS = ('running_mean', 'running_var')
_MOMENTS = ('exp_avg', 'exp_avg_sq', 'square_avg', 'momentum_buffer')
_STEPS_AHEAD = 2  # enough to keep the GPU busy; each further step would hold another batch in memory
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


class Verdict(NamedTuple):
    """The check of one update, on the model's device.

    Attributes:
        letter: The suffix of the optimizer, such as 'g' for ``optimizer_g``.
        values: Whether to stop, the five findings that ``DivergenceCheck.report`` unpacks, and the offset.
        offset: The largest mean absolute offset of the generator's deformable convolutions in pixels, or None.
    """

    letter: str
    values: Tensor
    offset: Tensor | None


class DivergenceCheck:
    """Checks the losses, the gradients, the running statistics and the deformable offsets of a model.

    Args:
        model: A BasicSR model. See ``protocols`` for how its losses are found.
        max_offset: Limit on the mean absolute offset of a deformable convolution in pixels, or None for no limit.
        uses_fp16: Whether a message suggests bfloat16.

    Attributes:
        losses: The results of the model's losses in the current iteration.
        place: Names the current iteration in a message. After a DivergenceError, it names the diverged one.
        stops_on_losses: If False, a loss that is not finite causes only a warning, as long as the networks stay finite.
        tensors: Finds the networks' tensors that are no longer finite.
    """

    def __init__(self, model: Any, *, max_offset: float | None, uses_fp16: bool) -> None:
        self.model, self.max_offset, self._uses_fp16 = model, max_offset, uses_fp16
        self.losses: list[Tensor] = []
        self.place, self.stops_on_losses, self._has_warned = '', True, False
        self._unread: deque[tuple[torch.cuda.Event, str, list[Verdict]]] = deque()
        self._dcns, self.tensors = self._watch_offsets(), FiniteTensors(model)
        for name, criterion in vars(model).items():
            if name.startswith('cri_') and isinstance(criterion, nn.Module):
                # A deep copy of the loss would also copy a bound method's object, and with it the whole model.
                criterion.register_forward_hook(lambda *call: self._remember_loss(*call))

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
        self.losses += [loss.detach().float().mean() for loss in losses if torch.is_tensor(loss)]

    def examine(self, letter: str, norm: Tensor, scaler: GradScaler | None) -> Verdict:
        """Check the update whose gradient has a given norm, without waiting. All processes get the same findings."""
        no = norm.new_zeros((), dtype=torch.bool)
        losses = torch.stack([*self.losses, *self._losses_of_model(), norm.new_zeros(())])
        problems = [~losses.isfinite().all(), ~norm.isfinite(), self.tensors.has_bad_statistics().to(norm.device)]
        offset = self._take_offset(norm.device) if letter == 'g' and self._dcns else None
        problems.append(no if offset is None else offset > LARGE_OFFSET)
        problems.append(no if offset is None or self.max_offset is None else ~(offset <= self.max_offset))
        found = torch.stack(problems)
        if dist.is_initialized():
            dist.all_reduce(found := found.float(), dist.ReduceOp.MAX)
        bad_loss, bad_gradient, bad_statistics, large_offset, bad_offset = found.bool()
        # If the loss scale has overflowed fp16, the scaler skips the update and reduces the scale.
        is_overflow = no if scaler is None else bad_gradient & (scaler.scale(norm.new_ones(())) >= 1)
        is_fatal = bad_gradient & ~is_overflow
        is_dropped = no if self.stops_on_losses else bad_loss & ~(bad_statistics | is_fatal)
        bad_loss = bad_loss & ~is_dropped
        must_stop = bad_loss | bad_statistics | is_fatal | (bad_offset & ~is_overflow)
        flags = torch.stack([must_stop, bad_loss, bad_statistics, is_fatal, is_dropped, large_offset])
        return Verdict(letter, torch.cat((flags.float(), (no if offset is None else offset).float()[None])), offset)

    def _take_offset(self, device: torch.device) -> Tensor:
        largest = [each for dcn in self._dcns for each in (dcn.largest_offset, *(dcn.offsets_by_device or {}).values())]
        offset = torch.stack([each.to(device) for each in largest]).max()
        for each in largest:
            each.zero_()
        return offset

    def report(self, verdict: Verdict) -> None:
        """Read a verdict, and log its warnings.

        Raises:
            DivergenceError: If a loss, gradient or running statistic is not finite, or the offsets exceed the limit.
        """
        must_stop, bad_loss, bad_statistics, bad_gradient, is_dropped, large_offset, offset = verdict.values.tolist()
        if large_offset:
            warn_of_large_offset(offset)
        if is_dropped:
            self._warn_of_dropped_loss()
        advice = '. If float16 has overflowed, set train.amp: bf16' * self._uses_fp16
        if bad_loss:
            raise DivergenceError(f'a loss is NaN or infinite before the update of net_{verdict.letter}{advice}')
        if bad_statistics:
            name = self.tensors.find_problem() or 'a running statistic in another process'
            raise DivergenceError(f'{name} is NaN or infinite{advice}')
        if bad_gradient:
            raise DivergenceError(f'the gradient of net_{verdict.letter} is NaN or infinite')
        if must_stop:
            problem = (
                'in another process, a deformable convolution reached a mean offset'
                if offset <= (self.max_offset or 0)
                else f'the mean offset of a deformable convolution reached {offset:.0f} pixels'
            )
            problem += f', which exceeds train.divergence.max_offset ({self.max_offset:g}).'
            raise DivergenceError(with_opt_out(problem, 'large_offsets').removesuffix('.'))

    def report_later(self, verdicts: Sequence[Verdict]) -> None:
        """Start copying the verdicts of the current step from the GPU, and report those of an earlier step."""
        copies = [each._replace(values=each.values.to('cpu', non_blocking=True)) for each in verdicts]
        (copied := torch.cuda.Event()).record()
        self._unread.append((copied, self.place, copies))
        self.catch_up(_STEPS_AHEAD)

    def catch_up(self, steps_ahead: int = 0) -> None:
        """Report the verdicts of all but the last steps. Call it before anything is logged, saved or validated."""
        current = self.place
        while len(self._unread) > steps_ahead:
            copied, self.place, verdicts = self._unread[0]
            copied.synchronize()
            for verdict in verdicts:
                self.report(verdict)
            self._unread.popleft()  # only now, so that every later attempt to save fails too
        self.place = current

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
