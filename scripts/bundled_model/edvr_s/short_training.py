"""Initialization, a slim form of EDVR and offset supervision, which let the generators learn in a few CPU hours.

None of these changes the final architecture.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from itertools import product

import torch
from torch import Tensor, nn

_HEAD = ('upconv2', 'conv_hr', 'conv_last')
_SLIM_HEAD = 16  # channels; EDVR has 64, regardless of num_feat


def make_slim(net: nn.Module) -> None:
    """Remove EDVR's most expensive weights: most channels of the last layers, and the outer deformable kernel taps.

    The result equals a full EDVR in which these weights are zero, and ``load_widening`` converts it to one.
    """
    net.upconv2 = nn.Conv2d(net.upconv2.in_channels, 4 * _SLIM_HEAD, 3, 1, 1)
    net.conv_hr, net.conv_last = nn.Conv2d(_SLIM_HEAD, _SLIM_HEAD, 3, 1, 1), nn.Conv2d(_SLIM_HEAD, 3, 3, 1, 1)
    for pack in (*net.pcd_align.dcn_pack.values(), net.pcd_align.cas_dcnpack):
        pack.weight, pack.padding = nn.Parameter(pack.weight.detach()[..., 1:2, 1:2].clone()), 0
        pack.conv_offset = nn.Conv2d(pack.in_channels, 3 * pack.deformable_groups, 3, 1, 1)
        for parameter in pack.conv_offset.parameters():
            nn.init.zeros_(parameter)


@torch.no_grad()
def load_widening(net: nn.Module, weights: Mapping[str, Tensor]) -> None:
    """Load weights that may come from the slim form of ``net``. The added weights do not affect the output yet."""
    state = net.state_dict()
    net.load_state_dict({name: _widen(name, value, state[name]) for name, value in weights.items()})


def _widen(name: str, slim: Tensor, initial: Tensor) -> Tensor:
    if slim.shape == initial.shape:
        return slim
    if name.startswith(_HEAD):  # new channels keep their random inputs, so that they receive gradients
        wide = initial.clone()
        wide[: len(slim)] = 0
        wide[tuple(map(slice, slim.shape))] = slim
        return wide
    if '.conv_offset.' in name:  # all nine taps follow the center tap
        offsets, masks = slim.split(len(slim) // 3 * 2)
        offsets = offsets.unflatten(0, (-1, 2)).repeat_interleave(9, 0).flatten(0, 1)
        return torch.cat([offsets, masks.repeat_interleave(9, 0)])
    return nn.functional.pad(slim, (1, 1, 1, 1))


@torch.no_grad()
def initialize(net: nn.Module) -> None:
    """Start with a small residual. In EDVR, also let features pass the alignment and the fusion at full strength."""
    if hasattr(net, 'img_prd'):  # STFAN
        net.img_prd[0].weight.mul_(0.1)
    if not hasattr(net, 'pcd_align'):
        return
    for name, layer in net.named_modules():
        if isinstance(layer, nn.Conv2d) and not name.endswith(('.conv1', '.conv2', 'conv_offset')):
            layer.weight.mul_(1 if 'attn' in name else 2)  # PyTorch's default shrinks the signal in every layer
            layer.bias.zero_()
    first = (net.predeblur if net.with_predeblur else net).conv_first
    first.weight.sub_(0.8 * first.weight.mean((2, 3), keepdim=True)).mul_(2)  # edges matter more than colors
    first.bias.copy_(-0.45 * first.weight.sum((1, 2, 3)))
    align = net.pcd_align
    for layer in (*align.dcn_pack.values(), align.cas_dcnpack, *align.feat_conv.values()):
        gain = 1 if isinstance(layer, nn.Conv2d) else 2  # the masks start at 0.5
        layer.weight.mul_(0.1).add_(nn.init.dirac_(torch.empty_like(layer.weight)), alpha=gain)
    for layer in (net.upconv1, net.upconv2):  # ICNR (Aitken et al., 2017) avoids a checkerboard
        layer.weight.copy_(layer.weight[::4].repeat_interleave(4, 0))
    net.conv_last.weight.mul_(0.02)


@torch.no_grad()
def initialize_matching(net: nn.Module) -> None:
    """Start EDVR's offset layers as a small cost volume on a Gaussian pyramid.

    Each pair of filters computes both signs of the difference between the center frame and a shifted neighbor. After
    the activation, the direction of motion is a linear function of them. From random weights, it is slow to learn.
    """
    identity, taps = torch.eye(width := net.conv_l2_1.in_channels)[..., None, None], torch.tensor([0.25, 0.5, 0.25])
    for strided, following in ((net.conv_l2_1, net.conv_l2_2), (net.conv_l3_1, net.conv_l3_2)):
        strided.weight.mul_(0.1).add_(identity * taps.outer(taps), alpha=1.5)
        following.weight.mul_(0.1)[..., 1:2, 1:2].add_(identity)
    for layer in (*net.pcd_align.offset_conv1.values(), net.pcd_align.cas_offset_conv1):
        for filters in layer.weight.mul_(0.05).split(8):
            projection = torch.randn(width) * 3 / width**0.5
            for kernel, (sign, (y, x)) in zip(
                filters, product((1, -1), ((0, 1), (2, 1), (1, 0), (1, 2))), strict=False
            ):
                kernel[:width, y, x] += sign * projection
                kernel[width:, 1, 1] -= sign * projection


@contextmanager
def recorded_offsets(net: nn.Module) -> Iterator[list[Tensor]]:
    """Collect the mean offset (B * T, 2, h, w) of each pyramid level during EDVR's batched forward pass."""
    offsets: list[Tensor] = []

    def record(layer: nn.Module, inputs: object, output: Tensor) -> None:
        offsets.append(output[:, : output.shape[1] // 3 * 2].unflatten(1, (-1, 2)).mean(1))

    packs = net.pcd_align.dcn_pack.values() if hasattr(net, 'pcd_align') else ()
    hooks = [pack.conv_offset.register_forward_hook(record) for pack in packs]
    try:
        yield offsets
    finally:
        for hook in hooks:
            hook.remove()


def offset_loss(offsets: list[Tensor], flow: Tensor) -> Tensor:
    """Return the distance of the offsets from a flow (B, T, 2, h, w), ignoring its NaN values.

    The logarithm keeps motion that is too fast to follow from outweighing the precision on slow motion.
    """
    total = flow.new_zeros(())
    for offset in offsets:
        stride = flow.shape[-1] // offset.shape[-1]
        target = flow.flatten(0, 1)[..., ::stride, ::stride] / stride
        total = total + (((offset - target.nan_to_num()).abs() * 2).log1p() * target.isfinite()).mean() / len(offsets)
    return total
