"""FRNet: the frame-recurrent generator of FRVSR and TecoGAN, built from FNet (flow) and SRNet (super-resolution).

Shape legend: B batch size, T frames per clip, C channels, s scale factor, h, w input size, H = s * h and W = s * w
output size.
"""

from typing import Annotated, Literal, NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs.layers import (
    TopLeftBicubic,
    check_frames,
    check_state,
    in_fast_format,
    restore_by_steps,
    top_left_bilinear,
)
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.declarations import BLOCKS, CHANNELS, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in
from dlvr_plugin.ops.flow import warp

_SMALLEST = 8  # FNet downsamples by 2 three times
_MAX_VELOCITY = 24  # in low-resolution pixels


class FRNetState(NamedTuple):
    """Recurrent state of ``FRNet``, passed from one frame to the next.

    Attributes:
        frame: Previous low-quality frame (B, C, h, w).
        restored: Previous restored frame (B, C, H, W).
    """

    frame: Tensor
    restored: Tensor


class FRNetOutput(NamedTuple):
    """Restored frames and the optical flow between them.

    Attributes:
        frames: Restored frames (B, T, C, H, W).
        lr_flow: Flow (B, T - 1, 2, h, w) from each frame to the previous frame, as ``ops.flow.warp`` expects. It is in
            low-resolution pixels, with dx pointing right and dy pointing down.
        hr_flow: The same flow upsampled to (B, T - 1, 2, H, W), in high-resolution pixels.
    """

    frames: Tensor
    lr_flow: Tensor
    hr_flow: Tensor


class _TopLeftDouble(nn.Module):
    """2x bilinear upsampling with TensorFlow 1's top-left pixel alignment."""

    def forward(self, features: Tensor) -> Tensor:
        return top_left_bilinear(features, 2)


class _SameConvTranspose(nn.ConvTranspose2d):
    """2x transposed convolution that matches TensorFlow's 'SAME' padding by dropping the last output row and column."""

    def forward(self, features: Tensor, output_size: list[int] | None = None) -> Tensor:
        return super().forward(features, output_size)[..., :-1, :-1]


class FNet(nn.Module):
    """Optical flow network that estimates the motion, in pixels, from the current frame to the previous frame.

    The output height and width are rounded down to a multiple of 8.
    """

    def __init__(self, num_in_ch: int, *, tf_semantics: bool) -> None:
        super().__init__()
        double = _TopLeftDouble if tf_semantics else lambda: nn.Upsample(scale_factor=2, mode='bilinear')
        self.encoder1 = _two_convs(2 * num_in_ch, 32, nn.MaxPool2d(2))
        self.encoder2 = _two_convs(32, 64, nn.MaxPool2d(2))
        self.encoder3 = _two_convs(64, 128, nn.MaxPool2d(2))
        self.decoder1 = _two_convs(128, 256, double())
        self.decoder2 = _two_convs(256, 128, double())
        self.decoder3 = _two_convs(128, 64, double())
        self.flow = nn.Sequential(nn.Conv2d(64, 32, 3, 1, 1), nn.LeakyReLU(0.2), nn.Conv2d(32, 2, 3, 1, 1))

    def forward(self, frames: Tensor, previous: Tensor) -> Tensor:
        """Estimate the optical flow from the current frames (B, C, h, w) to the previous frames.

        The output has shape (B, 2, h // 8 * 8, w // 8 * 8).
        """
        features = in_fast_format(torch.cat((frames, previous), dim=1))
        for block in (self.encoder1, self.encoder2, self.encoder3, self.decoder1, self.decoder2, self.decoder3):
            features = block(features)
        return torch.tanh(self.flow(features)) * _MAX_VELOCITY


def _two_convs(num_in_ch: int, num_out_ch: int, resize: nn.Module) -> nn.Sequential:
    return nn.Sequential(
        nn.Conv2d(num_in_ch, num_out_ch, 3, 1, 1),
        nn.LeakyReLU(0.2),
        nn.Conv2d(num_out_ch, num_out_ch, 3, 1, 1),
        nn.LeakyReLU(0.2),
        resize,
    )


class _ResidualBlock(nn.Module):
    def __init__(self, num_feat: int) -> None:
        super().__init__()
        self.conv = nn.Sequential(
            nn.Conv2d(num_feat, num_feat, 3, 1, 1), nn.ReLU(inplace=True), nn.Conv2d(num_feat, num_feat, 3, 1, 1)
        )

    def forward(self, features: Tensor) -> Tensor:
        return features + self.conv(features)


class SRNet(nn.Module):
    """Super-resolution network that upscales a frame using the motion-compensated previous output."""

    def __init__(
        self, num_in_ch: int, num_feat: int, num_block: int, upscale: int, degradation: str, *, tf_semantics: bool
    ) -> None:
        super().__init__()
        self.upscale = upscale
        self.conv_in = nn.Sequential(nn.Conv2d((1 + upscale**2) * num_in_ch, num_feat, 3, 1, 1), nn.ReLU(inplace=True))
        self.resblocks = nn.Sequential(*(_ResidualBlock(num_feat) for _ in range(num_block)))
        layers: list[nn.Module] = []
        for _ in range(upscale // 2):
            if tf_semantics:
                layers.append(_SameConvTranspose(num_feat, num_feat, 3, 2))
            else:
                layers.append(nn.ConvTranspose2d(num_feat, num_feat, 3, 2, 1, output_padding=1))
            layers.append(nn.ReLU(inplace=True))
        self.conv_up = nn.Sequential(*layers)
        self.conv_out = nn.Conv2d(num_feat, num_in_ch, 3, 1, 1)
        self.upsample_func = _frame_upsampling(upscale, degradation)

    def forward(self, frame: Tensor, warped: Tensor | None) -> Tensor:
        """Upscale a frame from (B, C, h, w) to (B, C, H, W).

        ``warped`` is the previous output, aligned with the current frame. None is treated as all zeros.
        """
        if warped is None:
            folded = frame.new_zeros(len(frame), frame.shape[1] * self.upscale**2, *frame.shape[2:])
        else:
            folded = F.pixel_unshuffle(warped, self.upscale)  # (B, C * s * s, h, w)
            # Reorder the channels to TensorFlow's (s * s, C) layout.
            folded = folded.unflatten(1, (frame.shape[1], -1)).transpose(1, 2).flatten(1, 2)
        features = self.conv_in(in_fast_format(torch.cat((frame, folded), dim=1)))
        features = self.conv_up(self.resblocks(features))
        return self.conv_out(features) + self.upsample_func(frame)


def _frame_upsampling(upscale: int, degradation: str) -> nn.Module:
    if degradation == 'BD':
        return TopLeftBicubic(upscale)
    return nn.Upsample(scale_factor=upscale, mode='bilinear')


@register_in(ARCH_REGISTRY)
class FRNet(nn.Module):
    """Frame-recurrent video super-resolution network, the generator of FRVSR and TecoGAN.

    The network has 2,589,093 parameters in the default configuration and 3,032,229 with 16 blocks. Parameter names
    match TecoGAN-PyTorch. The frame size does not have to be a multiple of 8: as in TecoGAN-PyTorch at test time, the
    flow is estimated at a size rounded down to a multiple of 8 and then reflection-padded.

    Args:
        num_in_ch: Number of input channels per frame.
        num_feat: Number of feature channels in SRNet.
        num_block: Number of residual blocks in SRNet (10 in FRVSR and TecoGAN-PyTorch, 16 in TecoGAN).
        upscale: Upscaling factor s.
        degradation: Degradation of the input, which selects the internal upsampling: 'BD' (blur and decimation) uses
            top-left-aligned bicubic, and 'BI' (bicubic downsampling) uses center-aligned bilinear.
        tf_semantics: Whether to use the upsampling, transposed convolutions and padding of the original TensorFlow
            code, as its weights require (only supported with 'BD').

    Raises:
        InvalidValueError: If an argument is out of range, or ``tf_semantics`` is combined with 'BI'.
        InvalidTypeError: If an argument has the wrong type.

    Source: Sajjadi, Vemulapalli, Brown, Frame-Recurrent Video Super-Resolution; Chu et al., Learning Temporal Coherence
        via Self-Supervision for GAN-based Video Generation. The layers follow the public implementations.
    """

    spec = ArchSpec(
        takes='clip',
        gives='clip',
        scale='upscale',
        smallest=_SMALLEST,
        is_recurrent=True,
        step='step',
        reconstruction=('srnet.conv_up', 'srnet.conv_out'),
    )

    def __init__(
        self,
        *,
        num_in_ch: Annotated[int, CHANNELS] = 3,
        num_feat: Annotated[int, CHANNELS] = 64,
        num_block: Annotated[int, BLOCKS] = 10,
        upscale: Literal[2, 4] = 4,
        degradation: Literal['BD', 'BI'] = 'BD',
        tf_semantics: bool = False,
    ) -> None:
        check_arguments(FRNet, locals())
        if tf_semantics and degradation != 'BD':
            raise InvalidValueError(
                f"degradation must be 'BD' when tf_semantics is enabled, got {degradation!r}. The original TecoGAN "
                "only supports 'BD'."
            )
        super().__init__()
        self.num_in_ch = num_in_ch
        self.upscale = upscale
        self.tf_semantics = tf_semantics
        self.fnet = FNet(num_in_ch, tf_semantics=tf_semantics)
        self.srnet = SRNet(num_in_ch, num_feat, num_block, upscale, degradation, tf_semantics=tf_semantics)
        if not tf_semantics:
            self.upsample_func = _frame_upsampling(upscale, degradation)

    def enlarge_flow(self, flow: Tensor) -> Tensor:
        """Upsample a low-resolution flow to (B, 2, H, W) and rescale it to high-resolution pixels."""
        larger = top_left_bilinear(flow, self.upscale) if self.tf_semantics else self.upsample_func(flow)
        return larger * self.upscale

    def step(self, frame: Tensor, state: FRNetState | None = None) -> tuple[Tensor, FRNetState]:
        """Restore the next frame of a clip.

        Args:
            frame: The low-quality frame (B, C, h, w), RGB in [0, 1].
            state: State returned by the previous step, or None for the first frame.

        Returns:
            The restored frame (B, C, H, W), approximately in [0, 1], and the state for the next step.

        Raises:
            InvalidValueError: If the frame has the wrong number of dimensions or channels, is smaller than 8x8 pixels,
                or does not match the size of ``state``.
        """
        check_frames('FRNet', frame, dims=4, channels=self.num_in_ch, smallest=_SMALLEST)
        if state is None:
            restored = self.srnet(frame, None)
        else:
            batch, channels, height, width = frame.shape
            size = (batch, channels, self.upscale * height, self.upscale * width)
            check_state('FRNet', state._asdict(), {'frame': frame.shape, 'restored': size})
            flow = self.enlarge_flow(self._flow(frame, state.frame))
            restored = self.srnet(frame, warp(state.restored, flow))
        return restored, FRNetState(frame, restored)

    def forward(self, clip: Tensor, *, with_flow: bool = False) -> Tensor | FRNetOutput:
        """Restore a clip.

        Gradients flow through the whole clip. If gradients are disabled, the frames are restored one at a time, so only
        the memory for the output grows with the clip length.

        Args:
            clip: Low-quality frames (B, T, C, h, w), RGB in [0, 1].
            with_flow: Whether to also return the optical flow, which a warping loss requires.

        Returns:
            Restored frames (B, T, C, H, W), approximately in [0, 1], or an ``FRNetOutput`` if ``with_flow`` is set.

        Raises:
            InvalidValueError: If the clip has the wrong number of dimensions or channels, is empty, or has frames
                smaller than 8x8 pixels.
        """
        check_frames('FRNet', clip, dims=5, channels=self.num_in_ch, smallest=_SMALLEST)
        if not with_flow and not torch.is_grad_enabled():
            return restore_by_steps(self.step, clip.unbind(1))
        (batch, num_frames, _, *size), scale = clip.shape, self.upscale
        lr_flow, hr_flow = clip.new_zeros(0, 2, *size), clip.new_zeros(0, 2, *(scale * side for side in size))
        if num_frames > 1:
            lr_flow = self._flow(clip[:, 1:].flatten(0, 1), clip[:, :-1].flatten(0, 1))
            hr_flow = self.enlarge_flow(lr_flow)
        lr_flow, hr_flow = (flow.unflatten(0, (batch, num_frames - 1)) for flow in (lr_flow, hr_flow))
        restored = [self.srnet(clip[:, 0], None)]
        for frame, flow in zip(clip.unbind(1)[1:], hr_flow.unbind(1), strict=True):
            restored.append(self.srnet(frame, warp(restored[-1], flow)))
        frames = torch.stack(restored, dim=1)
        return FRNetOutput(frames, lr_flow, hr_flow) if with_flow else frames

    def _flow(self, frames: Tensor, previous: Tensor) -> Tensor:
        """Estimate the optical flow (B, 2, h, w) from the current to the previous frames, padded to the input size."""
        flow = self.fnet(frames, previous)
        below, right = (side - covered for side, covered in zip(frames.shape[-2:], flow.shape[-2:], strict=True))
        if not below and not right:
            return flow
        if self.tf_semantics:  # symmetric padding, which includes the border pixel
            flow = torch.cat((flow, flow[..., flow.shape[-2] - below :, :].flip(-2)), dim=-2)
            return torch.cat((flow, flow[..., flow.shape[-1] - right :].flip(-1)), dim=-1)
        return F.pad(flow, (0, right, 0, below), mode='reflect')
