"""SteadyNet: recurrent 4x super-resolution that warps its previous output with optical flow and refines it.

Shape legend: B batch size, T frames per clip, h, w size of the low-quality frames.
"""

from typing import Annotated, NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs.layers import (
    ZeroPreservingBlock,
    channels_last_on_cpu,
    check_frames,
    check_state,
    restore_by_steps,
)
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.declarations import BLOCKS, CHANNELS, NOT_NEGATIVE, check_arguments
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in
from dlvr_plugin.ops.flow import estimate_flow, warp

_PLANES = (1, 2)  # number of luma and chroma channels
_FACTORS = (4, 2)  # luma and chroma upscaling factors: 4:2:0 avoids color fringes on the finest detail
_FOLDED = (16, 8)  # luma and chroma channels after pixel unshuffle to the input size
_GAIN = 10  # scales pixel differences to about 1
_MAX_DETAIL = 3  # as a multiple of the local contrast; lower values add flicker
_UNCHANGED, _CHANGED = 0.06, 0.12  # local mismatch at which old detail starts to fade, and at which it is gone
_GREY = 1  # neutral chroma; with 0, black would give an all-zero state, which marks a new scene in an exported graph
_RED, _GREEN, _BLUE = 0.299, 0.587, 0.114  # BT.601 luma weights


class SteadyState(NamedTuple):
    """Recurrent state of ``SteadyNet``, passed from one frame to the next."""

    frame: Tensor  # low quality, luma and chroma (B, 3, h, w)
    luma: Tensor  # restored (B, 1, 4h, 4w)
    chroma: Tensor  # restored (B, 2, 2h, 2w)


@register_in(ARCH_REGISTRY)
class SteadyNet(nn.Module):
    """Small recurrent 4x super-resolution network for RGB frames of any size, used by two bundled models.

    The previous output is warped with an optical flow estimator that needs no training. For each pixel, the network
    predicts how much of the warped output to keep and what to add, so detail follows the motion instead of being
    regenerated in every frame. The network only receives pixel differences and maps zero input to zero output, so flat
    colors are preserved regardless of the weights.

    Args:
        num_feat: Number of feature channels.
        num_block: Number of residual blocks.
        burn_in: Number of warm-up frames used to build the initial state during training. For every sample in a batch
            except the first, the network is first run on the sample's frames in ping-pong order, without gradients.
            This prevents excess detail from accumulating in long scenes.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.

    Source: The recurrence follows Sajjadi et al., Frame-Recurrent Video Super-Resolution.
    """

    spec = ArchSpec(
        takes='clip',
        gives='clip',
        scale=4,
        is_recurrent=True,
        step='step',
        first_state='first_state',
        prefers_torch=True,
        reconstruction=('conv_last',),
    )

    def __init__(
        self,
        *,
        num_feat: Annotated[int, CHANNELS] = 32,
        num_block: Annotated[int, BLOCKS] = 5,
        burn_in: Annotated[int, NOT_NEGATIVE] = 0,
    ) -> None:
        check_arguments(SteadyNet, locals())
        super().__init__()
        self.burn_in = burn_in
        self.conv_first = nn.Conv2d(2 * 3 + sum(_FOLDED), num_feat, 3, 1, 1, bias=False)
        self.blocks = nn.Sequential(*(ZeroPreservingBlock(num_feat) for _ in range(num_block)))
        self.conv_last = nn.Conv2d(num_feat, 1 + sum(_FOLDED), 3, 1, 1, bias=False)

    def first_state(self, frame: Tensor) -> SteadyState:
        """Return the initial state, an upsampled copy of the clip's first frame (B, 3, h, w)."""
        red, green, blue = frame.split(1, dim=1)
        luma = _RED * red + _GREEN * green + _BLUE * blue
        planes = torch.cat((luma, blue - luma + _GREY, red - luma + _GREY), dim=1)
        return SteadyState(planes, *map(_upsample, planes.split(_PLANES, dim=1), _FACTORS))

    def step(self, frame: Tensor, state: SteadyState | None = None) -> tuple[Tensor, SteadyState]:
        """Restore the next frame of a clip.

        Args:
            frame: The low-quality frame (B, 3, h, w), RGB in [0, 1].
            state: State returned by the previous step, or None for the first frame.

        Returns:
            The restored frame (B, 3, 4h, 4w), approximately in [0, 1], and the state for the next step.

        Raises:
            InvalidValueError: If the frame has the wrong number of dimensions or channels, or does not match the size
                of ``state``.
        """
        check_frames('SteadyNet', frame, dims=4, channels=3)
        plain = self.first_state(frame)
        state = state or plain
        check_state('SteadyNet', state._asdict(), {name: each.shape for name, each in plain._asdict().items()})
        flow = estimate_flow(plain.frame[:, :1], state.frame[:, :1])
        moved = [  # warped previous output minus the upsampled current frame: (B, 16, h, w) and (B, 8, h, w)
            F.pixel_unshuffle(warp(before, _upsample(factor * flow, factor), mode='bicubic') - now, factor)
            for before, now, factor in zip(state[1:], plain[1:], _FACTORS, strict=True)
        ]
        edges = plain.frame - F.avg_pool2d(plain.frame, 3, 1, 1, count_include_pad=False)
        mismatch = (plain.frame - warp(state.frame, flow, mode='bicubic')).abs()
        if not self.training:  # in training, the gate should learn from all ghosting artifacts
            trust = _trust_in_history(mismatch)
            moved = [trust * each for each in map(_clamp_history, moved, edges.split(_PLANES, dim=1))]
            mismatch = trust * mismatch  # without trust, the network gets the same input as for a first frame
        inputs = channels_last_on_cpu(torch.cat((2 * edges, 2 * mismatch, *moved), dim=1))
        outputs = self.conv_last(self.blocks(self.conv_first(_GAIN * inputs))).to(frame.dtype).contiguous()
        gate, *added = outputs.split((1, *_FOLDED), dim=1)
        kept = torch.sigmoid(gate + 1)
        luma, chroma = (
            now + F.pixel_shuffle(kept * old + new / (4 * _GAIN), factor)
            for now, old, new, factor in zip(plain[1:], moved, added, _FACTORS, strict=True)
        )
        blue, red = (chroma - _GREY).split(1, dim=1)
        colors = torch.cat((red, -(_RED * red + _BLUE * blue) / _GREEN, blue), dim=1)
        return luma + _upsample(colors, 2), SteadyState(plain.frame, luma.clamp(0, 1), chroma.clamp(0, 2))

    def forward(self, clip: Tensor) -> Tensor:
        """Restore a clip frame by frame.

        Args:
            clip: Low-quality frames (B, T, 3, h, w), RGB in [0, 1].

        Returns:
            Restored frames (B, T, 3, 4h, 4w), approximately in [0, 1].

        Raises:
            InvalidValueError: If the clip has the wrong number of dimensions or channels, or is empty.
        """
        check_frames('SteadyNet', clip, dims=5, channels=3)
        state = self._burnt_in(clip) if self.training and self.burn_in and len(clip) > 1 else None
        return restore_by_steps(self.step, clip.unbind(1), state)

    @torch.no_grad()
    def _burnt_in(self, clip: Tensor) -> SteadyState:
        ping_pong = [*range(clip.shape[1]), *range(clip.shape[1] - 2, 0, -1)]
        state = None
        for time in range(-self.burn_in, 0):
            _, state = self.step(clip[1:, ping_pong[time % len(ping_pong)]], state)
        assert state is not None
        return SteadyState(*map(torch.cat, zip(self.first_state(clip[:1, 0]), state, strict=True)))


def _clamp_history(detail: Tensor, edges: Tensor) -> Tensor:
    """Return the high-frequency detail (B, C, h, w) from the previous frame, clamped to prevent ghosting.

    The limit is proportional to the local contrast of the current frame, which suppresses optical flow errors in
    smooth regions.

    Args:
        detail: Detail from the previous frame (B, C, h, w).
        edges: Edge map of the current frame (B, 1 or 2, h, w), in the same color channels as ``detail``.
    """
    limit = _MAX_DETAIL * F.max_pool2d(edges.abs().amax(1, keepdim=True), 3, 1, 1)
    return detail.minimum(limit).maximum(-limit)


def _trust_in_history(mismatch: Tensor) -> Tensor:
    """Compute a confidence map (B, 1, h, w) in [0, 1] for the detail propagated from the previous frame.

    The confidence drops to 0 where the content changes, for example when a new subtitle appears. Contrast-based
    clamping (``_clamp_history``) does not prevent ghosting there, because the new text also has high contrast.
    """
    local = F.avg_pool2d(mismatch.amax(1, keepdim=True), 3, 1, 1, count_include_pad=False)
    return ((_CHANGED - F.max_pool2d(local, 5, 1, 2)) / (_CHANGED - _UNCHANGED)).clamp(0, 1)


def _upsample(planes: Tensor, factor: int) -> Tensor:
    return F.interpolate(planes, scale_factor=float(factor), mode='bilinear')
