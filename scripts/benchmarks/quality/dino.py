"""The DINOv2 distance, as a metric of ``dlvr evaluate``. None of the compared losses uses its network.

It is the cosine distance between the class tokens of DINOv2-small, averaged over tiles of about 192 pixels.
"""

import functools
import importlib.util

import numpy as np
import torch
from sheets import SIZE, to_tensor
from torchvision.transforms.functional import normalize

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.metrics.frames import Frame
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec

_PATCH = 14  # pixels


def require_transformers() -> None:
    """Raise DataError if the package that loads DINOv2 is missing."""
    if importlib.util.find_spec('transformers') is None:
        raise DataError('The DINOv2 distance requires transformers. Run pip install transformers.')


@functools.cache
def load_dino() -> torch.nn.Module:
    """Load the network, and download it on first use."""
    require_transformers()
    from transformers import AutoModel

    # By default, recent versions also download compiled kernels.
    return AutoModel.from_pretrained('facebook/dinov2-small', use_kernels=False).eval()


@torch.no_grad()
def class_tokens(image: np.ndarray) -> torch.Tensor:
    """Return one token per tile of a BGR uint8 image. Resizing the image instead would hide the finest artifacts."""
    height, width = (side // max(round(side / SIZE), 1) // _PATCH * _PATCH for side in image.shape[:2])
    rgb = normalize(to_tensor(image[None])[0], [0.485, 0.456, 0.406], [0.229, 0.224, 0.225])
    tiles = rgb.unfold(1, height, height).unfold(2, width, width).flatten(1, 2).transpose(0, 1)
    return load_dino()(pixel_values=tiles).pooler_output


def dino_distance(restored: Frame, truth: Frame, context: MetricContext | None = None) -> float:
    """Return the mean cosine distance between the class tokens of corresponding tiles."""
    tokens = truth.once(class_tokens, lambda: class_tokens(truth.image))
    return 1 - torch.cosine_similarity(class_tokens(restored.image), tokens).mean().item()


DINO = MetricSpec(
    name='dinov2',
    label='DINOv2',
    summary='cosine distance between the class tokens of DINOv2 (Oquab et al., 2023)',
    direction='lower',
    decimals=3,
    aspect='perception',
    packages=('torch', 'transformers'),
    measure=dino_distance,
)
