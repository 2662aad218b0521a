"""The Muon optimizer for convolutional networks. PyTorch's version supports only matrices and requires PyTorch 2.9."""

from collections.abc import Callable, Iterable
from typing import Any

import torch
from torch import Tensor
from torch.optim import Optimizer

_ADAM_STEP = 0.2  # RMS of a typical Adam update at a learning rate of 1


class Muon(Optimizer):
    """Optimizer with orthogonalized Nesterov momentum. Small networks converge in fewer iterations than with Adam.

    A convolution kernel is treated as a matrix with one row per filter, and a bias as a single column.

    Args:
        params: Parameters or parameter groups to optimize.
        lr: Learning rate. Updates are about as large as Adam's at the same learning rate.
        momentum: Decay rate of the moving average of the gradients.

    Source: Jordan et al., Muon: An optimizer for hidden layers in neural networks (2024).
    """

    def __init__(self, params: Iterable[Any], lr: float, momentum: float = 0.9) -> None:
        super().__init__(params, {'lr': lr, 'momentum': momentum})

    def step(self, closure: Callable[[], float] | None = None) -> Any:
        """Update all parameters that have a gradient. Return the loss from ``closure``, if given."""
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
        matrix = _orthogonalize(direction.reshape(len(direction), -1))
        weight.sub_(matrix.reshape(weight.shape), alpha=lr * _ADAM_STEP * max(matrix.shape) ** 0.5)


def _orthogonalize(matrix: Tensor) -> Tensor:
    """Approximately orthogonalize a matrix with Newton-Schulz iterations, which push its singular values toward 1."""
    if matrix.shape[0] > matrix.shape[1]:
        return _orthogonalize(matrix.T).T
    matrix = matrix / (matrix.norm() + 1e-12)
    for _ in range(5):
        gram = matrix @ matrix.T
        matrix = 3.4445 * matrix + (2.0315 * gram @ gram - 4.775 * gram) @ matrix
    return matrix
