"""A module that bundles the loss network with its optimizer, so that a loss can train it during the forward pass."""

from typing import cast

import torch
import torch.distributed as dist
from torch import Tensor, nn
from torch.optim.adam import adam

from dlvr_plugin.core.versions import has_fused_adam
from dlvr_plugin.method.paper.loss_network import LossNetwork
from dlvr_plugin.method.recipes.random_shift import ShiftByStep

_EPS = 1e-8


class SelfTrainingT(nn.Module):
    """The loss network T with a built-in Adam optimizer.

    The optimizer state is stored in buffers, so it is included in ``state_dict()`` and moves between devices with T.

    T always normalizes with batch statistics. Its running statistics are removed, because they would differ between
    processes, and a non-finite batch would corrupt them.

    Args:
        net_t: The loss network.
        lr: Learning rate.
        betas: Decay rates of Adam's moments.
        is_shared: If True, all processes of a distributed run train one T. Otherwise, each process trains its own.
        name: The encoded name of T's recipe, to save with the state.
    """

    exp_avg: Tensor
    exp_avg_sq: Tensor
    steps: Tensor

    def __init__(
        self,
        net_t: LossNetwork,
        lr: float,
        betas: tuple[float, float],
        *,
        is_shared: bool = True,
        name: Tensor | None = None,
    ) -> None:
        super().__init__()
        self.net_t, self.lr, self.betas, self.is_shared = net_t, lr, betas, is_shared
        for norm in net_t.modules():
            if isinstance(norm, nn.BatchNorm3d):
                norm.track_running_stats = False
                norm.running_mean = norm.running_var = norm.num_batches_tracked = None
        size = sum(each.numel() for each in net_t.parameters())
        self.register_buffer('exp_avg', torch.zeros(size))
        self.register_buffer('exp_avg_sq', torch.zeros(size))
        self.register_buffer('steps', torch.zeros((), dtype=torch.int64))
        if name is not None:
            self.register_buffer('recipe_name', name)
        self.is_synchronized = False
        self._shift = ShiftByStep()

    def __setstate__(self, state: dict[str, object]) -> None:
        super().__setstate__({'is_shared': True, **state, '_shift': ShiftByStep()})  # 0.4 pickled neither

    @property
    def is_untrained(self) -> bool:
        """True if T has not attempted a training step."""
        self._shift.follow(self.steps)
        return self._shift.highest == 0

    def synchronize(self) -> None:
        """Broadcast the weights and optimizer state from rank 0 to all processes on the first call only."""
        if not self.is_synchronized and self._world_size() > 1:
            for tensor in self.state_dict().values():
                dist.broadcast(tensor, 0)
            self.is_synchronized, self._shift = True, ShiftByStep()

    def next_offsets(self, largest: int) -> Tensor:
        """Return the top and left offsets of the next step, from 0 to ``largest - 1``."""
        self._shift.follow(self.steps)
        return self._shift.offsets(largest, self.steps)

    def learn(self, loss: Tensor, *, retain_graph: bool = False) -> None:
        """Average the gradients across processes and take an Adam step, unless they are zero or not finite."""
        parameters: list[Tensor] = list(self.net_t.parameters())
        # One vector needs the fewest kernels, and its parts have the strides that fused Adam requires.
        gradient = torch.cat([each.reshape(-1) for each in torch.autograd.grad(loss, parameters, None, retain_graph)])
        if self._world_size() > 1:
            dist.all_reduce(gradient)
            gradient /= self._world_size()
        norm = gradient.dot(gradient)  # also overflows for finite gradients whose squares would corrupt the moments
        is_usable = norm.isfinite() & (norm > 0)  # stays a tensor, because a Python condition would wait for the GPU
        self._shift.follow(self.steps)
        with torch.no_grad():
            update = self._fused_adam if has_fused_adam(self.steps.device) else self._plain_adam
            update(parameters, gradient, is_usable)
            self.steps.add_(is_usable)
        self._shift.advance(self.steps)

    def _fused_adam(self, parameters: list[Tensor], gradient: Tensor, is_usable: Tensor) -> None:
        adam(
            parameters,
            _split_like(gradient, parameters),
            _split_like(self.exp_avg, parameters),
            _split_like(self.exp_avg_sq, parameters),
            [],
            list(self.steps.expand(len(parameters)).float().unbind()),
            fused=True,
            found_inf=(~is_usable).float(),
            amsgrad=False,
            beta1=self.betas[0],
            beta2=self.betas[1],
            lr=self.lr,
            weight_decay=0.0,
            eps=_EPS,
            maximize=False,
        )

    def _plain_adam(self, parameters: list[Tensor], gradient: Tensor, is_usable: Tensor) -> None:
        """Take the same step without the fused kernel. PyTorch's other Adam implementations cannot skip a step."""
        gradient = gradient.masked_fill(~is_usable, 0)
        self.exp_avg.lerp_(gradient, (1 - self.betas[0]) * is_usable.float())
        self.exp_avg_sq.lerp_(gradient.square(), (1 - self.betas[1]) * is_usable.float())
        first, second = (1 - beta ** (self.steps.float() + 1) for beta in self.betas)
        change = self.exp_avg * (self.lr * is_usable / first) / ((self.exp_avg_sq / second).sqrt() + _EPS)
        for parameter, part in zip(parameters, _split_like(change, parameters), strict=True):
            parameter.sub_(part)

    def _world_size(self) -> int:
        return dist.get_world_size() if self.is_shared and dist.is_available() and dist.is_initialized() else 1


def _split_like(flat: Tensor, parameters: list[Tensor]) -> list[Tensor]:
    parts = cast(list[Tensor], flat.split([each.numel() for each in parameters]))
    return [part.view_as(each) for part, each in zip(parts, parameters, strict=True)]
