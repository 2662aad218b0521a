"""SteadyNet: recurrent x4 super-resolution that corrects the restored frame before, moved along optical flow.

Shape legend: B batch, T frames of a clip, h, w size of the low-quality frames.
"""

from typing import Annotated, NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs.frame_checks import check_frames, check_state
from dlvr_plugin.archs.recurrence import restore_by_steps
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.declarations import BLOCKS, CHANNELS, NOT_NEGATIVE, check_arguments
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in
from dlvr_plugin.ops.flow import estimate_flow, warp

_PLANES = (1, 2)  # channels of luma and of chroma
_FACTORS = (4, 2)  # by which these are enlarged: 4:2:0, so that the finest detail has no colour fringes
_FOLDED = (16, 8)  # their channels at the size of the low-quality frame
_GAIN = 10  # brings differences between pixels to about 1
_MOST_DETAIL = 3  # times the contrast; less adds flicker
_UNCHANGED, _CHANGED = 0.06, 0.12  # local mismatch at which old detail starts to fade, and at which it is gone
_GREY = 1  # chroma of grey; with 0, black would leave a state of zeros, which in a graph begins a scene
_RED, _GREEN, _BLUE = 0.299, 0.587, 0.114  # shares of luma, BT.601


class SteadyState(NamedTuple):
    """What the next frame needs of the one before."""

    frame: Tensor  # low quality, luma and chroma (B, 3, h, w)
    luma: Tensor  # restored (B, 1, 4h, 4w)
    chroma: Tensor  # restored (B, 2, 2h, 2w)


class _ResidualBlock(nn.Module):
    """Leaves zeros zeros, although it has thresholds."""

    def __init__(self, num_feat: int) -> None:
        super().__init__()
        self.conv1 = nn.Conv2d(num_feat, num_feat, 3, 1, 1)
        self.conv2 = nn.Conv2d(num_feat, num_feat, 3, 1, 1, bias=False)

    def forward(self, features: Tensor) -> Tensor:
        assert self.conv1.bias is not None
        return features + self.conv2(F.relu_(self.conv1(features)) - F.relu(self.conv1.bias).view(-1, 1, 1))


@register_in(ARCH_REGISTRY)
class SteadyNet(nn.Module):
    """Small recurrent generator (x4) for RGB frames of any size; that of the models in the package.

    The restored frame before is moved along a flow that needs no training. The network says for each pixel how much of
    it stays, and what is added: detail moves with the picture instead of being drawn anew. The network sees only
    differences between pixels, and maps zeros to zeros, so flat colours stay as they are, whatever the weights.

    Args:
        num_feat: Channels of the features.
        num_block: Residual blocks.
        burn_in: In training, all samples of a batch but the first begin with the state that so many frames leave, their
            own played back and forth without a gradient. It keeps detail from piling up in long scenes.

    Raises:
        InvalidValueError: A value out of range. InvalidTypeError: of the wrong type.

    Source: The recurrence is that of Sajjadi et al., Frame-Recurrent Video Super-Resolution.
    """

    spec = ArchSpec(
        takes='clip',
        gives='clip',
        scale=4,
        is_recurrent=True,
        step='step',
        first_state='first_state',
        prefers_torch=True,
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
        self.blocks = nn.Sequential(*(_ResidualBlock(num_feat) for _ in range(num_block)))
        self.conv_last = nn.Conv2d(num_feat, 1 + sum(_FOLDED), 3, 1, 1, bias=False)

    def first_state(self, frame: Tensor) -> SteadyState:
        """Return the state before the first frame (B, 3, h, w) of a clip: that frame, enlarged."""
        red, green, blue = frame.split(1, dim=1)
        luma = _RED * red + _GREEN * green + _BLUE * blue
        planes = torch.cat((luma, blue - luma + _GREY, red - luma + _GREY), dim=1)
        return SteadyState(planes, *map(_enlarge, planes.split(_PLANES, dim=1), _FACTORS))

    def step(self, frame: Tensor, state: SteadyState | None = None) -> tuple[Tensor, SteadyState]:
        """Restore the next frame of a clip.

        Args:
            frame: The low-quality frame (B, 3, h, w), RGB in [0, 1].
            state: What the step before returned; None for the first frame.

        Returns:
            The restored frame (B, 3, 4h, 4w), about [0, 1], and the state for the next one.

        Raises:
            InvalidValueError: Wrong rank or channels, or the state of frames of another size.
        """
        check_frames('SteadyNet', frame, dims=4, channels=3)
        plain = self.first_state(frame)
        state = state or plain
        check_state('SteadyNet', state._asdict(), {name: each.shape for name, each in plain._asdict().items()})
        flow = estimate_flow(plain.frame[:, :1], state.frame[:, :1])
        moved = [  # what the frame before has beyond the enlarged one: (B, 16, h, w) and (B, 8, h, w)
            F.pixel_unshuffle(warp(before, _enlarge(factor * flow, factor), mode='bicubic') - now, factor)
            for before, now, factor in zip(state[1:], plain[1:], _FACTORS, strict=True)
        ]
        edges = plain.frame - F.avg_pool2d(plain.frame, 3, 1, 1, count_include_pad=False)
        mismatch = (plain.frame - warp(state.frame, flow, mode='bicubic')).abs()
        if not self.training:  # in training the gate is to learn from all ghosts
            trust = _trust_in_history(mismatch)
            moved = [trust * each for each in map(_clamp_history, moved, edges.split(_PLANES, dim=1))]
            mismatch = trust * mismatch  # without trust, the network gets the same input as for a first frame
        inputs = torch.cat((2 * edges, 2 * mismatch, *moved), dim=1).contiguous(memory_format=torch.channels_last)
        outputs = self.conv_last(self.blocks(self.conv_first(_GAIN * inputs))).to(frame.dtype).contiguous()
        gate, *added = outputs.split((1, *_FOLDED), dim=1)
        kept = torch.sigmoid(gate + 1)
        luma, chroma = (
            now + F.pixel_shuffle(kept * old + new / (4 * _GAIN), factor)
            for now, old, new, factor in zip(plain[1:], moved, added, _FACTORS, strict=True)
        )
        blue, red = (chroma - _GREY).split(1, dim=1)
        colors = torch.cat((red, -(_RED * red + _BLUE * blue) / _GREEN, blue), dim=1)
        return luma + _enlarge(colors, 2), SteadyState(plain.frame, luma.clamp(0, 1), chroma.clamp(0, 2))

    def forward(self, clip: Tensor) -> Tensor:
        """Restore a clip step by step: (B, T, 3, h, w) -> (B, T, 3, 4h, 4w); see ``step``."""
        check_frames('SteadyNet', clip, dims=5, channels=3)
        state = self._burnt_in(clip) if self.training and self.burn_in and len(clip) > 1 else None
        return restore_by_steps(self.step, clip.unbind(1), state)

    @torch.no_grad()
    def _burnt_in(self, clip: Tensor) -> SteadyState:
        there_and_back = [*range(clip.shape[1]), *range(clip.shape[1] - 2, 0, -1)]
        state = None
        for time in range(-self.burn_in, 0):
            _, state = self.step(clip[1:, there_and_back[time % len(there_and_back)]], state)
        assert state is not None
        return SteadyState(*map(torch.cat, zip(self.first_state(clip[:1, 0]), state, strict=True)))


def _clamp_history(detail: Tensor, edges: Tensor) -> Tensor:
    """Limit old detail by the contrast of the new frame nearby: where the flow errs, smooth areas get no ghosts.

    The detail (B, C, h, w) keeps its shape; the edges (B, 1 or 2, h, w) are those of its planes.
    """
    limit = _MOST_DETAIL * F.max_pool2d(edges.abs().amax(1, keepdim=True), 3, 1, 1)
    return detail.minimum(limit).maximum(-limit)


def _trust_in_history(mismatch: Tensor) -> Tensor:
    """Return a weight (B, 1, h, w) in [0, 1] that drops old detail where the content changed, as subtitles do.

    The contrast limit of ``_clamp_history`` does not help there, because the new letters also have high contrast.
    """
    local = F.avg_pool2d(mismatch.amax(1, keepdim=True), 3, 1, 1, count_include_pad=False)
    return ((_CHANGED - F.max_pool2d(local, 5, 1, 2)) / (_CHANGED - _UNCHANGED)).clamp(0, 1)


def _enlarge(planes: Tensor, factor: int) -> Tensor:
    return F.interpolate(planes, scale_factor=float(factor), mode='bilinear')
