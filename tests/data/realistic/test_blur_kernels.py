import math
from functools import partial

import numpy as np
import pytest
import torch
from scipy import ndimage, special

from dlvr_plugin.data.realistic.stages import blur, blur_kernels, sinc_kernels

SIZE = 21
gaussian_kernels, plateau_kernels = (partial(blur_kernels, shape) for shape in ('gaussian', 'plateau'))


def offsets(size: int) -> np.ndarray:
    return np.arange(size) - size // 2


def second_moments(kernel: torch.Tensor) -> np.ndarray:
    """Return the covariance matrix (2, 2) of a kernel, treated as a distribution over x and y."""
    weights, place = kernel.double().numpy(), offsets(len(kernel))
    y, x = np.meshgrid(place, place, indexing='ij')
    return np.array([[(weights * a * b).sum() for b in (x, y)] for a in (x, y)])


@pytest.mark.parametrize('make', [gaussian_kernels, plateau_kernels])
@pytest.mark.parametrize('beta', [0.5, 1.0, 3.0])
def test_kernels_are_normalized_and_symmetric(make, beta):
    kernels = make(size=SIZE, sigma_x=[0.2, 3], sigma_y=[1, 0.5], angle=[0.3, -2], beta=[beta] * 2)
    assert kernels.shape == (2, SIZE, SIZE)
    torch.testing.assert_close(kernels.sum((1, 2)), torch.ones(2))
    torch.testing.assert_close(kernels, kernels.flip(1, 2))
    assert (kernels.flatten(1).argmax(1) == SIZE**2 // 2).all()


@pytest.mark.parametrize('angle', [0.0, 0.4, math.pi / 2, -2.0])
def test_gaussian_covariance_matches_sigmas_and_angle(angle):
    (kernel,) = gaussian_kernels(size=SIZE, sigma_x=[2.0], sigma_y=[1.0], angle=[angle], beta=[1.0])
    turn = np.array([[math.cos(angle), -math.sin(angle)], [math.sin(angle), math.cos(angle)]])
    np.testing.assert_allclose(second_moments(kernel), turn @ np.diag([4.0, 1.0]) @ turn.T, atol=0.01)


def test_beta_controls_kernel_shape():
    kernels = gaussian_kernels(size=SIZE, sigma_x=[3.0] * 3, sigma_y=[3.0] * 3, angle=[0.0] * 3, beta=[0.5, 1, 4])
    middle = kernels[:, SIZE // 2, SIZE // 2 :]
    ratio = (middle[:, 2] / middle[:, 0]).tolist()  # two pixels from the center: (2/3)^2 = 4/9
    np.testing.assert_allclose(ratio, [math.exp(-0.5 * (4 / 9) ** beta) for beta in (0.5, 1, 4)], rtol=1e-5)
    plateau = plateau_kernels(size=SIZE, sigma_x=[3.0], sigma_y=[3.0], angle=[0.0], beta=[2.0])[0, SIZE // 2]
    assert float(plateau[SIZE // 2 + 3] / plateau[SIZE // 2]) == pytest.approx(0.5)  # 1 / (1 + 1)


def test_near_zero_sigma_leaves_frames_unchanged():
    kernels = gaussian_kernels(size=7, sigma_x=[1e-200], sigma_y=[1e-200], angle=[0.5], beta=[1.0])
    frames = torch.rand(1, 3, 8, 8)
    torch.testing.assert_close(blur(frames, kernels), frames)


@pytest.mark.parametrize(('size', 'cutoff'), [(7, 1 / 3), (21, 0.2), (13, 1.0)])
def test_sinc_kernel_matches_reference_formula(size, cutoff):
    y, x = np.meshgrid(offsets(size), offsets(size), indexing='ij')
    radius, omega = np.hypot(x, y), cutoff * math.pi
    radius[size // 2, size // 2] = 1e-9
    expected = omega * special.j1(omega * radius) / (2 * math.pi * radius)
    np.testing.assert_allclose(sinc_kernels(size=size, cutoff=[cutoff])[0], expected / expected.sum(), atol=1e-6)


@pytest.mark.parametrize('size', [7, 21])
@pytest.mark.parametrize(('height', 'width'), [(30, 44), (8, 6)])
def test_blur_matches_per_frame_scipy_convolution(size, height, width):
    frames = torch.rand(2, 3, height, width)
    kernels = gaussian_kernels(size=size, sigma_x=[2, 0.6], sigma_y=[1, 0.7], angle=[0.7, 2], beta=[1, 1.5])
    actual = blur(frames, kernels)
    for frame, kernel, blurred in zip(frames, kernels, actual, strict=True):
        for plane, out in zip(frame, blurred, strict=True):
            expected = ndimage.convolve(plane.double().numpy(), kernel.double().numpy(), mode='mirror')
            np.testing.assert_allclose(out, expected, atol=1.2e-5)  # outer rings with weight below 1e-5 are skipped
