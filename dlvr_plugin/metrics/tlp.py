"""tLP: a temporal metric that compares frame-to-frame LPIPS between the output and the ground truth."""

from typing import Any

import numpy as np

from dlvr_plugin.metrics.frames import Frame, check_images
from dlvr_plugin.metrics.lpips_metric import LPIPS_PACKAGES, LPIPS_SETTINGS, LPIPS_WEIGHTS, lpips, lpips_features
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, for_basicsr, register


def tlp(
    previous_img: np.ndarray,
    img: np.ndarray,
    previous_img2: np.ndarray,
    img2: np.ndarray,
    **options: Any,
) -> float:
    """Compute tLP, the difference in frame-to-frame LPIPS between the restored frames and the ground truth.

    Args:
        previous_img: Restored frame t-1, (h, w, 3), BGR, uint8.
        img: Restored frame t.
        previous_img2: Ground-truth frame t-1.
        img2: Ground-truth frame t.
        **options: Any option of ``lpips``. See its docstring for possible errors.

    Returns:
        The absolute difference between the two LPIPS distances. Lower is better.

    Source: Chu et al., TecoGAN: |LPIPS(Gen_{t-1}, Gen_t) - LPIPS(GT_{t-1}, GT_t)|.
    """
    check_images(img, img2)
    return abs(lpips(previous_img, img, **options) - lpips(previous_img2, img2, **options))


calculate_tlp = for_basicsr(tlp, 'calculate_tlp', options_of=lpips)


def _measure(restored: Frame, truth: Frame, context: MetricContext) -> float:
    return abs(_change_to(restored, context) - _change_to(truth, context))


def _change_to(frame: Frame, context: MetricContext) -> float:
    """Return the LPIPS distance between a frame and the previous frame."""
    assert frame.previous is not None
    return context.network.distance(lpips_features(frame.previous, context), lpips_features(frame, context))


register(
    MetricSpec(
        name='tlp',
        label='tLP',
        summary='difference in frame-to-frame LPIPS between output and ground truth (TecoGAN)',
        direction='lower',
        decimals=4,
        aspect='motion',
        looks_at='previous',
        settings=LPIPS_SETTINGS,
        packages=LPIPS_PACKAGES,
        weights=LPIPS_WEIGHTS,
        may_use_device=True,
        measure=_measure,
        function=calculate_tlp,
    )
)
