"""DBN: an encoder-decoder with skip connections that deblurs the center frame of a sliding window.

Shape legend: B batch size, C channels, H, W frame height and width.
"""

from typing import Annotated

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs.layers import check_frames, pad_sides
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.declarations import CHANNELS, Range, check_arguments
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in

_NUM_FRAME = 5
_MULTIPLE = 8  # the features are downsampled by 2 three times

# Layers in execution order: name, kind, and input and output channels as multiples of ``num_feat``.
_CONV, _DOWN, _UP = 'conv', 'down', 'up'
_BODY = (
    ('D1', _DOWN, 1, 1), ('F1_1', _CONV, 1, 2), ('F1_2', _CONV, 2, 2),
    ('D2', _DOWN, 2, 4), ('F2_1', _CONV, 4, 4), ('F2_2', _CONV, 4, 4), ('F2_3', _CONV, 4, 4),
    ('D3', _DOWN, 4, 8), ('F3_1', _CONV, 8, 8), ('F3_2', _CONV, 8, 8), ('F3_3', _CONV, 8, 8),
    ('U1', _UP, 8, 4), ('F4_1', _CONV, 4, 4), ('F4_2', _CONV, 4, 4), ('F4_3', _CONV, 4, 4),
    ('U2', _UP, 4, 2), ('F5_1', _CONV, 2, 2), ('F5_2', _CONV, 2, 1),
    ('U3', _UP, 1, 1),
)  # fmt: skip
# Skip connections: maps a layer to the earlier layer of the same size whose output is added to it.
_SKIPS = {'U1': 'F2_3', 'U2': 'F1_2', 'U3': 'F0'}


@register_in(ARCH_REGISTRY)
class DBN(nn.Module):
    """Deep video deblurring network (DBN), with 15,305,291 parameters in the default configuration.

    Parameter names match ``model/DBN.py`` in ESTRNN, which uses ``sigmoid=False`` and ``norm_eps=1e-5``. Unlike the
    original, this implementation has no option to align the frames first. As in the original, the input is zero-padded
    to a multiple of 8, and the output is cropped back to the input size.

    Args:
        num_in_ch: Number of input channels per frame.
        num_feat: Number of feature channels at full resolution.
        sigmoid: Whether to apply a sigmoid that maps the output to (0, 1), as in the original.
        norm_eps: Epsilon that the batch norm layers add to the variance.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.

    Source: Su et al., Deep Video Deblurring for Hand-held Cameras. The layers follow the public implementation.
    """

    spec = ArchSpec(takes='window', gives='frame', num_frame=_NUM_FRAME, reconstruction=('U3', 'F6_*'))

    def __init__(
        self,
        *,
        num_in_ch: Annotated[int, CHANNELS] = 3,
        num_feat: Annotated[int, CHANNELS] = 64,
        sigmoid: bool = True,
        norm_eps: Annotated[float, Range(above=0)] = 1e-3,
    ) -> None:
        check_arguments(DBN, locals())
        super().__init__()
        self.num_in_ch = num_in_ch
        self.sigmoid = sigmoid

        def add(name: str, conv: nn.Conv2d | nn.ConvTranspose2d) -> None:
            self.add_module(name, nn.Sequential(conv, nn.BatchNorm2d(conv.out_channels, eps=norm_eps)))

        add('F0', nn.Conv2d(_NUM_FRAME * num_in_ch, num_feat, 5, 1, 2))
        for name, kind, times_in, times_out in _BODY:
            channels = times_in * num_feat, times_out * num_feat
            if kind == _UP:
                add(name, nn.ConvTranspose2d(*channels, 4, 2, 1))
            else:
                add(name, nn.Conv2d(*channels, 3, 2 if kind == _DOWN else 1, 1))
        add('F6_1', nn.Conv2d(num_feat, _NUM_FRAME * num_in_ch, 3, 1, 1))
        add('F6_2', nn.Conv2d(_NUM_FRAME * num_in_ch, num_in_ch, 3, 1, 1))

    def forward(self, window: Tensor) -> Tensor:
        """Restore the center frame of a five-frame window.

        Args:
            window: Blurry frames (B, 5, C, H, W), RGB in [0, 1].

        Returns:
            The restored frame (B, C, H, W). Values are in (0, 1) with ``sigmoid``, and approximately in that range
            without it.

        Raises:
            InvalidValueError: If the input has the wrong number of dimensions, channels or frames.
        """
        check_frames('DBN', window, dims=5, channels=self.num_in_ch, num_frame=_NUM_FRAME)
        height, width = window.shape[-2:]
        padded = pad_sides(window.flatten(1, 2), _MULTIPLE, mode='constant')  # (B, 5 * C, ...)
        features = F.relu(self.get_submodule('F0')(padded), inplace=True)
        skips = {'F0': features}
        for name, *_ in _BODY:
            features = self.get_submodule(name)(features)
            if name in _SKIPS:
                features = features + skips.pop(_SKIPS[name])
            features = F.relu(features, inplace=True)
            if name in _SKIPS.values():
                skips[name] = features
        features = F.relu(self.get_submodule('F6_1')(features), inplace=True)
        middle = padded.unflatten(1, (_NUM_FRAME, -1))[:, _NUM_FRAME // 2]
        restored = (self.get_submodule('F6_2')(features) + middle)[..., :height, :width]
        return torch.sigmoid(restored) if self.sigmoid else restored
