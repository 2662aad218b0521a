"""LPIPS as a training loss for any BasicSR model."""

from typing import Annotated, Any

from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import LpipsNet
from dlvr_plugin.core.declarations import NOT_NEGATIVE, check_arguments
from dlvr_plugin.losses.targets import target_of
from dlvr_plugin.method.frames.random_shift import shift_at_random
from dlvr_plugin.method.trainer_support.calls import note_call


class LPIPSLoss(nn.Module):
    """LPIPS (version 0.1) loss, for use as ``perceptual_opt`` in any BasicSR model.

    Args:
        loss_weight: Weight of the loss.
        net: Backbone whose features are compared. Use different backbones for training and evaluation.
        weights: Path to the backbone weights as a torchvision state dict, or None to use torchvision's pretrained
            weights, which are downloaded unless they are cached.
        random_weights: Whether to use seeded random weights, in which case the result is not true LPIPS.
        random_shift: Number of rows and columns to crop from the frames, at a random offset per call; 0 disables
            cropping.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.
        DataError: If the weights cannot be downloaded.
        CheckpointError: If the weights are corrupt or belong to a different network.

    Source: Zhang et al., The unreasonable effectiveness of deep features as a perceptual metric, and the ``lpips``
        package.
    """

    def __init__(
        self,
        *,
        loss_weight: Annotated[float, NOT_NEGATIVE] = 1.0,
        net: LpipsNet = 'vgg',
        weights: str | None = None,
        random_weights: bool = False,
        random_shift: Annotated[int, NOT_NEGATIVE] = 0,
    ) -> None:
        given = {'loss_weight': loss_weight, 'net': net, 'weights': weights, 'random_weights': random_weights}
        check_arguments(LPIPSLoss, {**given, 'random_shift': random_shift})
        from dlvr_plugin.weights.pretrained import load_lpips_network  # importing lpips takes a second

        super().__init__()
        network = load_lpips_network(net, weights=weights, random_weights=random_weights)
        if not network.is_published:
            get_logger().warning(f'LPIPSLoss is not using the published weights: {network.origin}.')
        self.loss_weight, self.model, self.random_shift = loss_weight, network.model, random_shift

    def train(self, mode: bool = True) -> 'LPIPSLoss':
        """Set the training mode, but keep the LPIPS network in evaluation mode so that dropout stays disabled."""
        return super().train(False)

    def forward(self, output: Tensor, gt: Tensor) -> tuple[Tensor, None]:
        """Compute the weighted LPIPS distance, averaged over frames.

        Args:
            output: Restored frames (B, C, H, W) or clips (B, T, C, H, W), RGB in [0, 1].
            gt: Ground truth of the same shape.

        Returns:
            The tuple ``(loss, None)``. BasicSR expects a style loss as the second item, and this loss has none.
        """
        note_call(self)
        gt = target_of('LPIPSLoss', output, gt)
        frames = [clip.reshape(-1, *clip.shape[-3:]) for clip in (output, gt)]  # (B, T, C, H, W) -> (B*T, C, H, W)
        distances: Any = self.model(*shift_at_random(frames, self.random_shift), normalize=True)
        return self.loss_weight * distances.mean(), None
