"""STRCNN: a recurrent network with dynamic temporal blending for online video deblurring (OVD).

Shape legend: B batch size, T frames per clip, C channels, H, W frame size, h = H / 2, w = W / 2, f ``num_feat``.
"""

from typing import Annotated, Literal, NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs.layers import check_frames, check_state, in_fast_format, pad_sides, restore_by_steps
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.declarations import BLOCKS, CHANNELS, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in

_RADIUS = 2  # neighbors on each side of the frame to restore
_NUM_FRAME = 2 * _RADIUS + 1
_MULTIPLE = 2  # the features are downsampled by 2 once
_SMALLEST = {'blended': 1, 'kept': 9}  # minimum frame height and width for each border mode


class STRCNNState(NamedTuple):
    """Recurrent state of ``STRCNN``, passed from one frame to the next.

    Attributes:
        features: Decoder features (B, f / 2, h, w), with h and w rounded up.
        blended: Encoder features (B, f, h, w), blended with the features of earlier frames.
    """

    features: Tensor
    blended: Tensor


class _ResidualBlock(nn.Module):
    def __init__(self, num_feat: int, *, batch_norm: bool) -> None:
        super().__init__()
        norm = nn.BatchNorm2d if batch_norm else nn.Identity
        self.main_branch = nn.Sequential(
            nn.Conv2d(num_feat, num_feat, 3, 1, 1),
            norm(num_feat),
            nn.ReLU(inplace=True),
            nn.Conv2d(num_feat, num_feat, 3, 1, 1),
            norm(num_feat),
        )

    def forward(self, features: Tensor) -> Tensor:
        return F.relu(features + self.main_branch(features))


def _residual_blocks(num_feat: int, num_block: int, *, batch_norm: bool) -> nn.Sequential:
    return nn.Sequential(*(_ResidualBlock(num_feat, batch_norm=batch_norm) for _ in range(num_block)))


class _Encoder(nn.Module):
    def __init__(self, num_in_ch: int, num_feat: int, num_block: int, *, batch_norm: bool) -> None:
        super().__init__()
        self.m1 = nn.Sequential(
            nn.Conv2d(_NUM_FRAME * num_in_ch, num_feat, 5, 1, 2),
            nn.ReLU(inplace=True),
            nn.Conv2d(num_feat, num_feat // 2, 3, 2, 1),
            nn.ReLU(inplace=True),
        )
        self.m2 = _residual_blocks(num_feat, num_block, batch_norm=batch_norm)

    def forward(self, frames: Tensor, last_features: Tensor) -> Tensor:
        """Encode the stacked frames of a window (B, 5 * C, H, W) to features (B, f, h, w)."""
        return self.m2(torch.cat((self.m1(in_fast_format(frames)), last_features), dim=1))


class _DynamicTemporalBlending(nn.Module):
    beta: Tensor

    def __init__(self, num_feat: int, border: str) -> None:
        super().__init__()
        self.is_padded = border == 'blended'
        self.filter = nn.Conv2d(2 * num_feat, num_feat, 5, 1, _RADIUS if self.is_padded else 0)
        if self.is_padded:
            self.beta = nn.Parameter(torch.zeros(1))

    def forward(self, features: Tensor, blended: Tensor) -> Tensor:
        """Blend the current features (B, f, h, w) with the blended features of the previous frame."""
        found = self.filter(torch.cat((features, blended), dim=1))
        if self.is_padded:
            weight = (torch.tanh(found).abs() + self.beta).clamp(0, 1)
        else:
            weight = F.pad(torch.tanh(found / 2).abs(), (_RADIUS,) * 4)
        return blended + weight * (features - blended)


class _Decoder(nn.Module):
    def __init__(self, num_in_ch: int, num_feat: int, num_block: int, *, batch_norm: bool) -> None:
        super().__init__()
        self.m1 = _residual_blocks(num_feat, num_block, batch_norm=batch_norm)
        self.m2 = nn.Sequential(
            nn.ConvTranspose2d(num_feat, num_feat, 4, 2, 1),
            nn.ReLU(inplace=True),
            nn.Conv2d(num_feat, num_in_ch, 3, 1, 1),
        )
        self.f = nn.Sequential(nn.Conv2d(num_feat, num_feat // 2, 3, 1, 1), nn.ReLU(inplace=True))

    def forward(self, blended: Tensor) -> tuple[Tensor, Tensor]:
        features = self.m1(blended)
        return self.m2(features), self.f(features)


@register_in(ARCH_REGISTRY)
class STRCNN(nn.Module):
    """Spatio-temporal recurrent network with dynamic temporal blending for online video deblurring (OVD).

    Each frame is restored from a five-frame window centered on it and the state of the previous step. Odd heights and
    widths are replicate-padded, and the output is cropped back to the input size. The network has 926,084 parameters
    in the default configuration.

    The authors' code is not public. The layers and parameter names follow ``model/STRCNN.py`` in ESTRNN, which largely
    agrees with another public implementation. It is unclear whether the paper uses batch normalization.

    Args:
        num_in_ch: Number of input channels per frame.
        num_feat: Number of feature channels f (must be even).
        num_block: Number of residual blocks in each of the encoder and the decoder.
        batch_norm: Whether the residual blocks use batch normalization, with batch statistics computed per time step.
        border: Border handling in temporal blending: 'blended' blends all features and adds a learned bias to the
            blending weights, while 'kept' has no bias and keeps the previous features in the outer two rows and
            columns. ESTRNN's weights require 'kept'. ESTRNN also uses inputs and outputs in [-0.5, 0.5].

    Raises:
        InvalidValueError: If an argument is out of range or ``num_feat`` is odd.
        InvalidTypeError: If an argument has the wrong type.

    Source: Kim, Lee, Schoelkopf, Hirsch, Online Video Deblurring via Dynamic Temporal Blending Network.
    """

    spec = ArchSpec(
        takes='clip',
        gives='clip',
        smallest=lambda arguments: _SMALLEST[arguments['border']],
        is_recurrent=True,
        step='step',
        step_frames=_NUM_FRAME,
        reconstruction=('decoder.m2',),
    )

    def __init__(
        self,
        *,
        num_in_ch: Annotated[int, CHANNELS] = 3,
        num_feat: Annotated[int, CHANNELS] = 64,
        num_block: Annotated[int, BLOCKS] = 4,
        batch_norm: bool = True,
        border: Literal['blended', 'kept'] = 'blended',
    ) -> None:
        check_arguments(STRCNN, locals())
        if num_feat % 2:
            raise InvalidValueError(f'num_feat must be even, got {num_feat}.')
        super().__init__()
        self.num_in_ch = num_in_ch
        self.num_feat = num_feat
        self.smallest = _SMALLEST[border]
        self.encoder = _Encoder(num_in_ch, num_feat, num_block, batch_norm=batch_norm)
        self.dtb = _DynamicTemporalBlending(num_feat, border)
        self.decoder = _Decoder(num_in_ch, num_feat, num_block, batch_norm=batch_norm)

    def step(self, window: Tensor, state: STRCNNState | None = None) -> tuple[Tensor, STRCNNState]:
        """Restore the next frame of a clip.

        Args:
            window: The frame and two neighbors on each side (B, 5, C, H, W), RGB in [0, 1]. At the ends of the clip,
                repeat the first or last frame to fill the window.
            state: State returned by the previous step, or None for the first frame.

        Returns:
            The restored frame (B, C, H, W), approximately in [0, 1], and the state for the next step.

        Raises:
            InvalidValueError: If the window has the wrong number of dimensions, channels or frames, is too small, or
                does not match the size of ``state``.
        """
        self._check(window, _NUM_FRAME)
        batch, _, _, height, width = window.shape
        size = (-(-height // _MULTIPLE), -(-width // _MULTIPLE))
        shapes = {'features': (batch, self.num_feat // 2, *size), 'blended': (batch, self.num_feat, *size)}
        if state is None:
            state = STRCNNState(*(window.new_zeros(shape) for shape in shapes.values()))
        else:
            check_state('STRCNN', state._asdict(), shapes)
        padded = pad_sides(window.flatten(1, 2), _MULTIPLE)  # (B, 5 * C, ...)
        blended = self.dtb(self.encoder(padded, state.features), state.blended)
        restored, features = self.decoder(blended)
        return restored[..., :height, :width], STRCNNState(features, blended)

    def forward(self, clip: Tensor) -> Tensor:
        """Restore a clip frame by frame, padding it with two copies of its first and last frames.

        Args:
            clip: Blurry frames (B, T, C, H, W), RGB in [0, 1].

        Returns:
            Restored frames (B, T, C, H, W), approximately in [0, 1].

        Raises:
            InvalidValueError: If the clip has the wrong number of dimensions or channels, is empty, or has frames that
                are too small.
        """
        self._check(clip)
        ends = clip[:, :1].expand(-1, _RADIUS, -1, -1, -1), clip[:, -1:].expand(-1, _RADIUS, -1, -1, -1)
        longer = torch.cat((ends[0], clip, ends[1]), dim=1)
        windows = (longer[:, index : index + _NUM_FRAME] for index in range(clip.shape[1]))
        return restore_by_steps(self.step, windows)

    def _check(self, clip: Tensor, num_frame: int | None = None) -> None:
        check_frames('STRCNN', clip, dims=5, channels=self.num_in_ch, smallest=self.smallest, num_frame=num_frame)
