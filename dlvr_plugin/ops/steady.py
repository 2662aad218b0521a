"""Flicker removal for single-image networks: a recurrent, motion-compensated filter that has no weights.

Shapes: (h, w) is the size of the low-quality frames, and (H, W) = (s * h, s * w) is the size of the restored frames.
"""

from collections.abc import Callable
from typing import NamedTuple

import cv2
import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.ops.flow import estimate_flow, warp

# The history is trusted where the aligned input frames differ by less than _NOISE + _ALIASING * local contrast.
_NOISE, _ALIASING = 0.02, 0.8
_FOLLOWED = 0.5  # fraction of the change in the input that is applied to the history, so that fades do not lag
# The history may change a pixel by at most _FLAT + _TEXTURED * local contrast, so flat areas cannot show ghosts.
_FLAT, _TEXTURED = 0.002, 2.5
_MAX_GAIN = 2
_LARGE_SIDE = 600
_MOST_OPENCV_SIDE = 2**15 - 2
# Compression changes a held frame by a fraction of the local contrast, and by a few code values per block beyond that.
_REPEAT_BLOCK, _REPEAT_RINGING, _REPEAT_NOISE = 4, 0.25, 3 / 255
_CELL, _REGION = 8, 8  # compression noise is correlated within cells of 8x8 pixels; a region has 8x8 cells
_COHERENT = 3.5  # standard errors by which the cells must agree on a direction of motion
_FADE = 0.1 / 255  # compression changes the mean of a held frame by less


class FilterState(NamedTuple):
    """The state that ``steady_step`` passes from one frame to the next."""

    frame: Tensor  # the last input that was restored (1, 3, h, w)
    reference: Tensor  # the input, filtered like the result so that alignment errors cannot add up (1, 3, h, w)
    result: Tensor  # (1, 3, H, W)
    num_frames: Tensor  # the number of frames in the history, a scalar


@torch.no_grad()
def steady_step(
    restore: Callable[[Tensor], Tensor],
    frame: Tensor,
    state: FilterState | None,
    *,
    strength: float,
    skip_repeats: bool = True,
) -> tuple[Tensor, FilterState]:
    """Restore the next frame of a scene, and blend it with the previous result where the content is unchanged.

    Args:
        restore: A single-image network.
        frame: The low-quality frame (1, 3, h, w), RGB in [0, 1].
        state: The state returned for the previous frame, or None for the first frame of a scene.
        strength: The largest weight of the previous result, between 0 and 1.
        skip_repeats: Return the previous result if the frame is identical to the previous one.

    Returns:
        The restored frame (1, 3, H, W) in [0, 1], and the next state.
    """
    if skip_repeats and state is not None and torch.equal(frame, state.frame):
        return state.result, state
    restored = restore(frame)
    if not restored.sum().isfinite():  # clamping would hide this from the caller
        return restored, FilterState(frame, frame, restored.nan_to_num().clamp(0, 1), frame.new_zeros(()))
    frame, restored = frame.contiguous(), restored.clamp(0, 1).contiguous()
    if state is None:
        return restored, FilterState(frame, frame, restored, frame.new_ones(()))
    scale = restored.shape[-1] // frame.shape[-1]
    flow = _flow(frame, state.reference)
    aligned = _warp(state.reference, flow)
    change, contrast = frame - aligned, _contrast(frame)
    # Aliasing makes fine texture differ between frames, so the tolerance grows with the contrast. The lower of both
    # contrasts keeps it small where an object or a subtitle appears or disappears.
    tolerance = _NOISE + _ALIASING * torch.minimum(contrast, _contrast(aligned))
    confidence = torch.exp(-_box(_gray(change.square())) / tolerance.square())
    # Until the strength is reached, all frames of the scene have the same weight.
    weight = confidence * (state.num_frames / (state.num_frames + 1)).clamp(max=strength)
    history = _warp(state.result, _upsample(scale * flow, scale))
    limit = _upsample(_FLAT + _TEXTURED * contrast, scale)
    correction = history.add_(_upsample(_FOLLOWED * change, scale)).sub_(restored).clamp_(-limit, limit)
    blended = torch.addcmul(restored, correction, _upsample(weight, scale), out=correction)
    result = _match_detail(blended, restored, scale).clamp_(0, 1)
    return result, FilterState(frame, frame - (1 - _FOLLOWED) * weight * change, result, state.num_frames + 1)


def is_repeat(frame: Tensor, previous: Tensor) -> bool:
    """Return True if two frames (1, 3, h, w) differ only by incoherent noise, and not by a shift, a fade or an object.

    Compressed slow motion can also pass this test, so it is not sufficient on its own (``tools.engine.strategies``).
    """
    change = frame - previous
    excess = (_gray(change.abs()) - _REPEAT_RINGING * _contrast(frame)).clamp_(min=0)
    if block_means(excess, _REPEAT_BLOCK).max() > _REPEAT_NOISE or _gray(change).mean().abs() > _FADE:
        return False
    # Motion makes the change proportional to the gradient, with the same sign in neighboring cells.
    both = F.pad(_gray(frame + previous), (1, 1, 1, 1), mode='replicate')
    slopes = torch.cat((both[..., 1:-1, 2:] - both[..., 1:-1, :-2], both[..., 2:, 1:-1] - both[..., :-2, 1:-1]), dim=1)
    cells = block_means(slopes * _gray(change), _CELL)
    for side in (_REGION, 2 * _REGION, max(cells.shape)):
        total, squares = (_block_sums(each, side) for each in (cells, cells**2))
        if (total.abs() > _COHERENT * squares.sqrt()).any():
            return False
    return True


def block_means(maps: Tensor, side: int) -> Tensor:
    """Average maps (B, C, h, w) over square blocks. The blocks at the right and bottom borders can be smaller."""
    return _block_sums(maps, side) / _block_sums(torch.ones_like(maps[:1, :1]), side)


def _block_sums(maps: Tensor, side: int) -> Tensor:
    # Pooling with ceil_mode is wrong on Apple GPUs up to PyTorch 2.8 (pytorch/pytorch#160743).
    return F.avg_pool2d(F.pad(maps, (0, -maps.shape[-1] % side, 0, -maps.shape[-2] % side)), side) * side**2


def _flow(frame: Tensor, previous: Tensor) -> Tensor:
    """Estimate the flow. Large frames are halved first, which is faster and follows motion that is twice as fast."""
    height, width = frame.shape[-2:]
    if min(height, width) < _LARGE_SIDE:
        return estimate_flow(frame, previous)
    return _upsample(2 * estimate_flow(_halve(_gray(frame)), _halve(_gray(previous))), 2)[..., :height, :width]


def _contrast(frame: Tensor) -> Tensor:
    """Return the standard deviation (1, 1, h, w) in a 3x3 window."""
    variance = _box(_gray(frame.square())) - _gray(_box(frame).square_())
    return variance.clamp_(min=0).sqrt_()


def _match_detail(blended: Tensor, restored: Tensor, scale: int) -> Tensor:
    """Amplify the finest luminance detail of ``blended`` in place to its local strength in ``restored``.

    Averaging weakens the texture that a network invents, which would look like blur.
    """
    detail = _detail(blended)
    gain = (_energy(_detail(restored), scale) / _energy(detail, scale)).sqrt_().clamp_(1, _MAX_GAIN)
    return blended.addcmul_(_upsample(gain - 1, scale), detail)


def _detail(image: Tensor) -> Tensor:
    gray = _gray(image)
    return gray.sub_(_upsample(_halve(gray), 2)[..., : gray.shape[-2], : gray.shape[-1]])


def _gray(image: Tensor) -> Tensor:
    return (image[:, :1] + image[:, 1:2]).add_(image[:, 2:]).div_(3)  # faster than mean


def _halve(maps: Tensor) -> Tensor:
    height, width = maps.shape[-2:]
    return _pool(F.pad(maps, (0, width % 2, 0, height % 2), mode='replicate') if height % 2 or width % 2 else maps, 2)


def _energy(detail: Tensor, scale: int) -> Tensor:
    return _box(_pool(detail.square(), scale)) + 1e-6


def _pool(maps: Tensor, size: int) -> Tensor:
    if not _suits_opencv(maps):
        return F.avg_pool2d(maps, size)
    return _resize(maps, (maps.shape[-2] // size, maps.shape[-1] // size), cv2.INTER_AREA)


def _box(maps: Tensor) -> Tensor:
    padded = F.pad(maps, (1, 1, 1, 1), mode='replicate')
    rows = (padded[..., :-2, :] + padded[..., 1:-1, :]).add_(padded[..., 2:, :])
    return (rows[..., :-2] + rows[..., 1:-1]).add_(rows[..., 2:]).div_(9)


def _upsample(maps: Tensor, factor: int) -> Tensor:
    if factor == 1:
        return maps
    if not _suits_opencv(maps):
        return F.interpolate(maps, scale_factor=float(factor), mode='bilinear')
    return _resize(maps, (maps.shape[-2] * factor, maps.shape[-1] * factor), cv2.INTER_LINEAR)


def _warp(frame: Tensor, flow: Tensor) -> Tensor:
    if not _suits_opencv(frame):
        return warp(frame, flow, mode='bicubic')
    height, width = frame.shape[-2:]
    across, down = (flow[0, 0] + torch.arange(width)).numpy(), (flow[0, 1] + torch.arange(height)[:, None]).numpy()
    result = frame.new_empty(frame.shape)
    for plane, target in zip(frame[0].detach().numpy(), result[0].numpy(), strict=True):
        cv2.remap(plane, across, down, cv2.INTER_CUBIC, target, cv2.BORDER_REPLICATE)
    return result


def _resize(maps: Tensor, size: tuple[int, int], interpolation: int) -> Tensor:
    result = maps.new_empty(*maps.shape[:2], *size)
    for plane, target in zip(maps[0].detach().numpy(), result[0].numpy(), strict=True):
        cv2.resize(plane, size[::-1], target, interpolation=interpolation)
    return result


def _suits_opencv(maps: Tensor) -> bool:
    """Return True if OpenCV can resample a tensor, which is about three times as fast as PyTorch on a CPU."""
    return maps.is_cpu and maps.dtype == torch.float32 and len(maps) == 1 and max(maps.shape) <= _MOST_OPENCV_SIDE
