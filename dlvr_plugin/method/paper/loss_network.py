"""The loss network T: a feature extractor F, whose features form the discriminative space, and a sequence classifier C.

Shapes: B is the batch size, T the number of ground-truth frames, K the number of generated frames and N the temporal
radius. A window has L = 2N + 1 frames, and a clip has S = T - 2N windows. Feature map j of J has C_j channels and size
h_j x w_j, where h_j = ceil(H / 2^j).
"""

from collections.abc import Sequence
from typing import Annotated, Literal, NamedTuple, cast, get_args

import torch
from torch import Tensor, nn

from dlvr_plugin.core.choices import COLOR_INIT_SCALE
from dlvr_plugin.core.declarations import CHANNELS, FREE, NOT_EMPTY, NOT_NEGATIVE, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.method.frames.layout import safe_layout
from dlvr_plugin.method.frames.masks import mask_at
from dlvr_plugin.method.paper.layers import Norm, SpatialBlock, TemporalConv, call_on_clips, is_plain, is_plain_conv

BNStatistics = Literal['joint', 'per_sequence']
Fake = Literal['mixed', 'generated']
Channels = Annotated[int, CHANNELS]


class JointPass(NamedTuple):
    """Features and logits from one forward pass of the loss network, shared by the generator and loss network updates.

    Attributes:
        gt_features: Features of the ground truth, one tensor (B, T, C_j, h_j, w_j) per layer.
        gen_features: Features of the generated frames, one tensor (B, K, C_j, h_j, w_j) per layer. Generated frame k
            corresponds to ground-truth frame k + (T - K) / 2.
        real_logits: Logits of the real sequences, (B * S, 1, L, h, w).
        fake_logits: Logits of the fake sequences, (B * S, 1, L, h, w).
    """

    gt_features: tuple[Tensor, ...]
    gen_features: tuple[Tensor, ...]
    real_logits: Tensor
    fake_logits: Tensor


class LossNetwork(nn.Module):
    """The interface of all loss networks. A subclass defines the attributes below, ``extract`` and ``forward``.

    ``forward`` returns a ``JointPass``, and has the arguments of ``LossNetT.forward``.

    Attributes:
        num_in_ch: Number of input channels.
        extractor: One module per layer of features.
        classifies_sequences: If False, the classifier sees single frames, so ``radius`` must be 0.
    """

    num_in_ch: int
    extractor: nn.ModuleList
    classifies_sequences = True

    @property
    def num_layers(self) -> int:
        """The number of layers in the feature extractor."""
        return len(self.extractor)

    @property
    def mixes_frames(self) -> bool:
        """True if, in evaluation mode, a frame's features can depend on the other frames of its sequence."""
        return False

    def extract(self, *clips: Tensor, clip: Tensor | None = None) -> tuple[Tensor, ...]:
        """Run the feature extractor F.

        Args:
            clips: One or more clips (B, T_i, C, H, W) in [0, 1], which are concatenated in time. Input gradients are
                only computed for clips that require them.
            clip: A single clip, passed by keyword.

        Returns:
            One feature map (B, T, C_j, h_j, w_j) per layer j, where T is the total number of frames.

        Raises:
            InvalidValueError: If a clip has the wrong number of dimensions or channels, or is too small to be
                downsampled by every layer.
        """
        clips = clips if clip is None else (*clips, clip)
        for each in clips:
            self._check(each)
        return self._features(clips)

    def _features(self, clips: Sequence[Tensor], mask: Tensor | None = None) -> tuple[Tensor, ...]:
        raise NotImplementedError

    def matched_features(self, features: tuple[Tensor, ...], mask: Tensor | None = None) -> tuple[Tensor, ...]:
        """Convert the result of ``extract`` to the values that the generator has to match."""
        return features

    def _check(self, clip: Tensor) -> None:
        if clip.dim() != 5:
            raise InvalidValueError(
                f'LossNetT expects 5D input (B, T, C, H, W), got {clip.dim()} dimensions (shape {tuple(clip.shape)}).'
            )
        channels, height, width = clip.shape[2:]
        if channels != self.num_in_ch:
            raise InvalidValueError(
                f'LossNetT expects input with {self.num_in_ch} channels, got {channels} (shape {tuple(clip.shape)}). '
                f'Put the channels directly before the height and width, '
                f'or train a T with network_t.num_in_ch: {channels}.'
            )
        smallest = 2**self.num_layers
        if min(height, width) < smallest:
            raise InvalidValueError(
                f'LossNetT downsamples {self.num_layers} times and requires at least {smallest}x{smallest} pixels, got '
                f'{height}x{width}. Increase gt_size, or reduce random_shift, which crops the frames.'
            )


class LossNetT(LossNetwork):
    """The loss network T, which consists of a feature extractor F and a sequence classifier C.

    F convolves each frame separately, but its batch norm layers compute statistics over batch, time, height and width.
    C is a fully convolutional (patch) classifier that labels a sequence of F's deepest features as real or fake. The
    default configuration has 5,099,073 parameters. Features are taken after batch norm and before the next LeakyReLU.
    ``extract`` and ``matched_features`` are inherited from ``LossNetwork``.

    The layers are ``extractor[j].conv``, ``extractor[j].norm`` and ``classifier[i]``. They accept hooks and
    parametrizations, and they or a whole ``extractor[j]`` can be replaced. A changed layer is called with tensors
    (B, C, T, h, w), like ``nn.Conv3d``. Unchanged layers are computed in a faster way that gives the same result.

    Args:
        num_in_ch: Number of input channels.
        num_feat: Number of output channels of each feature extractor layer.
        num_feat_classifier: Number of hidden channels in the classifier.
        negative_slope: Negative slope of the LeakyReLU activations.
        norm: Batch norm mode: 'batch' uses batch statistics, 'frozen' uses the running statistics even in training,
            and 'sync' synchronizes statistics across processes (GPU only).
        color_init_scale: Factor for the color part of the first layer's random initial filters, which is their
            deviation from the mean over the input channels. 1 is PyTorch's initialization, and 0 gives filters that
            only see brightness. The default reduces colored artifacts. It has no effect on loaded weights.

    Raises:
        InvalidValueError: If ``norm`` is unknown or an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.

    Source: Table 1 of the paper.
    """

    def __init__(
        self,
        *,
        num_in_ch: Channels = 3,
        num_feat: Annotated[Sequence[Channels], NOT_EMPTY] = (64, 128, 256, 512),
        num_feat_classifier: Channels = 256,
        negative_slope: Annotated[float, NOT_NEGATIVE] = 0.1,
        norm: Norm = 'batch',
        color_init_scale: Annotated[float, NOT_NEGATIVE, FREE] = COLOR_INIT_SCALE,
    ) -> None:
        check_arguments(LossNetT, locals())
        super().__init__()
        self.num_in_ch = num_in_ch
        self.norm = norm
        blocks = []
        for index, num_out_ch in enumerate(num_feat):
            first = index == 0
            blocks.append(
                SpatialBlock(
                    num_in_ch if first else num_feat[index - 1],
                    num_out_ch,
                    kernel_size=7 if first else 3,
                    negative_slope=None if first else negative_slope,
                    norm=norm,
                )
            )
        if color_init_scale != 1:  # a factor of 1 would still round the weights
            _scale_color(blocks[0].conv.weight, color_init_scale)
        self.extractor = nn.ModuleList(blocks)
        self.classifier = nn.Sequential(
            nn.LeakyReLU(negative_slope),
            TemporalConv(num_feat[-1], num_feat_classifier, kernel_size=3, stride=2, padding=1),
            nn.LeakyReLU(negative_slope),
            nn.Conv3d(num_feat_classifier, 1, 1),
        )

    def train(self, mode: bool = True) -> 'LossNetT':
        """Set the training mode. With ``norm='frozen'``, the batch norm layers stay in evaluation mode."""
        super().train(mode)
        if self.norm == 'frozen':
            for module in self.modules():
                if isinstance(module, nn.BatchNorm3d):
                    module.eval()
        return self

    @property
    def mixes_frames(self) -> bool:
        """True if F has a temporal kernel, or a layer such as ``nn.GroupNorm`` that may combine frames."""
        return not all(isinstance(each, SpatialBlock) and each.is_per_frame for each in self.extractor)

    def _features(self, clips: Sequence[Tensor], mask: Tensor | None = None) -> tuple[Tensor, ...]:
        features, inputs = [], clips
        for block in self.extractor:  # the first block joins the clips in time
            feature = call_on_clips(block, inputs, mask)
            features.append(feature)
            inputs = [feature]
        return tuple(features)

    def _check(self, clip: Tensor) -> None:
        super()._check(clip)
        if self.norm == 'sync' and not clip.is_cuda:
            raise InvalidValueError('norm: sync requires a GPU. On a CPU, set norm to batch or frozen.')

    def classify(self, deepest: Tensor) -> Tensor:
        """Run the sequence classifier C.

        Args:
            deepest: The last feature map that ``extract`` returns, (B, T, C_J, h_J, w_J).

        Returns:
            Patch logits (B, 1, T, h, w). Positive values mean real.

        Raises:
            InvalidValueError: If the feature map is smaller than 2x2.
        """
        if self._has_plain_classifier():
            return self._logits(self._taps(deepest))
        return self.classifier(safe_layout(deepest.transpose(1, 2)))

    def _has_plain_classifier(self) -> bool:
        """Return True if ``_taps`` can stand in for the classifier's first two layers."""
        layers = self.classifier
        if not is_plain(layers, nn.Sequential) or len(layers) < 2 or getattr(layers[0], 'inplace', False):
            return False
        return is_plain(layers[0], nn.LeakyReLU, nn.Identity) and is_plain_conv(layers[1], TemporalConv)

    def _taps(self, deepest: Tensor) -> Tensor:
        """Compute the partial outputs of the classifier's first 3D convolution.

        Each frame is convolved with the kernel's three temporal slices. The result has shape (B, T, 3, C, h, w).
        """
        if min(deepest.shape[-2:]) < 2:
            raise InvalidValueError(
                f"LossNetT's classifier requires feature maps of at least 2x2, got "
                f'{deepest.shape[-2]}x{deepest.shape[-1]}. Increase gt_size so that frames are larger '
                f'than {2**self.num_layers} pixels after cropping by random_shift.'
            )
        activation, conv, *_ = self.classifier
        return cast(TemporalConv, conv).taps(activation(deepest))

    def _logits(self, taps: Tensor) -> Tensor:
        """Finish the classifier's forward pass from the partial outputs of its first convolution.

        The input has shape (B, T, 3, C, h, w), and the returned logits have shape (B, 1, T, h, w).
        """
        _, conv, *others = self.classifier
        features = cast(TemporalConv, conv).add_up(taps).transpose(1, 2)  # (B, T, C, h, w) -> (B, C, T, h, w)
        for layer in others:
            features = layer(safe_layout(features))
        return features

    def forward(
        self,
        ground_truth: Tensor,
        generated: Tensor,
        *,
        radius: int = 1,
        bn_statistics: BNStatistics = 'joint',
        fake: Fake | None = None,
        mask: Tensor | None = None,
    ) -> JointPass:
        """Compute the features and logits that are needed to update both the generator and the loss network.

        Each ground-truth frame with a full window of L = 2N + 1 frames yields one real and one fake sequence, so a clip
        of T frames yields S = T - 2N of each. A mixed fake sequence is the ground-truth window with its center frame
        replaced by the generated frame. In that mode, the first and last N generated frames are not part of any
        sequence. If they are passed anyway, their features are returned and contribute to the joint statistics.

        Args:
            ground_truth: Ground-truth frames (B, T, C, H, W) in [0, 1].
            generated: Generated frames (B, K, C, H, W) for the K central ground-truth frames. K is T - 2N or T.
            radius: Temporal radius N, at least 0.
            bn_statistics: 'joint' runs the feature extractor once on all frames, so real and fake sequences share
                batch norm statistics and no frame is processed twice. 'per_sequence' runs it separately on the real
                and fake sequences, and returns features of shape (B*S, L, ...) and (B*S, 1, ...). If F mixes frames,
                'joint' runs it on one batch of both kinds of sequences, and also returns those shapes.
            fake: Type of fake sequence: 'mixed', or 'generated' for windows of only generated frames, which requires
                K = T. None selects 'generated' if K = T, and 'mixed' otherwise.
            mask: 1 for the pixels that count and 0 for the others, (B, T, 1, H, W). The masked pixels of both clips
                must be 0. It requires K = T and joint statistics, and always normalizes with batch statistics.

        Returns:
            A ``JointPass`` with the ground-truth and generated features, and the real and fake logits.

        Raises:
            InvalidValueError: If ``fake`` or ``bn_statistics`` is unknown, the frame counts are incompatible,
                'per_sequence' is used with generated frames that are not part of any sequence, or ``extract`` or
                ``classify`` rejects the input.

        Source: Section 3.1 of the paper.
        """
        num_gt, num_gen = ground_truth.shape[1], generated.shape[1]
        fake = fake or ('generated' if num_gen == num_gt else 'mixed')
        if fake not in get_args(Fake):
            raise InvalidValueError(f'fake must be {" or ".join(get_args(Fake))}, got {fake!r}.')
        num_fake = num_gt if fake == 'generated' else num_gt - 2 * radius  # generated frames that are in a sequence
        if radius < 0 or num_gt < 2 * radius + 1:
            raise InvalidValueError(
                f'radius={radius} must be non-negative and requires at least {2 * radius + 1} ground-truth frames, got '
                f'{num_gt}.'
            )
        if num_gen not in (num_gt, num_fake):
            expected = ' or '.join(map(str, sorted({num_gt, num_fake})))
            raise InvalidValueError(
                f'Expected {expected} generated frames for {num_gt} ground-truth frames with radius={radius} and '
                f'fake={fake!r}, got {num_gen}.'
            )
        if mask is not None and (num_gen, bn_statistics) != (num_gt, 'joint'):
            raise InvalidValueError(
                f'A mask requires {num_gt} generated frames and joint statistics, got {num_gen} and {bn_statistics!r}.'
            )
        if bn_statistics not in get_args(BNStatistics):
            raise InvalidValueError(f'bn_statistics must be joint or per_sequence, got {bn_statistics!r}.')
        if bn_statistics == 'joint' and not self.mixes_frames:
            return self._pass_over_frames(ground_truth, generated, radius, num_fake, mask)
        subject = 'A loss network that mixes frames' if self.mixes_frames else 'bn_statistics: per_sequence'
        if num_gen > num_fake:
            raise InvalidValueError(
                f'{subject} requires a full temporal window around every generated frame, but {num_gen - num_fake} of '
                f'the {num_gen} generated frames are too close to the ends of the clip. Remove edge_frames, or use '
                'bn_statistics: joint with an unchanged LossNetT.'
            )
        if mask is not None:
            raise InvalidValueError(
                f'{subject} does not support a mask. Remove the mask, or use an unchanged LossNetT.'
            )
        return self._pass_over_sequences(ground_truth, generated, radius, is_joint=bn_statistics == 'joint')

    def _pass_over_frames(
        self, ground_truth: Tensor, generated: Tensor, radius: int, num_fake: int, mask: Tensor | None
    ) -> JointPass:
        """Run F once on each frame, and assemble the sequences from the features."""
        num_gt, num_gen = ground_truth.shape[1], generated.shape[1]
        if mask is None:  # subclasses may override these methods without that argument
            features = self.extract(ground_truth, generated)
            matched = self.matched_features(features)
        else:
            mask = torch.cat((mask, mask), dim=1)
            features = self._features((ground_truth, generated), mask)
            matched = self.matched_features(features, mask)
        gt_features = tuple(feature[:, :num_gt] for feature in matched)
        gen_features = tuple(feature[:, num_gt:] for feature in matched)
        # Sequences overlap, so the plain classifier's first convolution is computed once per frame and shared.
        is_shared = self._has_plain_classifier() and type(self).classify is LossNetT.classify
        of_gt, of_gen = (self._taps(features[-1]) if is_shared else features[-1]).split((num_gt, num_gen), dim=1)
        skipped = (num_gen - num_fake) // 2
        of_gen = of_gen[:, skipped : skipped + num_fake]
        sequences = torch.cat((windows(of_gt, radius), fake_windows(of_gt, of_gen, radius)))
        logits = self._logits(sequences) if is_shared else self.classify(sequences)
        return JointPass(gt_features, gen_features, *logits.chunk(2))

    def _pass_over_sequences(
        self, ground_truth: Tensor, generated: Tensor, radius: int, *, is_joint: bool
    ) -> JointPass:
        """Run F on the real and on the fake sequences. Unless ``is_joint``, each has its own batch statistics."""
        sequences = windows(ground_truth, radius), fake_windows(ground_truth, generated, radius)
        if is_joint:
            real, fake = zip(*(each.chunk(2) for each in self.extract(torch.cat(sequences))), strict=True)
        else:
            real, fake = map(self.extract, sequences)
        middle = tuple(feature[:, radius : radius + 1] for feature in self.matched_features(fake))
        logits = self.classify(torch.cat((real[-1], fake[-1])))  # C has no batch norm, so one call serves both
        return JointPass(self.matched_features(real), middle, *logits.chunk(2))


@torch.no_grad()
def _scale_color(filters: Tensor, factor: float) -> None:
    """Scale the differences between the input channels of filters (C_out, C_in, ...) in place.

    The first layer stays nearly random during training, and two thirds of a random RGB filter respond to fine color
    differences. Real frames barely have those, so the generator would learn to steer T with a colored pattern.
    """
    gray = filters.mean(1, keepdim=True)
    filters.copy_(gray + factor * (filters - gray))


def logit_mask(mask: Tensor, logits: Tensor) -> Tensor:
    """Return the mask of a joint pass's logits. A sequence counts only where its center frame does."""
    radius = logits.shape[2] // 2
    sequences = windows(mask_at(mask, logits), radius)
    return (sequences * sequences[:, radius : radius + 1]).transpose(1, 2)


def windows(clip: Tensor, radius: int) -> Tensor:
    """Return all sliding windows of 2N + 1 frames from a clip (B, T, ...), stacked as (B*S, 2N+1, ...)."""
    length = 2 * radius + 1
    parts = [clip[:, start : start + length] for start in range(clip.shape[1] - length + 1)]
    return torch.stack(parts, dim=1).flatten(0, 1)  # (B, S, L, ...) -> (B*S, L, ...)


def fake_windows(ground_truth: Tensor, generated: Tensor, radius: int) -> Tensor:
    """Build the frame sequences that the classifier should label as fake.

    Args:
        ground_truth: Ground-truth frames of shape (B, T, ...).
        generated: Generated frames of shape (B, K, ...). If K = T, each sequence contains only generated frames. If K =
            T - 2N, each sequence has a generated center frame and ground-truth neighbors.
        radius: Temporal radius N.

    Returns:
        Sequences of shape (B*S, 2N+1, ...), where S = T - 2N.
    """
    if generated.shape[1] == ground_truth.shape[1]:
        return windows(generated, radius)
    around = windows(ground_truth, radius)
    middle = generated.flatten(0, 1).unsqueeze(1)  # (B, S, ...) -> (B*S, 1, ...)
    return torch.cat((around[:, :radius], middle, around[:, radius + 1 :]), dim=1)
