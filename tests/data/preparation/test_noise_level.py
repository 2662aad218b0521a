import math

import cv2
import numpy as np
import pytest

from dlvr_plugin.data.preparation.integrity import measure_noise
from tests.cli.datasets import check
from tests.data.video.field_videos import film, weave


def waves(sigma):
    """Return a smooth gray image with white noise."""
    gray = 128 + 12 * np.sin(np.arange(160) / 6) + np.random.normal(0, sigma, (120, 160))
    return np.round(gray).astype(np.uint8)[..., None].repeat(3, axis=2)


@pytest.mark.parametrize('sigma', [0.5, 2, 4])
def test_noise_is_the_standard_deviation_of_white_noise(sigma):
    image = waves(sigma)
    image[:, :40] = 0  # black bars and texture are not smooth regions
    image[:, 120:] = np.random.randint(0, 256, (30, 10, 1)).repeat(4, 0).repeat(4, 1)
    assert measure_noise(image) == pytest.approx(math.hypot(sigma, 12**-0.5), rel=0.07)  # with the rounding error


@pytest.mark.parametrize('size', [(1, 1), (64, 64)])
def test_noise_of_flat_image_is_nan(size):
    assert math.isnan(measure_noise(np.zeros((*size, 3), np.uint8)))


@pytest.mark.parametrize(('sigma', 'level'), [(0.5, 'note'), (2, 'warning')])
def test_data_check_reports_noise(tmp_path, capsys, sigma, level):
    cv2.imwrite(str(tmp_path / 'a.png'), waves(sigma))
    assert check(tmp_path) == 0
    (line,) = (line for line in capsys.readouterr().out.splitlines() if 'smooth regions' in line)
    assert line.startswith(level)


def test_data_check_warns_about_combed_frames(tmp_path, capsys):
    for clip, frames in (('whole', film(6)), ('combed', weave(film(12)))):
        (tmp_path / clip).mkdir()
        for index, frame in enumerate(frames):
            cv2.imwrite(str(tmp_path / clip / f'{index}.png'), frame)
    assert check(tmp_path) == 0
    (line,) = (line for line in capsys.readouterr().out.splitlines() if '--deinterlace' in line)
    assert 'clip combed' in line
