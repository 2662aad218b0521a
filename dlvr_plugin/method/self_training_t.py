"""A module that bundles the loss network with its optimizer, so that a loss can train it during the forward pass."""

from typing import cast

import torch
import torch.distributed as dist
from torch import Tensor, nn
from torch.optim.adam import adam

from dlvr_plugin.method.loss_network import LossNetT


class SelfTrainingT(nn.Module):
    """The loss network T with a built-in Adam optimizer.

    The optimizer state is stored in buffers, so it is included in ``state_dict()`` and moves between devices with T.

    T always normalizes with batch statistics. Its running statistics are removed, because they would differ between
    processes, and a non-finite batch would corrupt them.

    Args:
        net_t: The loss network.
        lr: Learning rate.
        betas: Decay rates of Adam's moments.
    """

    exp_avg: Tensor
    exp_avg_sq: Tensor
    steps: Tensor

    def __init__(self, net_t: LossNetT, lr: float, betas: tuple[float, float]) -> None:
        super().__init__()
        self.net_t, self.lr, self.betas = net_t, lr, betas
        for norm in net_t.modules():
            if isinstance(norm, nn.BatchNorm3d):
                norm.track_running_stats = False
                norm.running_mean = norm.running_var = norm.num_batches_tracked = None
        size = sum(each.numel() for each in net_t.parameters())
        self.register_buffer('exp_avg', torch.zeros(size))
        self.register_buffer('exp_avg_sq', torch.zeros(size))
        self.register_buffer('steps', torch.zeros((), dtype=torch.int64))
        self.is_synchronized = False

    def synchronize(self) -> None:
        """Broadcast the weights and optimizer state from rank 0 to all processes on the first call only."""
        if not self.is_synchronized and _world_size() > 1:
            for tensor in self.state_dict().values():
                dist.broadcast(tensor, 0)
            self.is_synchronized = True

    def learn(self, loss: Tensor) -> None:
        """Average the gradients across processes and take an Adam step. Skip the step if they are not finite."""
        parameters: list[Tensor] = list(self.net_t.parameters())
        gradients = [each.contiguous() for each in torch.autograd.grad(loss, parameters)]
        if _world_size() > 1:
            flat = nn.utils.parameters_to_vector(gradients)
            dist.all_reduce(flat)
            gradients = _split_like(flat / _world_size(), parameters)
        # The norm also overflows for finite gradients whose squares would corrupt the second moment.
        if not torch.stack([each.flatten().dot(each.flatten()) for each in gradients]).sum().isfinite():
            return
        with torch.no_grad():
            adam(
                parameters,
                gradients,
                _split_like(self.exp_avg, parameters),
                _split_like(self.exp_avg_sq, parameters),
                [],
                [self.steps.float() for _ in parameters],
                fused=self.steps.device.type in ('cpu', 'cuda'),
                amsgrad=False,
                beta1=self.betas[0],
                beta2=self.betas[1],
                lr=self.lr,
                weight_decay=0.0,
                eps=1e-8,
                maximize=False,
            )
            self.steps += 1


def _split_like(flat: Tensor, parameters: list[Tensor]) -> list[Tensor]:
    parts = cast(list[Tensor], flat.split([each.numel() for each in parameters]))
    return [part.view_as(each) for part, each in zip(parts, parameters, strict=True)]


def _world_size() -> int:
    return dist.get_world_size() if dist.is_available() and dist.is_initialized() else 1
