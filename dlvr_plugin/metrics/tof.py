"""tOF: a temporal metric that compares the optical flow of the output and the ground truth."""

from collections.abc import Mapping
from typing import Annotated, Any

import cv2
import numpy as np

from dlvr_plugin.core.choices import Crop, FlowNorm
from dlvr_plugin.core.declarations import NOT_NEGATIVE
from dlvr_plugin.metrics.frames import Frame, check_images, crop_slices, to_grey
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, for_basicsr, register

_STRIP_ROWS = 64


def farneback_flow(previous: np.ndarray, current: np.ndarray) -> np.ndarray:
    """Return the flow (h, w, 2) between two grayscale uint8 frames (h, w), as float32 x and y displacements in pixels.

    Source: Farneback, Two-frame motion estimation based on polynomial expansion, with the parameters of TecoGAN.
    """
    flow = np.empty((*current.shape, 2), np.float32)
    return np.asarray(cv2.calcOpticalFlowFarneback(previous, current, flow, 0.5, 3, 15, 3, 5, 1.2, 0))


def tof(
    previous_img: np.ndarray,
    img: np.ndarray,
    previous_img2: np.ndarray,
    img2: np.ndarray,
    *,
    norm: FlowNorm = 'euclidean',
    crop: Crop | None = None,
    crop_border: Annotated[int, NOT_NEGATIVE] | None = None,
) -> float:
    """Compute tOF, the distance between the optical flow of the restored frames and the ground-truth flow.

    Args:
        previous_img: Restored frame t-1, (h, w, 3), BGR, uint8.
        img: Restored frame t.
        previous_img2: Ground-truth frame t-1.
        img2: Ground-truth frame t.
        norm: Norm applied to the difference between two flow vectors; 'squared' is the mean squared error of
            their components, which appears to be the paper's definition.
        crop: Region to evaluate: the whole frame ('none'), the frame without its border ('border'), or TecoGAN's
            center crop ('tecogan'); None is 'border' if crop_border is given, and otherwise 'none'.
        crop_border: Number of pixels to crop from each edge; None is 8 if crop is 'border'.

    Returns:
        The mean distance in pixels or squared pixels per frame, which is 0 for identical motion. Lower is better.

    Raises:
        InvalidValueError: If the images differ in size or are not uint8 arrays (h, w, 3).

    Source: Chu et al., Learning temporal coherence via self-supervision for GAN-based video generation (TecoGAN),
        with Farneback optical flow on 8-bit grayscale frames.
    """
    check_images(previous_img, img)
    check_images(previous_img2, img2)
    check_images(img, img2)
    flows = [
        farneback_flow(to_grey(previous), to_grey(current))
        for previous, current in ((previous_img, img), (previous_img2, img2))
    ]
    return flow_distance(*flows, norm=norm, crop=crop, crop_border=crop_border)


calculate_tof = for_basicsr(tof, 'calculate_tof')


def flow_distance(
    flow: np.ndarray,
    flow2: np.ndarray,
    *,
    norm: FlowNorm = 'euclidean',
    crop: Crop | None = None,
    crop_border: int | None = None,
) -> float:
    """Compute the mean per-pixel distance between two optical flow fields, in pixels.

    Args:
        flow: First flow field (h, w, 2).
        flow2: Second flow field (h, w, 2).
        norm: 'euclidean' for the L2 norm, as in TecoGAN's script, 'absolute' for the L1 norm, or 'squared' for the
            mean of the two squared components.
        crop: Region to evaluate. See ``crop_slices``.
        crop_border: Number of pixels to crop from each edge; None is 8 if crop is 'border'.

    Raises:
        InvalidValueError: If the crop would be empty.
    """
    inside = crop_slices(flow.shape[:2], crop, crop_border)
    flow, flow2 = flow[inside], flow2[inside]
    total, (height, width) = 0.0, flow.shape[:2]
    for start in range(0, height, _STRIP_ROWS):
        rows = slice(start, start + _STRIP_ROWS)
        x, y = (flow[rows, :, axis] - flow2[rows, :, axis] for axis in (0, 1))
        if norm == 'absolute':
            distance = np.add(np.abs(x, out=x), np.abs(y, out=y), out=x)
        elif norm == 'squared':
            distance = (x * x + y * y) / 2
        else:  # cv2.magnitude is avoided because its rounding depends on memory alignment
            distance = np.sqrt(np.add(np.multiply(x, x, out=x), np.multiply(y, y, out=y), out=x), out=x)
        total += float(distance.sum(dtype=np.float64))
    return total / (height * width)


def _measure(restored: Frame, truth: Frame, context: MetricContext) -> float:
    true_flow = flow_to(truth)  # computed first, because all methods share it
    return flow_distance(flow_to(restored), true_flow, **context.settings)


def flow_to(frame: Frame) -> np.ndarray:
    """Return the optical flow (h, w, 2) from the previous frame to this frame."""
    previous = frame.previous
    assert previous is not None
    return frame.once(flow_to, lambda: farneback_flow(to_grey(previous.image), to_grey(frame.image)), of_pair=True)


def _label_for_norm(settings: Mapping[str, Any]) -> dict[str, Any]:
    return {'label': 'tOF (squared)', 'unit': 'squared pixels'} if settings.get('norm') == 'squared' else {}


register(
    MetricSpec(
        name='tof',
        label='tOF',
        summary='distance between the Farneback optical flow of output and ground truth (TecoGAN)',
        direction='lower',
        decimals=4,
        unit='pixels per frame',
        aspect='motion',
        looks_at='previous',
        settings={'norm': 'tof_norm', 'crop': 'tof_crop', 'crop_border': 'crop_border'},
        version=3,
        packages=('numpy', 'opencv-python'),
        measure=_measure,
        function=calculate_tof,
        needs_less=_label_for_norm,
    )
)
