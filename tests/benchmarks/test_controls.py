"""The benchmark's checks against results that only seem better: aliasing, lost contrast, and a merely weaker effect."""

import cv2
import numpy as np
import pytest

from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.metrics import mosaic
from tests.benchmarks.scripts import import_script

artifacts, blending = map(import_script, ('artifacts', 'blending'))


def image_of(values):
    return (128 + values).round().astype(np.uint8)[..., None].repeat(3, 2)


def noise(size):
    return np.random.default_rng(0).normal(0, 15, (size, size))


def test_aliasing_counts_the_mirrored_copies():
    spaced = np.kron(noise(128), [[1, 0], [0, 0]])  # the spectrum repeats at 3 of the 15 shifts
    assert artifacts.aliasing([image_of(spaced)], 4) == pytest.approx((3 / 15) ** 0.5, abs=0.01)
    assert artifacts.aliasing([image_of(noise(256))], 4) < 0.05
    assert artifacts.aliasing([image_of(np.zeros((32, 32)))], 4) == 0


def test_aliasing_detects_a_pattern_that_the_mosaic_misses():
    blocks = [image_of(np.kron(noise(128), np.ones((2, 2))))]  # each second difference contains one step
    assert mosaic(blocks)[0] < 2
    assert artifacts.aliasing(blocks, 4) > 0.3


def test_coarse_contrast_ignores_fine_detail():
    coarse, fine = (40 * np.tile(np.sin(2 * np.pi * each * np.arange(96)), (80, 1)) for each in (0.08, 0.3))
    assert artifacts.coarse_contrast(image_of(0.8 * coarse + fine), image_of(coarse)) == pytest.approx(0.8, abs=0.01)


@pytest.mark.parametrize('length', [1, 3])
@pytest.mark.parametrize(('gentle', 'expected'), [(-13, 13), (30, 20), (2, 10)], ids=['between', 'worse', 'better'])
def test_blend_is_the_strongest_with_the_same_psnr(tmp_path, length, gentle, expected):
    errors = {'gt': 0, 'start': 10, 'strong': 20, 'gentle': gentle}
    for name, error in errors.items():
        write_clip(tmp_path / name / 'clip', length * [image_of(np.full((24, 24), error))])
    files = list(blending.blend_like(*(tmp_path / name for name in errors)).rglob('*.png'))
    assert [np.unique(cv2.imread(str(file))).tolist() for file in files] == length * [[128 + expected]]


def test_profile_shows_the_middle_row_over_time():
    frames = np.zeros((3, 5, 4, 3), np.uint8)
    frames[range(3), 2, range(3)] = 255
    assert import_script('sheets').profile_of(frames)[..., 0].argmax(1).tolist() == [0, 0, 1, 1, 2, 2]
