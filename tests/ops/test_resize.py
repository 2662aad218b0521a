import numpy as np
import pytest
from basicsr.utils.matlab_functions import imresize

from dlvr_plugin.ops.resize import enlarge_image


@pytest.mark.parametrize('scale', [2, 3, 4])
@pytest.mark.parametrize('size', [(5, 6), (24, 31)])
def test_upscaling_matches_basicsr_imresize(scale, size):
    image = np.random.default_rng(0).integers(0, 256, (*size, 3)).astype(np.uint8)
    expected = np.round(np.clip(imresize(image / 255.0, scale), 0, 1) * 255)
    found = enlarge_image(image, scale)
    assert found.dtype == np.uint8
    assert found.shape == expected.shape
    assert np.abs(found - expected).max() <= 1  # ties may be rounded differently
    assert (found == expected).mean() > 0.999


def test_upscaling_handles_single_pixel_and_scale_one():
    pixel = np.array([[[3, 200, 77]]], np.uint8)
    assert (enlarge_image(pixel, 4) == pixel).all()
    assert enlarge_image(pixel, 1) is pixel
