import numpy as np
import pytest
from basicsr.metrics import calculate_metric
from scipy.ndimage import correlate

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.metrics import sharpness
from dlvr_plugin.metrics.spec import NoValueError

SOBEL = np.outer([1, 2, 1], [-1, 0, 1])


def reference_tenengrad(image, border):
    grey = np.round(image.astype(np.float64) @ (0.114, 0.587, 0.299))
    energy = sum(correlate(grey, kernel.astype(np.float64)) ** 2 for kernel in (SOBEL, SOBEL.T))
    return energy[border:-border, border:-border].mean()


@pytest.mark.parametrize('border', [1, 8])
def test_sharpness_matches_reference_tenengrad(texture, border):
    # OpenCV's grayscale conversion uses 14-bit weights, so individual pixels can differ by one level.
    assert sharpness(texture, crop_border=border) == pytest.approx(reference_tenengrad(texture, border), rel=1e-3)


def test_sharpness_of_ramp_and_edge_matches_closed_form_values():
    ramp = np.broadcast_to(3 * np.arange(40, dtype=np.uint8)[:, None], (30, 40, 3)).copy()
    assert sharpness(ramp) == 64 * 3**2
    edge = np.zeros((30, 40, 3), np.uint8)
    edge[:, 20:] = 100  # 2 of the 24 remaining columns have a gradient of 4 * 100
    assert sharpness(edge) == pytest.approx(400**2 * 2 / 24)


def test_sharpness_rejects_tiny_or_float_images():
    with pytest.raises(NoValueError, match=r'\(16, 40\).*border of 8'):
        sharpness(np.zeros((16, 40, 3), np.uint8))
    with pytest.raises(InvalidValueError, match='uint8'):
        sharpness(np.zeros((40, 40), np.float32))


def test_sharpness_ignores_ground_truth_argument_from_basicsr(texture):
    images = {'img': texture, 'img2': np.zeros_like(texture)}
    assert calculate_metric(images, {'type': 'calculate_sharpness', 'better': 'higher'}) == sharpness(texture)
