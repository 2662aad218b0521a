"""The terms that make added detail follow the scene instead of the input's pixel grid. They are not in the paper.

All terms take clips (B, T, C, H, W) in [0, 1], and optional non-negative pixel weights of the same shape.
"""

from functools import partial

import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.method.frames.layout import average_pool, standard_layout
from dlvr_plugin.method.frames.local_filters import block_mean
from dlvr_plugin.method.frames.masks import closed_mask, fill_planes, normalized, weighted_mean

COARSE_SCALE = 12.0
"""The weight of ``coarse_error``, which ``fidelity_weight`` multiplies."""

_SMALL_ERROR = 0.01  # squaring smaller errors keeps a slight brightness offset from dominating the gradient
_REACH = 3  # the largest distance in pixels over which the alias penalty correlates
_TOLERANCE = 1.5  # above the sampling noise of a small batch, so that the batch size hardly changes the strength
_FEW_PIXELS = 15**2  # the Laplacian of the smallest accepted frame
_LEAST_COVERAGE = 0.01  # less than one known pixel contributes to the blur
_LARGEST_CORRECTION = 2  # for missing pairs of pixels; a larger factor would mainly amplify the sampling noise
_WINDOW = 4  # cells per side


def antialiasing_terms(
    output: Tensor, target: Tensor, period: int, fidelity: float = 1.0, grid: float = 10.0, alias: float = 4.0
) -> Tensor:
    """Return the weighted sum of the three terms. The default weights suit an averaged L1 loss of weight 1."""
    terms = (
        (fidelity * COARSE_SCALE, coarse_error),
        (grid, partial(local_grid_penalty, period=period)),
        (alias, partial(alias_penalty, period=period)),
    )
    total = output.new_zeros(())
    for factor, term in terms:
        if isinstance(factor, Tensor) or factor:  # comparing a tensor would wait for the GPU
            total = total + factor * term(output, target).mean()
    return total


def coarse_error(output: Tensor, target: Tensor, weight: Tensor | None = None) -> Tensor:
    """Return the smooth L1 error after a Gaussian blur with a sigma of 2 pixels.

    The input determines this band, but matching features lowers its contrast and makes it flicker.
    """
    error = _blurred(output - target if weight is None else (output - target) * weight.sign(), 2, stride=2)
    if weight is not None:
        known, whole = _blurred(torch.stack((weight.sign(), closed_mask(weight.sign()))), 2, stride=2)
        error = error * whole / known.clamp_min(_LEAST_COVERAGE)
    losses = F.smooth_l1_loss(error, torch.zeros_like(error), reduction='none', beta=_SMALL_ERROR)
    return losses.mean() if weight is None else weighted_mean(losses, block_mean(weight, 2))


def local_grid_penalty(output: Tensor, target: Tensor, period: int = 4, weight: Tensor | None = None) -> Tensor:
    """Return the amplitude of the high-passed error that repeats every ``period`` pixels, within 4x4 such cells.

    Unlike ``grid_penalty``, this detects a checkerboard that appears only along edges, or whose sign changes.
    """
    if weight is not None:
        output, target, weight, _ = _filled(output, target, weight)
    error = _laplacian(output - target) if weight is None else _laplacian(output - target) * weight
    phases = F.pixel_unshuffle(_padded(error, period * _WINDOW).flatten(0, 2)[:, None], period)
    means = average_pool(phases, _WINDOW, stride=_WINDOW // 2)
    amplitudes = (means - means.mean(1, keepdim=True)).abs().reshape(len(output), -1)
    return amplitudes.mean(1) * (phases.numel() / output.numel())


def alias_penalty(output: Tensor, target: Tensor, period: int = 4, weight: Tensor | None = None) -> Tensor:
    """Return how much the covariance of nearby pixels depends on their position in a cell of the input's pixel grid.

    In a photograph it does not, because the scene is independent of the grid. Subtracting the target's covariance
    removes part of the sampling noise. One sample is too noisy, so all samples share the value of the batch.
    """
    output, target = output.mean(2), target.mean(2)
    if weight is not None:
        output, target, weight, whole = _filled(output, target, weight.amin(2))
    detail = _laplacian(torch.stack((output, target)))
    if weight is not None:
        detail = detail * weight.sign()
    # With this gain, the gradient has the same size in faint and in strong texture, like the gradient of an L1 loss.
    gain = (_blurred(detail.detach().square().mean(0), 4) + 1e-6) ** -0.25
    restored, real = _covariances(detail * (gain if weight is None else gain * weight.sqrt()), period)
    difference = restored - real
    if weight is None:
        variation = (difference - difference.mean(-1, keepdim=True)).square().mean(-1).sum()
    else:
        variation = _variation_between_holes(difference, weight, whole, period)
    knee = _TOLERANCE * restored.detach()[_REACH, _REACH].mean() + 1e-6
    penalty = (variation + knee.square()).sqrt() - knee
    if weight is None:
        return penalty
    # A few pixels cannot cover the positions in a cell evenly, so their penalty would be large and meaningless.
    return weighted_mean(penalty * (weight.sign().sum() / _FEW_PIXELS).clamp_max(1), weight)


def _variation_between_holes(covariances: Tensor, weight: Tensor, whole: Tensor, period: int) -> Tensor:
    """Return the variance over the positions in a cell. Holes leave each a different number of pairs to average."""
    known, possible = _covariances(torch.stack((weight, whole)).sqrt(), period) + 1e-6
    means, share = covariances * (possible / known).clamp_max(_LARGEST_CORRECTION), normalized(known / possible, -1)
    return (share * (means - (share * means).mean(-1, keepdim=True)).square()).mean(-1).sum()


def _covariances(batches: Tensor, period: int) -> Tensor:
    """Return the mean products (N, row distance, column distance, position in the cell) of batches (N, ..., H, W)."""
    side, distances = period + 2 * _REACH, 2 * _REACH + 1
    constant = batches.detach()
    frames = standard_layout(_padded(constant, period, _REACH).flatten(0, -3)[None])
    # Each pair of pixels occurs in both orders, so doubling one factor's gradient saves the other's backward pass.
    phases = F.pixel_unshuffle(_padded(constant.lerp(batches, 2), period).flatten(0, -3)[:, None], period)
    # A matrix product would need more memory, and an environment variable to be deterministic on CUDA.
    products = F.conv2d(frames, phases.flatten(0, 1)[:, None], dilation=period, groups=len(phases))
    products = products.view(len(batches), -1, period**2, side, side).sum(1) * (period**2 / batches[0].numel())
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


def _filled(output: Tensor, target: Tensor, weight: Tensor) -> tuple[Tensor, Tensor, Tensor, Tensor]:
    """Interpolate the small holes in planes (..., H, W), because the Laplacian needs all its neighbors.

    Returns:
        The planes, the weights of their Laplacian, and those weights if the holes were known. Interpolated pixels have
        no pattern, so their weight goes to the other pixels.
    """
    output, target, closed = fill_planes(output, target, weight)
    # Only the support is eroded. The minimum of the weights would spread each small weight to its neighbors.
    support = -F.max_pool2d(-closed.sign().flatten(0, -3), 3, stride=1).unflatten(0, weight.shape[:-2])
    whole = support * normalized(closed)[..., 1:-1, 1:-1]
    return output, target, normalized(whole * weight.sign()[..., 1:-1, 1:-1]) * whole.mean(), whole
