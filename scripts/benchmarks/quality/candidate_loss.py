"""A candidate for the default recipe, whose added detail follows the scene rather than the input's pixel grid.

All terms take clips (B, T, C, H, W) in [0, 1], and optional non-negative pixel weights of the same shape.
"""

from dataclasses import replace
from functools import partial

import torch
import torch.nn.functional as F
from basicsr.utils.registry import LOSS_REGISTRY
from torch import Tensor

from dlvr_plugin import LearnedPerceptualLoss
from dlvr_plugin.core.declarations import check_arguments
from dlvr_plugin.method._tensors.layout import average_pool, standard_layout
from dlvr_plugin.method._tensors.weighted_mean import normalized, weighted_mean
from dlvr_plugin.method.paper.huber import Weight
from dlvr_plugin.method.recipes.builtin import BACKBONE, GRID
from dlvr_plugin.method.recipes.recipe import Term

_REACH = 3  # the largest distance in pixels over which the alias penalty correlates
_TOLERANCE = 1.5  # above the sampling noise of a small batch, so that the batch size hardly changes the strength
_WINDOW = 4  # cells per side


def coarse_error(output: Tensor, target: Tensor, weight: Tensor | None = None) -> Tensor:
    """Return the L1 error after a Gaussian blur with a sigma of 2 pixels.

    The input determines this band, but matching features lowers its contrast and makes it flicker.
    """
    if weight is None:
        return _blurred(output - target, 2, stride=2).abs().mean()
    return _blurred((output - target) * normalized(weight), 2, stride=2).abs().flatten(1).mean(1)


def local_grid_penalty(output: Tensor, target: Tensor, period: int = 4, weight: Tensor | None = None) -> Tensor:
    """Return the amplitude of the high-passed error that repeats every ``period`` pixels, within 4x4 such cells.

    Unlike ``grid_penalty``, this detects a checkerboard that appears only along edges, or whose sign changes.
    """
    error = _laplacian(output - target)
    if weight is not None:
        error = error * _laplacian_weight(normalized(weight))
    phases = F.pixel_unshuffle(_padded(error, period * _WINDOW).flatten(0, 2)[:, None], period)
    means = average_pool(phases, _WINDOW, stride=_WINDOW // 2)
    amplitudes = (means - means.mean(1, keepdim=True)).abs().reshape(len(output), -1)
    return amplitudes.mean(1) * (phases.numel() / output.numel())


def alias_penalty(output: Tensor, target: Tensor, period: int = 4, weight: Tensor | None = None) -> Tensor:
    """Return how much the covariance of nearby pixels depends on their position in a cell of the input's pixel grid.

    In a photograph it does not, because the scene is independent of the grid. Subtracting the target's covariance
    removes part of the sampling noise. One sample is too noisy, so all samples share the value of the batch.
    """
    detail = _laplacian(torch.stack((output.mean(2), target.mean(2))))
    if weight is not None:
        weight = _laplacian_weight(normalized(weight.amin(2)))
        detail = detail * weight.sign()
    # With this gain, the gradient has the same size in faint and in strong texture, like the gradient of an L1 loss.
    gain = (_blurred(detail.detach().square().mean(0), 4) + 1e-6) ** -0.25
    restored, real = _covariances(detail * (gain if weight is None else gain * weight.sqrt()), period)
    difference = restored - real
    variation = (difference - difference.mean(-1, keepdim=True)).square().mean(-1).sum()
    knee = _TOLERANCE * restored.detach()[_REACH, _REACH].mean() + 1e-6
    penalty = (variation + knee.square()).sqrt() - knee
    return penalty if weight is None else weighted_mean(penalty, weight)


def _covariances(batches: Tensor, period: int) -> Tensor:
    """Return the mean products (N, row distance, column distance, position in the cell) of batches (N, ..., H, W)."""
    side, distances = period + 2 * _REACH, 2 * _REACH + 1
    constant = batches.detach()
    patches = _padded(constant, period, _REACH).unfold(-2, side, period).unfold(-2, side, period).flatten(1, -3)
    # Each pair of pixels occurs in both orders, so doubling one factor's gradient saves the slow backward of unfold.
    cells = _padded(constant.lerp(batches, 2), period).unflatten(-1, (-1, period)).unflatten(-3, (-1, period))
    cells = cells.transpose(-3, -2).reshape(len(batches), -1, period**2)
    products = (cells.mT @ patches.flatten(2)).unflatten(2, (side, side)) * (period**2 / batches[0].numel())
    return products.unfold(2, distances, 1).unfold(3, distances, 1).flatten(2, 3).diagonal(0, 1, 2)


def _padded(frames: Tensor, multiple: int, margin: int = 0) -> Tensor:
    right, bottom = (-frames.shape[dim] % multiple + margin for dim in (-1, -2))
    return F.pad(frames.flatten(0, -3), (margin, right, margin, bottom)).unflatten(0, frames.shape[:-2])


def _filtered(frames: Tensor, kernel: Tensor, stride: tuple[int, int], padding: tuple[int, int]) -> Tensor:
    planes = standard_layout(frames.flatten(0, -3)[None])
    count = planes.shape[1]
    filtered = F.conv2d(planes, kernel.expand(count, 1, -1, -1), None, stride, padding, groups=count)
    return filtered.view(*frames.shape[:-2], *filtered.shape[-2:])


def _blurred(frames: Tensor, sigma: int, stride: int = 1) -> Tensor:
    kernel = (torch.linspace(-3, 3, 6 * sigma + 1, device=frames.device, dtype=frames.dtype).square() / -2).softmax(0)
    frames = _filtered(frames, kernel[:, None], (stride, 1), (3 * sigma, 0))
    return _filtered(frames, kernel[None], (1, stride), (0, 3 * sigma))


def _laplacian(frames: Tensor) -> Tensor:
    """Subtract the mean of the four neighbors, which flattens the spectrum of a photograph. The border is removed."""
    is_center = (torch.arange(3, device=frames.device) == 1).to(frames.dtype)
    vertical = torch.outer(0.75 * is_center - 0.25, is_center)
    return _filtered(frames, vertical + vertical.T, (1, 1), (0, 0))


def _laplacian_weight(weight: Tensor) -> Tensor:
    return -F.max_pool2d(-weight.flatten(0, -3), 3, stride=1).unflatten(0, weight.shape[:-2])


@LOSS_REGISTRY.register()
class CandidateLoss(LearnedPerceptualLoss):
    """The backbone recipe with the three terms above. ``frozen`` multiplies the weights of its frozen features."""

    def __init__(self, *, coarse: Weight = 15, grid: Weight = 25, alias: Weight = 8, frozen: Weight = 3.5) -> None:
        check_arguments(CandidateLoss, locals())
        terms = {
            'coarse': Term(function=coarse_error),
            'grid': replace(GRID, function=local_grid_penalty),
            'alias': Term(function=alias_penalty, arguments=GRID.arguments),
        }
        network = partial(BACKBONE.network, frozen_weights=[frozen * each for each in (1.2, 1.6, 1.6, 1.6)])
        super().__init__(recipe=replace(BACKBONE, name='candidate', network=network, terms=terms), grid_weight=grid)
        self.coarse_weight, self.alias_weight = coarse, alias
