"""Makes OVD learn a correction of the center frame, without changing its architecture.

OVD has no skip connection from its input to its output. From random weights, it spends most of a short run on learning
to copy the frame. Here, the first channels of every layer copy it exactly, and only the other channels are trained.
This permanently disables OVD's temporal blending, whose gradient becomes zero.
"""

from collections.abc import Iterator
from itertools import product

import torch
from torch import Tensor, nn
from training_windows import CENTER, NUM_FRAME

_COLORS, _CARRIED = 3, 12  # channels that hold the frame at full and at half resolution


def _copying_weights(net: nn.Module) -> Iterator[tuple[Tensor, tuple[slice, ...]]]:
    """Yield each parameter on the frame's path, and the index of its part that must not be trained."""
    blocks = [each.main_branch[3] for each in (*net.encoder.m2, *net.decoder.m1)]
    for layer, count in ((net.encoder.m1[0], _COLORS), *((each, _CARRIED) for each in (net.encoder.m1[2], *blocks))):
        yield from ((each, (slice(count),)) for each in layer.parameters())
    up, _, last = net.decoder.m2
    yield up.bias, (slice(_COLORS),)
    yield from ((each.weight, (slice(None), slice(_COLORS))) for each in (up, last))


def drop_copying_gradients(net: nn.Module) -> None:
    """Keep the gradients of the frame's path out of the optimizer's statistics."""
    for parameter, part in _copying_weights(net):
        parameter.grad[part] = 0


@torch.no_grad()
def reset_copying(net: nn.Module) -> None:
    """Set the weights of the frame's path. Call this after each update, because SOAP mixes the rows of a gradient."""
    for parameter, part in _copying_weights(net):
        parameter[part] = 0
    net.dtb.beta.fill_(1)  # blending would mix the previous frame into the copy
    (first, _, down, _), (up, _, last) = net.encoder.m1, net.decoder.m2
    for channel, (color, y, x) in enumerate(product(range(_COLORS), (1, 2), (1, 2))):
        first.weight[color, _COLORS * CENTER + color, 2, 2] = last.weight[color, color, 1, 1] = 1
        down.weight[channel, color, y, x] = up.weight[channel, color, y, x] = 1


@torch.no_grad()
def initialize_residual(net: nn.Module) -> None:
    """Start close to the identity, with filters that respond to edges and motion but not to brightness."""
    (first, _, down, _), (up, _, last) = net.encoder.m1, net.decoder.m2
    for layer in net.modules():
        if isinstance(layer, nn.Conv2d | nn.ConvTranspose2d):
            layer.bias.zero_()
    kernels = first.weight.unflatten(1, (NUM_FRAME, _COLORS))
    kernels.copy_(kernels[:, :, :1] * torch.tensor([0.5, 3, 5, 3, 0.5]).view(-1, 1, 1, 1))
    kernels[::2] -= kernels[::2].mean((3, 4), keepdim=True)
    kernels[1::2] -= kernels[1::2].mean(1, keepdim=True)
    down.weight.mul_(2.5)[:, :_COLORS] = 0
    down.bias.fill_(0.1)
    for block in (*net.encoder.m2, *net.decoder.m1):
        pixels = block.main_branch[0].weight.mul_(2)[:, :_CARRIED]
        pixels.sub_(pixels.mean((2, 3), keepdim=True)).mul_(3)
    up.weight.mul_(3)[:_CARRIED] = 0
    last.weight.mul_(0.05)
    net.decoder.f[0].weight.mul_(0.01)  # so that a later stage can start to use the state
    reset_copying(net)


def first_step(net: nn.Module, window: Tensor) -> Tensor:
    """Restore the center frame (B, 3, H, W) of a window (B, 5, 3, H, W) in [0, 1], with even H and W.

    The result equals ``net.step(window)[0]``, but skips the next state and the disabled blending.
    """
    features = net.encoder.m1(window.flatten(1, 2).contiguous(memory_format=torch.channels_last))
    return net.decoder.m2(net.decoder.m1(net.encoder.m2(torch.cat([features, torch.zeros_like(features)], 1))))
