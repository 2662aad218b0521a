"""BasicVSR's forward pass for a CUDA graph, with both directions of the propagation running at the same time.

One frame of a training crop is too small to fill a GPU. The two directions are independent, so each gets a stream, and
all frames are then reconstructed as one batch. Without a graph, launching the kernels would be the limit anyway.

Shapes: B is the batch size, T the number of frames and C the number of features. The input frames are h x w.
"""

import functools
from collections.abc import Sequence
from typing import Any

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import from_basicsr


def forward(net: Any, clips: Tensor) -> Tensor:
    """Restore clips (B, T, 3, h, w) to (B, T, 3, 4h, 4w), matching ``BasicVSR.forward`` up to rounding error."""
    main, side = torch.cuda.current_stream(), _side_stream(clips.device)
    frames, (forward_flows, backward_flows) = clips.unbind(1), net.get_flow(clips)
    side.wait_stream(main)
    with torch.cuda.stream(side):
        features = _propagate(net.backward_trunk, frames[::-1], backward_flows.unbind(1)[::-1], net.num_feat)
        of_later = torch.cat(features[::-1])
    of_earlier = torch.cat(_propagate(net.forward_trunk, frames, forward_flows.unbind(1), net.num_feat))
    main.wait_stream(side)
    for tensor, stream in ((clips, side), (backward_flows, side), (of_later, main)):
        tensor.record_stream(stream)  # its memory must not be reused while the other stream reads it
    out = net.lrelu(net.fusion(torch.cat((of_later, of_earlier), 1)))  # (T * B, C, h, w)
    out = net.lrelu(net.pixel_shuffle(net.upconv1(out)))
    out = net.lrelu(net.pixel_shuffle(net.upconv2(out)))
    out = net.conv_last(net.lrelu(net.conv_hr(out))).unflatten(0, (len(frames), -1)).transpose(0, 1)
    base = F.interpolate(clips.flatten(0, 1), scale_factor=4, mode='bilinear', align_corners=False)
    return base.unflatten(0, clips.shape[:2]) + out


def _propagate(backbone: nn.Module, frames: Sequence[Tensor], flows: Sequence[Tensor], num_feat: int) -> list[Tensor]:
    """Return the features (B, C, h, w) of each frame, in the given order."""
    flow_warp, first = from_basicsr('archs.arch_util', 'flow_warp'), frames[0]
    features = [backbone(torch.cat((first, first.new_zeros(len(first), num_feat, *first.shape[2:])), 1))]
    for frame, flow in zip(frames[1:], flows, strict=True):
        warped = flow_warp(features[-1], flow.permute(0, 2, 3, 1))
        features.append(backbone(torch.cat((frame.to(warped.dtype), warped), 1)))
    return features


@functools.cache
def _side_stream(device: torch.device) -> torch.cuda.Stream:
    # It has another priority, so that PyTorch's pool of streams cannot return the current one.
    return torch.cuda.Stream(device, priority=-1)
