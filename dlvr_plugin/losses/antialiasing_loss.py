"""The antialiasing terms as a BasicSR loss. ``method.frames.antialiasing`` implements them."""

from typing import Annotated

from torch import Tensor, nn

from dlvr_plugin.core.declarations import Range, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.versions import autocast_disabled
from dlvr_plugin.losses.targets import target_of
from dlvr_plugin.method.frames.antialiasing import antialiasing_terms
from dlvr_plugin.method.frames.inputs import MIN_SIZE, as_clips, check_order
from dlvr_plugin.method.paper.huber import Weight
from dlvr_plugin.method.trainer_support.calls import note_call
from dlvr_plugin.method.trainer_support.scalar_loss import as_scalar_loss


class AntialiasingLoss(nn.Module):
    """Penalties on the artifacts of a perceptual or adversarial loss, for use as ``pixel_opt`` or ``perceptual_opt``.

    The loss has no network and no state. ``LearnedPerceptualLoss`` already contains the same terms, and so does
    ``DiscriminativeSpaceLoss`` when it trains the bundled T.

    Args:
        loss_weight: Weight of the loss. Use 1 with an L1 loss of weight 1. In an option file whose pixel loss is
            ``HuberLoss``, the default is that loss's ``loss_weight`` times its ``delta``.
        l1_weight: Weight of an added L1 loss. Set it to 1 if this loss replaces ``L1Loss`` in ``pixel_opt``.
        fidelity_weight: Weight of the error in coarse structures, which preserves their contrast.
        grid_weight: Weight of the penalty on patterns that repeat every ``grid_period`` pixels.
        alias_weight: Weight of the penalty on detail that follows the input's pixel grid.
        grid_period: Period of the grid in output pixels, which defaults to the option file's ``scale`` unless that
            divides 4. Use a multiple of the generator's scale.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.
    """

    accepts_windows = True

    def __init__(
        self,
        *,
        loss_weight: Weight = 1.0,
        l1_weight: Weight = 0.0,
        fidelity_weight: Weight = 1.0,
        grid_weight: Weight = 10.0,
        alias_weight: Weight = 4.0,
        grid_period: Annotated[int, Range(minimum=2, maximum=MIN_SIZE)] = 4,
    ) -> None:
        check_arguments(AntialiasingLoss, locals())
        super().__init__()
        self.loss_weight, self.l1_weight, self.fidelity_weight = loss_weight, l1_weight, fidelity_weight
        self.grid_weight, self.alias_weight, self.grid_period = grid_weight, alias_weight, grid_period

    def forward(self, output: Tensor, gt: Tensor) -> Tensor:
        """Compute the weighted loss in float32.

        Args:
            output: Restored images (B, C, H, W) or clips (B, T, C, H, W) in [0, 1], of at least 17x17 pixels.
            gt: Ground truth of the same shape, or a window (B, T, C, H, W) for each restored frame, of which only the
                center frame is used. It gets no gradient.

        Returns:
            The loss as a scalar tensor, which also unpacks as BasicSR's pair of a perceptual loss and a style loss.

        Raises:
            InvalidValueError: If the arguments are swapped, or their shapes differ or are not supported.
        """
        note_call(self)
        check_order('AntialiasingLoss', output, gt)
        gt_shape = tuple(gt.shape)
        gt = target_of('AntialiasingLoss', output, gt)
        if output.shape != gt.shape or gt.dim() not in (4, 5) or min(gt.shape[-2:]) < MIN_SIZE:
            raise InvalidValueError(
                f'AntialiasingLoss got the shapes {tuple(output.shape)} and {gt_shape}. Pass images (B, C, H, W) '
                f'or clips (B, T, C, H, W) of the same shape, with at least {MIN_SIZE}x{MIN_SIZE} pixels. For images, '
                'the ground truth can also be a window (B, T, C, H, W).'
            )
        weights = self.fidelity_weight, self.grid_weight, self.alias_weight
        with autocast_disabled(output.device):
            clips = as_clips(output, gt, None, time_dim=1, value_range=(0, 1))
            loss = self.l1_weight * (clips.output - clips.target).abs().mean()
            loss = loss + antialiasing_terms(clips.output, clips.target, self.grid_period, *weights)
        return as_scalar_loss(self.loss_weight * loss)
