"""The benchmark's generators and its dataset of cached features, for use in the ``imports`` of an option file."""

import sys
from pathlib import Path

from basicsr.utils.registry import ARCH_REGISTRY, DATASET_REGISTRY
from torch import Tensor

from dlvr_plugin.archs import ArchSpec

sys.path.append(str(Path(__file__).parents[3] / 'options' / 'published'))
import pcarn  # noqa: F401 (registers PCARN)
from basicvsr_cache import FEATURES, FRAMES, CachedBasicVSRDataset
from dmphn import DMPHN, merge

__all__ = ['FEATURES', 'FRAMES', 'CachedDMPHN', 'CachedFrameDataset', 'merge']


@ARCH_REGISTRY.register()
class CachedDMPHN(DMPHN):
    """DMPHN's last decoder, whose input has a quarter of the image's size. The weights also load as ``DMPHN``."""

    spec = ArchSpec(takes='frame', gives='frame', scale=4)

    def __init__(self) -> None:
        super().__init__()
        self.requires_grad_(False).decoder1.requires_grad_(True)

    def forward(self, x: Tensor) -> Tensor:
        """Reconstruct images (B, 3, 4h, 4w) from the result of ``propagate``."""
        return self.decoder1(x) + 0.5


@DATASET_REGISTRY.register()
class CachedFrameDataset(CachedBasicVSRDataset):
    """Single frames and their cached features, without a time dimension."""

    def __getitem__(self, index: int) -> dict[str, Tensor]:
        return {key: clip[0] for key, clip in super().__getitem__(index).items()}
