"""Patches for BasicVSR++, whose layers and results depend on the machine and on earlier clips."""

import inspect
from types import FunctionType, SimpleNamespace
from typing import Any

from torch import Tensor, nn

from dlvr_plugin.archs import basicvsrpp
from dlvr_plugin.basicsr_integration.patch import Patch, patches
from dlvr_plugin.core.versions import autocast_disabled
from dlvr_plugin.core.wrappers import Function
from dlvr_plugin.ops.deform_conv import modulated_deform_conv


@patches(
    'BasicVSR++ requires CUDA for its alignment and for long clips, and never resets its flag for mirrored clips',
    (basicvsrpp.BasicVSRPlusPlus, '__init__'),
)
def _complete(original: Function, self: nn.Module, *args: Any, **kwargs: Any) -> None:
    with basicvsrpp.without_alignment_warning():
        original(self, *args, **kwargs)
    bound = inspect.signature(original).bind(self, *args, **kwargs)
    bound.apply_defaults()
    basicvsrpp.complete(self, bound.arguments['max_residue_magnitude'])


def _convolve(x: Tensor, offset: Tensor, weight: Tensor, *others: Any) -> Tensor:
    with autocast_disabled(x.device):
        return modulated_deform_conv(x.to(weight.dtype), offset, weight, *others).to(x.dtype)


def _with_own_convolution(forward: Function) -> Function:
    """Return the same method, in which the name ``torchvision`` leads to the plugin's operator."""
    torchvision = SimpleNamespace(ops=SimpleNamespace(deform_conv2d=_convolve))
    return FunctionType(forward.__code__, {**forward.__globals__, 'torchvision': torchvision})


_ALIGNMENT_CONVOLUTION = 'the deformable convolution is slow on a CPU, and crashes on NaN offsets'
PATCHES = (
    *_complete,
    Patch.of_stock(_ALIGNMENT_CONVOLUTION, basicvsrpp.SecondOrderDeformableAlignment, 'forward', _with_own_convolution),
)
