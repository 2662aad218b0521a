"""The Triton kernel against torchvision's operator in float64: on a real GPU, or else in Triton's interpreter."""

import math
import multiprocessing
from concurrent.futures import ProcessPoolExecutor

import pytest
import torch
from torchvision.ops import deform_conv2d

pytest.importorskip('triton')
pytestmark = pytest.mark.slow
DEVICE = 'cuda' if torch.cuda.is_available() else 'cpu'


def prepare():
    torch.backends.cudnn.allow_tf32 = False


@pytest.fixture(scope='module')
def in_process():
    with ProcessPoolExecutor(1, multiprocessing.get_context('spawn'), prepare) as pool:
        with pytest.MonkeyPatch.context() as patch:  # Triton reads it when the process imports it
            patch.setenv('TRITON_INTERPRET', str(int(DEVICE == 'cpu')))
            pool.submit(int).result()
        yield lambda function, *args: pool.submit(function, *args).result()


def arguments_of(batch, channels, groups, height, width):
    """Return x, offset, weight, bias and mask. Many samples are outside the frame, or exactly on a pixel."""
    offset = 2 * torch.randn(batch, 18 * groups, height, width)
    offset[..., 0] = 0
    x, mask = torch.randn(batch, channels, height, width), torch.rand(batch, 9 * groups, height, width)
    return [x, offset, torch.randn(5, channels, 3, 3), torch.randn(5), mask]


def results_of(convolve, arguments):
    output = convolve(*(each.requires_grad_() for each in arguments))
    gradient = torch.arange(output.numel(), device=output.device).view(output.shape).sin().to(output.dtype)
    return [each.detach().double().cpu() for each in (output, *torch.autograd.grad(output, arguments, gradient))]


def of_kernel(arguments):
    from dlvr_plugin.ops.deform_conv_triton import convolve

    return results_of(convolve, [each.to(DEVICE) for each in arguments])


def of_torchvision(arguments):
    return results_of(lambda *x: deform_conv2d(*x[:4], padding=1, mask=x[4]), [each.double() for each in arguments])


def assert_near(found, expected, tolerance):
    for name, one, other in zip(('output', 'x', 'offset', 'weight', 'bias', 'mask'), found, expected, strict=True):
        assert (one - other).norm() <= tolerance * other.norm(), name


@pytest.mark.parametrize('shape', [(2, 16, 2, 5, 7), (1, 18, 3, 6, 4), (3, 1, 1, 1, 3)], ids=str)
def test_output_and_gradients_match_torchvision(in_process, shape):
    arguments = arguments_of(*shape)
    assert_near(in_process(of_kernel, arguments), of_torchvision(arguments), 1e-5)


@pytest.mark.skipif(DEVICE == 'cpu', reason='requires a GPU')
@pytest.mark.parametrize(('dtype', 'tolerance'), [(torch.bfloat16, 1e-2), (torch.float16, 2e-3)])
def test_half_precision_keeps_exact_positions_in_wide_frames(in_process, dtype, tolerance):
    arguments = [each.to(dtype) for each in arguments_of(2, 64, 8, 9, 2500)]
    assert_near(in_process(of_kernel, arguments), of_torchvision(arguments), tolerance)


@pytest.mark.parametrize('value', [math.nan, math.inf, -1e30])
def test_offset_that_is_not_in_the_frame_samples_zero(in_process, value):
    arguments = arguments_of(1, 4, 1, 4, 4)
    arguments[1][:, ::5] = 1000
    expected = of_torchvision(arguments)
    arguments[1][:, ::5] = value
    assert_near(in_process(of_kernel, arguments), expected, 1e-5)
