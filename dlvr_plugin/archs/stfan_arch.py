"""STFAN: frame-recurrent video deblurring with filters predicted for each feature channel and pixel.

Shape legend: B batch size, T frames per clip, C channels, H, W frame size, h = H / 4, w = W / 4, f ``num_feat``.
"""

import functools
from collections.abc import Iterator
from typing import Annotated, Any, NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor, nn
from torch.autograd.function import once_differentiable

from dlvr_plugin.archs.layers import check_frames, check_state, pad_sides, restore_by_steps
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.declarations import CHANNELS, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in

_CHUNK_ELEMENTS = 2**16  # feature elements processed per chunk on the CPU, so that they fit in the cache
_MULTIPLE = 4  # the features are downsampled by 2 twice
_FILTER_SIZE = 5
_SLOPE = 0.1


# Filter-adaptive convolution (FAC), with a separate filter per channel and pixel.
# This implementation avoids materializing a shifted copy of the features per kernel position (25 for a 5x5 kernel).
# Shape legend: B batch size, C channels, h, w feature map size, k kernel size.


def filter_adaptive_conv(features: Tensor, kernels: Tensor, kernel_size: int = 5) -> Tensor:
    """Cross-correlate features with a separate filter per channel and pixel, using replicate padding.

    Element (b, c, y, x) is the sum over ky and kx of features[b, c, y + ky - k // 2, x + kx - k // 2] *
    kernels[b, k * k * c + k * ky + kx, y, x].

    Args:
        features: Feature maps (B, C, h, w).
        kernels: Filter coefficients (B, C * k * k, h, w).
        kernel_size: Kernel size k. Must be odd.

    Returns:
        Filtered features (B, C, h, w) with the dtype of ``features``. Sums are accumulated in at least 32-bit
        precision. Second-order gradients are not supported.

    Raises:
        InvalidValueError: If ``kernel_size`` is even or ``kernels`` has the wrong shape.

    Source: Zhou et al., Spatio-Temporal Filter Adaptive Network for Video Deblurring.
    """
    if kernel_size % 2 == 0 or kernel_size < 1:
        raise InvalidValueError(f'kernel_size must be an odd number, got {kernel_size}.')
    batch, channels, *size = features.shape
    expected = (batch, channels * kernel_size**2, *size)
    if tuple(kernels.shape) != expected:
        raise InvalidValueError(
            f'Expected kernels of shape {expected}, got {tuple(kernels.shape)} (feature shape: '
            f'{tuple(features.shape)}, kernel size: {kernel_size}x{kernel_size}).'
        )
    radius = kernel_size // 2
    padded = F.pad(features, (radius,) * 4, mode='replicate')
    filters = kernels.reshape(batch * channels, kernel_size**2, *size)
    if torch.onnx.is_in_onnx_export():  # ONNX has no in-place operations
        shifts = zip(filters.unbind(1), _shifts(padded.flatten(0, 1), kernel_size), strict=True)
        return functools.reduce(torch.add, (one * shifted for one, shifted in shifts)).view(features.shape)
    return _FilterAdaptiveConv.apply(padded.flatten(0, 1), filters, kernel_size).view(features.shape)


class _FilterAdaptiveConv(torch.autograd.Function):
    """Memory-efficient autograd function for filter-adaptive convolution.

    It processes one kernel position at a time instead of unfolding the input. It takes padded features of shape
    (B * C, h + k - 1, w + k - 1) and per-pixel filters of shape (B * C, k * k, h, w).
    """

    @staticmethod
    def forward(ctx: Any, padded: Tensor, filters: Tensor, kernel_size: int) -> Tensor:
        ctx.save_for_backward(padded, filters)
        ctx.kernel_size = kernel_size
        out = padded.new_empty(len(filters), *filters.shape[2:])
        for out_part, padded_part, filters_part in _chunks(out, padded, filters):
            padded_part = _precise(padded_part)
            total = torch.zeros_like(out_part, dtype=padded_part.dtype)
            for index, shifted in enumerate(_shifts(padded_part, kernel_size)):
                total.addcmul_(shifted, filters_part[:, index].to(total.dtype))
            out_part.copy_(total)
        return out

    @staticmethod
    @once_differentiable
    def backward(ctx: Any, grad: Tensor) -> tuple[Tensor | None, ...]:
        padded, filters = ctx.saved_tensors
        needs_padded, needs_filters, _ = ctx.needs_input_grad
        grad_padded = torch.empty_like(padded) if needs_padded else padded
        grad_filters = torch.empty_like(filters) if needs_filters else filters
        for grad_part, padded_part, filters_part, to_padded, to_filters in _chunks(
            grad, padded, filters, grad_padded, grad_filters
        ):
            grad_part, padded_part = _precise(grad_part), _precise(padded_part)
            total = torch.zeros_like(padded_part)
            shifts = zip(_shifts(padded_part, ctx.kernel_size), _shifts(total, ctx.kernel_size), strict=True)
            for index, (shifted, shifted_total) in enumerate(shifts):
                if needs_padded:
                    shifted_total.addcmul_(grad_part, filters_part[:, index].to(total.dtype))
                if needs_filters:
                    to_filters[:, index] = grad_part * shifted
            if needs_padded:
                to_padded.copy_(total)
        return grad_padded if needs_padded else None, grad_filters if needs_filters else None, None


def _shifts(padded: Tensor, kernel_size: int) -> Iterator[Tensor]:
    """Yield a shifted view (N, h, w) of the padded feature maps for each kernel position, in row-major order."""
    height, width = (side - kernel_size + 1 for side in padded.shape[-2:])
    for down in range(kernel_size):
        for right in range(kernel_size):
            yield padded[:, down : down + height, right : right + width]


def _chunks(*tensors: Tensor) -> Iterator[tuple[Tensor, ...]]:
    """Split tensors into matching chunks along the first dimension, and yield one tuple of tensors per chunk."""
    maps = tensors[0]
    size = len(maps) if maps.is_cuda else max(1, _CHUNK_ELEMENTS // max(1, maps[0].numel()))
    return zip(*(tensor.split(size) for tensor in tensors), strict=True)


def _precise(tensor: Tensor) -> Tensor:
    return tensor.to(torch.promote_types(tensor.dtype, torch.float32))


class STFANState(NamedTuple):
    """Recurrent state of ``STFAN``, passed from one frame to the next.

    Attributes:
        frame: Previous blurry frame (B, C, H, W).
        restored: Previous restored frame (B, C, H, W), clamped to [0, 1].
        features: Previous decoder input (B, 8 * f, h, w), with h and w rounded up.
    """

    frame: Tensor
    restored: Tensor
    features: Tensor


class _ResidualBlock(nn.Module):
    def __init__(self, num_feat: int) -> None:
        super().__init__()
        self.stem = nn.Sequential(
            nn.Conv2d(num_feat, num_feat, 3, 1, 1), nn.LeakyReLU(_SLOPE), nn.Conv2d(num_feat, num_feat, 3, 1, 1)
        )

    def forward(self, features: Tensor) -> Tensor:
        return features + self.stem(features)


def _conv(num_in_ch: int, num_out_ch: int, kernel_size: int = 3, stride: int = 1) -> nn.Sequential:
    return nn.Sequential(
        nn.Conv2d(num_in_ch, num_out_ch, kernel_size, stride, kernel_size // 2), nn.LeakyReLU(_SLOPE, inplace=True)
    )


def _double(num_in_ch: int, num_out_ch: int) -> nn.Sequential:
    return nn.Sequential(nn.ConvTranspose2d(num_in_ch, num_out_ch, 4, 2, 1), nn.LeakyReLU(_SLOPE, inplace=True))


def _kernel_prediction(num_in_ch: int, num_feat: int) -> nn.Sequential:
    """Build the layers that predict a per-pixel convolution filter for each of the ``num_feat`` feature channels."""
    return nn.Sequential(
        _conv(num_in_ch, num_feat),
        _ResidualBlock(num_feat),
        _ResidualBlock(num_feat),
        _conv(num_feat, num_feat * _FILTER_SIZE**2, kernel_size=1),
    )


@register_in(ARCH_REGISTRY)
class STFAN(nn.Module):
    """Spatio-temporal filter adaptive network (STFAN) for video deblurring.

    The network has 5,372,547 parameters in the default configuration. Parameter names match the public implementation,
    which differs in three ways:

    - It uses BGR frames. Use ``dlvr convert`` to convert its weights to RGB.
    - It requires the height and width to be multiples of 4. This class replicate-pads other sizes and crops the output.
    - It resets the state every 20 frames, even at test time. This class keeps the state for the whole clip.

    Args:
        num_in_ch: Number of input channels per frame.
        num_feat: Number of feature channels f at full resolution (2 * f at half and 4 * f at quarter resolution).
        detach: Whether to detach the state between frames, as in the published training code. If False, gradients flow
            through the whole clip.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.

    Source: Zhou et al., Spatio-Temporal Filter Adaptive Network for Video Deblurring. The layers follow the public
        implementation.
    """

    spec = ArchSpec(
        takes='clip',
        gives='clip',
        is_recurrent=True,
        step='step',
        first_state='first_state',
        reconstruction=('upconv*', 'img_prd'),
    )

    def __init__(
        self, *, num_in_ch: Annotated[int, CHANNELS] = 3, num_feat: Annotated[int, CHANNELS] = 32, detach: bool = True
    ) -> None:
        check_arguments(STFAN, locals())
        super().__init__()
        self.num_in_ch = num_in_ch
        self.num_feat = num_feat
        self.detach = detach
        widths = (num_feat, 2 * num_feat, 4 * num_feat)
        for prefix, channels in (('kconv', 3 * num_in_ch), ('conv', num_in_ch)):
            for level, width in enumerate(widths, 1):
                self.add_module(f'{prefix}{level}_1', _conv(channels, width, stride=1 if level == 1 else 2))
                self.add_module(f'{prefix}{level}_2', _ResidualBlock(width))
                self.add_module(f'{prefix}{level}_3', _ResidualBlock(width))
                channels = width
        self.fac_warp = _kernel_prediction(channels, channels)
        self.kconv4 = _conv(channels * _FILTER_SIZE**2, channels, kernel_size=1)
        self.fac_deblur = _kernel_prediction(2 * channels, channels)
        self.fea = _conv(2 * channels, channels)
        self.upconv2_u = _double(2 * channels, widths[1])
        self.upconv2_2, self.upconv2_1 = _ResidualBlock(widths[1]), _ResidualBlock(widths[1])
        self.upconv1_u = _double(widths[1], widths[0])
        self.upconv1_2, self.upconv1_1 = _ResidualBlock(widths[0]), _ResidualBlock(widths[0])
        self.img_prd = _conv(widths[0], num_in_ch)
        for module in self.modules():
            if isinstance(module, (nn.Conv2d, nn.ConvTranspose2d)):
                nn.init.xavier_uniform_(module.weight)
                nn.init.zeros_(module.bias)  # type: ignore[arg-type]  # every layer has a bias

    def step(self, frame: Tensor, state: STFANState | None = None) -> tuple[Tensor, STFANState]:
        """Restore the next frame of a clip.

        Args:
            frame: The blurry frame (B, C, H, W), RGB in [0, 1].
            state: State returned by the previous step, or None for the first frame. The first frame then also serves
                as the previous frame.

        Returns:
            The restored frame (B, C, H, W), approximately in [0, 1], and the state for the next step.

        Raises:
            InvalidValueError: If the frame has the wrong number of dimensions or channels, or does not match the size
                of ``state``.
        """
        check_frames('STFAN', frame, dims=4, channels=self.num_in_ch)
        height, width = frame.shape[-2:]
        if state is None:
            state = self.first_state(frame)
        else:
            size = (len(frame), 8 * self.num_feat, -(-height // _MULTIPLE), -(-width // _MULTIPLE))
            shapes = {'frame': frame.shape, 'restored': frame.shape, 'features': size}
            check_state('STFAN', state._asdict(), shapes)
        padded = pad_sides(torch.cat((frame, state.frame, state.restored), dim=1), _MULTIPLE)
        features = self._features(padded, state.features)
        restored = (self._decode(features) + padded[:, : self.num_in_ch])[..., :height, :width]
        state = STFANState(frame, restored.clamp(0, 1), features)
        return restored, STFANState(*(each.detach() for each in state)) if self.detach else state

    def first_state(self, frame: Tensor) -> STFANState:
        """Return the initial state, built from the clip's first frame (B, C, H, W)."""
        encoded = self._encode('conv', pad_sides(frame, _MULTIPLE))
        return STFANState(frame, frame, torch.cat((encoded, encoded), dim=1))

    def forward(self, clip: Tensor) -> Tensor:
        """Restore a clip frame by frame.

        Args:
            clip: Blurry frames (B, T, C, H, W), RGB in [0, 1].

        Returns:
            Restored frames (B, T, C, H, W), approximately in [0, 1].

        Raises:
            InvalidValueError: If the clip has the wrong number of dimensions or channels, or is empty.
        """
        check_frames('STFAN', clip, dims=5, channels=self.num_in_ch)
        return restore_by_steps(self.step, clip.unbind(1))

    def _features(self, frames: Tensor, last_features: Tensor) -> Tensor:
        """Compute the input features for the decoder.

        Args:
            frames: Current input, previous input and previous output, concatenated to (B, 3 * C, H, W).
            last_features: Decoder input from the previous step.

        Returns:
            The deblurred features of the current frame, concatenated with the aligned features of the previous frame.
            The shape is (B, 8 * f, h, w).
        """
        encoded = self._encode('conv', frames[:, : self.num_in_ch])
        fused = self._encode('kconv', frames)
        before = self.fea(last_features)
        kernels = self.fac_warp(fused)
        moved = filter_adaptive_conv(before, kernels, _FILTER_SIZE)
        fused = torch.cat((fused, self.kconv4(kernels)), dim=1)
        del kernels  # 25 times the size of the features, so free them before predicting the deblurring kernels
        deblurred = filter_adaptive_conv(encoded, self.fac_deblur(fused), _FILTER_SIZE)
        return torch.cat((deblurred, moved), dim=1)

    def _encode(self, prefix: str, frames: Tensor) -> Tensor:
        """Encode frames (B, n, H, W) to features (B, 4 * f, h, w)."""
        for level in (1, 2, 3):
            for part in (1, 2, 3):
                frames = self.get_submodule(f'{prefix}{level}_{part}')(frames)
        return frames

    def _decode(self, features: Tensor) -> Tensor:
        """Decode features to the residual (B, C, H, W) that is added to the input frame."""
        features = self.upconv2_1(self.upconv2_2(self.upconv2_u(features)))
        features = self.upconv1_1(self.upconv1_2(self.upconv1_u(features)))
        return self.img_prd(features)
