"""A module that bundles the loss network with its optimizer, so that a loss can train it during the forward pass."""

from typing import cast

import torch
import torch.distributed as dist
from torch import Tensor, nn
from torch.optim.adam import adam

from dlvr_plugin.core.versions import has_fused_adam
from dlvr_plugin.method.frames.masks import weighted_mean
from dlvr_plugin.method.frames.random_shift import ShiftByStep
from dlvr_plugin.method.paper.loss_network import JointPass, LossNetwork
from dlvr_plugin.method.paper.sequence_loss import cross_entropies
from dlvr_plugin.stored.pickles import upgrade_learner

BETAS = (0.9, 0.99)
"""The decay rates of Adam's moments in the option files of the paper's method."""

_EPS = 1e-8


class SelfTrainingT(nn.Module):
    """The loss network T with a built-in Adam optimizer.

    The optimizer state is stored in buffers, so it is included in ``state_dict()`` and moves between devices with T.

    Args:
        net_t: The loss network.
        lr: Learning rate.
        betas: Decay rates of Adam's moments.
        is_shared: If True, all processes of a distributed run train one T. Otherwise, each process trains its own.
        name: The encoded name of T's recipe, to save with the state.
        keeps_statistics: If False, T's running statistics are removed, so it always normalizes with batch statistics.
    """

    exp_avg: Tensor
    exp_avg_sq: Tensor
    steps: Tensor
    last_logits: tuple[Tensor, Tensor, Tensor | None] | None = None  # of real and fake patches, and their mask

    def __init__(
        self,
        net_t: LossNetwork,
        lr: float,
        betas: tuple[float, float],
        *,
        is_shared: bool = True,
        name: Tensor | None = None,
        keeps_statistics: bool = False,
    ) -> None:
        super().__init__()
        self.net_t, self.lr, self.betas, self.is_shared = net_t, lr, betas, is_shared
        for norm in net_t.modules():
            if isinstance(norm, nn.BatchNorm3d) and not keeps_statistics:
                norm.track_running_stats = False
                norm.running_mean = norm.running_var = norm.num_batches_tracked = None
        self._sizes = self._trained_sizes()  # the layout of the moments
        size = sum(self._sizes.values())
        self.register_buffer('exp_avg', torch.zeros(size))
        self.register_buffer('exp_avg_sq', torch.zeros(size))
        self.register_buffer('steps', torch.zeros((), dtype=torch.int64))
        if name is not None:
            self.register_buffer('recipe_name', name)
        self.is_synchronized = False
        self._shift = ShiftByStep()

    def __setstate__(self, state: dict[str, object]) -> None:
        super().__setstate__({**upgrade_learner(state), '_shift': ShiftByStep()})

    def _trained(self) -> list[Tensor]:
        return [each for each in self.net_t.parameters() if each.requires_grad]

    def _trained_sizes(self) -> dict[str, int]:
        return {name: each.numel() for name, each in self.net_t.named_parameters() if each.requires_grad}

    def follow_network(self) -> None:
        """Adapt the moments if the caller has added, removed or frozen parameters of T. The others keep theirs."""
        old, new = self._sizes, self._trained_sizes()
        if not new or list(new.items()) == list(old.items()):
            return
        for moment in ('exp_avg', 'exp_avg_sq'):
            known = dict(zip(old.items(), (flat := getattr(self, moment)).split(list(old.values())), strict=True))
            setattr(self, moment, torch.cat([known.get(each, flat.new_zeros(each[1])) for each in new.items()]))
        self._sizes, self.is_synchronized = new, False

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

    def learn(self, joint: JointPass, mask: Tensor | None = None, *, retain_graph: bool = False) -> None:
        """Take an Adam step on equation 1, unless its gradient is zero or not finite. ``mask`` selects the logits.

        The gradients are averaged across processes.
        """
        real, fake = cross_entropies(joint.real_logits, joint.fake_logits, mask)
        self.last_logits = joint.real_logits.detach(), joint.fake_logits.detach(), mask
        parameters = self._trained()
        found = torch.autograd.grad(real + fake, parameters, retain_graph=retain_graph, allow_unused=True)
        parts = (torch.zeros_like(x) if each is None else each for x, each in zip(parameters, found, strict=True))
        # One vector needs the fewest kernels, and its parts have the strides that fused Adam requires.
        gradient = self.averaged(torch.cat([each.reshape(-1) for each in parts]))
        norm = gradient.dot(gradient)  # also overflows for finite gradients whose squares would corrupt the moments
        is_usable = norm.isfinite() & (norm > 0)  # stays a tensor, because a Python condition would wait for the GPU
        self._shift.follow(self.steps)
        with torch.no_grad():
            # The fused kernel pairs values by their position in memory, and the caller may have changed T's layout.
            is_fused = has_fused_adam(self.steps.device) and all(each.is_contiguous() for each in parameters)
            update = self._fused_adam if is_fused else self._plain_adam
            update(parameters, gradient, is_usable)
            self.steps.add_(is_usable)
        self._shift.advance(self.steps)

    def averaged(self, tensor: Tensor) -> Tensor:
        """Average a tensor in place across the processes that share T, and return it."""
        if self._world_size() > 1:
            dist.all_reduce(tensor)
            tensor /= self._world_size()
        return tensor

    def last_scores(self) -> tuple[Tensor, Tensor] | None:
        """Return T's loss and its accuracy in [0, 1] before the last step. They are computed only when asked for."""
        if self.last_logits is None:
            return None
        real, fake, mask = self.last_logits
        correct = ((real > 0).to(real.dtype) + (fake <= 0)) / 2  # a classifier of zeros is at chance
        accuracy = correct if mask is None else weighted_mean(correct, mask)
        return torch.add(*cross_entropies(real, fake, mask)), accuracy.mean()

    def _fused_adam(self, parameters: list[Tensor], gradient: Tensor, is_usable: Tensor) -> None:
        adam(
            parameters,
            split_like(gradient, parameters),
            split_like(self.exp_avg, parameters),
            split_like(self.exp_avg_sq, parameters),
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
        gradient, factor = gradient.masked_fill(~is_usable, 0), is_usable.to(gradient.dtype)
        self.exp_avg.lerp_(gradient, (1 - self.betas[0]) * factor)
        self.exp_avg_sq.lerp_(gradient.square(), (1 - self.betas[1]) * factor)
        first, second = (1 - beta ** (self.steps.to(gradient.dtype) + 1) for beta in self.betas)
        change = self.exp_avg * (self.lr * factor / first) / ((self.exp_avg_sq / second).sqrt() + _EPS)
        for parameter, part in zip(parameters, split_like(change, parameters), strict=True):
            parameter.sub_(part)

    def _world_size(self) -> int:
        return dist.get_world_size() if self.is_shared and dist.is_available() and dist.is_initialized() else 1


def split_like(flat: Tensor, parameters: list[Tensor]) -> list[Tensor]:
    """Return views of a vector with the shapes of the tensors that it has joined."""
    parts = cast(list[Tensor], flat.split([each.numel() for each in parameters]))
    return [part.view_as(each) for part, each in zip(parts, parameters, strict=True)]
