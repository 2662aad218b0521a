"""The benchmark's control for a result that seems better only because its effect is weaker."""

import cv2
import numpy as np
import pytest

from dlvr_plugin.data.preparation.build import write_clip
from tests.benchmarks.scripts import import_script

blending = import_script('blending')


def image_of(values):
    return (128 + values).round().astype(np.uint8)[..., None].repeat(3, 2)


@pytest.mark.parametrize('length', [1, 3])
@pytest.mark.parametrize(('gentle', 'expected'), [(-13, 13), (30, 20), (2, 10)], ids=['between', 'worse', 'better'])
def test_blend_is_the_strongest_with_the_same_psnr(tmp_path, length, gentle, expected):
    errors = {'gt': 0, 'start': 10, 'strong': 20, 'gentle': gentle}
    for name, error in errors.items():
        write_clip(tmp_path / name / 'clip', length * [image_of(np.full((24, 24), error))])
    files = list(blending.blend_like(*(tmp_path / name for name in errors)).rglob('*.png'))
    assert [np.unique(cv2.imread(str(file))).tolist() for file in files] == length * [[128 + expected]]
