"""LPIPS: the perceptual distance between a frame and its ground truth, based on deep image features."""

from typing import Annotated

import numpy as np

from dlvr_plugin.core.choices import LpipsNet
from dlvr_plugin.core.declarations import NOT_NEGATIVE
from dlvr_plugin.metrics.frames import Crop, Frame, check_images, crop_slices
from dlvr_plugin.metrics.lpips_distance import LPIPS_WEIGHTS, Features, LpipsDistance
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, for_basicsr, register

LPIPS_SETTINGS = {'net': 'lpips_net', 'crop': 'lpips_crop', 'crop_border': 'crop_border'}
LPIPS_PACKAGES = ('lpips', 'numpy', 'torch', 'torchvision')


def lpips(
    img: np.ndarray,
    img2: np.ndarray,
    *,
    net: LpipsNet = 'alex',
    weights: str | None = None,
    random_weights: bool = False,
    crop: Crop = 'none',
    crop_border: Annotated[int, NOT_NEGATIVE] = 8,
) -> float:
    """Compute the Learned Perceptual Image Patch Similarity (LPIPS, version 0.1) between two images.

    Args:
        img: Restored image (h, w, 3), BGR, uint8.
        img2: Ground-truth image of the same size.
        net: Backbone network.
        weights: Path to backbone weights in torchvision format, or None to use the published weights.
        random_weights: Whether to use random backbone weights, for testing without a download.
        crop: Region to evaluate: the whole frame ('none'), the frame without its border ('border'), or TecoGAN's
            center crop ('tecogan').
        crop_border: Number of pixels to crop from each edge if crop is 'border'.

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
