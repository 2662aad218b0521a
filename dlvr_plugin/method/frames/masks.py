"""Masks and pixel weights, which make a masked region equivalent to the outside of the frame.

A mask (B, T, 1, H, W) is 1 for pixels with data and 0 elsewhere. T's layers set masked values to zero, like the padding
of a convolution, and exclude them from all statistics. Small holes are filled instead, because each would be a spike to
T. No function reads a value from the device.
"""

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.method.frames.inputs import Clips
from dlvr_plugin.method.frames.layout import average_pool, standard_layout

_RADIUS = 2  # holes up to twice as wide are filled
_SIDE = 2 * _RADIUS + 1
_DAMPING = 20  # multiplies the epsilon of batch norm by its square


def mask_at(mask: Tensor, features: Tensor) -> Tensor:
    """Return the mask of a feature map (..., h, w)."""
    stride = 1
    while mask.shape[-2] > stride * features.shape[-2] or mask.shape[-1] > stride * features.shape[-1]:
        stride *= 2
    return mask if stride == 1 else pooled_mask(mask, stride)


def pooled_mask(mask: Tensor, stride: int) -> Tensor:
    """Downscale a mask (..., 1, H, W). A block counts if any of its pixels does, so thin regions do not vanish."""
    frames, extra = mask.flatten(0, -4), (0, -mask.shape[-1] % stride, 0, -mask.shape[-2] % stride)
    return F.max_pool2d(F.pad(frames, extra) if any(extra) else frames, stride).unflatten(0, mask.shape[:-3])


def weight_at(weight: Tensor, features: Tensor) -> Tensor:
    """Average the positive pixel weights (B, T, 1, H, W) around each feature that counts, giving (B, T, 1, h, w)."""
    mask = weight.sign()
    while weight.shape[-2] > features.shape[-2] or weight.shape[-1] > features.shape[-1]:
        total, count = (average_pool(each, 3, stride=2, padding=1) for each in (weight, mask))
        mask = pooled_mask(mask, 2)
        weight = total / count.clamp_min(1 / 9) * mask
    return weight


class MaskedNorm:
    """Batch norm over the unmasked values of feature maps (N, C, h, w), given their mask (N, 1, h, w).

    The values are centered, zeroed outside the mask, and scaled so that the whole map has their variance. PyTorch's
    fused kernel then does the rest. The masked values of the result are 0.
    """

    def __init__(self, mask: Tensor) -> None:
        self.mask, self.fraction = mask, mask.mean().clamp_min(1 / mask.numel())
        self._root, self._centering = self.fraction.sqrt(), mask / (self.fraction * -mask.numel())
        # Isolated values can all be nearly equal, and dividing by their deviation would cause a gradient spike.
        has_neighbors = F.avg_pool2d(mask, 2, stride=1, padding=1).amax() > 0.25
        self._gain = mask / self._root.where(has_neighbors, self._root * _DAMPING)

    def __call__(self, features: Tensor, norm: nn.BatchNorm2d | nn.BatchNorm3d | nn.SyncBatchNorm) -> Tensor:
        """Normalize features (B, C, H, W) with the scale and the bias of ``norm``."""
        centered = (features + (features * self._centering).sum((0, 2, 3), keepdim=True)) * self._gain
        return F.batch_norm(centered, None, None, norm.weight * self._root, norm.bias, True, eps=norm.eps) * self.mask


def masked_batch_norm(
    features: Tensor, mask: Tensor, norm: nn.BatchNorm2d | nn.BatchNorm3d | nn.SyncBatchNorm
) -> Tensor:
    """Apply ``MaskedNorm`` to the features (B, T, C, h, w) of clips, given the mask of their pixels."""
    return MaskedNorm(mask_at(mask, features).flatten(0, 1))(features.flatten(0, 1), norm).view(features.shape)


def fill_holes(output: Tensor, target: Tensor, weight: Tensor) -> Clips:
    """Fill the small holes in clips and their weights from the surrounding pixels, and zero the larger regions.

    Args:
        output: Restored clips (B, T, C, H, W) with finite values.
        target: Ground truth of the same shape.
        weight: Non-negative weights of the same shape.

    Returns:
        The clips, and one weight per pixel (B, T, 1, H, W) that is 0 only in the larger regions.
    """
    per_pixel = weight.mean(2, keepdim=True)
    values, known = torch.cat((output, target, per_pixel), 2), torch.cat((weight, weight, per_pixel), 2).sign()
    count = _blurred(known).round()
    around = _blurred(values * known) / count.clamp_min(1)
    filled = values.lerp(around, count.sign() - known) * closed_mask(known[:, :, -1:])
    return Clips(filled[:, :, : output.shape[2]], *filled.detach().split(output.shape[2], 2)[1:])


def fill_planes(output: Tensor, target: Tensor, weight: Tensor) -> tuple[Tensor, ...]:
    """Like ``fill_holes``, but for tensors (..., H, W) in which each plane keeps its own weights."""
    planes = fill_holes(*(each.reshape(-1, 1, 1, *each.shape[-2:]) for each in (output, target, weight)))
    return tuple(each.reshape(output.shape) for each in planes if each is not None)


def closed_mask(mask: Tensor) -> Tensor:
    """Return the morphological closing of a mask, which removes small holes and does not move straight edges."""
    grown = F.max_pool2d(F.pad(mask.flatten(1, 2), 4 * (2 * _RADIUS,)), _SIDE, stride=1)
    return -F.max_pool2d(-grown, _SIDE, stride=1).unflatten(1, mask.shape[1:3])


def _blurred(clip: Tensor) -> Tensor:
    """Sum over 5x5 pixels, with integer weights that favor the nearest ones."""
    frames, box = standard_layout(clip.flatten(0, 1)), clip.new_ones(clip.shape[2], 1, 3, 3)
    for _ in range(_RADIUS):
        frames = F.conv2d(frames, box, padding=1, groups=len(box))
    return frames.view(clip.shape)


def weighted_mean(values: Tensor, weight: Tensor) -> Tensor:
    """Return one value per sample, whose mean is the weighted mean of all values, or 0 if all weights are 0.

    Args:
        values: Tensor (B, ...).
        weight: Non-negative weights (B, ...), to whose shape ``values`` is broadcast.

    >>> weighted_mean(torch.tensor([[1.0, 3.0], [5.0, 7.0]]), torch.tensor([[1.0, 1.0], [2.0, 0.0]]))
    tensor([2., 5.])
    """
    weighted = values * normalized(weight)
    return weighted.mean(tuple(range(1, weighted.dim())))


def normalized(weight: Tensor, dim: int | None = None) -> Tensor:
    """Scale non-negative weights to a mean of 1, overall or along a dimension. Weights that are all 0 stay 0."""
    mean = weight.mean() if dim is None else weight.mean(dim, keepdim=True)
    return weight / mean.clamp_min(torch.finfo(mean.dtype).tiny)


def ratio(total: Tensor, count: Tensor) -> Tensor:
    """Divide sums by their non-negative counts. Where the count is 0, the sum must be 0, and so is the result."""
    return total / count.masked_fill(count == 0, 1)
