"""A loss network whose features describe local texture. ``loss_network`` has the shape legend."""

from collections.abc import Sequence
from typing import Annotated

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.core.declarations import NOT_EMPTY, NOT_NEGATIVE, check_arguments
from dlvr_plugin.method.frames.local_filters import fine_detail, local_mean
from dlvr_plugin.method.frames.masks import mask_at
from dlvr_plugin.method.paper.layers import Norm, SpatialBlock, call_on_clips
from dlvr_plugin.method.paper.loss_network import Channels, LossNetT

TEXTURE_CHANNELS = (24, 48, 64)
_STRIDE = 8  # of the local means, in pixels; each one covers 16x16 pixels


class TextureNetT(LossNetT):
    """A small loss network T whose joint pass returns local means of its features.

    The generator cannot know the exact position of fine detail. Matching features pointwise therefore rewards only
    sharper edges, and the result looks like a cartoon. Local means ask for the right kind and amount of detail at any
    position. T sees only the fine detail of a frame, and its first layer runs at full resolution. RGB input is
    converted to grayscale, because the generator would otherwise add colored specks.

    Args:
        num_in_ch: Number of input channels. Only input with 3 channels is converted to grayscale.
        num_feat: Number of output channels of each feature extractor layer.
        num_feat_classifier: Number of hidden channels in the classifier.
        negative_slope: Negative slope of the LeakyReLU activations.
        norm: Batch norm mode, as in ``LossNetT``.

    Raises:
        InvalidValueError: If ``norm`` is unknown or an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.

    Source: Not part of the paper. Ballé et al. (arXiv:2412.00505) match local statistics of VGG features.
    """

    def __init__(
        self,
        *,
        num_in_ch: Channels = 3,
        num_feat: Annotated[Sequence[Channels], NOT_EMPTY] = TEXTURE_CHANNELS,
        num_feat_classifier: Channels = 64,
        negative_slope: Annotated[float, NOT_NEGATIVE] = 0.1,
        norm: Norm = 'batch',
    ) -> None:
        check_arguments(TextureNetT, locals())
        super().__init__(
            num_in_ch=num_in_ch,
            num_feat=num_feat,
            num_feat_classifier=num_feat_classifier,
            negative_slope=negative_slope,
            norm=norm,
        )
        self.negative_slope = negative_slope
        widths = (1 if num_in_ch == 3 else num_in_ch, *num_feat)
        self.extractor = nn.ModuleList(
            SpatialBlock(widths[index], width, 3, None, norm, stride=2 if index else 1)
            for index, width in enumerate(num_feat)
        )
        self.classifier[0] = nn.Identity()  # the features are taken after the activation

    def _input(self, frames: Tensor, mask: Tensor | None) -> Tensor:
        return fine_detail(frames.mean(2, keepdim=True) if self.num_in_ch == 3 else frames, mask)

    def _features(self, clips: Sequence[Tensor], mask: Tensor | None = None) -> tuple[Tensor, ...]:
        maps = [self._input(torch.cat(tuple(clips), dim=1), mask)]
        for block in self.extractor:
            maps.append(F.leaky_relu(call_on_clips(block, maps[-1:], mask), self.negative_slope))
        return tuple(maps[1:])

    def matched_features(self, features: tuple[Tensor, ...], mask: Tensor | None = None) -> tuple[Tensor, ...]:
        """Average the result of ``extract`` over windows of 16x16 pixels."""
        return tuple(
            local_mean(each, max(_STRIDE >> index, 1), None if mask is None else mask_at(mask, each))
            for index, each in enumerate(features)
        )
