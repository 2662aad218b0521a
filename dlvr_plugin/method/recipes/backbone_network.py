"""A loss network that consists of learned heads on a frozen ResNet. ``loss_network`` has the shape legend.

Source: The weights are timm's resnet18.a1_in1k (Apache-2.0; Wightman et al., arXiv:2110.00476), or a smaller network
that scripts/bundled_model/distill_backbone.py distills from them.
ImageNet's non-commercial terms may also apply to the weights (see the README).
"""

import warnings
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.method.frames.layout import StemOnCpu, safe_layout, standard_layout
from dlvr_plugin.method.frames.local_filters import block_mean
from dlvr_plugin.method.frames.masks import MaskedNorm, mask_at, pooled_mask
from dlvr_plugin.method.paper.loss_network import BNStatistics, Fake, JointPass, LossNetT, LossNetwork

BUNDLED_BACKBONE = Path(__file__).with_name('bundled_backbone.pth')
RESNET18_URL = (
    'https://huggingface.co/timm/resnet18.a1_in1k/resolve/491b427b45c94c7fb0e78b5474cc919aff584bbf/model.safetensors'
)
RESNET18_SHA256 = '80c49dee3da4822c009c5a7fe591e9223c5a2cfcf95a4067ca4dfb5a7b89c612'
WIDTHS, STRIDES = (64, 64, 128, 256), (2, 4, 8, 16)
"""The channel counts and total strides of the four stages: the stem and the first three layers."""
_MEAN, _STD = (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)  # of ImageNet
_NORM_EPS = 1e-5
_HEAD_WIDTHS = (24, 48, 48, 48)
_BLOCK = 16  # pixels; the random shift moves the blocks, so they do not need to overlap
_SLOPE = 0.1


def load_backbone(source: str | Path = 'bundled') -> 'Backbone':
    """Return the backbone for 'bundled', for 'resnet18', which is downloaded once, or for the path of a ResNet-18.

    Raises:
        CheckpointError: If the file is missing or corrupt, or does not contain such a network.
        DataError: If the download fails.
    """
    if source == 'bundled':
        return Backbone(torch.load(BUNDLED_BACKBONE, map_location='cpu', weights_only=True))
    from dlvr_plugin.weights.checkpoint import (
        key_to_restore_with,
        read_checkpoint,  # slow to import
        weights_in,
    )
    from dlvr_plugin.weights.downloads import fetch_verified

    path = fetch_verified(RESNET18_URL, RESNET18_SHA256) if source == 'resnet18' else Path(source).expanduser()
    advice = "backbone must be 'bundled', 'resnet18', or the path of a ResNet-18 from timm or torchvision."
    try:
        content = read_checkpoint(path)
        return Backbone(weights_in(content, path, key_to_restore_with(content, path)))
    except CheckpointError as error:
        raise CheckpointError(f'{error} {advice}') from error
    except KeyError as error:
        raise CheckpointError(f'{path} has no tensor {error.args[0]}. {advice}') from error


class Backbone(nn.Module):
    """The first four stages of a ResNet with basic blocks, given its state dict. All weights are buffers."""

    mean: Tensor
    std: Tensor

    def __init__(self, weights: Mapping[str, Tensor]) -> None:
        super().__init__()
        self.register_buffer('mean', torch.tensor(_MEAN).view(3, 1, 1))
        self.register_buffer('std', torch.tensor(_STD).view(3, 1, 1))
        self.stem = _FrozenConv(weights, 'conv1', 'bn1', (WIDTHS[0], 3, 7, 7), stride=2)
        self.layers = nn.ModuleList()
        for index in (1, 2, 3):
            blocks = [_Block(weights, f'layer{index}.0', WIDTHS[index - 1], WIDTHS[index])]
            while f'layer{index}.{len(blocks)}.conv1.weight' in weights:
                blocks.append(_Block(weights, f'layer{index}.{len(blocks)}', WIDTHS[index], WIDTHS[index]))
            self.layers.append(nn.ModuleList(blocks))

    def forward(self, frames: Tensor, mask: Tensor | None = None) -> list[Tensor]:
        """Return the features (N, C_j, h_j, w_j) of RGB frames in [0, 1], after the ReLU of each stage.

        Pixels at which ``mask`` (N, 1, H, W) is 0 act like the outside of the frame.
        """
        masks = [] if mask is None else [mask]
        frames = _masked((frames - self.mean) / self.std, masks)
        if frames.device.type == 'cpu':
            stem = StemOnCpu.apply(frames, self.stem.weight, self.stem.bias)
        else:
            stem = self.stem(standard_layout(frames))
        stages = [_activated(stem, masks)]
        features = _masked(F.max_pool2d(stages[0], 3, stride=2, padding=1), masks)
        for layer in self.layers:
            for block in layer.children():
                features = block(features, masks)
            stages.append(features)
        return stages


class _Block(nn.Module):
    def __init__(self, weights: Mapping[str, Tensor], name: str, num_in: int, width: int) -> None:
        super().__init__()
        self.conv1 = _FrozenConv(weights, f'{name}.conv1', f'{name}.bn1', (width, num_in, 3, 3), width // num_in)
        self.conv2 = _FrozenConv(weights, f'{name}.conv2', f'{name}.bn2', (width, width, 3, 3))
        self.shortcut: nn.Module = nn.Identity()
        if width != num_in:
            names = f'{name}.downsample.0', f'{name}.downsample.1'
            self.shortcut = _FrozenConv(weights, *names, (width, num_in, 1, 1), stride=2)

    def forward(self, features: Tensor, masks: list[Tensor]) -> Tensor:
        return _activated(self.conv2(_activated(self.conv1(features), masks)).add_(self.shortcut(features)), masks)


class _FrozenConv(nn.Module):
    """A convolution with its batch norm folded in. A tensor that is missing or has another shape raises KeyError."""

    weight: Tensor
    bias: Tensor

    def __init__(
        self, weights: Mapping[str, Tensor], conv: str, norm: str, shape: tuple[int, ...], stride: int = 1
    ) -> None:
        super().__init__()

        def read(name: str, size: tuple[int, ...] = shape[:1]) -> Tensor:
            if name not in weights or weights[name].shape != size:
                raise KeyError(f'{name} of shape {size}')
            return weights[name].detach().double()  # so that the folded weights do not depend on the CPU

        kernel = read(f'{conv}.weight', shape)
        gain = read(f'{norm}.weight') / (read(f'{norm}.running_var') + _NORM_EPS).sqrt()
        self.register_buffer('weight', (kernel * gain.view(-1, 1, 1, 1)).float().contiguous())
        self.register_buffer('bias', (read(f'{norm}.bias') - read(f'{norm}.running_mean') * gain).float())
        self.stride, self.padding = stride, shape[-1] // 2

    def forward(self, features: Tensor) -> Tensor:
        return F.conv2d(features, self.weight, self.bias, self.stride, self.padding)


def _activated(features: Tensor, masks: list[Tensor]) -> Tensor:
    return _masked(features, masks).relu_()


def _masked(features: Tensor, masks: list[Tensor]) -> Tensor:
    """Apply the last mask of a pyramid, if any, after extending the pyramid to the size of the features."""
    if masks:
        masks.append(mask_at(masks[-1], features))
    return features * masks[-1] if masks else features


class BackboneNetT(LossNetT):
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
        LossNetwork.__init__(self)  # it is a LossNetT only for isinstance checks, and has none of its layers
        if num_in_ch not in (1, 3):
            warnings.warn(f'BackboneNetT requires RGB, so it ignores num_in_ch={num_in_ch}.', stacklevel=2)
        self.num_in_ch, self.norm = 3, 'batch'
        self.frozen_weights, self.learned_weight = tuple(frozen_weights), learned_weight
        self.extractor = nn.ModuleList(map(_Head, WIDTHS, _HEAD_WIDTHS, STRIDES))
        self.classifier = nn.Sequential(*(nn.Conv2d(width, 1, 1) for width in _HEAD_WIDTHS))  # one per head
        self.backbone = load_backbone(backbone).to(next(self.parameters()).device)

    def _layers(self, batches: Sequence[Tensor], mask: Tensor | None) -> Iterator[list[Tensor]]:
        """Yield the three maps (N, C, h, w) of each layer, for batches of frames that share a mask (n, 1, H, W)."""
        # The backbone runs on each batch separately, because the ground truth needs no backward pass.
        stages = zip(*(self.backbone(each, mask) for each in batches), strict=True)
        joined = None if mask is None else mask.repeat(len(batches), 1, 1, 1)
        levels = {stride: _Level(joined, stride) for stride in STRIDES}
        for parts, head, stride, weight in zip(stages, self.extractor, STRIDES, self.frozen_weights, strict=True):
            frozen = torch.cat([block_mean(part, _BLOCK // stride) for part in parts])
            first, second = head(parts, levels)
            # The distance is a mean over all channels, so each map is divided by its fraction of them.
            total = frozen.shape[1] + 2 * first.shape[1]
            gain = weight * total / frozen.shape[1] * levels[stride].inverse_rms(parts[0].detach())
            learned = self.learned_weight * total / first.shape[1]
            yield [
                frozen * levels[stride].scale(gain),
                first * levels[stride].scale(learned),
                second * levels[max(stride, 4)].scale(learned),
            ]

    def _features(self, clips: Sequence[Tensor], mask: Tensor | None = None) -> tuple[Tensor, ...]:
        joined = torch.cat(tuple(clips), dim=1)
        layers = self._layers([joined.flatten(0, 1)], None if mask is None else mask.flatten(0, 1))
        return tuple(torch.cat(each, 1).unflatten(0, joined.shape[:2]) for each in layers)

    def classify(self, deepest: Tensor) -> Tensor:
        """Return the patch logits (B, 1, T, h, w) of the last head. Positive values mean real."""
        logits: Tensor = self.classifier[-1](safe_layout(deepest.flatten(0, 1)[:, -_HEAD_WIDTHS[-1] :]))
        return logits.unflatten(0, deepest.shape[:2]).transpose(1, 2)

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
        mask = None if mask is None else mask.flatten(0, 1)
        maps = list(self._layers((ground_truth.flatten(0, 1), generated.flatten(0, 1)), mask))
        logits = torch.cat([last(safe_layout(each[-1])) for last, each in zip(self.classifier, maps, strict=True)], 1)
        layers = [torch.cat(each, 1) for each in maps]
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

    def forward(self, batches: Sequence[Tensor], levels: dict[int, '_Level']) -> list[Tensor]:
        first = levels[self.strides[0]].activated(torch.cat([self.conv1(each) for each in batches]), self.norm1)
        maps = first, levels[self.strides[1]].activated(self.conv2(first), self.norm2)
        return [block_mean(each, _BLOCK // stride) for each, stride in zip(maps, self.strides, strict=True)]


class _Level:
    """The operations that depend on the mask of the pixels, for all feature maps with one stride."""

    def __init__(self, mask: Tensor | None, stride: int) -> None:
        self.norm = None if mask is None else MaskedNorm(pooled_mask(mask, stride))
        self.correction = None
        if self.norm and stride < _BLOCK:
            self.correction = block_mean(self.norm.mask, _BLOCK // stride).clamp_min(_BLOCK**-2).reciprocal()

    def activated(self, features: Tensor, norm: nn.BatchNorm2d) -> Tensor:
        return F.leaky_relu(self.norm(features, norm) if self.norm else norm(features), _SLOPE, inplace=True)

    def scale(self, gain: Tensor | float) -> Tensor | float:
        """Return a gain for block means that also removes the masked zeros from them."""
        return gain if self.correction is None else gain * self.correction

    def inverse_rms(self, features: Tensor) -> Tensor:
        energy = features.square().mean()
        return ((energy / self.norm.fraction if self.norm else energy) + 1e-8).rsqrt()
