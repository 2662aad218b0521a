"""Tests that WarpingLoss penalizes flicker but not errors that move with the scene."""

import pytest
import torch
from skimage import data

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses import WarpingLoss

PHOTO = torch.from_numpy(data.gravel()).expand(3, -1, -1) / 255


def pan(image, speed):
    return torch.stack([image[:, :96, speed * t : speed * t + 128] for t in range(3)])[None]


def test_brightness_flicker_in_static_scene_is_penalized():
    gt = pan(PHOTO, 0)
    value, style = WarpingLoss(loss_weight=3)(gt + torch.tensor([0, 0.1, 0]).view(3, 1, 1, 1), gt)
    assert value.item() == pytest.approx(3 * (0.01 * 0.1 - 0.01**2 / 2), rel=1e-3)
    assert style is None


def test_warping_loss_ignores_errors_that_move_with_scene():
    gt, detail = pan(PHOTO, 4), 0.1 * PHOTO.flip(1)
    following, standing = (WarpingLoss()(gt + pan(detail, speed), gt)[0] for speed in (4, 0))
    assert following < 0.05 * standing


def test_occluded_pixels_are_ignored():
    gt = torch.tensor([0.0, 1.0]).view(1, 2, 1, 1, 1).expand(1, 2, 3, 16, 16)
    assert WarpingLoss()(gt / 2, gt)[0] < 1e-12


@pytest.mark.parametrize('shape', [(2, 3, 16, 16), (2, 1, 3, 16, 16)])
def test_single_frames_are_rejected(shape):
    with pytest.raises(InvalidValueError, match='num_frame'):
        WarpingLoss()(torch.rand(shape), torch.rand(shape))
