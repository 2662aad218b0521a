"""A standalone perceptual loss module that trains its own loss network during the forward pass."""

import math
import warnings
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Annotated, Any, ClassVar, Literal

import torch
from torch import Tensor, nn

from dlvr_plugin.core.declarations import NOT_EMPTY, NOT_NEGATIVE, POSITIVE, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.method.bundled_t import BUNDLED_T, CLASSIFIER_CHANNELS
from dlvr_plugin.method.feature_matching import FeatureMatching
from dlvr_plugin.method.grid_penalty import grid_penalty
from dlvr_plugin.method.huber import Weight
from dlvr_plugin.method.joint_step import joint_step
from dlvr_plugin.method.loss_network import JointPass, LossNetT
from dlvr_plugin.method.random_shift import shift_at_random
from dlvr_plugin.method.self_training_t import SelfTrainingT
from dlvr_plugin.method.sequence_loss import sequence_loss
from dlvr_plugin.weights.checkpoint import load_weights

MIN_SIZE = 17
"""The minimum frame height and width. T downsamples by a factor of 2 five times."""

MATCHING_SCALE = 50.0
"""The scale of the matching losses, chosen so that ``loss_weight=1`` pairs well with an L1 loss of weight 1."""

_BETAS = (0.9, 0.99)

RANDOM_T_CHANNELS = (32, 64, 128, 256)
"""The channel counts of a randomly initialized T. They are half the paper's, which is about three times faster."""


class ScalarLoss(Tensor):
    """A scalar loss tensor that can also be unpacked as ``(loss, None)``.

    BasicSR expects a perceptual loss to return a ``(perceptual, style)`` tuple. As with ``nn.Parameter``, operations on
    this subclass return plain tensors.
    """

    __torch_function__ = torch._C._disabled_torch_function_impl  # type: ignore[assignment]

    def __iter__(self) -> Iterator[Tensor | None]:
        """Yield the perceptual loss, and None for the style loss."""
        return iter((self.as_subclass(Tensor), None))


class LearnedPerceptualLoss(nn.Module):
    """A perceptual loss that trains its own feature network T, without an adversarial term for the generator.

    In training mode with gradients enabled, each call also takes one optimizer step for T. T is excluded from
    ``parameters()``, so the caller's optimizer, EMA and DDP wrapper ignore it. T runs in float32 on the same device as
    the input. ``state_dict()`` contains T, its optimizer state and its step count.

    Args:
        loss_weight: Weight of the loss. A weight of 1 pairs well with an L1 loss of weight 1.
        start: Initial weights of T: 'random', or 'bundled' for a network with twice as many channels, pretrained on
            photographs. The bundled network produces more texture on clean input, but adds noise on compressed input.
        layers: Indices of the layers of T whose features are matched, each between 1 and 4.
        lr: Learning rate of T.
        grid_weight: Weight of the penalty on grid artifacts, or 0 to disable it.
        grid_period: Period of the penalized grid artifacts in pixels. For scale factors other than 1, 2 and 4, set it
            to the scale factor.
        relation_weight: Weight of the relation loss relative to the content loss. It applies only to clips.
        radius: Number of neighboring frames on each side that the relation loss uses.
        random_shift: Number of rows and columns to crop from the input at a random offset. The value is reduced
            automatically for small frames.
        value_range: Range of the input values, as ``(black, white)``.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.

    Source: Equations 1 to 4 of the paper. The grid penalty is not part of the paper.
    """

    trains_itself: ClassVar = True  # BasicSR's training states then include state_dict()

    def __init__(
        self,
        *,
        loss_weight: Weight = 1.0,
        start: Literal['random', 'bundled'] = 'random',
        layers: Annotated[Sequence[Annotated[int, POSITIVE]], NOT_EMPTY] = (1, 2, 3, 4),
        lr: Weight = 4e-4,
        grid_weight: Weight = 10.0,
        grid_period: Annotated[int, POSITIVE] = 4,
        relation_weight: Weight = 1.0,
        radius: Annotated[int, NOT_NEGATIVE] = 1,
        random_shift: Annotated[int, NOT_NEGATIVE] = 16,
        value_range: Sequence[float] = (0.0, 1.0),
    ) -> None:
        check_arguments(LearnedPerceptualLoss, locals())
        super().__init__()
        if start not in ('random', 'bundled'):
            raise InvalidValueError(f"start must be 'random' or 'bundled', got {start!r}.")
        if len(value_range) != 2 or not -math.inf < value_range[0] < value_range[1] < math.inf:
            raise InvalidValueError(
                f'value_range must be two finite numbers (black, white) with black < white, got {value_range!r}.'
            )
        if grid_period > MIN_SIZE:
            raise InvalidValueError(f'grid_period must be at most {MIN_SIZE}, got {grid_period}.')
        # Not named loss_weight, because traiNNer-redux would multiply by an attribute of that name again.
        self.scale, self.grid_weight, self.grid_period = loss_weight, grid_weight, grid_period
        self.matching = FeatureMatching(layers=layers, radius=radius, relation_weight=relation_weight)
        self.random_shift, self.value_range = random_shift, tuple(value_range)
        self._has_warned = False
        if start == 'bundled':
            net_t = LossNetT(num_feat_classifier=CLASSIFIER_CHANNELS)
            load_weights(net_t, BUNDLED_T)
        else:
            net_t = LossNetT(num_feat=RANDOM_T_CHANNELS, num_feat_classifier=CLASSIFIER_CHANNELS)
        self.learner: SelfTrainingT
        vars(self)['learner'] = SelfTrainingT(net_t, lr, _BETAS).float()  # avoids registering it as a submodule

    def forward(self, output: Tensor, target: Tensor) -> Tensor:
        """Compute the loss and, in training mode, update T.

        Args:
            output: Restored images (B, C, H, W) or clips (B, T, C, H, W), with 1 or 3 channels and at least 17x17
                pixels. Clips with at least ``2 * radius + 1`` frames also get the relation loss.
            target: Ground truth of the same shape.

        Returns:
            The loss as a scalar tensor.

        Raises:
            InvalidValueError: If the input shapes differ or are not supported.
        """
        if torch.compiler.is_compiling():  # a backward pass and an optimizer step cannot be part of a compiled graph
            return torch.compiler.disable(self._compute)(output, target)
        return self._compute(output, target).as_subclass(ScalarLoss)

    def _compute(self, output: Tensor, target: Tensor) -> Tensor:
        _check_shapes(output, target)
        with torch.inference_mode(False):  # weights that are moved in inference mode could never be trained
            self.learner.to(output.device)
        with torch.autocast(output.device.type, enabled=False):
            output, target = self._as_unit_clip(output), self._as_unit_clip(target.detach())
            self._warn_if_out_of_range(target)
            loss = MATCHING_SCALE * self._match(output, target)
            if self.grid_weight:
                loss = loss + self.grid_weight * grid_penalty(output, target, self.grid_period)
        return self.scale * loss

    def _as_unit_clip(self, frames: Tensor) -> Tensor:
        """Convert images or clips to float32 RGB clips of shape (B, T, 3, H, W), rescaled to [0, 1]."""
        black, white = self.value_range
        clip = frames.float() if frames.dim() == 5 else frames.float().unsqueeze(1)
        return ((clip - black) / (white - black)).expand(-1, -1, 3, -1, -1)

    def _match(self, output: Tensor, target: Tensor) -> Tensor:
        learner, is_learning = self.learner, self.training and torch.is_grad_enabled()
        has_window = target.shape[1] > 2 * self.matching.radius
        matching = self.matching if has_window else replace(self.matching, radius=0)
        shift = min(self.random_shift, min(target.shape[-2:]) - MIN_SIZE) if is_learning else 0
        if is_learning:
            learner.synchronize()

        def run_t(restored: Tensor) -> JointPass:
            # Seeded by the step count, so that state_dict() is enough to resume exactly.
            clips = shift_at_random((target, restored), shift, torch.Generator().manual_seed(int(learner.steps)))
            return learner.net_t(*clips, radius=matching.radius, fake='mixed')

        def losses_of_g(joint: JointPass) -> dict[str, Tensor]:
            return matching.by_name(joint.gen_features, joint.gt_features, edge_frames=True)

        def train_t(joint: JointPass) -> None:
            if is_learning:
                learner.learn(sequence_loss(joint.real_logits, joint.fake_logits).total)

        if not torch.is_grad_enabled():
            return torch.stack([*losses_of_g(run_t(output)).values()]).sum()
        return joint_step(output, run_t, losses_of_g, train_t)[0]

    def _warn_if_out_of_range(self, target: Tensor) -> None:
        if self._has_warned:
            return
        lowest, highest = torch.stack(target.aminmax()).tolist()
        if math.isfinite(lowest + highest) and (lowest < -0.25 or highest > 2):
            black, white = self.value_range
            self._has_warned = True
            warnings.warn(
                f'LearnedPerceptualLoss expects values in [{black:g}, {white:g}], but the target ranges from '
                f'{black + lowest * (white - black):.3g} to {black + highest * (white - black):.3g}. Set value_range, '
                'for example to (-1, 1) or (0, 255).',
                stacklevel=2,
            )

    def _save_to_state_dict(self, destination: dict[str, Any], prefix: str, keep_vars: bool) -> None:
        destination.update(self.learner.state_dict(prefix=prefix, keep_vars=keep_vars))

    def _load_from_state_dict(
        self,
        state_dict: dict[str, Any],
        prefix: str,
        local_metadata: dict[str, Any],
        strict: bool,
        missing_keys: list[str],
        unexpected_keys: list[str],
        error_msgs: list[str],
    ) -> None:
        own = {key.removeprefix(prefix): value for key, value in state_dict.items() if key.startswith(prefix)}
        if 'exp_avg' in own and own['exp_avg'].shape != self.learner.exp_avg.shape:
            error_msgs.append('The saved LearnedPerceptualLoss was created with a different value of start.')
            return
        result = self.learner.load_state_dict(own, strict=False)
        missing_keys.extend(prefix + key for key in result.missing_keys)
        unexpected_keys.extend(prefix + key for key in result.unexpected_keys)
        self.learner.is_synchronized = False


def _check_shapes(output: Tensor, target: Tensor) -> None:
    shape = tuple(output.shape)
    if output.shape != target.shape:
        raise InvalidValueError(f'output and target must have the same shape, got {shape} and {tuple(target.shape)}.')
    if output.dim() not in (4, 5) or shape[-3] not in (1, 3) or 0 in shape:
        raise InvalidValueError(f'Expected images (B, C, H, W) or clips (B, T, C, H, W) with C = 1 or 3, got {shape}.')
    if min(shape[-2:]) < MIN_SIZE:
        raise InvalidValueError(
            f'LearnedPerceptualLoss requires frames of at least {MIN_SIZE}x{MIN_SIZE} pixels, got input of shape '
            f'{shape}. Use larger crops.'
        )
