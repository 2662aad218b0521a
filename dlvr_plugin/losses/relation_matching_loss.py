"""The paper's relation loss as a BasicSR loss. ``method.paper.feature_matching`` implements its equation."""

from collections.abc import Mapping
from typing import Annotated, Any

from torch import Tensor

from dlvr_plugin.core.declarations import POSITIVE, Built, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses.matching_loss import Layers, MatchingLoss, Shift
from dlvr_plugin.method.paper.feature_matching import RelationDistance
from dlvr_plugin.method.paper.huber import Delta, Weight
from dlvr_plugin.method.trainer_support.calls import note_call
from dlvr_plugin.method.trainer_support.scalar_loss import as_scalar_loss


class RelationMatchingLoss(MatchingLoss):
    """The paper's relation loss with a frozen loss network T, for any loss option.

    Args:
        loss_weight: Weight of the loss. Use 1 with ``HuberLoss``, and 100 with an averaged L1 loss. In an option file,
            the default follows the pixel loss.
        path: A model name or a checkpoint of T (``net_t_*.pth``), or None for the model ``bundled_t``.
        param_key: Key of the weights in the checkpoint, or None if the file is a plain state dict.
        random_shift: Number of rows and columns to crop from T's input at a random offset, which prevents a grid; 0
            disables it. None uses 16 in training, or less for frames below 64 pixels.
        flips: Whether to also flip and transpose T's input at random. None does so unless ``random_shift`` is 0.
        network_t: Constructor arguments of T, or None for the architecture that the checkpoint records.
        layers: Layers of T to average over, numbered from 1, or None for all.
        delta: Threshold of all Huber distances.
        radius: Number of ground-truth neighbors on each side of a restored frame.
        relation_distance: 'elementwise' compares relations as feature maps; 'mean' first averages them per frame.

    Raises:
        InvalidValueError: If an argument is out of range.
        CheckpointError: If the file does not contain matching weights for T.

    Source: Equation 4 of the paper, averaged as in equation 6.
    """

    accepts_windows = True

    def __init__(
        self,
        *,
        loss_weight: Weight = 1.0,
        path: str | None = None,
        param_key: str | None = 'params',
        random_shift: Shift | None = None,
        flips: bool | None = None,
        network_t: Annotated[Mapping[str, Any], Built('network')] | None = None,
        layers: Layers | None = None,
        delta: Delta = 0.01,
        radius: Annotated[int, POSITIVE] = 1,
        relation_distance: RelationDistance = 'elementwise',
    ) -> None:
        check_arguments(RelationMatchingLoss, {'radius': radius})
        matching = {'layers': layers, 'delta': delta, 'radius': radius, 'relation_distance': relation_distance}
        super().__init__(loss_weight, random_shift, flips, matching)
        self._freeze(path, param_key, network_t)
        self._set_matching(matching)

    def forward(self, output: Tensor, gt: Tensor) -> Tensor:
        """Compute the weighted loss. The arguments are the same as for ``DiscriminativeSpaceLoss``.

        Returns:
            A scalar tensor, which also unpacks as BasicSR's pair of a perceptual loss and a style loss.

        Raises:
            InvalidValueError: If ``gt`` has fewer than ``2 * radius + 1`` frames per sample.
        """
        note_call(self)
        _, relation = self._terms(*self._frozen_features(*self._as_clips(output, gt)))
        if relation is None:
            raise InvalidValueError(f'RelationMatchingLoss {self._describe_missing_window(gt)}')
        return as_scalar_loss(self.loss_weight * relation)
