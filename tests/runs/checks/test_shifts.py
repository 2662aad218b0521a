import re

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.runs.checks.shifts import Shift, find_shifts
from tests.conftest import make_clip
from tests.helpers import write_video

RNG = np.random.default_rng(0)
SCENE = cv2.normalize(cv2.GaussianBlur(RNG.normal(size=(64, 80)), (0, 0), 1.5), None, 0, 255, cv2.NORM_MINMAX)


def to_frames(images):
    return {index: image.clip(0, 255).round().astype(np.uint8) for index, image in enumerate(images)}


ZOOM = to_frames(cv2.warpAffine(SCENE, cv2.getRotationMatrix2D((40, 32), 0, 1 + t / 20), (80, 64)) for t in range(9))
STILL = to_frames([SCENE] * 9)
NOISY = to_frames(SCENE + RNG.normal(0, 5, SCENE.shape) for _ in range(9))
FADE = to_frames(SCENE * t / 8 for t in range(9))
BLACK = to_frames([0 * SCENE] * 9)


def restore(truth, shift):
    """Return blurry, darker and shifted copies of the middle frames."""
    blurry = {index: cv2.GaussianBlur(truth[index - shift.late], (0, 0), 1.5) * 0.8 for index in range(2, 7)}
    return {index: np.roll(image, shift[1:], (0, 1)).astype(np.uint8) for index, image in blurry.items()}


@pytest.mark.parametrize('shift', [Shift(late=1), Shift(late=-2), Shift(right=1), Shift(down=-2, right=1)])
def test_shift_is_found(shift):
    assert list(find_shifts(restore(ZOOM, shift), ZOOM)) == [shift]


@pytest.mark.parametrize('truth', [ZOOM, STILL, NOISY, FADE, BLACK])
def test_aligned_result_has_no_shift(truth):
    assert not find_shifts(restore(truth, Shift()), truth)
    assert not find_shifts({4: truth[4]}, truth)


def test_unrelated_result_has_no_shift():
    assert not find_shifts({index: RNG.integers(0, 256, SCENE.shape, np.uint8) for index in range(2, 7)}, ZOOM)


def test_evaluate_warns_only_about_the_shifted_method(tmp_path, host_log):
    make_clip(tmp_path / 'gt/a', 7, (32, 40))  # pans by one pixel per frame
    frames = [cv2.imread(str(path)) for path in sorted((tmp_path / 'gt/a').iterdir())]
    write_video(tmp_path / 'a.mkv', [frames[0], *frames[:-1]], codec='FFV1')
    results = [f'good={tmp_path / "gt"}', f'bad={tmp_path / "a.mkv"}']
    assert main(['evaluate', '--gt', str(tmp_path / 'gt'), '--results', *results, '--jobs', '1']) == 0
    (warning,) = (line for line in host_log if 'shifted' in line)
    assert re.match('bad .*Clip a is 1 frame late.* or 1 pixel too far right', warning)
