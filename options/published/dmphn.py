"""DMPHN, a published deblurring network. This is an example of a custom architecture that option files can import.

Source: Zhang et al., Deep Stacked Hierarchical Multi-patch Network for Image Deblurring (2019), variant 1-2-4. The
layer names match the weights in the authors' repository, HongguangZhang/DMPHN-cvpr19-master. Those weights have no
stated license, so they are not included. Running this file merges the six files of their folder DMPHN_1_2_4:

    python options/published/dmphn.py FOLDER experiments/pretrained_models/dmphn.safetensors
"""

import argparse
from collections import OrderedDict
from pathlib import Path

import torch
from basicsr.utils.registry import ARCH_REGISTRY
from safetensors.torch import save
from torch import Tensor, nn

from dlvr_plugin.archs import ArchSpec


class _Block(nn.Sequential):
    def __init__(self, num_feat: int) -> None:
        super().__init__(nn.Conv2d(num_feat, num_feat, 3, 1, 1), nn.ReLU(), nn.Conv2d(num_feat, num_feat, 3, 1, 1))

    def forward(self, x: Tensor) -> Tensor:
        return x + super().forward(x)


def _encoder(num_feat: int) -> nn.Sequential:
    layers, num_in = OrderedDict[str, nn.Module](), 3
    for level, number in enumerate((1, 5, 9)):
        width = num_feat << level
        layers[f'layer{number}'] = nn.Conv2d(num_in, width, 3, 2 if level else 1, 1)
        layers[f'layer{number + 1}'], layers[f'layer{number + 2}'], num_in = _Block(width), _Block(width), width
    return nn.Sequential(layers)


def _decoder(num_feat: int) -> nn.Sequential:
    layers = OrderedDict[str, nn.Module]()
    for level, number in zip((2, 1, 0), (13, 17, 21), strict=True):
        width = num_feat << level
        layers[f'layer{number}'], layers[f'layer{number + 1}'] = _Block(width), _Block(width)
        last = nn.ConvTranspose2d(width, width // 2, 4, 2, 1) if level else nn.Conv2d(width, 3, 3, 1, 1)
        layers[f'layer{number + 3}'] = last
    return nn.Sequential(layers)


def _split(x: Tensor, dim: int) -> Tensor:
    """Cut images in half along a dimension, and stack the halves as a batch."""
    return torch.cat(x.chunk(2, dim))


def _join(x: Tensor, dim: int) -> Tensor:
    """Undo ``_split``."""
    return torch.cat(x.chunk(2), dim)


@ARCH_REGISTRY.register()
class DMPHN(nn.Module):
    """Deblurring network for RGB images (B, 3, H, W) in [0, 1], with H and W multiples of 8.

    Args:
        num_feat: Number of feature channels at full resolution.
    """

    spec = ArchSpec(takes='frame', gives='frame', scale=1, multiple=8)

    def __init__(self, num_feat: int = 32) -> None:
        super().__init__()
        self.encoder1, self.encoder2, self.encoder3 = (_encoder(num_feat) for _ in range(3))
        self.decoder1, self.decoder2, self.decoder3 = (_decoder(num_feat) for _ in range(3))

    def forward(self, x: Tensor) -> Tensor:
        """Deblur the four quadrants, then the top and bottom halves, and then the whole images."""
        restored: Tensor = self.decoder1(self.propagate(x))
        return restored.to(x.dtype) + 0.5

    def propagate(self, x: Tensor) -> Tensor:
        """Return the input (B, 4 * num_feat, H / 4, W / 4) of the last decoder."""
        whole = x - 0.5
        halves = _split(whole, 2)
        features = _join(self.encoder3(_split(halves, 3)), 3)
        features = _join(self.encoder2(halves + self.decoder3(features)) + features, 2)
        return self.encoder1(whole + self.decoder2(features)) + features


def merge(folder: Path, target: Path) -> None:
    """Merge the published files encoder_lv1.pkl to decoder_lv3.pkl into a new safetensors file."""
    weights = {
        f'{part}{level}.{name}': value
        for part in ('encoder', 'decoder')
        for level in (1, 2, 3)
        for name, value in torch.load(folder / f'{part}_lv{level}.pkl', 'cpu', weights_only=True).items()
    }
    target.parent.mkdir(parents=True, exist_ok=True)
    with target.open('xb') as file:
        file.write(save(weights))


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('folder', type=Path, help='folder with the six published .pkl files')
    parser.add_argument('target', type=Path, help='new .safetensors file')
    try:
        merge(**vars(parser.parse_args()))
    except OSError as error:
        parser.error(str(error))
