"""PSNR and SSIM implementations that match BasicSR's results and are several times faster."""

import functools
from collections.abc import Callable, Mapping
from typing import Annotated, Any

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.core.choices import ColorSpace
from dlvr_plugin.core.declarations import NOT_NEGATIVE
from dlvr_plugin.metrics.frames import Frame, check_images, is_grey
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, TooSmallError, for_basicsr, register

_Y_FROM_BGR = np.array([[24.966, 128.553, 65.481]]) / 255  # ITU-R BT.601, as MATLAB's rgb2ycbcr
_Y_OFFSET = 16
_C1, _C2 = (0.01 * 255) ** 2, (0.03 * 255) ** 2
_WINDOW, _SIGMA = 11, 1.5
_MIDDLE = np.float32(128)  # centering on this value keeps float32 variances accurate
_STRIP_ROWS = 48


def psnr(img: np.ndarray, img2: np.ndarray, *, crop_border: int = 8, color_space: ColorSpace = 'rgb') -> float:
    """Compute the peak signal-to-noise ratio (PSNR) between two images.

    Args:
        img: Restored image (h, w, 3), BGR, uint8.
        img2: Ground-truth image of the same size.
        crop_border: Number of pixels to crop from each edge.
        color_space: 'rgb' averages the error over all three channels. 'y' uses the unrounded BT.601 luma.

    Returns:
        The PSNR in dB, which is infinite for identical images. Higher is better.

    Raises:
        InvalidValueError: If the images differ in size, are not uint8 arrays (h, w, 3), or are too small to crop.

    Source: BasicSR's ``calculate_psnr``.
    """
    img, img2 = _crop(img, img2, crop_border)
    if color_space == 'y':
        img, img2 = _to_y(img), _to_y(img2)
    squared = cv2.norm(img, img2, cv2.NORM_L2SQR) / img.size
    return float(10 * np.log10(255**2 / squared)) if squared else float('inf')


def ssim(img: np.ndarray, img2: np.ndarray, *, crop_border: int = 8, color_space: ColorSpace = 'rgb') -> float:
    """Compute the structural similarity index (SSIM) between two images.

    Args:
        img: Restored image (h, w, 3), BGR, uint8.
        img2: Ground-truth image of the same size.
        crop_border: Number of pixels to crop from each edge.
        color_space: 'rgb' averages the SSIM over all three channels. 'y' uses the unrounded BT.601 luma.

    Returns:
        The SSIM, which is 1 for identical images. Higher is better.

    Raises:
        InvalidValueError: If the images differ in size, are not uint8 arrays (h, w, 3), or are smaller than 11x11
            pixels after cropping.

    Source: Wang et al., Image quality assessment: from error visibility to structural similarity; BasicSR's
        ``calculate_ssim``.
    """
    img, img2 = _crop(img, img2, crop_border, at_least=_WINDOW)
    margin, num_rows = _WINDOW - 1, img.shape[0] - _WINDOW + 1
    total = 0.0
    for start in range(0, num_rows, _STRIP_ROWS):  # each strip fits in the CPU cache
        stop = min(start + _STRIP_ROWS, num_rows)
        strips = (image[start : stop + margin] for image in (img, img2))
        x, y = (_to_y(strip) if color_space == 'y' else strip.astype(np.float32) for strip in strips)
        total += float(_ssim_map(x, y).mean(dtype=np.float64)) * (stop - start)
    return total / num_rows


def _ssim_map(x: np.ndarray, y: np.ndarray) -> np.ndarray:
    """Return the SSIM map of two float32 images (h, w) or (h, w, 3) in [0, 255]. Modifies both inputs in place."""
    x -= _MIDDLE
    y -= _MIDDLE
    squares = x * x
    squares += y * y
    mean_x, mean_y, mean_product, mean_squares = map(_window_mean, (x, y, x * y, squares))
    covariance = mean_product - mean_x * mean_y
    variances = mean_squares - mean_x * mean_x - mean_y * mean_y  # var(x) + var(y)
    mean_x = mean_x + _MIDDLE
    mean_y = mean_y + _MIDDLE
    structure = (2 * covariance + np.float32(_C2)) / (variances + np.float32(_C2))
    luminance = (2 * mean_x * mean_y + np.float32(_C1)) / (mean_x * mean_x + mean_y * mean_y + np.float32(_C1))
    return structure * luminance


def _window_mean(image: np.ndarray) -> np.ndarray:
    """Return the Gaussian-weighted local mean at every pixel whose window fits inside the image."""
    margin = _WINDOW // 2
    return cv2.GaussianBlur(image, (_WINDOW, _WINDOW), _SIGMA)[margin:-margin, margin:-margin]


def _crop(img: np.ndarray, img2: np.ndarray, crop_border: int, at_least: int = 1) -> tuple[np.ndarray, np.ndarray]:
    check_images(img, img2)
    height, width = img.shape[:2]
    _check_border(height, width, crop_border, at_least)
    inside = (slice(crop_border, height - crop_border), slice(crop_border, width - crop_border))
    return img[inside], img2[inside]


def _check_border(height: int, width: int, crop_border: int, at_least: int) -> None:
    if min(height, width) - 2 * crop_border < at_least:
        raise TooSmallError(f'Image size {height}x{width} is too small for crop_border {crop_border}.')


def _to_y(image: np.ndarray) -> np.ndarray:
    """Convert an image (h, w, 3), BGR, uint8, to float32 luma (h, w). As in BasicSR, gray counts as luma."""
    if is_grey(image):
        return image.astype(np.float32)
    return cv2.transform(image.astype(np.float32), _Y_FROM_BGR) + np.float32(_Y_OFFSET)


def psnr_of_batch(frames: Tensor, frames2: Tensor, *, crop_border: int = 8, color_space: ColorSpace = 'rgb') -> Tensor:
    """Compute the per-image PSNR between two batches of BGR uint8 images (B, 3, H, W).

    The result is a float64 tensor (B,) on the same device as the inputs.
    """
    x, y = (_prepare_batch(batch, crop_border, color_space) for batch in (frames, frames2))
    return 10 * torch.log10(255**2 / (x - y).square().mean(dim=(1, 2, 3)))


def ssim_of_batch(frames: Tensor, frames2: Tensor, *, crop_border: int = 8, color_space: ColorSpace = 'rgb') -> Tensor:
    """Compute the per-image SSIM between two batches of BGR uint8 images (B, 3, H, W).

    The result is a float64 tensor (B,) on the same device as the inputs.
    """
    x, y = (_prepare_batch(batch, crop_border, color_space, _WINDOW) for batch in (frames, frames2))
    # (4, B, C, H, W) -> (4 B C, 1, H, W) and back
    stack = torch.stack((x, y, x * y, x * x + y * y))
    kernel = torch.from_numpy(cv2.getGaussianKernel(_WINDOW, _SIGMA)[:, 0]).to(x.device)  # (11,), float64
    means = F.conv2d(F.conv2d(stack.flatten(0, 2).unsqueeze(1), kernel[None, None, :, None]), kernel[None, None, None])
    mean_x, mean_y, mean_product, mean_squares = means.squeeze(1).unflatten(0, stack.shape[:3])
    squares_of_means = mean_x.square() + mean_y.square()
    structure = (2 * (mean_product - mean_x * mean_y) + _C2) / (mean_squares - squares_of_means + _C2)
    similarity = (2 * mean_x * mean_y + _C1) / (squares_of_means + _C1) * structure
    return similarity.mean(dim=(1, 2, 3))


def _prepare_batch(frames: Tensor, crop_border: int, color_space: ColorSpace, at_least: int = 1) -> Tensor:
    """Crop the border of a batch of frames, convert it to luma if requested, and return it as float64.

    The result has shape (B, 3 or 1, h, w). Using float64 avoids the rounding errors of TF32 on GPUs.
    """
    height, width = frames.shape[-2:]
    _check_border(height, width, crop_border, at_least)
    inside = frames[..., crop_border : height - crop_border, crop_border : width - crop_border].double()
    if color_space == 'rgb' or frames.shape[1] == 1:
        return inside
    weights = torch.from_numpy(_Y_FROM_BGR[0]).to(frames.device)
    return (inside * weights[:, None, None]).sum(dim=1, keepdim=True) + _Y_OFFSET


def _for_basicsr(function: Callable[..., float], name: str) -> Callable[..., float]:
    def calculate(
        img: np.ndarray,
        img2: np.ndarray,
        *,
        crop_border: Annotated[int, NOT_NEGATIVE] = 8,
        test_y_channel: bool = False,
    ) -> float:
        """Compute the same value as the corresponding BasicSR metric, but faster. Higher is better.

        Args:
            img: Restored image (h, w, 3), BGR, uint8.
            img2: Ground-truth image of the same size.
            crop_border: Number of pixels to crop from each edge.
            test_y_channel: Whether to compare the BT.601 luma instead of RGB.
        """
        return function(img, img2, crop_border=crop_border, color_space='y' if test_y_channel else 'rgb')

    return for_basicsr(calculate, name)


calculate_psnr_fast = _for_basicsr(psnr, 'calculate_psnr_fast')
calculate_ssim_fast = _for_basicsr(ssim, 'calculate_ssim_fast')


def _read_options(options: Mapping[str, Any]) -> dict[str, Any]:
    return {'crop_border': options['crop_border'], 'color_space': 'y' if options['test_y_channel'] else 'rgb'}


def _measure(
    image_metric: Callable[..., float],
    batch_metric: Callable[..., Tensor],
    restored: Frame,
    truth: Frame,
    context: MetricContext,
) -> float:
    settings = {'color_space': 'y', **context.settings}
    if context.device is None:  # the NumPy version is faster on the CPU
        return image_metric(restored.image, truth.image, **settings)
    return float(batch_metric(_to_batch(restored, context.device), _to_batch(truth, context.device), **settings))


def _to_batch(frame: Frame, device: torch.device) -> Tensor:
    image = np.atleast_3d(frame.image)  # (h, w, C) -> (1, C, h, w)
    return frame.once((_to_batch, device), lambda: torch.from_numpy(image).to(device).permute(2, 0, 1)[None])


_PSNR: dict[str, Any] = {
    'direction': 'higher',
    'decimals': 2,
    'unit': 'dB',
    'aspect': 'distortion',
    'measure': functools.partial(_measure, psnr, psnr_of_batch),
    'packages': ('numpy', 'opencv-python'),
    'may_use_device': True,
}
_SSIM = {**_PSNR, 'decimals': 4, 'unit': '', 'measure': functools.partial(_measure, ssim, ssim_of_batch)}
_BORDER = {'crop_border': 'crop_border'}
_BORDER_AND_SPACE = {**_BORDER, 'color_space': 'color_space'}

register(
    MetricSpec(
        name='psnr',
        label='PSNR',
        summary='peak signal-to-noise ratio on RGB or luma (--color-space); matches BasicSR within 1e-4',
        settings=_BORDER_AND_SPACE,
        function=calculate_psnr_fast,
        read_options=_read_options,
        **_PSNR,
    )
)
register(
    MetricSpec(
        name='ssim',
        label='SSIM',
        summary='structural similarity on RGB or luma (--color-space); matches BasicSR within 1e-4',
        settings=_BORDER_AND_SPACE,
        function=calculate_ssim_fast,
        read_options=_read_options,
        **_SSIM,
    )
)
register(MetricSpec(name='psnr_y', label='PSNR-Y', summary='PSNR on BT.601 luma', settings=_BORDER, **_PSNR))
register(MetricSpec(name='ssim_y', label='SSIM-Y', summary='SSIM on BT.601 luma', settings=_BORDER, **_SSIM))
