import cv2
import numpy as np
import pytest

from dlvr_plugin.data import Degradation
from dlvr_plugin.data.alignment import align_frames, describe_misalignment
from dlvr_plugin.data.degradations import degrade_images
from dlvr_plugin.data.preparation.demo_clips import load_photograph

PHOTO = np.ascontiguousarray(load_photograph('coffee')[:384, :576])


def downscale(image, kind='BI', scale=4):
    return degrade_images([image], Degradation(type=kind, scale=scale))


@pytest.mark.parametrize('kind', ['BI', 'BD'])
@pytest.mark.parametrize('scale', [2, 3, 4])
def test_alignment_check_accepts_each_downsampling_method(kind, scale):
    patches = list(align_frames(PHOTO, downscale(PHOTO, kind, scale), scale))
    assert len(patches) >= 3
    assert set(patches) == {((0, 0), True)}


@pytest.mark.parametrize('shift', [(0, 1), (-2, 3), (4, 0), (0, -7)])
def test_alignment_check_reports_shift_in_ground_truth_pixels(shift):
    moved = np.roll(PHOTO, (-shift[0], -shift[1]), (0, 1))
    assert f'by {shift}' in describe_misalignment(PHOTO, downscale(moved), 4)


def test_alignment_check_tolerates_noise_compression_and_interpolation():
    lq = downscale(PHOTO)
    noisy = np.clip(lq + np.random.normal(0, 15, lq.shape), 0, 255).astype(np.uint8)
    jpeg = cv2.imdecode(cv2.imencode('.jpg', lq, [cv2.IMWRITE_JPEG_QUALITY, 30])[1], cv2.IMREAD_COLOR)
    others = (cv2.INTER_AREA, cv2.INTER_LINEAR, cv2.INTER_CUBIC)
    for image in (noisy, jpeg, *(cv2.resize(PHOTO, (144, 96), interpolation=each) for each in others)):
        assert describe_misalignment(PHOTO, image, 4) is None


def test_alignment_check_detects_wrong_scale():
    zoomed = cv2.resize(PHOTO[6:378, 9:567], (576, 384), interpolation=cv2.INTER_CUBIC)
    assert 'shift varies' in describe_misalignment(PHOTO, downscale(zoomed), 4)
    half_cropped = np.ascontiguousarray(downscale(PHOTO, 'BI', 2)[48:144, 72:216])
    assert 'different content' in describe_misalignment(PHOTO, half_cropped, 4)


def test_alignment_check_detects_mismatched_lq_and_gt_content():
    other = np.ascontiguousarray(load_photograph('astronaut')[:384, :512])
    other = cv2.resize(other, (576, 384))
    assert 'different content' in describe_misalignment(PHOTO, downscale(other), 4)


def test_alignment_check_tolerates_blur_at_scale_1():
    blurred = cv2.blur(PHOTO, (5, 1))
    assert describe_misalignment(PHOTO, blurred, 1) is None
    assert {patch.offset for patch in align_frames(PHOTO, np.roll(PHOTO, 1, 0), 1)} == {(-1, 0)}


def test_alignment_check_skips_textureless_and_tiny_frames():
    flat = np.full((96, 96, 3), 120, np.uint8)
    assert not list(align_frames(flat, flat[:24, :24].copy(), 4))
    assert not list(align_frames(PHOTO[:48, :48].copy(), PHOTO[:12, :12].copy(), 4))
