"""The optimizer Muon for convolutional networks; PyTorch's own takes matrices only, and came with version 2.9."""

from collections.abc import Callable, Iterable
from typing import Any

import torch
from torch import Tensor
from torch.optim import Optimizer

_ADAM_STEP = 0.2  # root mean square of a usual step of Adam at a learning rate of 1


class Muon(Optimizer):
    """Nesterov momentum, orthogonalised: small networks learn in fewer iterations than by Adam.

    A kernel counts as a matrix with a row for each filter, a bias as one column.

    Args:
        params: Weights, or groups of them.
        lr: Learning rate; steps are about as large as Adam's at the same one.
        momentum: Decay of the mean of gradients.

    Source: Jordan et al., Muon: An optimizer for hidden layers in neural networks (2024).
    """

    def __init__(self, params: Iterable[Any], lr: float, momentum: float = 0.9) -> None:
        super().__init__(params, {'lr': lr, 'momentum': momentum})

    def step(self, closure: Callable[[], float] | None = None) -> Any:
        """Move the weights that have a gradient; return the loss of the closure, where there is one."""
        loss = closure and closure()
        for group in self.param_groups:
            for weight in group['params']:
                if weight.grad is not None:
                    self._move(weight, weight.grad, group['lr'], group['momentum'])
        return loss

    @torch.no_grad()
    def _move(self, weight: Tensor, gradient: Tensor, lr: float, momentum: float) -> None:
        mean = self.state[weight].setdefault('momentum_buffer', torch.zeros_like(weight)).lerp_(gradient, 1 - momentum)
        direction = torch.atleast_1d(gradient.lerp(mean, momentum))
        matrix = _orthogonalise(direction.reshape(len(direction), -1))
        weight.sub_(matrix.reshape(weight.shape), alpha=lr * _ADAM_STEP * max(matrix.shape) ** 0.5)


def _orthogonalise(matrix: Tensor) -> Tensor:
    """Bring all singular values near 1, by Newton-Schulz iterations."""
    if matrix.shape[0] > matrix.shape[1]:
        return _orthogonalise(matrix.T).T
    matrix = matrix / (matrix.norm() + 1e-12)
    for _ in range(5):
        gram = matrix @ matrix.T
        matrix = 3.4445 * matrix + (2.0315 * gram @ gram - 4.775 * gram) @ matrix
    return matrix
