"""RRN: recurrent video super-resolution from the current frame, the previous frame and a hidden state.

Shape legend: B batch size, T frames per clip, C channels, f ``num_feat``, s scale factor, h, w input size, H = s * h
and W = s * w output size.
"""

from typing import Annotated, Literal, NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs.layers import check_frames, check_state, in_fast_format, restore_by_steps
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.declarations import BLOCKS, CHANNELS, check_arguments
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in


class RRNState(NamedTuple):
    """Recurrent state of ``RRN``, passed from one frame to the next.

    Attributes:
        frame: Previous low-quality frame (B, C, h, w).
        hidden: Hidden features (B, f, h, w).
    """

    frame: Tensor
    hidden: Tensor


class _ResidualBlock(nn.Module):
    def __init__(self, num_feat: int) -> None:
        super().__init__()
        self.conv1 = nn.Conv2d(num_feat, num_feat, 3, 1, 1)
        self.conv2 = nn.Conv2d(num_feat, num_feat, 3, 1, 1)

    def forward(self, features: Tensor) -> Tensor:
        return features + self.conv2(F.relu(self.conv1(features)))


@register_in(ARCH_REGISTRY)
class RRN(nn.Module):
    """Recurrent residual network (RRN) for video super-resolution.

    This version does not feed the previous restored frame back into the network. It has 474,288 parameters in the
    default configuration and supports any frame size.

    Args:
        num_in_ch: Number of input channels per frame.
        num_feat: Number of feature channels f. With 32 channels, the network has 126,576 parameters.
        num_block: Number of residual blocks.
        upscale: Upscaling factor s.
        value_range: Maximum pixel value used inside the network. The published weights were trained with 255.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.

    Source: Isobe, Zhu, Jia, Wang, Revisiting Temporal Modeling for Video Super-resolution. The layers follow the
        network from MediaTek's real-time video super-resolution challenge (MAI 2022).
    """

    spec = ArchSpec(
        takes='clip',
        gives='clip',
        scale='upscale',
        is_recurrent=True,
        step='step',
        first_state='first_state',
        reconstruction=('conv_last',),
    )

    def __init__(
        self,
        *,
        num_in_ch: Annotated[int, CHANNELS] = 3,
        num_feat: Annotated[int, CHANNELS] = 64,
        num_block: Annotated[int, BLOCKS] = 5,
        upscale: Literal[1, 2, 3, 4] = 4,
        value_range: Literal[1, 255] = 1,
    ) -> None:
        check_arguments(RRN, locals())
        super().__init__()
        self.num_in_ch, self.num_feat = num_in_ch, num_feat
        self.upscale, self.value_range = upscale, value_range
        self.conv_first = nn.Conv2d(2 * num_in_ch + num_feat, num_feat, 3, 1, 1)
        self.blocks = nn.Sequential(*(_ResidualBlock(num_feat) for _ in range(num_block)))
        self.conv_last = nn.Conv2d(num_feat, num_in_ch * upscale**2, 3, 1, 1)
        self.conv_hidden = nn.Conv2d(num_feat, num_feat, 3, 1, 1)

    def first_state(self, frame: Tensor) -> RRNState:
        """Return the initial state, which uses the clip's first frame (B, C, h, w) as the previous frame."""
        return RRNState(frame, torch.zeros_like(frame[:, :1]).repeat(1, self.num_feat, 1, 1))

    def step(self, frame: Tensor, state: RRNState | None = None) -> tuple[Tensor, RRNState]:
        """Restore the next frame of a clip.

        Args:
            frame: The low-quality frame (B, C, h, w), RGB in [0, 1].
            state: State returned by the previous step, or None for the first frame. The first frame then also serves
                as the previous frame.

        Returns:
            The restored frame (B, C, H, W), approximately in [0, 1], and the state for the next step.

        Raises:
            InvalidValueError: If the frame has the wrong number of dimensions or channels, or does not match the size
                of ``state``.
        """
        check_frames('RRN', frame, dims=4, channels=self.num_in_ch)
        hidden_shape = (len(frame), self.num_feat, *frame.shape[-2:])
        if state is None:
            state = self.first_state(frame)
        else:
            check_state('RRN', state._asdict(), {'frame': frame.shape, 'hidden': hidden_shape})
        both = torch.cat((state.frame, frame), dim=1) * self.value_range
        features = F.relu(self.conv_first(in_fast_format(torch.cat((both, state.hidden), dim=1))))
        features = self.blocks(features)
        details = F.pixel_shuffle(self.conv_last(features), self.upscale) / self.value_range
        enlarged = F.interpolate(frame, scale_factor=self.upscale, mode='bilinear')
        return enlarged + details, RRNState(frame, F.relu(self.conv_hidden(features)))

    def forward(self, clip: Tensor) -> Tensor:
        """Restore a clip frame by frame.

        Args:
            clip: Low-quality frames (B, T, C, h, w), RGB in [0, 1].

        Returns:
            Restored frames (B, T, C, H, W), approximately in [0, 1].

        Raises:
            InvalidValueError: If the clip has the wrong number of dimensions or channels, or is empty.
        """
        check_frames('RRN', clip, dims=5, channels=self.num_in_ch)
        return restore_by_steps(self.step, clip.unbind(1))
