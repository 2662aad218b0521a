"""Makes ``flow_warp`` use float32 coordinates, which are created on the GPU. Results in float32 do not change."""

from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.basicsr_integration.patch import patches, replace_everywhere
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.wrappers import Function


@patches(
    'the pixel grid is rounded beyond 256 in bfloat16, and beyond 2048 in float16',
    (from_basicsr('archs.arch_util'), 'flow_warp'),
    install=replace_everywhere,
)
def _warp_in_float32(original: Function, x: Tensor, *args: Any, **kwargs: Any) -> Tensor:
    warp = _warp_without_copies if x.is_cuda else original
    return warp(x.to(torch.promote_types(x.dtype, torch.float32)), *args, **kwargs).to(x.dtype)


def _warp_without_copies(
    x: Tensor, flow: Tensor, interp_mode: str = 'bilinear', padding_mode: str = 'zeros', align_corners: bool = True
) -> Tensor:
    """Equal ``flow_warp``, which waits for the GPU twice per call while it copies its pixel grid there."""
    assert x.shape[-2:] == flow.shape[1:3]
    rows, columns = (torch.arange(side, device=x.device, dtype=torch.float32) for side in x.shape[-2:])
    grid = [
        2.0 * (each + flow[..., axis]) / max(len(each) - 1, 1) - 1.0
        for axis, each in enumerate((columns, rows[:, None]))
    ]
    return torch.nn.functional.grid_sample(x, torch.stack(grid, 3), interp_mode, padding_mode, align_corners)


def install() -> None:
    """Apply the patch, before other modules import the function by name. Repeated calls have no effect."""
    _warp_in_float32[0].apply()
