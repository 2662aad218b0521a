"""EDVR split into two stages: per-frame feature extraction, and reconstruction from the features of a window.

The frames of all windows are aligned in one batch, whereas BasicSR loops over the frame positions.

Shape legend:
    B: batch size (number of windows)
    T: frames per window
    N: total number of frames (B * T for full windows)
    C: feature channels
    h, w: height and width of the low-quality frames
    H, W: height and width of the output

The feature pyramid has three levels: (N, C, h, w), (N, C, h / 2, w / 2) and (N, C, h / 4, w / 4).
"""

from typing import TYPE_CHECKING

import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.archs.layers import in_fast_format
from dlvr_plugin.archs.spec import WindowParts
from dlvr_plugin.core.stock_functions import stock_hash

if TYPE_CHECKING:
    from basicsr.archs.edvr_arch import EDVR

_MAX_PIXELS = 2**16  # feature pixels aligned per batch when gradients are disabled, to limit memory use


def extract_features(net: 'EDVR', frames: Tensor) -> tuple[Tensor, ...]:
    """Extract EDVR's three-level feature pyramid from a batch of frames (N, C, h, w).

    If ``net.hr_in`` is set, the first pyramid level has a quarter of the input height and width.
    """
    frames = in_fast_format(frames)
    level_1 = net.conv_1x1(net.predeblur(frames)) if net.with_predeblur else net.lrelu(net.conv_first(frames))
    level_1 = net.feature_extraction(level_1)
    level_2 = net.lrelu(net.conv_l2_2(net.lrelu(net.conv_l2_1(level_1))))
    level_3 = net.lrelu(net.conv_l3_2(net.lrelu(net.conv_l3_1(level_2))))
    return level_1, level_2, level_3


def restore_from_features(net: 'EDVR', features: tuple[Tensor, ...], windows: Tensor) -> Tensor:
    """Return the restored center frames (B, 3, H, W) of windows (B, T, 3, h, w), given precomputed features.

    ``features`` is the three-level pyramid of all frames in the windows, each level (B * T, C, ...).
    """
    batch, num_frame = windows.shape[:2]
    aligned = _align(net, features, num_frame)  # (B * T, C, h, w)
    aligned = aligned.contiguous().view(batch, num_frame, *aligned.shape[1:])
    out = net.fusion(aligned if net.with_tsa else aligned.flatten(1, 2))
    out = net.reconstruction(in_fast_format(out))
    out = net.lrelu(net.pixel_shuffle(net.upconv1(out)))
    out = net.lrelu(net.pixel_shuffle(net.upconv2(out)))
    out = net.conv_last(net.lrelu(net.conv_hr(out)))
    base = windows[:, net.center_frame_idx]
    return out + (base if net.hr_in else F.interpolate(base, scale_factor=4, mode='bilinear', align_corners=False))


def _align(net: 'EDVR', features: tuple[Tensor, ...], num_frame: int) -> Tensor:
    """Align the features of each frame to the center frame of its window, and return the finest pyramid level."""
    num_frames = len(features[0])
    frames = torch.arange(num_frames, device=features[0].device).view(-1, num_frame)  # one row per window
    middle = frames[:, net.center_frame_idx].repeat_interleave(num_frame)
    at_once = num_frames
    if torch.onnx.is_in_onnx_export():  # the exported graph must not depend on the frame size
        at_once = 1
    elif not torch.is_grad_enabled():
        at_once = max(1, _MAX_PIXELS // features[0][0, 0].numel())
    parts = [
        net.pcd_align([level[start : start + at_once] for level in features], [level[indices] for level in features])
        for start, indices in zip(range(0, num_frames, at_once), middle.split(at_once), strict=True)
    ]
    return torch.cat(parts) if len(parts) > 1 else parts[0]


def forward(net: 'EDVR', windows: Tensor) -> Tensor:
    """Restore windows (B, T, 3, h, w) to frames (B, 3, H, W), matching ``EDVR.forward`` up to rounding error.

    Raises:
        AssertionError: If the height or width is not a multiple of 4 (16 with ``hr_in``), as in BasicSR.
    """
    multiple = 16 if net.hr_in else 4
    assert not any(side % multiple for side in windows.shape[-2:]), f'Height and width must be multiples of {multiple}.'
    return restore_from_features(net, extract_features(net, windows.flatten(0, 1)), windows)


EDVR_PARTS = WindowParts(extract=extract_features, restore=restore_from_features, source=stock_hash('EDVR.forward'))
