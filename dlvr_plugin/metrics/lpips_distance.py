"""LPIPS network wrapper that tracks the source of its weights and exposes per-frame features for reuse."""

from pathlib import Path

import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.core.choices import LpipsNet
from dlvr_plugin.metrics.frames import check_size, in_color
from dlvr_plugin.metrics.weights import WeightsSpec
from dlvr_plugin.weights.lpips_network import load_lpips_network, missing_lpips_weights

Features = list[Tensor]

_MIN_SIDE = 32


class LpipsDistance:
    """LPIPS (version 0.1) distance between frames. Implements the ``MetricNetwork`` protocol.

    Args:
        net: Backbone network.
        weights: Path to the backbone's state dict in torchvision format. None loads torchvision's published weights
            from the cache, downloading them if necessary.
        random_weights: Whether to use seeded random weights. The result is then not a valid LPIPS score.
        device: Device to compute on.

    Raises:
        DataError: If the weights cannot be downloaded.
        CheckpointError: If the weights are missing or corrupt, or the cached file does not match the published weights.

    Source: Zhang et al., The unreasonable effectiveness of deep features as a perceptual metric; the lpips package.
    """

    def __init__(
        self,
        net: LpipsNet = 'alex',
        *,
        weights: str | Path | None = None,
        random_weights: bool = False,
        device: str | torch.device = 'cpu',
    ) -> None:
        network = load_lpips_network(net, weights=weights, random_weights=random_weights)
        self.model, self.origin, self.is_published, self.is_random = network
        self.device = torch.device(device)
        self.model.to(self.device)

    @torch.no_grad()
    def features(self, image: np.ndarray) -> Features:
        """Return the normalized feature maps (1, C, h_layer, w_layer) of an image (h, w, 3), BGR, uint8.

        Raises:
            InvalidValueError: If the image is too small for the backbone.
        """
        from lpips import normalize_tensor  # absent from a partial installation

        check_size(image, _MIN_SIDE, 'LPIPS')
        rgb = torch.from_numpy(np.ascontiguousarray(in_color(image)[..., ::-1])).to(self.device)
        # (h, w, 3), 0 to 255 -> (1, 3, h, w), -1 to 1
        frame = rgb.permute(2, 0, 1).unsqueeze(0).float() / 127.5 - 1
        layers = self.model.net(self.model.scaling_layer(frame))
        return [normalize_tensor(layer) for layer in layers]

    @torch.no_grad()
    def distance(self, features: Features, features2: Features) -> float:
        """Compute the LPIPS distance between two images from their precomputed feature maps.

        The distance is 0 for identical images. Lower is better.
        """
        layers = zip(self.model.lins, features, features2, strict=True)
        return sum(float(lin((first - second).square()).mean()) for lin, first, second in layers)

    def __call__(self, img: np.ndarray, img2: np.ndarray) -> float:
        """Return the LPIPS distance between two images (h, w, 3), BGR, uint8."""
        return self.distance(self.features(img), self.features(img2))


LPIPS_WEIGHTS = WeightsSpec(
    name='lpips', label='LPIPS', build=LpipsDistance, missing=missing_lpips_weights, settings=('net',)
)
