"""Warping error: the difference between consecutive frames after motion compensation."""

from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor, nn
from torchvision.models.optical_flow import Raft_Large_Weights, raft_large

from dlvr_plugin.core.choices import Crop, WarpingFlow, WarpingFrames, WarpingMask
from dlvr_plugin.core.declarations import NOT_NEGATIVE
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.random_state import seeded_on_cpu
from dlvr_plugin.metrics.frames import Frame, check_images, check_size, crop_slices, in_color, to_grey
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, NoValueError, WeightsSpec, for_basicsr, register
from dlvr_plugin.ops.flow import warp
from dlvr_plugin.weights.pretrained import load_weights, missing_published, read_file_or_published

_RAFT_URL = Raft_Large_Weights.C_T_SKHT_V2.url
_RAFT_STRIDE, _RAFT_MIN_SIDE = 8, 128  # pixels; required by RAFT's correlation pyramid
_DIS_MIN_SIDE = 16  # pixels; the coarsest pyramid level must fit one patch
_SCALE = 1e3  # applied to the mean squared error of pixel values in [0, 1]
# Thresholds (factor, offset). A pixel is occluded if the squared sum of both flows exceeds factor * their squared
# lengths + offset. It is on a motion boundary if the squared flow gradient exceeds factor * squared length + offset.
_OCCLUDED = (0.01, 0.5)
_AT_BOUNDARY = (0.01, 0.002)
Estimator = Callable[[np.ndarray, np.ndarray], np.ndarray]
_Motion = tuple[np.ndarray, np.ndarray]  # the flow to the next frame, and the mask of reliable pixels


def dis_flow(image: np.ndarray, image2: np.ndarray) -> np.ndarray:
    """Return the DIS optical flow (h, w, 2) between two BGR images (h, w, 3), as float32 x and y offsets in pixels.

    Raises:
        InvalidValueError: If the images are too small.

    Source: Kroeger et al., Fast optical flow using dense inverse search. Uses OpenCV's medium preset.
    """
    check_size(image, _DIS_MIN_SIDE, 'DIS')
    # An estimator is not reused, because it permanently adapts its parameters to a small frame.
    estimator = cv2.DISOpticalFlow.create(cv2.DISOPTICAL_FLOW_PRESET_MEDIUM)
    flow = estimator.calc(to_grey(image), to_grey(image2), None)  # type: ignore[call-overload]  # no initial flow
    return np.asarray(flow)


class RaftFlow:
    """Optical flow from torchvision's RAFT-large with 12 update iterations. Implements the ``MetricNetwork`` protocol.

    The arguments are the same as for ``LpipsDistance``. The default weights are C_T_SKHT_V2, which were trained on the
    largest number of datasets in torchvision's benchmark.

    Raises:
        DataError: If the weights cannot be downloaded.
        CheckpointError: If the weights are missing, corrupt or belong to a different network.

    Source: Teed and Deng, RAFT: recurrent all-pairs field transforms for optical flow.
    """

    def __init__(
        self, *, weights: str | Path | None = None, random_weights: bool = False, device: str | torch.device = 'cpu'
    ) -> None:
        with seeded_on_cpu(0):
            self.model: nn.Module = raft_large(weights=None)
        self.is_random, self.device = random_weights, torch.device(device)
        self.origin, self.is_published = 'random, seed 0: not RAFT', False
        if not random_weights:
            found = read_file_or_published(weights, _RAFT_URL, label='RAFT', argument='--raft-weights')
            load_weights(self.model, found, 'RAFT')
            self.origin, self.is_published = found.origin, found.is_published
        self.model.to(self.device).requires_grad_(False).eval()

    @torch.no_grad()
    def __call__(self, image: np.ndarray, image2: np.ndarray) -> np.ndarray:
        """Return the optical flow (h, w, 2) between two images, in the same format as ``dis_flow``.

        Raises:
            InvalidValueError: If the images are too small.
        """
        check_size(image, _RAFT_MIN_SIDE, 'RAFT')
        height, width = image.shape[:2]
        flow = self.model(*(self._prepare(each) for each in (image, image2)))[-1]
        top, left = ((-side % _RAFT_STRIDE) // 2 for side in (height, width))
        return flow[0, :, top : top + height, left : left + width].permute(1, 2, 0).cpu().numpy()  # -> (h, w, 2)

    def _prepare(self, image: np.ndarray) -> Tensor:
        """Convert an image (h, w, 3) to (1, 3, H, W), RGB in [-1, 1], padded evenly to a multiple of the stride."""
        rgb = torch.from_numpy(np.ascontiguousarray(in_color(image)[..., ::-1])).to(self.device)
        frame = rgb.permute(2, 0, 1)[None].float() / 127.5 - 1
        down, across = (-side % _RAFT_STRIDE for side in image.shape[:2])
        return F.pad(frame, (across // 2, across - across // 2, down // 2, down - down // 2), mode='replicate')


RAFT_WEIGHTS = WeightsSpec(
    name='raft', label='RAFT', build=RaftFlow, missing=partial(missing_published, _RAFT_URL, 'RAFT')
)


def warping_error(
    previous_img: np.ndarray,
    img: np.ndarray,
    previous_img2: np.ndarray | None = None,
    img2: np.ndarray | None = None,
    *,
    flow: WarpingFlow = 'dis',
    frames: WarpingFrames = 'gt',
    mask: WarpingMask = 'consistency',
    crop: Crop | None = None,
    crop_border: Annotated[int, NOT_NEGATIVE] | None = None,
    weights: str | None = None,
    random_weights: bool = False,
) -> float:
    """Compute the warping error, the motion-compensated difference between two consecutive restored frames.

    Args:
        previous_img: Restored frame t-1, (h, w, 3), BGR, uint8.
        img: Restored frame t.
        previous_img2: Ground-truth frame t-1. Can be None if ``frames='result'``.
        img2: Ground-truth frame t. Can be None if ``frames='result'``.
        flow: Optical flow estimator: 'dis' (OpenCV's DIS, medium preset) or 'raft' (torchvision's RAFT-large).
        frames: Frames to estimate the flow from: the ground truth ('gt') or the restored frames ('result').
        mask: Occlusion mask: 'consistency' keeps pixels whose forward and backward flows agree, and 'ruder' also
            excludes motion boundaries.
        crop: Region to evaluate: the whole frame ('none'), the frame without its border ('border'), or TecoGAN's
            center crop ('tecogan'); None is 'border' if crop_border is given, and otherwise 'none'.
            The flow is always estimated on whole frames.
        crop_border: Number of pixels to crop from each edge; None is 8 if crop is 'border'.
        weights: Path to RAFT weights in torchvision format, or None to use the published weights.
        random_weights: Whether to use random RAFT weights, for testing without a download.

    Returns:
        The mean squared error for pixel values in [0, 1], times 1000. Lower is better.

    Raises:
        NoValueError: If no pixel of frame t-1 is visible in frame t.
        InvalidValueError: If the images differ in size, are not uint8 arrays (h, w, 3), or are too small.
        DataError: If the weights cannot be downloaded.
        CheckpointError: If the weights are corrupt or belong to a different network.

    Source: Lai et al., Learning blind video temporal consistency (2018). The paper uses the flow of the
        unprocessed video and the equivalent of ``mask='ruder'``.
    """
    check_images(previous_img, img)
    estimate: Estimator = dis_flow
    if flow == 'raft':
        estimate = RAFT_WEIGHTS.load(weights=weights, random_weights=random_weights)
    before, after = previous_img, img
    if frames == 'gt':
        if previous_img2 is None or img2 is None:
            raise InvalidValueError("frames='gt' requires ground-truth frames. Pass them, or use frames='result'.")
        check_images(previous_img, previous_img2)
        check_images(img, img2)
        before, after = previous_img2, img2
    motion = _motion_between(before, after, estimate, mask)
    return error_along(previous_img, img, *motion, crop=crop, crop_border=crop_border)


calculate_warping_error = for_basicsr(warping_error, 'calculate_warping_error')


def error_along(
    previous_img: np.ndarray,
    img: np.ndarray,
    flow: np.ndarray,
    visible: np.ndarray,
    *,
    crop: Crop | None = None,
    crop_border: int | None = None,
) -> float:
    """Compute the warping error between two consecutive frames from a precomputed optical flow.

    The second frame is warped back to the first, and the mean squared error is multiplied by 1000. Both frames are
    uint8 arrays (h, w, 3) and are normalized to [0, 1] first. ``flow`` (h, w, 2) contains the x and y displacements
    from the first frame to the second, in pixels. Pixels outside the ``visible`` mask (h, w) or the crop are ignored.

    Raises:
        NoValueError: If the region contains no visible pixel.
    """
    inside = crop_slices(img.shape[:2], crop, crop_border)
    counted = visible[inside]
    if not counted.any():
        raise NoValueError('The warping error is undefined: no pixel of the previous frame is visible in this frame.')
    warped = _sample(in_color(img), flow)[inside]
    difference = (warped - in_color(previous_img)[inside])[counted] / 255
    return float(_SCALE * np.square(difference).mean())


def visible_pixels(forward: np.ndarray, backward: np.ndarray, *, mask: WarpingMask = 'consistency') -> np.ndarray:
    """Return a mask (h, w) of the pixels of a frame that are visible in the next frame.

    Args:
        forward: Flow (h, w, 2) from the frame to the next frame, as x and y displacements in pixels.
        backward: Flow from the next frame back to the frame.
        mask: 'consistency' keeps pixels that stay inside the frame and pass the forward-backward check
            |w + w'|^2 <= 0.01 (|w|^2 + |w'|^2) + 0.5, where w is the forward flow and w' is the backward flow at the
            target of w. 'ruder' also excludes motion boundaries by requiring
            |grad u|^2 + |grad v|^2 <= 0.01 |w|^2 + 0.002.

    Source: Sundaram et al., Dense point trajectories by GPU-accelerated large displacement optical flow (2010). Ruder
        et al., Artistic style transfer for videos (2016), and Lai et al. use both conditions.
    """
    height, width = forward.shape[:2]
    forward, backward = (flow.astype(np.float64) for flow in (forward, backward))
    back = _sample(backward, forward)
    x, y = forward[..., 0] + np.arange(width), forward[..., 1] + np.arange(height)[:, None]
    is_inside = (x >= 0) & (x <= width - 1) & (y >= 0) & (y <= height - 1)
    length = _squared(forward)
    part, offset = _OCCLUDED
    visible = is_inside & (_squared(forward + back) <= part * (length + _squared(back)) + offset)
    if mask == 'ruder':
        part, offset = _AT_BOUNDARY
        ends = [np.take(forward, [-1], axis) for axis in (0, 1)]  # replicate the last row and column
        gradient = sum(_squared(np.diff(forward, axis=axis, append=end)) for axis, end in enumerate(ends))
        visible &= gradient <= part * length + offset
    return visible


def _squared(vectors: np.ndarray) -> np.ndarray:
    return np.square(vectors).sum(-1)


def _sample(image: np.ndarray, flow: np.ndarray) -> np.ndarray:
    """Warp an image (h, w, C) with a flow, in float64 so that integer displacements preserve the pixel values."""
    sampled = warp(_to_tensor(image), _to_tensor(flow))
    return sampled[0].permute(1, 2, 0).numpy()  # -> (h, w, C)


def _to_tensor(image: np.ndarray) -> Tensor:
    return torch.from_numpy(image).permute(2, 0, 1)[None].double()  # (h, w, C) -> (1, C, h, w)


def _motion_between(before: np.ndarray, after: np.ndarray, estimate: Estimator, mask: WarpingMask) -> _Motion:
    forward = estimate(before, after)
    return forward, visible_pixels(forward, estimate(after, before), mask=mask)


def _measure(restored: Frame, truth: Frame | None, context: MetricContext) -> float:
    followed = truth if context.settings['frames'] == 'gt' else restored
    assert followed is not None
    return measure_along(restored, followed, context)


def measure_along(restored: Frame, followed: Frame, how: MetricContext) -> float:
    """Compute the warping error between a restored frame and the previous restored frame.

    The optical flow is estimated from ``followed``, which is the ground-truth frame or ``restored`` itself.
    """
    settings = how.settings
    assert restored.previous is not None
    motion = _motion_to(followed, how.network or dis_flow, settings['mask'])
    crop, border = settings['crop'], settings['crop_border']
    return error_along(restored.previous.image, restored.image, *motion, crop=crop, crop_border=border)


def _motion_to(frame: Frame, estimate: Estimator, mask: WarpingMask) -> _Motion:
    """Return the optical flow from the previous frame to ``frame``, and a mask of the non-occluded pixels.

    The result is cached on ``frame``.
    """
    before = frame.previous
    assert before is not None
    compute = partial(_motion_between, before.image, frame.image, estimate, mask)
    return frame.once((_motion_to, id(estimate), mask), compute, of_pair=True)


def without_raft(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return ``MetricSpec`` overrides that remove the RAFT requirements if another flow estimator is selected."""
    if settings['flow'] == 'raft':
        return {}
    return {'weights': None, 'may_use_device': False, 'packages': ('numpy', 'opencv-python', 'torch')}


def _needs_less(settings: Mapping[str, Any]) -> dict[str, Any]:
    less = without_raft(settings)
    if settings['frames'] == 'result':
        less['needs_ground_truth'] = False
    return less


register(
    MetricSpec(
        name='warping_error',
        label='E_warp x1e3',
        summary='motion-compensated MSE between consecutive frames (pixel range [0, 1]), multiplied by 1000',
        direction='lower',
        decimals=3,
        unit='1e-3, pixels in [0, 1]',
        aspect='motion',
        looks_at='previous',
        settings={
            'flow': 'warping_flow',
            'frames': 'warping_frames',
            'mask': 'warping_mask',
            'crop': 'warping_crop',
            'crop_border': 'crop_border',
        },
        packages=('numpy', 'torch', 'torchvision'),
        weights=RAFT_WEIGHTS,
        may_use_device=True,
        needs_less=_needs_less,
        measure=_measure,
        function=calculate_warping_error,
    )
)
