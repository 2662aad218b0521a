import cv2
import numpy as np
import pytest
from scipy.ndimage import map_coordinates

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.metrics import flicker, warping_error
from dlvr_plugin.metrics.spec import NoValueError
from dlvr_plugin.metrics.warping_error import error_along, visible_pixels


def constant_flow(x, y, size=(96, 128)):
    return np.broadcast_to(np.array([x, y], np.float32), (*size, 2)).copy()


def reference(previous, current, before, after, *, ruder=False):
    """Compute the warping error from its definition, using SciPy's interpolation and OpenCV's flow."""
    estimator = cv2.DISOpticalFlow_create(cv2.DISOPTICAL_FLOW_PRESET_MEDIUM)
    grey = [cv2.cvtColor(each, cv2.COLOR_BGR2GRAY) for each in (before, after)]
    forward, backward = (estimator.calc(*pair, None).astype(np.float64) for pair in (grey, grey[::-1]))
    height, width = grey[0].shape
    rows, columns = np.mgrid[:height, :width].astype(np.float64)
    places = np.stack((rows + forward[..., 1], columns + forward[..., 0]))
    back = np.stack([map_coordinates(backward[..., axis], places, order=1, mode='nearest') for axis in (0, 1)], -1)
    lengths = (forward**2).sum(-1) + (back**2).sum(-1)
    visible = ((forward + back) ** 2).sum(-1) <= 0.01 * lengths + 0.5
    visible &= (places >= 0).all(0) & (places[0] <= height - 1) & (places[1] <= width - 1)
    if ruder:
        gradient = np.zeros((height, width))
        gradient[:-1] += ((forward[1:] - forward[:-1]) ** 2).sum(-1)
        gradient[:, :-1] += ((forward[:, 1:] - forward[:, :-1]) ** 2).sum(-1)
        visible &= gradient <= 0.01 * (forward**2).sum(-1) + 0.002
    errors = []
    for channel in range(3):
        warped = map_coordinates(current[..., channel].astype(np.float64), places, order=1, mode='nearest')
        errors.append(((warped - previous[..., channel]) / 255)[visible] ** 2)
    assert 0.3 < visible.mean() < 1
    return 1000 * np.mean(errors)


@pytest.mark.parametrize(('dx', 'dy'), [(3, 1), (-2, 4), (0, 0)])
def test_warping_error_is_zero_for_integer_translation(moving, dx, dy):
    previous, current = moving(dx, dy, 2)
    visible = visible_pixels(constant_flow(dx, dy), constant_flow(-dx, -dy))
    assert visible.sum() == (96 - abs(dy)) * (128 - abs(dx))  # pixels that leave the frame are excluded
    assert error_along(previous, current, constant_flow(dx, dy), visible) == pytest.approx(0, abs=1e-15)
    if dx:
        assert error_along(previous, current, constant_flow(0, 0), visible) > 1


@pytest.mark.parametrize('frames', ['gt', 'result'])
def test_dis_warping_error_is_near_zero_in_frame_interior(moving, frames):
    previous, current = moving(3, 1, 2)
    found = warping_error(previous, current, previous, current, frames=frames, crop='border', crop_border=16)
    assert 0 <= found < 0.05
    assert np.square(current / 255.0 - previous / 255.0).mean() * 1000 > 100 * found


def test_warping_error_is_mse_scaled_by_1000():
    previous, current = np.full((20, 30, 3), 100, np.uint8), np.full((20, 30, 3), 151, np.uint8)
    everything = np.ones((20, 30), bool)
    assert error_along(previous, current, constant_flow(0, 0, (20, 30)), everything) == pytest.approx(40)
    previous[:, :15] = 151
    everything[:5, :15] = False  # 225 of the 525 remaining pixels are equal
    found = error_along(previous, current, constant_flow(0, 0, (20, 30)), everything)
    assert found == pytest.approx(40 * 300 / 525)
    cropped = error_along(previous, current, constant_flow(0, 0, (20, 30)), everything, crop='border', crop_border=6)
    assert cropped == pytest.approx(40 * 9 / 18)


def test_occluded_pixels_are_masked():
    """An 8x8 square moves 5 pixels to the right over a static background."""
    forward, backward = np.zeros((2, 20, 32, 2), np.float32)
    forward[6:14, 4:12, 0], backward[6:14, 9:17, 0] = 5, -5
    expected = np.ones((20, 32), bool)
    expected[6:14, 12:17] = False  # newly occluded background; disoccluded pixels are not in the previous frame
    np.testing.assert_array_equal(visible_pixels(forward, backward), expected)


@pytest.mark.parametrize('ruder', [False, True])
def test_warping_error_matches_reference_implementation(moving, ruder):
    before, after = moving(3, 2, 2)
    after[30:60, 40:80] = moving(-4, 1, 2)[1][30:60, 40:80]  # a patch with different motion
    previous, current = (cv2.GaussianBlur(each, (0, 0), 1) for each in (before, after))
    expected = reference(previous, current, before, after, ruder=ruder)
    found = warping_error(previous, current, before, after, mask='ruder' if ruder else 'consistency')
    assert found == pytest.approx(expected, rel=1e-6)
    without_gt = reference(previous, current, previous, current)
    assert warping_error(previous, current, frames='result') == pytest.approx(without_gt, rel=1e-6)


def test_warping_error_is_undefined_for_fully_occluded_frames(moving):
    previous, current = moving(0, 0, 2)
    visible = visible_pixels(constant_flow(200, 0), constant_flow(-200, 0))
    assert not visible.any()
    with pytest.raises(NoValueError, match='visible'):
        error_along(previous, current, constant_flow(200, 0), visible)


def test_warping_error_rejects_invalid_frames(moving):
    previous, current = moving(1, 0, 2)
    with pytest.raises(InvalidValueError, match="frames='result'") as caught:
        warping_error(previous, current)
    assert not isinstance(caught.value, NoValueError)  # a protocol could silently skip that error
    with pytest.raises(InvalidValueError, match='different sizes'):
        warping_error(previous, current, previous[:50], current[:50])
    small = np.zeros((15, 40, 3), np.uint8)
    with pytest.raises(InvalidValueError, match=r'DIS.*16x16.*\(15, 40\)'):
        warping_error(small, small, frames='result')


@pytest.mark.parametrize('mask', ['consistency', 'ruder'])
def test_flicker_equals_no_reference_warping_error(moving, mask):
    previous, current = moving(3, 2, 2)
    expected = warping_error(previous, current, frames='result', mask=mask)
    assert flicker(previous, current, mask=mask) == expected > 0


def test_flicker_detects_a_brightness_jump_despite_motion(moving):
    previous, current = moving(3, 1, 2)
    steady = flicker(previous, current, crop='border')
    jump = np.clip(current.astype(int) + 10, 0, 255).astype(np.uint8)
    assert flicker(previous, jump, crop='border') > 20 * steady
    assert flicker(previous, jump, crop='border') == pytest.approx(1000 * (10 / 255) ** 2, rel=0.2)
