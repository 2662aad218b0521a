"""The joint training step, which computes gradients for the generator and the loss network in one forward pass."""

from collections.abc import Callable
from typing import Any, TypeVar

import torch
from torch import Tensor

_Pass = TypeVar('_Pass')


def joint_step(
    output: Tensor,
    run_t: Callable[[Tensor], _Pass],
    losses_of_g: Callable[[_Pass], dict[str, Tensor]],
    train_t: Callable[[_Pass], None],
) -> tuple[Tensor, dict[str, Tensor]]:
    """Compute gradients for both the generator G and the loss network T from a single forward pass of T.

    T runs on a detached copy of G's output, so G's backward pass does not depend on T's graph. T can therefore be
    updated immediately and its activations freed.

    Args:
        output: The generator's output.
        run_t: Function that runs T on the detached output.
        losses_of_g: Function that returns G's weighted losses, keyed by name.
        train_t: Function that backpropagates T's loss.

    Returns:
        The sum of G's losses, which backpropagates through ``output``, and the individual losses.
    """
    leaf = output.detach().requires_grad_()
    joint = run_t(leaf)
    losses = losses_of_g(joint)
    loss = torch.stack([*losses.values()]).sum()
    (gradient,) = torch.autograd.grad(loss, leaf, retain_graph=True)
    train_t(joint)
    return with_gradient(output, loss.detach(), gradient), losses


class _KnownGradient(torch.autograd.Function):
    @staticmethod
    def forward(ctx: Any, output: Tensor, loss: Tensor, gradient: Tensor) -> Tensor:
        ctx.save_for_backward(gradient)
        return loss.clone()

    @staticmethod
    def backward(ctx: Any, grad_output: Tensor) -> tuple[Tensor, None, None]:
        (gradient,) = ctx.saved_tensors
        return grad_output * gradient, None, None


def with_gradient(output: Tensor, loss: Tensor, gradient: Tensor) -> Tensor:
    """Attach a precomputed gradient to a detached loss, so that ``backward()`` propagates it through ``output``.

    Args:
        output: Network output of any shape.
        loss: Detached scalar loss.
        gradient: Gradient of the loss with respect to ``output``, with the same shape as ``output``.

    >>> weight = torch.ones(2, requires_grad=True)
    >>> with_gradient(3 * weight, torch.tensor(7.0), torch.tensor([1.0, 2.0])).backward()
    >>> weight.grad
    tensor([3., 6.])
    """
    loss_with_graph: Tensor = _KnownGradient.apply(output, loss, gradient)
    return loss_with_graph
