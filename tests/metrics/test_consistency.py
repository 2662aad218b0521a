import math

import numpy as np
import pytest
from basicsr.metrics import calculate_psnr
from basicsr.utils.matlab_functions import imresize

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.degradations import Degradation, degrade_images
from dlvr_plugin.metrics import consistency


def shrunk(image, scale):
    small = imresize(image.astype(np.float64) / 255, 1 / scale)
    return np.round(np.clip(small, 0, 1) * 255).astype(np.uint8)


@pytest.mark.parametrize('scale', [2, 3, 4])
def test_consistency_matches_basicsr_imresize_and_psnr(texture, scale):
    truth = np.ascontiguousarray(texture[:144, :168])
    lq = shrunk(np.roll(truth, 1, axis=1), scale)
    noisy = np.clip(truth + np.random.default_rng(0).normal(0, 20, truth.shape), 0, 255).astype(np.uint8)
    # The tolerance covers ties that round in the other direction.
    assert consistency(noisy, lq) == pytest.approx(calculate_psnr(shrunk(noisy, scale), lq, 0), abs=0.01)


def test_lr_psnr_is_infinite_for_exact_bicubic_downscale(texture):
    lq = degrade_images([texture], Degradation(type='BI', scale=4))
    assert consistency(texture, lq) == math.inf
    lq[3, 5, 1] += 1  # one value of 36x44x3
    assert consistency(texture, lq) == pytest.approx(10 * math.log10(255**2 * lq.size))


def test_images_of_equal_size_are_compared_without_resizing(texture):
    other = np.roll(texture, 2, axis=0)
    assert consistency(texture, other) == pytest.approx(calculate_psnr(texture, other, 0), abs=1e-4)


@pytest.mark.parametrize('size', [(36, 43), (72, 44), (145, 177), (100, 44)])
def test_non_integer_scale_is_rejected(texture, size):
    with pytest.raises(InvalidValueError, match=rf'multiple.*\({size[0]}, {size[1]}\)'):
        consistency(texture, np.zeros((*size, 3), np.uint8))
