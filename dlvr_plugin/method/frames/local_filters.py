"""Box filters that separate a frame or a feature map into local means and fine detail.

All treat the pixels at which ``mask`` is 0 like the outside of the frame. The mask must broadcast to the clip.
"""

from functools import partial

from torch import Tensor

from dlvr_plugin.method.frames.layout import BlockMeanOnCpu, average_pool
from dlvr_plugin.method.frames.masks import ratio


def block_mean(clip: Tensor, size: int, mask: Tensor | None = None) -> Tensor:
    """Average frames (N, C, H, W) or clips over adjacent square blocks. The last blocks may be smaller.

    >>> import torch
    >>> block_mean(torch.arange(5.0).view(1, 1, 1, 5), 2).flatten()
    tensor([0.5000, 2.5000, 4.0000])
    """
    if mask is not None:
        return ratio(block_mean(clip * mask, size), block_mean(mask, size))
    if size == 1:
        return clip
    if clip.device.type == 'cpu' and clip.dim() == 4 and clip.shape[2] % size == clip.shape[3] % size == 0:
        return BlockMeanOnCpu.apply(clip, size)
    return average_pool(clip, size, stride=size, ceil_mode=True)


def local_mean(clip: Tensor, stride: int, mask: Tensor | None = None) -> Tensor:
    """Average a clip (B, T, C, H, W) over square windows of ``2 * stride`` values that overlap by half.

    Window i is centered on position ``i * stride``, like the output of a strided convolution. Windows at the border
    are smaller. The result has size ceil(H / stride) x ceil(W / stride).

    >>> import torch
    >>> local_mean(torch.arange(6.0).view(1, 1, 1, 1, 6), 2).flatten()
    tensor([0.5000, 1.5000, 3.5000])
    """
    # Two stages read each value only once.
    blocks = partial(average_pool, size=stride, stride=stride, ceil_mode=True)
    windows = partial(average_pool, size=2, stride=1, padding=1)
    if mask is None:
        return windows(blocks(clip))[..., :-1, :-1]
    coverage = blocks(mask)
    return ratio(windows(ratio(blocks(clip * mask), coverage)), windows(coverage.sign()))[..., :-1, :-1]


def fine_detail(clip: Tensor, mask: Tensor | None = None) -> Tensor:
    """Subtract the mean of the surrounding 5x5 pixels from each pixel of a clip (B, T, C, H, W)."""
    around = partial(average_pool, size=5, stride=1, padding=2)
    return clip - around(clip) if mask is None else (clip - ratio(around(clip * mask), around(mask))) * mask
