"""Makes an instance of BasicSR's BasicVSR++ independent of the device and of earlier clips."""

import math
import warnings
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import Any

import torch
from torch import nn

from dlvr_plugin.core.basicsr_api import from_basicsr, hash_source
from dlvr_plugin.core.stock_functions import stock_hash

BasicVSRPlusPlus = from_basicsr('archs.basicvsrpp_arch', 'BasicVSRPlusPlus')
SecondOrderDeformableAlignment = from_basicsr('archs.basicvsrpp_arch', 'SecondOrderDeformableAlignment')

STOCK_CONSTRUCTOR = stock_hash('BasicVSRPlusPlus.__init__')


def is_stock_basicvsrpp(net: nn.Module) -> bool:
    """Return True for a BasicVSR++ whose constructor has not been changed by a fork."""
    return isinstance(net, BasicVSRPlusPlus) and hash_source(BasicVSRPlusPlus.__init__) == STOCK_CONSTRUCTOR


@contextmanager
def without_alignment_warning() -> Iterator[None]:
    """Hide the constructor's warning about the missing layers that ``complete`` adds."""
    with warnings.catch_warnings():
        warnings.filterwarnings('ignore', 'Deformable alignment module is not added')
        yield


def complete(net: Any, max_residue_magnitude: float = 10) -> None:
    """Add the alignment layers, which BasicSR omits without CUDA, and reset the network before each clip."""
    width, options = net.mid_channels, {'deformable_groups': 16, 'max_residue_magnitude': max_residue_magnitude}
    if not net.is_with_alignment and 2 * width % 16 == 0:  # other widths only ever worked without the alignment
        for branch in net.backbone:
            net.deform_align[branch] = SecondOrderDeformableAlignment(2 * width, width, 3, padding=1, **options)
        net.is_with_alignment = True
    net.register_forward_pre_hook(_start_clip)


def _start_clip(net: Any, inputs: Any) -> None:
    net.is_mirror_extended = False  # BasicSR only ever sets it, for example on black frames
    device = net.conv_last.weight.device  # the cache moves its features back to the current CUDA device
    is_current = device.type == 'cuda' and device.index == torch.cuda.current_device()
    if net.cpu_cache_length != math.inf:
        net.requested_cache_length = net.cpu_cache_length
    net.cpu_cache_length = getattr(net, 'requested_cache_length', math.inf) if is_current else math.inf


def match_alignment(net: Any, names: Collection[str]) -> None:
    """Remove the alignment layers of a BasicVSR++ if its weights were trained without them, on a CPU."""
    if is_stock_basicvsrpp(net) and not any(name.startswith('deform_align.') for name in names):
        net.deform_align.clear()
        net.is_with_alignment = False
