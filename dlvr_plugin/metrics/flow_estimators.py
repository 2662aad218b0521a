"""Optical flow estimators for the temporal metrics: OpenCV's DIS and torchvision's RAFT."""

from functools import partial
from pathlib import Path

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor, nn
from torchvision.models.optical_flow import Raft_Large_Weights, raft_large

from dlvr_plugin.core.random_state import seeded_on_cpu
from dlvr_plugin.metrics.frames import check_size, in_color, to_grey
from dlvr_plugin.metrics.weights import WeightsSpec
from dlvr_plugin.weights.pretrained import load_weights, missing_published, read_file_or_published

_RAFT_URL = Raft_Large_Weights.C_T_SKHT_V2.url
_RAFT_STRIDE, _RAFT_MIN_SIDE = 8, 128  # pixels; required by RAFT's correlation pyramid
_DIS_MIN_SIDE = 16  # pixels; the coarsest pyramid level must fit one patch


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
