"""Masks for the loss network T, which make a masked region equivalent to the outside of the frame.

A mask (B, T, 1, H, W) is 1 for pixels with data and 0 elsewhere. T's layers set masked values to zero, like the padding
of a convolution, and exclude them from all statistics. Small holes are filled instead, because each would be a spike to
T. No function reads a value from the device.
"""

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.method._tensors.inputs import Clips
from dlvr_plugin.method._tensors.layout import average_pool
from dlvr_plugin.method._tensors.weighted_mean import normalized, ratio

_RADIUS = 2  # holes up to twice as wide are filled
_SIDE = 2 * _RADIUS + 1


def mask_at(mask: Tensor, features: Tensor) -> Tensor:
    """Return the mask of a feature map (..., h, w). A feature counts if the pixel at its center does."""
    while mask.shape[-2] > features.shape[-2] or mask.shape[-1] > features.shape[-1]:
        mask = mask[..., ::2, ::2]
    return mask


def weight_at(weight: Tensor, features: Tensor) -> Tensor:
    """Average the positive pixel weights (B, T, 1, H, W) around each feature that counts, giving (B, T, 1, h, w)."""
    while weight.shape[-2] > features.shape[-2] or weight.shape[-1] > features.shape[-1]:
        mask = weight.sign()
        total, count = (average_pool(each, 3, stride=2, padding=1) for each in (weight, mask))
        weight = ratio(total, count) * mask[..., ::2, ::2]
    return weight


def masked_batch_norm(
    features: Tensor, mask: Tensor, norm: nn.BatchNorm2d | nn.BatchNorm3d | nn.SyncBatchNorm
) -> Tensor:
    """Normalize features (B, T, C, h, w) with the batch statistics of the unmasked values, and zero the others."""
    mask, per_channel = mask_at(mask, features), (0, 1, 3, 4)
    share = normalized(mask)
    centered = features - (features * share).mean(per_channel, keepdim=True)
    variance = (centered.square() * share).mean(per_channel, keepdim=True)
    gain = norm.weight.view(-1, 1, 1) * (variance + norm.eps).rsqrt()
    return torch.addcmul(norm.bias.view(-1, 1, 1), centered, gain) * mask


def fill_holes(output: Tensor, target: Tensor, weight: Tensor) -> Clips:
    """Fill the small holes in clips and their weights from the surrounding pixels, and zero the larger regions.

    Args:
        output: Restored clips (B, T, C, H, W) with finite values.
        target: Ground truth of the same shape.
        weight: Non-negative weights of the same shape.

    Returns:
        The clips, and one weight per pixel (B, T, 1, H, W) that is 0 only in the larger regions.
    """
    is_valid, per_pixel = weight > 0, weight.mean(2, keepdim=True)
    mask = _closed(per_pixel.sign())

    def filled(values: Tensor, is_known: Tensor) -> Tensor:
        known = is_known.to(values.dtype)
        count = _blurred(known)
        return values.where(is_known | (count == 0), ratio(_blurred(values * known), count)) * mask

    return Clips(filled(output, is_valid), filled(target, is_valid), filled(per_pixel, per_pixel > 0))


def _closed(mask: Tensor) -> Tensor:
    """Return the morphological closing of a mask, which removes small holes and does not move straight edges."""
    grown = F.max_pool2d(F.pad(mask.squeeze(2), 4 * (2 * _RADIUS,)), _SIDE, stride=1)
    return -F.max_pool2d(-grown, _SIDE, stride=1).unsqueeze(2)


def _blurred(clip: Tensor) -> Tensor:
    """Blur over 5x5 pixels, with most of the weight on the nearest ones."""
    for _ in range(_RADIUS):
        clip = average_pool(clip, 3, stride=1, padding=1)
    return clip
