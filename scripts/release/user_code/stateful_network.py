"""A network and a dataset whose results depend on their earlier calls, so that any additional call shows."""

from typing import Any

from basicsr.data.paired_image_dataset import PairedImageDataset
from basicsr.utils.registry import ARCH_REGISTRY, DATASET_REGISTRY
from torch import Tensor, nn


@ARCH_REGISTRY.register()
class StreamingNet(nn.Module):
    """Adds a part of the mean of its previous result, which it keeps outside of its buffers."""

    def __init__(self) -> None:
        super().__init__()
        self.conv, self.previous = nn.Conv2d(3, 3, 3, 1, 1), 0.0

    def forward(self, x: Tensor) -> Tensor:
        """Upscale frames by 4."""
        result = nn.functional.interpolate(x + 0.1 * self.conv(x), scale_factor=4) + 0.5 * self.previous
        self.previous = result.mean().item()
        return result


@DATASET_REGISTRY.register()
class FadingDataset(PairedImageDataset):
    """A curriculum that darkens the input a little more with each sample."""

    gain = 1.0

    def __getitem__(self, index: int) -> dict[str, Any]:
        sample = super().__getitem__(index)
        self.gain *= 0.98
        return {**sample, 'lq': self.gain * sample['lq']}
