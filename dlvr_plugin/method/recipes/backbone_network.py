"""A loss network that consists of learned heads on a frozen backbone. ``loss_network`` has the shape legend."""

import warnings
from collections.abc import Sequence
from pathlib import Path

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.method._tensors.layout import safe_layout
from dlvr_plugin.method._tensors.masks import mask_at, masked_batch_norm
from dlvr_plugin.method._tensors.weighted_mean import normalized
from dlvr_plugin.method.paper.loss_network import BNStatistics, Fake, JointPass, LossNetwork
from dlvr_plugin.method.recipes.backbone import STRIDES, WIDTHS, load_backbone
from dlvr_plugin.method.recipes.local_filters import block_mean

_HEAD_WIDTHS = (24, 48, 48, 48)
_BLOCK = 16  # pixels; the random shift moves the blocks, so they do not need to overlap
_SLOPE = 0.1


class BackboneNetT(LossNetwork):
    """A loss network T with one small classifier head on each stage of a frozen ResNet.

    The frozen features describe natural texture, but on their own they give a soft result. The heads learn the faults
    that the generator currently has on the user's data, which makes the result sharp. Layer j of T is the
    concatenation of stage j and of its head's two feature maps, averaged over blocks of 16x16 pixels.

    Args:
        num_in_ch: 3, or 1 if the caller repeats a gray channel. The input always has three channels.
        backbone: Source of the frozen weights, as in ``load_backbone``.
        frozen_weights: Weight of the frozen features in the distance of each layer.
        learned_weight: Weight of each of a head's two feature maps in that distance.

    Source: Not part of the paper. Sauer et al. (arXiv:2111.01007) train discriminator heads on frozen features.
    """

    classifies_sequences = False

    def __init__(
        self,
        *,
        num_in_ch: int = 3,
        backbone: str | Path = 'bundled',
        frozen_weights: Sequence[float] = (1.2, 1.6, 1.6, 1.6),
        learned_weight: float = 0.4,
    ) -> None:
        super().__init__()
        if num_in_ch not in (1, 3):
            warnings.warn(f'BackboneNetT requires RGB, so it ignores num_in_ch={num_in_ch}.', stacklevel=2)
        self.num_in_ch, self.norm = 3, 'batch'
        self.frozen_weights, self.learned_weight = tuple(frozen_weights), learned_weight
        self.extractor = nn.ModuleList(map(_Head, WIDTHS, _HEAD_WIDTHS, STRIDES))
        self.classifier = nn.Sequential(*(nn.Conv2d(width, 1, 1) for width in _HEAD_WIDTHS))  # one per head
        self.backbone = load_backbone(backbone).to(next(self.parameters()).device)

    def _layers(self, batches: Sequence[Tensor], mask: Tensor | None) -> list[Tensor]:
        """Return the features (N, C_j, h_j, w_j) of batches of frames, given the mask (N, 1, H, W) of all frames."""
        # The backbone runs on each batch separately, because the ground truth needs no backward pass.
        masks = [None] * len(batches) if mask is None else mask.split([len(each) for each in batches])
        stages, layers = zip(*map(self.backbone, batches, masks), strict=True), []
        for parts, head, stride, weight in zip(stages, self.extractor, STRIDES, self.frozen_weights, strict=True):
            frozen = torch.cat([_pooled(part, stride, each) for part, each in zip(parts, masks, strict=True)])
            learned = head(parts, mask)
            # The distance is a mean over all channels, so each map is divided by its fraction of them.
            total = frozen.shape[1] + learned.shape[1]
            frozen = frozen * (weight * total / frozen.shape[1] * _inverse_rms(parts[0].detach(), masks[0]))
            layers.append(torch.cat((frozen, learned * (2 * self.learned_weight * total / learned.shape[1])), dim=1))
        return layers

    def _features(self, clips: Sequence[Tensor], mask: Tensor | None = None) -> tuple[Tensor, ...]:
        joined = torch.cat(tuple(clips), dim=1)
        layers = self._layers([joined.flatten(0, 1)], None if mask is None else mask.flatten(0, 1))
        return tuple(each.unflatten(0, joined.shape[:2]) for each in layers)

    def _logits_of(self, features: Tensor, index: int) -> Tensor:
        """Return the logits (N, 1, h, w) of one head, from the channels of its second feature map."""
        logits: Tensor = self.classifier[index](safe_layout(features[:, -_HEAD_WIDTHS[index] :]))
        return logits

    def classify(self, deepest: Tensor) -> Tensor:
        """Return the patch logits (B, 1, T, h, w) of the last head. Positive values mean real."""
        return self._logits_of(deepest.flatten(0, 1), -1).unflatten(0, deepest.shape[:2]).transpose(1, 2)

    def forward(
        self,
        ground_truth: Tensor,
        generated: Tensor,
        *,
        radius: int = 0,
        bn_statistics: BNStatistics = 'joint',
        fake: Fake | None = None,
        mask: Tensor | None = None,
    ) -> JointPass:
        """Run T on two clips of the same shape, as ``LossNetT`` does with joint statistics and a radius of 0.

        Each frame is classified on its own, so the logits have the shape (B * T, 4, 1, h, w), with one map per head.
        Both kinds of ``fake`` are then the same.
        """
        if (radius, bn_statistics) != (0, 'joint'):
            warnings.warn(f"BackboneNetT uses radius=0 and 'joint', not {radius=} and {bn_statistics=}.", stacklevel=2)
        mask = None if mask is None else mask.flatten(0, 1).repeat(2, 1, 1, 1)
        layers = self._layers((ground_truth.flatten(0, 1), generated.flatten(0, 1)), mask)
        logits = torch.cat([self._logits_of(each, index) for index, each in enumerate(layers)], dim=1)
        real, restored = (tuple(each.unflatten(0, (2, *generated.shape[:2]))[i] for each in layers) for i in (0, 1))
        return JointPass(real, restored, *logits.unsqueeze(2).chunk(2))


class _Head(nn.Module):
    def __init__(self, num_in: int, width: int, stride: int) -> None:
        super().__init__()
        self.strides = (stride, max(stride, 4))  # a 3x3 convolution at the stem's resolution would be the slowest layer
        self.conv1 = nn.Conv2d(num_in, width, 1, bias=False)
        self.norm1 = nn.BatchNorm2d(width, track_running_stats=False)
        self.conv2 = nn.Conv2d(width, width, 3, self.strides[1] // stride, padding=1, bias=False)
        self.norm2 = nn.BatchNorm2d(width, track_running_stats=False)

    def forward(self, batches: Sequence[Tensor], mask: Tensor | None) -> Tensor:
        first = _activated(torch.cat([self.conv1(each) for each in batches]), self.norm1, mask)
        maps = first, _activated(self.conv2(first), self.norm2, mask)
        return torch.cat([_pooled(each, stride, mask) for each, stride in zip(maps, self.strides, strict=True)], dim=1)


def _activated(features: Tensor, norm: nn.BatchNorm2d, mask: Tensor | None) -> Tensor:
    features = norm(features) if mask is None else masked_batch_norm(features[None], mask[None], norm).squeeze(0)
    return F.leaky_relu(features, _SLOPE, inplace=True)


def _pooled(features: Tensor, stride: int, mask: Tensor | None) -> Tensor:
    if stride == _BLOCK:
        return features
    return block_mean(features, _BLOCK // stride, None if mask is None else mask_at(mask, features))


def _inverse_rms(features: Tensor, mask: Tensor | None) -> Tensor:
    squares = features.square()
    return ((squares if mask is None else squares * normalized(mask_at(mask, features))).mean() + 1e-8).rsqrt()
