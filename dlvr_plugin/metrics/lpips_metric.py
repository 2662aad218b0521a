"""LPIPS: the perceptual distance between a frame and its ground truth, based on deep image features."""

from pathlib import Path
from typing import Annotated

import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.core.choices import LpipsNet
from dlvr_plugin.core.declarations import NOT_NEGATIVE
from dlvr_plugin.metrics.frames import Crop, Frame, check_images, check_size, crop_slices, in_color
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, WeightsSpec, for_basicsr, register
from dlvr_plugin.weights.pretrained import load_lpips_network, missing_lpips_weights

Features = list[Tensor]
_MIN_SIDE = 32
LPIPS_SETTINGS = {'net': 'lpips_net', 'crop': 'lpips_crop', 'crop_border': 'crop_border'}
LPIPS_PACKAGES = ('lpips', 'numpy', 'torch', 'torchvision')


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


def lpips(
    img: np.ndarray,
    img2: np.ndarray,
    *,
    net: LpipsNet = 'alex',
    weights: str | None = None,
    random_weights: bool = False,
    crop: Crop | None = None,
    crop_border: Annotated[int, NOT_NEGATIVE] | None = None,
) -> float:
    """Compute the Learned Perceptual Image Patch Similarity (LPIPS, version 0.1) between two images.

    Args:
        img: Restored image (h, w, 3), BGR, uint8.
        img2: Ground-truth image of the same size.
        net: Backbone network.
        weights: Path to backbone weights in torchvision format, or None to use the published weights.
        random_weights: Whether to use random backbone weights, for testing without a download.
        crop: Region to evaluate: the whole frame ('none'), the frame without its border ('border'), or TecoGAN's
            center crop ('tecogan'); None is 'border' if crop_border is given, and otherwise 'none'.
        crop_border: Number of pixels to crop from each edge; None is 8 if crop is 'border'.

    Returns:
        The distance, which is 0 for identical images. Lower is better.

    Raises:
        InvalidValueError: If the images differ in size, are not uint8 arrays (h, w, 3), or are smaller than 32x32.
        DataError: If the weights cannot be downloaded.
        CheckpointError: If the weights are missing or corrupt.

    Source: Zhang et al., The unreasonable effectiveness of deep features as a perceptual metric; the lpips package.
    """
    check_images(img, img2)
    distance: LpipsDistance = LPIPS_WEIGHTS.load(net=net, weights=weights, random_weights=random_weights)
    inside = crop_slices(img.shape, crop, crop_border)
    return distance(img[inside], img2[inside])


calculate_lpips = for_basicsr(lpips, 'calculate_lpips')


def lpips_features(frame: Frame, how: MetricContext) -> Features:
    """Return the LPIPS features of a frame, computing them on first use."""
    distance: LpipsDistance = how.network
    crop, crop_border = how.settings['crop'], how.settings['crop_border']

    def compute() -> Features:
        return distance.features(frame.image[crop_slices(frame.image.shape, crop, crop_border)])

    return frame.once((lpips_features, id(distance), crop, crop_border), compute)


def _measure(restored: Frame, truth: Frame, context: MetricContext) -> float:
    return context.network.distance(lpips_features(restored, context), lpips_features(truth, context))


register(
    MetricSpec(
        name='lpips',
        label='LPIPS',
        summary='perceptual distance (LPIPS 0.1, lpips package) with an AlexNet, VGG or SqueezeNet backbone',
        direction='lower',
        decimals=4,
        aspect='perception',
        settings=LPIPS_SETTINGS,
        packages=LPIPS_PACKAGES,
        weights=LPIPS_WEIGHTS,
        may_use_device=True,
        measure=_measure,
        function=calculate_lpips,
    )
)
