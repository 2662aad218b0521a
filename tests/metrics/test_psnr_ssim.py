import cv2
import numpy as np
import pytest
import torch
from basicsr.metrics import calculate_psnr, calculate_ssim

from dlvr_plugin.metrics.psnr_ssim import psnr, psnr_of_batch, ssim, ssim_of_batch


def pairs():
    rng = np.random.default_rng(0)
    noise = rng.integers(0, 256, (70, 91, 3)).astype(np.uint8)
    smooth = cv2.GaussianBlur(noise, (0, 0), 3)
    bright = np.full_like(noise, 250)
    striped = bright.copy()
    striped[::2] += 1
    return {
        'noise': (noise, rng.integers(0, 256, noise.shape).astype(np.uint8)),
        'smooth': (smooth, cv2.GaussianBlur(smooth, (0, 0), 1)),
        'flat and bright': (bright, striped),
        'black and white': (np.zeros_like(noise), np.full_like(noise, 255)),
    }


def to_batch(image):
    return torch.from_numpy(image).permute(2, 0, 1).unsqueeze(0)


@pytest.mark.parametrize('name', list(pairs()))
@pytest.mark.parametrize('crop_border', [0, 8])
@pytest.mark.parametrize('color_space', ['rgb', 'y'])
def test_numpy_and_torch_psnr_and_ssim_match_basicsr(name, crop_border, color_space):
    img, img2 = pairs()[name]
    options = {'crop_border': crop_border, 'color_space': color_space}
    for ours, batched, reference in (
        (psnr, psnr_of_batch, calculate_psnr),
        (ssim, ssim_of_batch, calculate_ssim),
    ):
        expected = reference(img, img2, crop_border=crop_border, test_y_channel=color_space == 'y')
        assert ours(img, img2, **options) == pytest.approx(expected, abs=1e-4)
        assert batched(to_batch(img), to_batch(img2), **options).item() == pytest.approx(expected, abs=1e-4)


def test_identical_images_get_perfect_scores():
    img, _ = pairs()['noise']
    assert psnr(img, img) == float('inf')
    assert ssim(img, img) == pytest.approx(1, abs=1e-6)


@pytest.mark.parametrize('function', [psnr, ssim])
def test_invalid_images_are_rejected(function):
    img, _ = pairs()['noise']
    with pytest.raises(ValueError, match=r'\(70, 91\).*\(69, 91\)'):
        function(img, img[1:])
    with pytest.raises(ValueError, match='float64'):
        function(img / 255, img)
    with pytest.raises(ValueError, match='crop_border 40'):
        function(img, img, crop_border=40)
