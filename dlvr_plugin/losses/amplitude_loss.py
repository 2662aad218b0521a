"""A Fourier amplitude loss that reduces blur and works with any BasicSR model."""

from typing import Annotated

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.core.declarations import NOT_NEGATIVE, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses.targets import target_of
from dlvr_plugin.method.trainer_support.calls import note_call

_PATCH = 32  # patch size in pixels; patches overlap by half


class AmplitudeLoss(nn.Module):
    """Pixel MSE plus the MSE between the Fourier amplitudes of grayscale 32x32 patches, for use as ``pixel_opt``.

    Amplitudes measure the amount of texture at each frequency and orientation, but not its position. The loss therefore
    penalizes blur more than misaligned texture.

    Args:
        loss_weight: Weight of the loss.
        amplitude_weight: Weight of the amplitude term relative to the pixel term; higher values give sharper results
            but lower PSNR.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.

    Source: Adapted from the amplitude term of Fuoli et al., Fourier space losses for efficient perceptual image
        super-resolution (2021). This version uses squared errors and works on patches.
    """

    def __init__(
        self,
        *,
        loss_weight: Annotated[float, NOT_NEGATIVE] = 1.0,
        amplitude_weight: Annotated[float, NOT_NEGATIVE] = 1.0,
    ) -> None:
        check_arguments(AmplitudeLoss, locals())
        super().__init__()
        self.loss_weight, self.amplitude_weight = loss_weight, amplitude_weight

    def forward(self, output: Tensor, gt: Tensor) -> Tensor:
        """Compute the weighted loss.

        Args:
            output: Restored frames (..., C, H, W).
            gt: Ground-truth frames of the same shape.

        Returns:
            The loss as a scalar tensor.

        Raises:
            InvalidValueError: If the frames are smaller than 32x32 pixels.
        """
        note_call(self)
        gt = target_of('AmplitudeLoss', output, gt)
        height, width = gt.shape[-2:]
        if min(height, width) < _PATCH:
            raise InvalidValueError(
                f'AmplitudeLoss requires frames of at least {_PATCH}x{_PATCH} pixels, got {height}x{width}. '
                'Increase gt_size.'
            )
        amplitudes = F.mse_loss(_amplitudes(output), _amplitudes(gt))
        return self.loss_weight * (F.mse_loss(output, gt) + self.amplitude_weight * amplitudes)


def _amplitudes(frames: Tensor) -> Tensor:
    """Compute the Fourier amplitude spectrum of each 32x32 patch.

    The input has shape (..., C, H, W) and the output has shape (..., rows, columns, 32, 17). The spectrum is normalized
    so that white noise has the same mean power in the frequency and pixel domains.
    """
    gray = frames.float().mean(-3)  # the FFT does not support bfloat16
    patches = gray.unfold(-2, _PATCH, _PATCH // 2).unfold(-2, _PATCH, _PATCH // 2)
    hann = torch.hann_window(_PATCH, device=frames.device)
    window = torch.outer(hann, hann) / hann.square().mean()
    return torch.fft.rfft2(window * (patches - patches.mean((-2, -1), keepdim=True)), norm='ortho').abs()
