"""Makes ``flow_warp`` use float32 coordinates. Results in float32 do not change."""

from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.basicsr_integration.patch import Function, patches, replace_everywhere
from dlvr_plugin.core.basicsr_api import from_basicsr


@patches(
    'the pixel grid is rounded beyond 256 in bfloat16, and beyond 2048 in float16',
    (from_basicsr('archs.arch_util'), 'flow_warp', '98bafb34ab88e289'),
    install=replace_everywhere,
)
def _warp_in_float32(original: Function, x: Tensor, *args: Any, **kwargs: Any) -> Tensor:
    return original(x.to(torch.promote_types(x.dtype, torch.float32)), *args, **kwargs).to(x.dtype)


def install() -> None:
    """Apply the patch, before other modules import the function by name. Repeated calls have no effect."""
    _warp_in_float32[0].apply()
