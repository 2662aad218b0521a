"""The joint training step, which computes gradients for the generator and the loss network in one forward pass."""

from collections.abc import Callable
from contextlib import nullcontext
from typing import Any, NoReturn, TypeVar

import torch
from torch import Tensor, nn

from dlvr_plugin.core.errors import NotDifferentiableError
from dlvr_plugin.core.versions import private

_Pass = TypeVar('_Pass')


def joint_step(
    output: Tensor,
    run_t: Callable[[Tensor], _Pass],
    losses_of_g: Callable[[_Pass], dict[str, Tensor]],
    train_t: Callable[[_Pass], None],
    *,
    per_sample: bool = False,
) -> tuple[Tensor, dict[str, Tensor]]:
    """Compute gradients for both the generator G and the loss network T from a single forward pass of T.

    T runs on a detached copy of G's output, so G's backward pass does not depend on T's graph. T can therefore be
    updated immediately and its activations freed.

    Args:
        output: The generator's output.
        run_t: Function that runs T on the detached output.
        losses_of_g: Function that returns G's weighted losses, keyed by name.
        train_t: Function that backpropagates T's loss.
        per_sample: If True, each loss has one value per sample. Batch norm couples the samples, so the gradient depends
            on how the caller weights them, and T's activations are kept until the caller's backward pass.

    Returns:
        The sum of G's losses, which backpropagates through ``output``, and the individual losses.
    """
    leaf = output.detach().requires_grad_()
    with weights_copied() if per_sample else nullcontext():
        joint = run_t(leaf)
    losses = losses_of_g(joint)
    loss = torch.stack([*losses.values()]).sum(0) if len(losses) > 1 else next(iter(losses.values()))
    if per_sample:
        result = _Detached.apply(output, loss.detach(), (loss, leaf)).clone()
    else:
        result = with_gradient(output, loss.detach(), *torch.autograd.grad(loss, leaf, retain_graph=True))
    train_t(joint)
    return result, losses


def weights_copied() -> torch.autograd.graph.saved_tensors_hooks:
    """Return a context in which the graph saves copies of the weights, so that it stays valid after T's update."""

    def pack(tensor: Tensor) -> Tensor:
        base = private(tensor, '_base', "reduction='none' needs more memory")
        is_weight = isinstance(tensor, nn.Parameter) or isinstance(base, nn.Parameter) or not hasattr(tensor, '_base')
        is_statistic = tensor.dim() == 1
        return tensor.detach().clone() if is_weight or is_statistic else tensor.detach()

    return torch.autograd.graph.saved_tensors_hooks(pack, lambda tensor: tensor)


class _Detached(torch.autograd.Function):
    """Connects a detached loss to ``output`` using ``source``: its gradient, or the root and leaf of its graph."""

    @staticmethod
    def forward(ctx: Any, output: Tensor, loss: Tensor, source: tuple[Tensor, ...]) -> Tensor:
        loss = loss.clone()
        ctx.save_for_backward(loss, *source)
        return loss

    @staticmethod
    def backward(ctx: Any, grad_output: Tensor) -> tuple[Tensor, None, None]:
        loss, *source = ctx.saved_tensors
        if len(source) == 1:
            gradient = grad_output * source[0]
        else:
            (gradient,) = torch.autograd.grad(source[0], source[1], grad_output, retain_graph=True)
        if torch.is_grad_enabled():  # with create_graph=True, a constant gradient would give zero second derivatives
            gradient = _NotDifferentiable.apply(gradient, loss)
        return gradient, None, None


class _NotDifferentiable(torch.autograd.Function):
    @staticmethod
    def forward(ctx: Any, gradient: Tensor, loss: Tensor) -> Tensor:
        return gradient.clone()

    @staticmethod
    def backward(ctx: Any, grad_output: Tensor) -> NoReturn:
        raise NotDifferentiableError(
            'A loss that trains its loss network has no second derivative, because the network has changed since the '
            'call. Exclude it from the terms that are differentiated twice, or use a loss with a frozen T.'
        )


def with_gradient(output: Tensor, loss: Tensor, gradient: Tensor) -> Tensor:
    """Attach a precomputed gradient to a detached loss, so that ``backward()`` propagates it through ``output``.

    ``loss`` is a scalar, and ``gradient`` is its gradient with respect to ``output``, with the same shape.

    >>> weight = torch.ones(2, requires_grad=True)
    >>> with_gradient(3 * weight, torch.tensor(7.0), torch.tensor([1.0, 2.0])).backward()
    >>> weight.grad
    tensor([3., 6.])
    """
    loss_with_graph: Tensor = _Detached.apply(output, loss, (gradient,))
    return loss_with_graph.clone()  # the function has saved its result, which the caller may change in place
