import cv2
import numpy as np
import pytest
import scipy.signal
import torch
import torch.nn.functional as F
from basicsr.utils.matlab_functions import imresize

from dlvr_plugin.data import Degradation, bicubic_downsample, gaussian_downsample, motion_blur
from dlvr_plugin.data.degradations import centered_gaussian_downsample
from dlvr_plugin.ops.resize import round_to_eight_bits


@pytest.mark.parametrize('scale', [2, 3, 4])
@pytest.mark.parametrize('size', [(12, 12), (24, 24), (60, 132), (240, 300)])
def test_bicubic_downsample_matches_basicsr_imresize(scale, size):
    frame = torch.rand(3, *size)
    torch.testing.assert_close(bicubic_downsample(frame, scale), imresize(frame, 1 / scale), atol=1e-6, rtol=0)


@pytest.mark.parametrize('size', [(30, 32), (8, 32)])
def test_bicubic_downsample_rejects_invalid_sizes(size):
    with pytest.raises(ValueError, match=f'got {size[0]}x{size[1]}'):
        bicubic_downsample(torch.rand(3, *size), 4)


@pytest.mark.parametrize(('scale', 'sigma'), [(4, 1.5), (2, 0.8), (3, 2.5), (1, 1.0)])
@pytest.mark.parametrize('size', [(24, 24), (60, 132)])
def test_gaussian_downsample_matches_strided_convolution(scale, sigma, size):
    frames = torch.rand(2, 3, *size)
    reach = int(3 * sigma)
    row = torch.from_numpy(cv2.getGaussianKernel(2 * reach + 1, sigma)).float()
    padded = F.pad(frames, (reach,) * 4, mode='reflect')
    expected = F.conv2d(padded.reshape(-1, 1, *padded.shape[-2:]), (row @ row.T)[None, None], stride=scale)
    actual = gaussian_downsample(frames, scale, sigma=sigma)
    torch.testing.assert_close(actual, expected.reshape(actual.shape), atol=1e-6, rtol=0)


def test_motion_blur_matches_known_values():
    frames = torch.tensor([0.0, 0.3, 0.9]).view(3, 1, 1, 1).expand(3, 3, 4, 5)
    torch.testing.assert_close(motion_blur(frames), torch.full((3, 4, 5), 0.4))
    # Averaging black and white gives half the light, which is 188 out of 255 in sRGB.
    black_and_white = torch.tensor([0.0, 1.0]).view(2, 1, 1, 1)
    assert motion_blur(black_and_white, linear_light=True).item() * 255 == pytest.approx(187.5, abs=0.1)
    same = torch.rand(1, 3, 4, 5)
    torch.testing.assert_close(motion_blur(same.repeat(3, 1, 1, 1), linear_light=True), same[0])


def test_8_bit_rounding_is_robust_to_float_errors():
    half_way = torch.tensor([0.5, 1.5, 100.5, 200.5], dtype=torch.float64).float() / 255
    for error in (-2e-7, 0.0, 2e-7):
        assert (round_to_eight_bits(half_way + error) * 255).round().tolist() == [0, 2, 100, 200]
    assert round_to_eight_bits(torch.tensor([-0.2, 1.3])).tolist() == [0.0, 1.0]


def test_motion_blur_window_is_clamped_at_clip_ends():
    blur = Degradation(type='motion_blur', scale=1, num_frame=5)
    assert blur.window(0, 9) == [0, 0, 0, 1, 2]
    assert blur.window(4, 9) == [2, 3, 4, 5, 6]
    assert blur.window(8, 9) == [6, 7, 8, 8, 8]
    assert Degradation(type='BI').window(3, 9) == [3]


@pytest.mark.parametrize(
    ('options', 'scale', 'error', 'message'),
    [
        ('bicubic', 4, ValueError, 'degradation.type.*BI, BD, .*motion_blur'),
        ({'type': 'BI', 'sigma': 2}, 4, ValueError, 'BI.*sigma'),
        ({'type': 'motion_blur', 'num_frame': 4}, 1, ValueError, 'num_frame.*odd.*4'),
        ('motion_blur', 4, ValueError, 'motion_blur.*scale.*got 4'),
    ],
)
def test_invalid_degradation_options_are_rejected(options, scale, error, message):
    with pytest.raises(error, match=message):
        Degradation.from_options(options, scale=scale)


@pytest.mark.parametrize('size', [(4, 8), (32, 44)])
def test_centered_bd_matches_a_filter_of_opencv(size):
    frame, kernel = torch.rand(3, *size), scipy.signal.windows.gaussian(12, 1.6)
    kernel /= kernel.sum()
    blurred = cv2.sepFilter2D(frame.permute(1, 2, 0).numpy(), -1, kernel, kernel, borderType=cv2.BORDER_REPLICATE)
    np.testing.assert_allclose(centered_gaussian_downsample(frame).permute(1, 2, 0), blurred[2::4, 2::4], atol=1e-6)


@pytest.mark.parametrize('scale', [1, 2, 3, 4])
def test_centered_bd_has_no_shift_and_stays_within_its_margin(scale):
    degrade, frame = Degradation(type='BD_centered', scale=scale), torch.rand(1, 3, 8 * scale, 8 * scale).double()
    torch.testing.assert_close(degrade(frame.flip(2, 3)), degrade(frame).flip(1, 2))
    torch.testing.assert_close(degrade(frame[..., scale:])[..., degrade.margin :], degrade(frame)[..., 2:])
