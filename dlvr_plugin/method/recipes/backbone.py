"""The frozen ResNet of the backbone recipe, and the sources of its weights.

Source: The weights are timm's resnet18.a1_in1k (Apache-2.0; Wightman et al., arXiv:2110.00476), or a smaller network
that scripts/bundled_model/distill_backbone.py distills from them.
ImageNet's non-commercial terms may also apply to the weights (see the README).
"""

from collections.abc import Mapping
from pathlib import Path

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.method._tensors.layout import StemOnCpu, standard_layout
from dlvr_plugin.method._tensors.masks import mask_at

BUNDLED_BACKBONE = Path(__file__).with_name('bundled_backbone.pth')
RESNET18_URL = (
    'https://huggingface.co/timm/resnet18.a1_in1k/resolve/491b427b45c94c7fb0e78b5474cc919aff584bbf/model.safetensors'
)
RESNET18_SHA256 = '80c49dee3da4822c009c5a7fe591e9223c5a2cfcf95a4067ca4dfb5a7b89c612'
WIDTHS, STRIDES = (64, 64, 128, 256), (2, 4, 8, 16)
"""The channel counts and total strides of the four stages: the stem and the first three layers."""

_MEAN, _STD = (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)  # of ImageNet
_NORM_EPS = 1e-5


def load_backbone(source: str | Path = 'bundled') -> 'Backbone':
    """Return the backbone for 'bundled', for 'resnet18', which is downloaded once, or for the path of a ResNet-18.

    Raises:
        CheckpointError: If the file is missing or corrupt, or does not contain such a network.
        DataError: If the download fails.
    """
    if source == 'bundled':
        return Backbone(torch.load(BUNDLED_BACKBONE, map_location='cpu', weights_only=True))
    from dlvr_plugin.weights.checkpoint import read_checkpoint  # slow to import
    from dlvr_plugin.weights.downloads import fetch_verified
    from dlvr_plugin.weights.state_dicts import key_to_restore_with, weights_in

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
