"""Tests of the mosaic metric."""

import numpy as np
import pytest

from dlvr_plugin.metrics import mosaic
from dlvr_plugin.metrics.spec import NoValueError

NOISE = np.random.default_rng(0).integers(0, 256, (2, 256, 256, 3)).astype(np.uint8)


def test_stationary_noise_has_no_mosaic_and_blocks_have_100_percent():
    assert mosaic(NOISE)[0] < 2
    # Two of the four second differences in a block contain a step, so the energies are e, e, 0 and 0.
    assert mosaic(NOISE.repeat(4, 1).repeat(4, 2)) == pytest.approx([100, 100], abs=0.1)


def test_energies_are_pooled_over_the_frames():
    blocks = NOISE[0, ..., 0].repeat(4, 0).repeat(4, 1)
    first, second = mosaic(iter([blocks, np.roll(blocks, 2, (0, 1))]))
    assert first == second < 1


@pytest.mark.filterwarnings('error')
def test_flat_direction_counts_as_zero():
    assert mosaic([np.full((8, 8, 3), 77, np.uint8)]) == [0]
    stripes = NOISE[0, :1].repeat(16, 0).repeat(4, 1)
    assert mosaic([stripes]) == pytest.approx([50], abs=0.1)


def test_tiny_frame_has_no_value():
    with pytest.raises(NoValueError, match='6x6'):
        mosaic([NOISE[0, :5]])


def test_border_can_be_cropped():
    framed = NOISE[0].repeat(4, 0).repeat(4, 1)[:128, :128]
    framed[16:-16, 16:-16] = 0
    assert (mosaic([framed], crop_border=16), mosaic([framed])[0] > 50) == ([0], True)
