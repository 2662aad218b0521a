"""RRN: recurrent super-resolution of video by residual blocks over a frame, the one before, and a hidden state.

Shape legend: B batch, T frames of a clip, C channels, f ``num_feat``, s factor, h, w size of the low-quality frames,
H = s * h and W = s * w of the restored ones.
"""

from typing import Annotated, Literal, NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs.frame_checks import check_frames, check_state
from dlvr_plugin.archs.memory_format import in_fast_format
from dlvr_plugin.archs.recurrence import restore_by_steps
from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.declarations import BLOCKS, CHANNELS, check_arguments
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in


class RRNState(NamedTuple):
    """What the next frame needs of the one before.

    Attributes:
        frame: The low-quality frame (B, C, h, w).
        hidden: Features (B, f, h, w).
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
    """Recurrent residual network without the restored frame before, 474,288 parameters with its defaults.

    It takes frames of any size.

    Args:
        num_in_ch: Channels of a frame.
        num_feat: Channels f of the features; 32 make a network of 126,576 parameters.
        num_block: Residual blocks.
        upscale: Factor s between the sizes.
        value_range: What white is inside the network. Published weights were trained with 255.

    Raises:
        InvalidValueError: A value out of range. InvalidTypeError: of the wrong type.

    Source: Isobe, Zhu, Jia, Wang, Revisiting Temporal Modeling for Video Super-resolution; layers of the network of
        MediaTek's challenge on real-time video super-resolution (MAI 2022).
    """

    spec = ArchSpec(
        takes='clip', gives='clip', scale='upscale', is_recurrent=True, step='step', first_state='first_state'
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
        """Return the state before the first frame (B, C, h, w) of a clip, which stands for the one before it."""
        return RRNState(frame, torch.zeros_like(frame[:, :1]).repeat(1, self.num_feat, 1, 1))

    def step(self, frame: Tensor, state: RRNState | None = None) -> tuple[Tensor, RRNState]:
        """Restore the next frame of a clip.

        Args:
            frame: The low-quality frame (B, C, h, w), RGB in [0, 1].
            state: What the step before returned; None for the first frame, which stands for the one before it.

        Returns:
            The restored frame (B, C, H, W), about [0, 1], and the state for the next one.

        Raises:
            InvalidValueError: Wrong rank or channels, or the state of frames of another size.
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
        """Restore a clip, step by step.

        Args:
            clip: Low-quality frames (B, T, C, h, w), RGB in [0, 1].

        Returns:
            Restored frames (B, T, C, H, W), about [0, 1].

        Raises:
            InvalidValueError: Wrong rank or channels, or no frames.
        """
        check_frames('RRN', clip, dims=5, channels=self.num_in_ch)
        return restore_by_steps(self.step, clip.unbind(1))
