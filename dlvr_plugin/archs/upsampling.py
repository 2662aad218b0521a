"""Upsampling with TensorFlow 1's top-left alignment, where input pixel i maps to output pixel s * i.

Shape legend: B batch size, C channels, h, w frame size, s scale factor.
"""

import torch
import torch.nn.functional as F
from torch import Tensor, nn

_CUBIC = -0.75  # the parameter a of cubic convolution


class TopLeftBicubic(nn.Module):
    """Bicubic upsampling that maps input pixel i to output pixel s * i instead of the center of an s x s block.

    Args:
        factor: Scale factor s.
        is_saved: Whether to include the filter weights, ``kernels`` (s, 4), in the state dict, as TecoGAN-PyTorch does.

    Source: Keys, Cubic convolution interpolation for digital image processing, with a = -0.75; ``resize_bicubic`` of
        TensorFlow 1.
    """

    kernels: Tensor

    def __init__(self, factor: int, *, is_saved: bool = True) -> None:
        super().__init__()
        self.factor = factor
        self.register_buffer('kernels', _cubic_taps(factor), persistent=is_saved)

    def forward(self, frames: Tensor) -> Tensor:
        """Upsample frames from (B, C, h, w) to (B, C, s * h, s * w)."""
        padded = F.pad(frames, (1, 2, 1, 2), mode='replicate')
        kernels = self.kernels.to(frames.dtype)
        both = torch.einsum('iy,jx->ijyx', kernels, kernels).flatten(0, 1)  # (s * s, 4, 4)
        phases = F.conv2d(padded.flatten(0, 1).unsqueeze(1), both.unsqueeze(1))  # (B * C, s * s, h, w)
        larger = F.pixel_shuffle(phases, self.factor)  # (B * C, 1, s * h, s * w)
        return larger.reshape(*frames.shape[:2], *larger.shape[-2:])


def _cubic_taps(factor: int) -> Tensor:
    """Return bicubic interpolation weights of shape (factor, 4), with one 4-tap filter per subpixel offset."""
    phase = torch.arange(factor, dtype=torch.float64)[:, None] / factor
    distance = (phase - torch.arange(-1, 3)).abs()
    near = (_CUBIC + 2) * distance**3 - (_CUBIC + 3) * distance**2 + 1
    far = _CUBIC * (distance**3 - 5 * distance**2 + 8 * distance - 4)
    return torch.where(distance <= 1, near, far).float()


def top_left_bilinear(frames: Tensor, factor: int) -> Tensor:
    """Upsample frames (B, C, h, w) bilinearly to (B, C, s * h, s * w), mapping input pixel i to output pixel s * i.

    Source: ``resize_bilinear`` of TensorFlow 1 without ``align_corners``.

    >>> top_left_bilinear(torch.tensor([[[[0.0, 4.0]]]]), 2)[0, 0, 0].tolist()
    [0.0, 2.0, 4.0, 4.0]
    """
    height, width = frames.shape[-2:]
    # With one extra row and column, the input and output grids coincide at both ends.
    padded = F.pad(frames, (0, 1, 0, 1), mode='replicate')
    size = (factor * height + 1, factor * width + 1)
    return F.interpolate(padded, size=size, mode='bilinear', align_corners=True)[..., :-1, :-1]
