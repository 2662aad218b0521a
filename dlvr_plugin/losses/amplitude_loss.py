"""The amplitude loss, against blur, for the option file of any model."""

from typing import Annotated

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.core.declarations import NOT_NEGATIVE, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.registries import LOSS_REGISTRY, register_in

_PATCH = 32  # pixels of a side; patches overlap by half


@register_in(LOSS_REGISTRY)
class AmplitudeLoss(nn.Module):
    """For ``pixel_opt``: the mean squared error of pixels, plus that of the Fourier amplitudes of grey 32x32 patches.

    Amplitudes say how much texture of each fineness and direction there is, not where: by them, blur costs more than
    texture that is out of place.

    Args:
        loss_weight: Factor of the loss.
        amplitude_weight: Of the amplitudes, where the pixels have 1; more is sharper, and lowers PSNR.

    Raises:
        InvalidValueError: A value out of range. InvalidTypeError: of the wrong type.

    Source: After the amplitude term of Fuoli et al., Fourier space losses for efficient perceptual image
        super-resolution (2021), here squared and of patches.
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
        """Return the weighted loss of frames (..., C, H, W).

        Raises:
            InvalidValueError: The frames are smaller than a patch.
        """
        height, width = gt.shape[-2:]
        if min(height, width) < _PATCH:
            raise InvalidValueError(
                f'AmplitudeLoss needs frames of at least {_PATCH}x{_PATCH} pixels, got {height}x{width}. Raise gt_size.'
            )
        amplitudes = F.mse_loss(_amplitudes(output), _amplitudes(gt))
        return self.loss_weight * (F.mse_loss(output, gt) + self.amplitude_weight * amplitudes)


def _amplitudes(frames: Tensor) -> Tensor:
    """Map (..., C, H, W) to (..., rows, columns, 32, 17), in the unit of pixels: white noise keeps its mean square."""
    grey = frames.float().mean(-3)  # the FFT takes no bfloat16
    patches = grey.unfold(-2, _PATCH, _PATCH // 2).unfold(-2, _PATCH, _PATCH // 2)
    hann = torch.hann_window(_PATCH, device=frames.device)
    window = torch.outer(hann, hann) / hann.square().mean()
    return torch.fft.rfft2(window * (patches - patches.mean((-2, -1), keepdim=True)), norm='ortho').abs()
