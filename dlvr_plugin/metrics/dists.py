"""DISTS: a perceptual distance that compares the structure and texture of VGG16 features."""

import numpy as np

from dlvr_plugin.core.choices import DistsSize
from dlvr_plugin.metrics.dists_network import DISTS_WEIGHTS, DistsDistance
from dlvr_plugin.metrics.frames import Frame, check_images
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, for_basicsr, register


def dists(
    img: np.ndarray,
    img2: np.ndarray,
    *,
    size: DistsSize = 'frame',
    weights: str | None = None,
    random_weights: bool = False,
) -> float:
    """Compute the Deep Image Structure and Texture Similarity (DISTS) distance between two images.

    Args:
        img: Restored image (h, w, 3), BGR, uint8.
        img2: Ground-truth image of the same size.
        size: Input size: 'frame' uses the full resolution, and 'shorter-256' downscales the shorter side to 256 pixels.
        weights: Path to VGG16 weights in torchvision format, or None to use the published weights.
        random_weights: Whether to use random weights, for testing without a download.

    Returns:
        The distance, which is 0 for identical images. Lower is better.

    Raises:
        InvalidValueError: If the images differ in size, are not uint8 arrays (h, w, 3), or are smaller than 32x32.
        DataError: If the weights cannot be downloaded.
        CheckpointError: If the weights are corrupt or belong to a different network.

    Source: Ding et al., Image quality assessment: unifying structure and texture similarity (2020).
    """
    check_images(img, img2)
    distance: DistsDistance = DISTS_WEIGHTS.load(weights=weights, random_weights=random_weights)
    return distance.distance(distance.maps(img, size=size), distance.maps(img2, size=size))


calculate_dists = for_basicsr(dists, 'calculate_dists')


def _measure(restored: Frame, truth: Frame, context: MetricContext) -> float:
    distance: DistsDistance = context.network
    size = context.settings['size']
    # Shared by all methods, but freed after this frame because the maps take hundreds of bytes per pixel.
    gt_maps = truth.once((_measure, id(distance), size), lambda: distance.maps(truth.image, size=size), of_pair=True)
    return distance.distance(distance.maps(restored.image, size=size), gt_maps)


register(
    MetricSpec(
        name='dists',
        label='DISTS',
        summary='structure and texture distance between VGG16 features (Ding et al., 2020)',
        direction='lower',
        decimals=4,
        aspect='perception',
        settings={'size': 'dists_size'},
        packages=('numpy', 'torch', 'torchvision'),
        weights=DISTS_WEIGHTS,
        may_use_device=True,
        measure=_measure,
        function=calculate_dists,
    )
)
