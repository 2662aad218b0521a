"""Flicker: a no-reference warping error that uses the optical flow of the restored frames.

It measures the frame-to-frame change that is not explained by motion in the output. The metric favors static content:
a frozen clip scores 0, and a blurry clip scores lower than an equally stable sharp clip.
"""

from typing import Any

import numpy as np

from dlvr_plugin.metrics.frames import Frame
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, for_basicsr, register
from dlvr_plugin.metrics.warping_error import RAFT_WEIGHTS, measure_along, warping_error, without_raft


def flicker(previous_img: np.ndarray, img: np.ndarray, **options: Any) -> float:
    """Compute flicker, the no-reference warping error between two consecutive restored frames.

    The optical flow is estimated from the restored frames. Blurry and static outputs score lower, so only compare
    outputs with similar sharpness and motion.

    Args:
        previous_img: Restored frame t-1, (h, w, 3), BGR, uint8.
        img: Restored frame t.
        **options: Any option of ``warping_error`` except ``frames``. See its docstring for possible errors.

    Returns:
        The mean squared error after motion compensation, for pixel values in [0, 1], times 1000. Lower is better.

    Source: Lai et al., Learning blind video temporal consistency (2018), but with the flow of the processed video
        instead of the original video.
    """
    return warping_error(previous_img, img, frames='result', **options)


calculate_flicker = for_basicsr(flicker, 'calculate_flicker', options_of=warping_error, fixed=('frames',))


def _measure(restored: Frame, truth: Frame | None, context: MetricContext) -> float:
    return measure_along(restored, restored, context)


register(
    MetricSpec(
        name='flicker',
        label='flicker x1e3',
        summary='no-reference warping error using the flow of the output; favors blurry or static video',
        direction='lower',
        decimals=3,
        unit='1e-3, pixels in [0, 1]',
        aspect='steadiness',
        looks_at='previous',
        settings={
            'flow': 'warping_flow',
            'mask': 'warping_mask',
            'crop': 'warping_crop',
            'crop_border': 'crop_border',
        },
        packages=('numpy', 'torch', 'torchvision'),
        needs_ground_truth=False,
        weights=RAFT_WEIGHTS,
        may_use_device=True,
        needs_less=without_raft,
        measure=_measure,
        function=calculate_flicker,
    )
)
